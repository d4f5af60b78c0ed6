// A connection of azimuth's own login that asks one server how far it is, for the connections of
// users who may not (redis/position_stamps.h). No client's request ever goes on it (I9).
//
// Invariants: each ask() gets one stamp, unless a later one of the same listener replaces it, and
// that stamp's question was sent after the call. One question is open at a time, and serves all who
// have asked since the last. Owned by one worker, and shared by its connections to that server.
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
  // May be called inside PositionAsker::ask(), and may call that and forget().
  virtual void on_stamp(Stamp stamp) = 0;

 protected:
  ~StampListener() = default;
};

class PositionAsker {
 public:
  // Looked up again and again, since passwords and certificates change.
  struct Access {
    TlsTarget tls;
    std::string username, password;
    uint64_t timeout_ms = 0;  // for connecting
  };
  // `question`: ROLE or INFO replication. `syncs` counts the connections that the server has made
  // to replicate, as far as azimuth sees them. Both outlive the asker.
  PositionAsker(uv_loop_t* loop, const SocketAddress& address, std::string_view question,
                const std::atomic<uint64_t>& syncs, std::function<Access()> access);

  const SocketAddress& address() const { return address_; }
  // What Stamp::series would be at this moment.
  uint64_t series() const { return dials_ + syncs_.load(); }

  // `frames` comes back in the stamp. If the server is not reached, the stamp holds an error.
  void ask(StampListener& listener, uint64_t frames);
  void forget(StampListener& listener);
  void on_tick();
  // Final. Nobody is told.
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
  uint64_t asked_ms_ = 0;     // 0: no question is open
  uint64_t replaced_ms_ = 0;  // when a connection last failed
  std::string password_;      // the last one that was sent, or is about to be
  std::string renewal_;       // AUTH with a new password, until it is sent
  ReplyCursor cursor_;
  std::string reply_;
  std::vector<Asking> waiting_, asked_;  // for the next question; for the open one
  std::deque<std::pair<StampListener*, Stamp>> answered_;
  bool telling_ = false;
};

}  // namespace azimuth
