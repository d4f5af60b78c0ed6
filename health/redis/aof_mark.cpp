#include "health/redis/aof_mark.h"

#include "conf/limits.h"
#include "health/base/numbers.h"
#include "health/redis/local_redis.h"

namespace azimuth {

std::string encode(const AofMark& mark) {
  return std::to_string(mark.offset) + " " + mark.replid + "\n";
}

std::optional<AofMark> decode_aof_mark(std::string_view text) {
  const std::size_t blank = text.find(' ');
  if (blank == std::string_view::npos || !text.ends_with('\n')) return std::nullopt;
  text.remove_suffix(1);
  AofMark mark{std::string(text.substr(blank + 1)), 0};
  if (mark.replid.size() > kReplidBytesMax || !read_number(text.substr(0, blank), mark.offset)) {
    return std::nullopt;
  }
  return mark;
}

void AofTracker::observe(Instant now, const LocalRedis& redis, AofState state) {
  const bool current = state == AofState::kCurrent && !redis.loading;
  if (next_ && (!current || next_->run_id != redis.run_id)) next_.reset();
  if (redis.loading) return;  // Redis reports aof_enabled:0 while it loads that very file
  if (state == AofState::kOff) {
    mark_.reset();
    return;
  }
  if (next_ && redis.asked.at >= next_->taken + kFlushTime) {
    mark_ = std::move(next_->mark);
    next_.reset();
  }
  // A restarted Redis has drawn a replication id of its own, which must not replace the mark.
  // A fenced primary keeps its own, and its last writes can be merged only if the mark has them.
  const bool in_group = redis.done == OrderKind::kFollow || redis.done == OrderKind::kLead;
  if (!in_group && !(redis.master && mark_ && mark_->replid == redis.replid)) return;
  if (!mark_) mark_.emplace();
  if (current && !next_) next_ = Sample{{redis.replid, redis.offset}, redis.run_id, now};
}

}  // namespace azimuth
