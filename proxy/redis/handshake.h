// The first exchange on a connection to Redis: an optional check of which process has answered
// (RedisProof), HELLO with the login, and SELECT. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "session/reply_framer.h"

namespace azimuth {

// Hashes a run_id into the number by which Lease identifies a Redis process.
std::uint64_t process_of(std::string_view run_id);

// Finds out which process a new connection to the local Redis has reached, before any client's
// request is sent on it. A redis-server that a supervisor has restarted listens at the same address
// as the process that was promoted, but may be empty (I3). A connection never changes its process,
// so one check is enough.
//
// The check runs INFO as the node's own user, because a client's user may be denied INFO. RESET
// then logs the connection out (Redis 7, server.c, resetCommand). Redis 6.0 has no RESET, so the
// check is skipped there if it would need a password (Lease::kAnyProcess). The only protection then
// is that Redis starts fenced, that is, set up to refuse writes.
//
// A Redis that runs a long script refuses INFO with -BUSY, and passes without an id. Otherwise no
// new client could send SCRIPT KILL. A restarted Redis gets a script only from a client that
// bypasses azimuth, and says -BUSY seconds later, when its node has long noticed the restart.
//
// Invariant: the state is kAnswered only if INFO named an id or was refused with -BUSY, and any
// RESET succeeded, so no client inherits the node's login. Pure; owned by whoever made the
// connection.
class RedisProof {
 public:
  enum class State : std::uint8_t { kAsked, kAnswered, kRefused };

  // The id that the check asks for. A followed primary (run by Sentinel or a managed service) may
  // get different data without a restart, so it is identified by its replication id instead of its
  // run_id.
  enum class Subject : std::uint8_t { kRunId, kReplid };

  // If `password` is empty, the check sends no AUTH and runs INFO as the default user.
  RedisProof(std::string_view username, std::string_view password,
             Subject subject = Subject::kRunId);

  // The first bytes to send on the connection.
  const std::string& request() const { return request_; }
  // Consumes the replies to request() and nothing behind them. Returns the bytes used.
  std::size_t feed(const char* p, std::size_t n);

  State state() const { return state_; }
  // Valid in kAnswered. Whether the server passes for `process`, which is process_of() a run_id or
  // replication id. Nothing passes for Lease::kNoProcess. With kReplid, no replica passes.
  bool shows(std::uint64_t process) const;
  // Valid in kRefused. Returns why the check failed, which is usually Redis's error.
  const std::string& why() const { return why_; }

 private:
  void take(std::string_view reply);

  bool logs_in_;
  Subject subject_;
  std::uint8_t replies_ = 0;  // the number of replies received so far
  State state_ = State::kAsked;
  std::optional<std::uint64_t> process_;  // unset: Redis is busy, and has not said
  ReplyCursor cursor_;
  std::string request_, reply_, why_;
};

// Redis's verdict on a handshake.
enum class Greeting : uint8_t {
  kAccepted,
  kNeedsLogin,     // -NOAUTH: the default user has a password
  kWrongPassword,  // -WRONGPASS
  kForbidden,      // protected mode, or a database that is not allowed or does not exist
  kBusy,           // a script is running, so SELECT is refused for now
  kUnavailable,    // any other error, such as too many clients: worth another try
};
Greeting greeting_of(std::string_view reply);

// Whether `reply` says that Redis has turned the connection away because of its `maxclients`.
inline bool is_full(std::string_view reply) {
  return reply.starts_with("-ERR max number of clients");
}

// "-ERR text\r\n" becomes "ERR text".
inline std::string_view error_text(std::string_view reply) {
  return reply.substr(1, reply.find('\r') - 1);
}

// What a server says of itself and of the connection in its reply to HELLO.
struct ServerHello {
  uint64_t client_id = 0;  // 0 if the reply has no id
  // The server answers every EXEC that it refuses with -EXECABORT, and ends the transaction. Early
  // releases of Redis 6.0 leave the transaction open, and in cluster mode there are other errors.
  bool aborts_refused_exec = false;
  // True if any command sent before WAIT makes WAIT cover the whole replication stream, and not
  // only this connection's writes. That is so up to Redis 7.0.
  bool wait_covers_stream = false;
};
ServerHello read_server_hello(std::string_view reply);

class Handshake {
 public:
  struct Terms {
    uint8_t protocol = 2;
    bool logs_in = false;
    std::string_view user, secret;
    int32_t db = 0;
  };
  enum class Progress : uint8_t {
    kNeedMore,
    kProofEnded,  // look at proof() before feeding more
    kAnswered,    // reply() is the first error, or the last reply
    kGarbage,     // the peer does not speak RESP
  };

  Handshake(const Terms& terms, std::optional<RedisProof> proof);

  const std::string& request() const { return request_; }
  // The bytes to send once the result of the RedisProof is accepted; may be empty. A login is
  // delayed until then, because Redis 7.2 and later do not answer a failed login while an earlier
  // reply is unsent.
  const std::string& after_proof() const { return after_proof_; }
  // Advances `p` over bytes that answer the handshake, and never beyond them.
  Progress feed(const char*& p, const char* end);

  const RedisProof& proof() const { return *proof_; }
  const std::string& reply() const { return reply_; }
  const ServerHello& hello() const { return hello_; }

 private:
  std::optional<RedisProof> proof_;
  std::string request_, after_proof_, reply_;
  ReplyCursor cursor_;
  int replies_due_ = 1;
  ServerHello hello_;
};

}  // namespace azimuth
