// The UDP and TCP sockets of the DNS listener. A callback parses and answers the queries.
//
// Invariants: each loop iteration answers a bounded number of queries, so that a flood cannot delay
// the cluster's lease renewals, which run on the same loop. A TCP connection buffers at most one
// query and one response, and times out after kDnsIdleMsMax. At kDnsConnectionsMax, a new
// connection evicts the oldest. Owned by the thread of its loop, which must run once more after the
// server is destroyed.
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
  // Answers one query. Returns the encoded response, or an empty string if nothing should be sent.
  using Handler =
      std::function<std::string(std::string_view query, const SocketAddress& sender, DnsTransport)>;

  DnsServer(uv_loop_t* loop, Handler handler);

  // Opens both sockets. Call it once, at start-up, because it may block on a host name lookup.
  Outcome listen(const Endpoint& endpoint);
  // Closes TCP connections whose idle timeout has expired. Call it about once a second.
  void on_tick();

 private:
  struct Connection {
    DnsServer* server = nullptr;
    PolledSocket socket;
    SocketAddress sender;
    std::string input, output;  // both include the two-byte length prefix
    std::uint64_t deadline_ms = 0;
  };

  static void on_datagrams(void* owner, int status, int events);
  void on_accept(int fd);
  static void on_connection(void* owner, int status, int events);
  // answer_datagram() returns false if no datagram is waiting. read_query() and write_response()
  // return false if the connection must be closed.
  bool answer_datagram();
  bool read_query(Connection& connection);
  static bool write_response(Connection& connection);

  uv_loop_t* loop_;
  Handler handler_;
  PolledSocket udp_;
  Acceptor tcp_;
  std::list<Connection> connections_;  // ordered from oldest to newest
};

}  // namespace azimuth
