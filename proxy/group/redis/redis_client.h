// The control thread's session with a Redis. The client finds the address, connects, logs in, and
// matches each reply to its request. Each component has its own client, so that a fence never
// queues behind a long survey. The owner decides when to connect and how long to wait.
//
// Invariants: the client never blocks; replies are bounded, and come in order. on_lost is called
// once for each failed attempt or lost connection. It may run within connect() or dial(), but never
// after close(). A hook may call close(), but not destroy this object. Owned by its loop's thread.
#pragma once

#include <uv.h>

#include <cerrno>
#include <deque>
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

  using Commands = std::vector<std::vector<std::string>>;
  using TakeReply = std::function<void(ParsedReply)>;

  struct Hooks {
    // The connection is open, and the login, if there is one, has been sent.
    std::function<void()> on_open;
    // `error`: -errno, or 0 if Redis has closed the connection.
    std::function<void(std::string_view reason, int error)> on_lost;
    // Set one of these three. on_reply gets each parsed reply that no ask() awaits. on_raw_reply
    // gets the bytes of each reply. on_stream gets all bytes as they arrive. on_raw_reply and
    // on_stream also get the reply to AUTH.
    TakeReply on_reply = {};
    std::function<void(std::string)> on_raw_reply = {};
    std::function<void(std::string_view)> on_stream = {};
    // Redis has refused the login, and the error differs from the previous one.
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

  // Each new connection begins with this login. An empty `secret` means no login.
  void set_login(const std::string& user, const std::string& secret);
  bool has_login() const { return !login_.empty(); }
  // Repeats the login. Requires that no reply to a send() is outstanding.
  void log_in();
  // Sends the commands in one write, or nothing if there is no connection. They are spelled in a
  // special way that marks them as azimuth's own (session/own_command.h).
  void send(const Commands& commands);
  void send_bytes(std::string_view requests) { socket_.send(requests); }
  // As send(), but `take` gets the replies, unless the connection ends first. Requires that no
  // reply to a send() is outstanding.
  void ask(const Commands& commands, const TakeReply& take);

  bool connected() const { return socket_.connected(); }
  const RedisSocket& socket() const { return socket_; }
  // What was dialed last.
  const SocketAddress& address() const { return address_; }
  // Redis's error for the last login; empty if that login worked.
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
  std::size_t reply_bytes_ = 0;   // received since the last whole reply
  std::deque<TakeReply> takers_;  // one for each reply that ask() awaits
  std::string login_;             // the encoded login request
  std::string login_error_;
};

}  // namespace azimuth
