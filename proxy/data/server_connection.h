// What all of a worker's connections to Redis have in common: they take their turn, dial, log in,
// and renew a listener's login. Upstream and ShardConnection add where they lead, what they carry,
// and what a failure means. Owned by one worker.
#pragma once

#include <deque>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "proxy/data/identity.h"
#include "proxy/data/server_io.h"
#include "proxy/redis/connector.h"
#include "proxy/redis/listener_login.h"

namespace azimuth {

class ServerConnection;
class Worker;

// Limits how many clients' own connections to one server are being opened at once. Redis's accept
// backlog holds a few hundred, and a connection beyond that is retried only after a second.
// Thousands of clients that block at the same moment would overflow it again and again.
struct ConnectQueue {
  size_t connecting = 0;
  std::deque<ServerConnection*> waiting;
  uint64_t served_ms = 0;  // when a connection of any kind last became ready
};

class ServerConnection {
 public:
  virtual ~ServerConnection() = default;

  bool ready() const { return connector_.state() == Connector::State::kReady; }
  bool closed() const { return connector_.state() == Connector::State::kClosed; }
  // It has a listener's login, and has reached listen.connection_age_ms_max.
  bool is_old() const;
  // Null for the connections that judge logins.
  Identity* identity() const { return identity_; }
  const Connector& connector() const { return connector_; }
  // CLIENT UNBLOCK for this connection, which must be ready.
  std::string unblock_request() const;
  // Writes what is queued and may be sent.
  virtual void flush() = 0;

  bool dirty = false;  // in its pool's list of connections to flush

 protected:
  enum class Turn : uint8_t { kNone, kWaits, kMakes };

  ServerConnection(Worker& worker, Identity* identity)
      : worker_(worker), identity_(identity), protocol_(identity ? identity->protocol : 2) {}

  // True if it may dial now. Otherwise it waits, and mark_dirty() is called when its turn comes.
  bool take_turn(ConnectQueue& queue);
  // Passes the turn on, if it has one: it is answered, has failed, or is no longer needed.
  void end_turn();
  // `endpoint`: what `address` was resolved from. An address of size 0 fails.
  void dial_server(const SocketAddress& address, const Endpoint& endpoint);
  // Goes on with the connection of `from`, whose handshake has been answered.
  void take_connection(ServerConnection& from);
  void start_deadline();
  // Whether the attempt under way is late. Its deadline follows the round trip.
  bool timed_out(uint64_t now_ms);
  // Fails an attempt that is late. If `patient`, a TLS handshake may take hold_timeout_ms longer.
  void check_deadline(uint64_t now_ms, bool patient);
  // Nothing: a listener's login has no secret yet, and await_secret() was called.
  std::optional<Handshake::Terms> handshake_terms();
  void shake_hands(Handshake handshake);
  void send_handshake(std::string request);
  const char* consume_handshake(const char* p, const char* end);
  void on_socket_error(ssize_t error);
  void on_writable();

  // Null unless azimuth logs in for the connection's clients.
  ListenerLogin* listener_login() const { return identity_ ? identity_->listener_login : nullptr; }
  // That login has a secret which this connection has not presented.
  bool login_is_due() const;
  // The AUTH that presents it, and the HELLO that must follow (ListenerLogin::renew).
  std::pair<std::string, std::string> login_renewal();

  virtual void mark_dirty() = 0;
  // The socket or stream is open: calls shake_hands().
  virtual void start_handshake() = 0;
  virtual void check_proof(const RedisProof&) {}
  // Redis has answered the handshake.
  virtual void on_greeting(Greeting greeting, const std::string& reply) = 0;
  // Ends the attempt, for lack of a secret that Redis accepts. Its requests wait for another.
  virtual void await_secret(const std::string& why) = 0;
  virtual void on_readable() = 0;
  // Closes the socket or stream, which has failed.
  virtual void fail(std::string_view why) = 0;

  Worker& worker_;
  Identity* identity_;
  uint8_t protocol_;
  uint64_t heard_ms_ = 0;  // when Redis last sent something
  ServerIo io_;
  Connector connector_;
  LoginState login_;
  Turn turn_ = Turn::kNone;

 private:
  static void on_poll(void* owner, int status, int events);

  uint32_t connect_timeout_ms() const;

  ConnectQueue* turns_ = nullptr;  // unless Turn::kNone
};

}  // namespace azimuth
