// The connection over which the control thread asks a Redis its own questions: it finds the
// address, connects, logs in and hands over whole replies. Its owner decides when to connect, what
// to ask and how long to wait.
//
// Invariants: it never blocks; replies are bounded, and come in order. on_lost comes once for each
// attempt or connection that fails, perhaps from within connect() or dial(), and never after
// close(). A hook may call close(), but not destroy this object. Owned by its loop's thread.
#pragma once

#include <uv.h>

#include <cerrno>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "health/redis/redis_state.h"
#include "proxy/base/event_loop.h"
#include "proxy/base/reply_parser.h"
#include "proxy/group/redis/redis_socket.h"
#include "proxy/net/name_lookup.h"
#include "session/reply_framer.h"

namespace azimuth {

// A reply as the probe and the pilot take it.
RedisReply flat_reply(const ParsedReply& reply);

class RedisClient {
 public:
  // on_lost's `error` for a reply that is no RESP or too large.
  static constexpr int kUnreadable = -EBADMSG;

  struct Hooks {
    std::function<void()> on_open;
    // `error`: -errno, or 0 if Redis has closed the connection.
    std::function<void(std::string_view reason, int error)> on_lost;
    // One of these three takes what comes: replies parsed, replies as their bytes, or any bytes.
    std::function<void(ParsedReply)> on_reply = {};
    std::function<void(std::string)> on_raw_reply = {};
    std::function<void(std::string_view)> on_stream = {};
    // For log_in(), unless login_error() has said the same before.
    std::function<void(const std::string& error)> on_login_refused = {};
    std::function<void()> on_wake = {};  // see wake_in()
    // Around each bite that is read. Both may be unset.
    std::function<void()> before_bytes = {}, after_bytes = {};
  };

  // `elements_max`: of one array in a parsed reply.
  RedisClient(uv_loop_t* loop, Hooks hooks, std::size_t reply_bytes_max = 0,
              std::size_t elements_max = 0);
  ~RedisClient() { stop(); }

  // Closes what was open, and connects to `address`.
  void dial(const SocketAddress& address, const TlsTarget& tls);
  // Dials the next address of `server`. Once all were tried, or one has worked, its name is looked
  // up anew. The owner must keep calling wake_in(), whose timer collects the answer.
  void connect(const Endpoint& server, const TlsTarget& tls);
  // Makes `address` the next one that connect() tries.
  void try_first(const SocketAddress& address) { untried_.push_back(address); }
  // Has on_wake called after `delay_ms` at the latest, in the place of an earlier such wish.
  void wake_in(std::uint64_t delay_ms);
  // Ends the connection, or the attempt at one.
  void close();
  // Also ends the timer, which the loop frees in its next turn.
  void stop();

  // While no reply is due. Does nothing without a secret. on_reply does not get AUTH's reply.
  void log_in(std::string_view user, std::string_view secret);
  // In one write, in azimuth's own spelling. Nothing is sent while it is not connected.
  void send(const std::vector<std::vector<std::string>>& commands);

  bool connected() const { return socket_.connected(); }
  RedisSocket& socket() { return socket_; }
  // What was dialed last.
  const SocketAddress& address() const { return address_; }
  // What Redis said to the last log_in(), if it refused that; else empty.
  const std::string& login_error() const { return login_error_; }

 private:
  void on_timer();
  void dial_next();
  void on_open();
  void on_bytes(std::string_view bytes);
  void parse(std::string_view bytes);
  void frame(std::string_view bytes);
  void lost(std::string_view reason, int error);

  uv_loop_t* loop_;
  const Hooks hooks_;
  const std::size_t reply_bytes_max_, elements_max_;
  RedisSocket socket_;
  Timer timer_;

  NameLookup lookup_;
  std::optional<Endpoint> awaited_;     // whose addresses an attempt waits for
  std::vector<SocketAddress> untried_;  // the next one is at the back
  SocketAddress address_;
  TlsTarget tls_;

  std::optional<ReplyParser> parser_;
  ReplyCursor cursor_;
  std::string raw_reply_;
  std::size_t reply_bytes_ = 0;  // received since the last whole reply
  bool login_due_ = false;       // the next reply is AUTH's
  std::string login_error_;
};

}  // namespace azimuth
