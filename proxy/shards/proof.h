// How current a replica is, without synchronised clocks. Its primary is asked how far it has
// written, and a replica that has applied so much has everything that the primary had at the time
// of the question. Times are nanoseconds of the asker's clock. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace azimuth::shards {

inline constexpr uint64_t kNsPerMs = 1'000'000;

// One answer of a primary.
struct Mark {
  // Nothing unless `info` is a primary's reply to INFO replication.
  static std::optional<Mark> of(std::string_view info, uint64_t asked_ns, uint64_t answered_ns);

  uint64_t asked_ns = 0;  // 0: no answer yet
  uint64_t answered_ns = 0;
  std::string replid;
  uint64_t offset = 0;
  size_t replicas = 0;  // connected and online
};

// What one connection to a replica has shown. It ends with the connection, because the next one may
// reach another process.
class Proof {
 public:
  // The replica has all that its primary had at this time; 0: nothing is known.
  uint64_t proved_ns() const { return proved_ns_; }
  // It last caught up with a mark within `patience_ns`, so a read may wait for it to do so again.
  bool prompt() const { return prompt_; }
  // Whether to ask the replica now. The pauses grow with the time for which it has been behind.
  bool is_due(const Mark& latest, uint64_t now_ns) const {
    return proved_ns_ < latest.asked_ns && now_ns >= due_ns_;
  }
  // `info` is the replica's reply to INFO replication. Returns whether proved_ns() has advanced.
  bool take(std::string_view info, const Mark& latest, uint64_t now_ns, uint64_t patience_ns);

 private:
  Mark goal_;  // an older mark that it has yet to reach: one that lags never reaches the latest
  uint64_t proved_ns_ = 0;
  uint64_t due_ns_ = 0;
  bool prompt_ = false;
};

// Whether the reply to a read of one key shows that the key exists. A replica of Redis answers for
// a key that has moved to another shard as if there were none, so no other reply can be believed.
bool shows_a_key(std::string_view reply);

}  // namespace azimuth::shards
