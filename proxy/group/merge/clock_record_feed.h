// Adds timestamps (health/merge/timeline.h) to the local Redis's replication stream. After a
// network split, a merge combines the writes of two primaries. The timestamps tell that merge when
// each write was made. They are needed only while this node is a primary and a second primary may
// be taking writes.
//
// Invariants: timestamps are written only under a live lease (I2), and only after clients have
// written. While none are needed, this class has no connection and does no work. Owned by the
// control thread.
#pragma once

#include <uv.h>

#include <cstdint>
#include <optional>
#include <string_view>

#include "conf/instant.h"
#include "health/leadership/leadership.h"
#include "health/merge/timeline.h"
#include "proxy/group/redis/redis_client.h"
#include "proxy/group/redis/redis_control.h"

namespace azimuth {

class ClockRecordFeed {
 public:
  explicit ClockRecordFeed(uv_loop_t* loop);

  // Starts or stops the timestamps as needed. `apart` is true if a member is missing, and so may be
  // the primary on another side of a network split.
  void on_round(Instant now, bool apart, const GroupView& view, const RedisControl& redis);
  // Call with each chunk of the local Redis's replication stream. `bytes` end at `offset`.
  void on_written(std::uint64_t offset, std::string_view bytes);
  bool wanted() const { return writer_.has_value(); }
  Instant next_wakeup(Instant now) const;
  void close();

 private:
  void send_if_due(Instant now);
  void send(Instant now);
  void on_replies(std::string_view bytes);

  RedisClient client_;
  std::optional<merge::ClockRecordWriter> writer_;
  Instant lease_until_{}, send_at_{}, connect_at_{};
  Instant wanted_until_{};
  bool warned_ = false;
};

}  // namespace azimuth
