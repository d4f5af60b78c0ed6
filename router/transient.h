// Recognizes temporary errors, such as -LOADING, with which Redis refuses a command without running
// it. Azimuth retries such commands, with or without a Redis Cluster. The class Outage limits how
// long the retries go on. Pure.
#pragma once

#include <cstdint>
#include <string_view>

namespace azimuth {

enum class Transient : std::uint8_t {
  kNone,         // an ordinary error, which is forwarded to the client
  kLoading,      // the server is loading its data set
  kNotPrimary,   // the server has become a replica
  kNoReplicas,   // the server has fewer replicas than min-replicas-to-write
  kClusterDown,  // a Redis Cluster serves no slot
  kUnserved,     // no server has the slot
  kTryAgain,     // the slot is migrating, and only some of the keys have moved
};

// Classifies a complete `reply`. It also recognizes these errors inside the -EXECABORT of a refused
// EXEC. Set `of_script` for the reply to a script. Only the servers' exact wordings then count,
// because a script that has already run may return a similar error of its own.
Transient transient_of(std::string_view reply, bool of_script) noexcept;

// Tracks how long a server has been refusing commands. The hold timeout limits how long azimuth
// retries. It is measured from the first refusal of the outage. If the timeout restarted for each
// command, every command would delay the later ones by a full timeout (I14).
class Outage {
 public:
  // Records a refusal. Returns true if the outage has lasted `hold_ms`, so that the caller should
  // stop waiting. Times are milliseconds of one monotonic clock.
  bool outlasts(std::uint64_t hold_ms, std::uint64_t now_ms) noexcept;
  // Returns true if the last refusal is so recent that the outage counts as still going on.
  bool lasts(std::uint64_t now_ms) const noexcept { return now_ms < ends_ms_; }

 private:
  std::uint64_t since_ms_ = 0;
  std::uint64_t ends_ms_ = 0;  // when the outage counts as over, unless another refusal comes
};

}  // namespace azimuth
