// PositionAsker asks one Redis server for its replication offset, over a connection with azimuth's
// own login. The class acts on behalf of client connections whose ACL users may not run ROLE
// themselves (redis/position_stamps.h). No client's request is ever sent on this connection (I9).
//
// Invariants: each ask() gets one answer, unless a later ask() by the same StampListener replaces
// that call. The answer comes from a request that was sent to Redis after the ask() call. One
// request is in flight at a time, and serves all calls since the previous request. Owned by one
// worker, and shared by its connections to that server.
#pragma once

#include <uv.h>

#include <atomic>
#include <cstdint>
#include <deque>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "proxy/net/polled_socket.h"
#include "proxy/net/socket.h"
#include "proxy/redis/connector.h"
#include "proxy/redis/position_stamps.h"

namespace azimuth {

class StampListener {
 public:
  // Receives the answer to PositionAsker::ask(): the server's reply with its offset, or an error.
  // on_stamp() may be called inside ask(), and may itself call ask() and forget().
  virtual void on_stamp(Stamp stamp) = 0;

 protected:
  ~StampListener() = default;
};

class PositionAsker {
 public:
  // These values are fetched anew for each use, since passwords and certificates change.
  struct Access {
    TlsTarget tls;
    std::string username, password;
    uint64_t timeout_ms = 0;  // the timeout for connecting
  };
  // `question` is an encoded ROLE or INFO. `syncs` counts the replication connections
  // that azimuth has seen the server make. Both must outlive this object.
  PositionAsker(uv_loop_t* loop, const SocketAddress& address, std::string_view question,
                const std::atomic<uint64_t>& syncs, std::function<Access()> access);

  const SocketAddress& address() const { return address_; }
  std::string_view question() const { return question_; }
  // Returns a counter that rises whenever this object reconnects or the server resyncs. A change
  // shows that the server's data may have been replaced. Each answer carries the counter in
  // Stamp::series.
  uint64_t series() const { return dials_ + syncs_.load(); }

  // Requests the server's offset for `listener`. `frames` is the caller's own counter, which is not
  // interpreted here and comes back in Stamp::frames. If the server cannot be reached, the answer
  // holds an error.
  void ask(StampListener& listener, uint64_t frames);
  void forget(StampListener& listener);
  void on_tick();
  // Closes the connection for good, without calling any listener.
  void close();

 private:
  struct Asking {
    StampListener* listener;
    uint64_t frames;
  };

  static void on_poll(void* owner, int status, int events);
  void go_on();
  void dial();
  void send(std::string_view request);
  void on_readable();
  void on_greeting(const std::string& reply);
  void fail(std::string_view why, bool denied = false);
  void answer(std::vector<Asking>& all, uint64_t series, const std::string& text);
  void tell();

  uv_loop_t* const loop_;
  const SocketAddress address_;
  const std::string_view question_;
  const std::atomic<uint64_t>& syncs_;
  const std::function<Access()> access_;

  PolledSocket socket_;
  Connector connector_;
  uint64_t dials_ = 0;
  uint64_t asked_ms_ = 0;     // when the request in flight was sent; 0 if there is none
  uint64_t replaced_ms_ = 0;  // when a connection last failed
  std::string password_;      // the password that was sent last, or is about to be sent
  std::string renewal_;       // an AUTH request with a new password, waiting to be sent
  ReplyCursor cursor_;
  std::string reply_;
  // The listeners that wait for the next request, and those that wait for the request in flight.
  std::vector<Asking> waiting_, asked_;
  std::deque<std::pair<StampListener*, Stamp>> answered_;
  bool telling_ = false;
};

}  // namespace azimuth
