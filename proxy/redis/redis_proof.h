// Finds out which process a new connection to the local Redis has reached, before any client's
// request is sent on it. A redis-server that a supervisor has restarted listens at the promoted
// one's address, and may be empty (I3). A connection never changes its process, so one check is
// enough.
//
// The node's own user asks INFO, which a client's may not be allowed. RESET then logs it out (Redis
// 7, server.c, resetCommand). Redis 6.0 has no RESET, so with a password the check is skipped
// (Lease::kAnyProcess), and only the fence that Redis starts with keeps writes out.
//
// Invariant: kAnswered only if INFO named a run_id and any RESET succeeded, so no client inherits
// the node's login. Pure; owned by whoever made the connection.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "session/reply_framer.h"

namespace azimuth {

// Hashes a run_id into the process number that the lease stores.
std::uint64_t process_of(std::string_view run_id);

class RedisProof {
 public:
  enum class State : std::uint8_t { kAsked, kAnswered, kRefused };

  // A followed primary may get other data without a restart, so its replication id is asked for.
  enum class Subject : std::uint8_t { kRunId, kReplid };

  // With an empty password, the default user asks.
  RedisProof(std::string_view username, std::string_view password,
             Subject subject = Subject::kRunId);

  // The first bytes to send on the connection.
  const std::string& request() const { return request_; }
  // Consumes the replies to request() and nothing behind them. Returns the bytes used.
  std::size_t feed(const char* p, std::size_t n);

  State state() const { return state_; }
  // In kAnswered: process_of() the id that was asked for; Lease::kNoProcess for a replica's
  // kReplid.
  std::uint64_t process() const { return process_; }
  // In kRefused: the reason, usually Redis's error.
  const std::string& why() const { return why_; }

 private:
  void take(std::string_view reply);

  bool logs_in_;
  Subject subject_;
  std::uint8_t replies_ = 0;  // received so far
  State state_ = State::kAsked;
  std::uint64_t process_ = 0;
  ReplyCursor cursor_;
  std::string request_, reply_, why_;
};

}  // namespace azimuth
