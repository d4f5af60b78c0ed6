// A connection from the control thread to a Redis. RedisClient resolves the address, connects, logs
// in, and matches each reply to its request. Each component has its own RedisClient, so that an
// urgent command never queues behind a slow one. The owner decides when to connect and to give up.
//
// Invariants: no call blocks. Replies come in order and have a size limit. on_lost is called once
// for each failed attempt or lost connection. on_lost may run inside connect() or dial(), but never
// after close(). A hook may call close(), but must not destroy this object. Owned by one thread.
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

// Flattens the nested arrays in `reply`. RedisPilot and the health probe take replies in that form.
RedisReply flat_reply(const ParsedReply& reply);

class RedisClient {
 public:
  // on_lost gets this `error` if a reply is not valid RESP or is too large.
  static constexpr int kUnreadable = -EBADMSG;

  using Commands = std::vector<std::vector<std::string>>;
  using TakeReply = std::function<void(ParsedReply)>;

  struct Hooks {
    // Called when the connection has opened. If a login is set, AUTH has already been sent.
    std::function<void()> on_open;
    // Called when a connect fails or the connection is lost. `error` is -errno, or 0 if Redis has
    // closed the connection.
    std::function<void(std::string_view reason, int error)> on_lost;
    // Set exactly one of the next three hooks:
    // - on_reply gets each reply, parsed. It does not get the replies to ask() or to AUTH.
    // - on_raw_reply gets each whole reply as bytes, including the reply to AUTH.
    // - on_stream gets all bytes as they arrive, not split into replies.
    TakeReply on_reply = {};
    std::function<void(std::string)> on_raw_reply = {};
    std::function<void(std::string_view)> on_stream = {};
    // Called when Redis refuses the login. The same error twice in a row is reported only once.
    std::function<void(const std::string& error)> on_login_refused = {};
    std::function<void()> on_wake = {};  // called when the timer of wake_in() fires
    // Optional. Called before and after each chunk of input is handled.
    std::function<void()> before_bytes = {}, after_bytes = {};
  };

  // `elements_max` limits the length of each array in a parsed reply.
  RedisClient(uv_loop_t* loop, Hooks hooks, std::size_t reply_bytes_max = 0,
              std::size_t elements_max = 0);
  ~RedisClient() { stop(); }

  // Closes any open connection, and connects to `address`.
  void dial(const SocketAddress& address, const TlsTarget& tls);
  // Connects to the next untried address of `server`. The host name is looked up again if all its
  // addresses have been tried, or if the previous connect succeeded. The owner must keep calling
  // wake_in(), because the timer behind wake_in() also collects the lookup's result.
  void connect(const Endpoint& server, const TlsTarget& tls);
  // Makes `address` the next one that connect() tries.
  void try_first(const SocketAddress& address) { untried_.push_back(address); }
  // Schedules on_wake within `delay_ms`. This replaces any earlier schedule.
  void wake_in(std::uint64_t delay_ms);
  // Closes the connection, or cancels a connect that is in progress.
  void close();
  // Like close(), but also closes the timer, which the loop frees in its next iteration.
  void stop();

  // Sets the login that is sent first on each new connection. An empty `secret` means no login.
  void set_login(const std::string& user, const std::string& secret);
  bool has_login() const { return !login_.empty(); }
  // Sends AUTH on the open connection. Requires that all commands passed to send() have been
  // answered.
  void log_in();
  // Sends the commands in one write; does nothing if not connected. Command names are sent in mixed
  // case, as in "rolE", so that azimuth's commands stand out in MONITOR (session/own_command.h).
  void send(const Commands& commands);
  void send_bytes(std::string_view requests) { socket_.send(requests); }
  // Like send(), but calls `take` with each reply. `take` is not called for replies that are lost
  // with the connection. Requires that all commands passed to send() have been answered.
  void ask(const Commands& commands, const TakeReply& take);
  // Reads the input that has arrived, without waiting for the loop to report it.
  void read() { socket_.read(); }
  void set_batching(bool on) { socket_.set_batching(on); }

  bool connected() const { return socket_.connected(); }
  const RedisSocket& socket() const { return socket_; }
  // Returns the address that was dialed last.
  const SocketAddress& address() const { return address_; }
  // Redis's error for the last login; empty if that login worked.
  const std::string& login_error() const { return login_error_; }
  // Whether the last lost connection had a certificate that azimuth does not accept.
  bool is_untrusted() const { return socket_.error() == RedisSocket::kUntrusted; }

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
  std::optional<Endpoint> awaited_;     // the server whose name lookup connect() is waiting for
  std::vector<SocketAddress> untried_;  // the addresses left to dial, from back to front
  SocketAddress address_;
  TlsTarget tls_;

  std::optional<ReplyParser> parser_;
  ReplyCursor cursor_;
  std::string raw_reply_;
  std::size_t reply_bytes_ = 0;   // the bytes received since the last whole reply
  std::deque<TakeReply> takers_;  // one callback for each reply that ask() or log_in() awaits
  std::string login_;             // the encoded login request
  std::string login_error_;
};

}  // namespace azimuth
