#include "health/redis/aof_mark.h"

#include "conf/limits.h"
#include "health/base/numbers.h"
#include "health/redis/local_redis.h"

namespace azimuth {
namespace {

std::optional<StreamOffset> decode_stream_offset(std::string_view text) {
  const std::size_t blank = text.find(' ');
  if (blank == std::string_view::npos || !text.ends_with('\n')) return std::nullopt;
  text.remove_suffix(1);
  StreamOffset at{std::string(text.substr(blank + 1)), 0};
  if (at.replid.size() > kReplidBytesMax || !read_number(text.substr(0, blank), at.offset)) {
    return std::nullopt;
  }
  return at;
}

// A primary's file of that size would end below its mark, so it is not the one that was last seen.
bool has_shrunk(const AofMark& mark, std::uint64_t bytes) {
  return mark.start && static_cast<std::int64_t>(mark.start->offset + bytes - mark.offset) < 0;
}

}  // namespace

std::string encode(const StreamOffset& at) {
  return std::to_string(at.offset) + " " + at.replid + "\n";
}

std::string encode(const AofMark& mark) { return encode(StreamOffset{mark.replid, mark.offset}); }

// `empty` repeats the mark, so it is void once an older release has moved that.
std::string encode_size(const AofMark& mark) {
  return (mark.start ? encode(*mark.start) : "\n") + (mark.empty ? encode(mark) : "");
}

std::optional<AofMark> decode_aof_mark(std::string_view text, std::string_view reached,
                                       std::string_view size) {
  const std::optional<StreamOffset> at = decode_stream_offset(text);
  if (!at) return std::nullopt;
  const std::string_view start = size.substr(0, size.find('\n') + 1);
  return AofMark{at->replid, at->offset, decode_stream_offset(reached),
                 size.substr(start.size()) == text, decode_stream_offset(start)};
}

void AofTracker::observe(Instant now, const LocalRedis& redis, AofState state,
                         std::uint64_t start) {
  const bool current = (state == AofState::kCurrent || state == AofState::kBlank) && !redis.loading;
  if (latest_ && (!current || latest_->run_id != redis.run_id)) next_ = latest_ = std::nullopt;
  if (const StreamOffset at{redis.replid, redis.offset}; current && (!latest_ || latest_->at != at))
    latest_ = Sample{at, redis.run_id, now};
  if (redis.loading) return;  // Redis reports aof_enabled:0 while it loads that very file
  // A restarted Redis has drawn a replication id of its own, which must not replace the mark.
  // A fenced one keeps its id, and its last writes count only if the mark has them.
  const bool is_marked = mark_ && (mark_->replid == redis.replid ||
                                   (mark_->reached && mark_->reached->replid == redis.replid));
  const bool in_group =
      redis.done == OrderKind::kFollow || redis.done == OrderKind::kLead || is_marked;
  const bool was_empty = mark_ && mark_->empty;
  const bool may_be_rewritten = was_empty && !has_shrunk(*mark_, redis.aof_bytes);
  const bool is_blank = state == AofState::kBlank && redis.empty && !in_group;
  if (state == AofState::kOff || (is_blank && !may_be_rewritten)) return mark_.reset();
  if (!mark_ && in_group) mark_.emplace();
  if (!mark_) return;
  if (next_ && redis.asked.at >= next_->taken + kFlushTime) {
    mark_->replid = std::move(next_->at.replid);
    mark_->offset = next_->at.offset;
    next_.reset();
  }
  // A blank file proves nothing: a new cluster has one, and so has a copy that broke off.
  mark_->empty = redis.empty && (was_empty || state == AofState::kCurrent);
  if (in_group || !current) note_reached(now, redis, current, start);
  if (in_group && !next_) next_ = latest_;
}

// A primary takes no full copy, so its file goes on through a rewrite if it was whole before. That
// holds for a demoted one too, which keeps its id until it has copied.
void AofTracker::note_reached(Instant now, const LocalRedis& redis, bool current,
                              std::uint64_t start) {
  std::optional<StreamOffset>& reached = mark_->reached;
  const bool same = reached && reached->replid == redis.replid;
  const StreamOffset at{redis.replid, redis.offset};
  if (redis.link_up || redis.master) linked_at_ = now;
  const StreamOffset marked{mark_->replid, mark_->offset};
  if (!redis.master && !(same && *reached != marked)) {
    const bool ends = now >= linked_at_ + kFlushTime && at == marked;
    reached = !current ? StreamOffset{} : ends ? std::optional(at) : std::nullopt;
    mark_->start.reset();
  } else if (same ? redis.fenced || now >= reached_at_ + kReachedEvery : current) {
    reached = at;
    reached_at_ = now;
    mark_->start = {redis.replid, start};
  }
  if (!current) mark_->start.reset();
}

}  // namespace azimuth
