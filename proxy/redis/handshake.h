// The first exchange on a connection to Redis: the proof of the process where one is wanted
// (redis_proof.h), HELLO with the login, and SELECT. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "proxy/redis/redis_proof.h"
#include "session/reply_framer.h"

namespace azimuth {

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

// Redis has turned the connection away because of its `maxclients`.
inline bool is_full(std::string_view reply) {
  return reply.starts_with("-ERR max number of clients");
}

// "-ERR text\r\n" becomes "ERR text".
inline std::string_view error_text(std::string_view reply) {
  return reply.substr(1, reply.find('\r') - 1);
}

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
  // To be sent once the proof is accepted; may be empty. A login waits for that, because Redis from
  // 7.2 on does not answer a failed one behind a reply that has not left yet.
  const std::string& after_proof() const { return after_proof_; }
  // Advances `p` over bytes that answer the handshake, and never beyond them.
  Progress feed(const char*& p, const char* end);

  const RedisProof& proof() const { return *proof_; }
  const std::string& reply() const { return reply_; }
  // Redis's id for this connection; 0 if HELLO named none.
  uint64_t client_id() const { return client_id_; }

 private:
  std::optional<RedisProof> proof_;
  std::string request_, after_proof_, reply_;
  ReplyCursor cursor_;
  int replies_due_ = 1;
  uint64_t client_id_ = 0;
};

}  // namespace azimuth
