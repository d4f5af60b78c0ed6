// The UDP and TCP sockets of the DNS listener. It knows nothing of what is asked or answered.
//
// Invariants: a turn of the loop answers a bounded number of queries, so that a flood cannot delay
// leases. A connection holds one query and one response at most, and has kDnsIdleMsMax for each.
// Beyond kDnsConnectionsMax, the oldest connection makes room. Owned by the thread of its loop,
// which must turn once more after the server is destroyed.
#pragma once

#include <uv.h>

#include <cstdint>
#include <functional>
#include <list>
#include <string>
#include <string_view>

#include "conf/endpoint.h"
#include "conf/result.h"
#include "proxy/control/dns/dns_message.h"
#include "proxy/net/acceptor.h"
#include "proxy/net/socket.h"

namespace azimuth {

class DnsServer {
 public:
  // Returns the response, or an empty string for none.
  using Handler =
      std::function<std::string(std::string_view query, const SocketAddress& sender, DnsTransport)>;

  DnsServer(uv_loop_t* loop, Handler handler);

  // Once. Resolves a host name, so for start-up only.
  Outcome listen(const Endpoint& endpoint);
  // Closes connections that are overdue. Call it about once a second.
  void on_tick();

 private:
  struct Connection {
    DnsServer* server = nullptr;
    PolledSocket socket;
    SocketAddress sender;
    std::string input, output;  // each with its length in front
    std::uint64_t deadline_ms = 0;
  };

  static void on_datagrams(void* owner, int status, int events);
  void on_accept(int fd);
  static void on_connection(void* owner, int status, int events);
  // Each returns false if there is nothing more to do with that socket.
  bool answer_datagram();
  bool read_query(Connection& connection);
  static bool write_response(Connection& connection);

  uv_loop_t* loop_;
  Handler handler_;
  PolledSocket udp_;
  Acceptor tcp_;
  std::list<Connection> connections_;  // the oldest first
};

}  // namespace azimuth
