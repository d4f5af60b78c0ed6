#include "proxy/shards/write_fate.h"

#include <algorithm>

#include "session/replication_info.h"

namespace azimuth::shards {
namespace {

// The most time spans of possibly lost writes that are kept. Beyond that, the oldest two are
// merged.
constexpr size_t kDoubtedSpansMax = 16;

}  // namespace

void WriteFate::on_info(std::string_view info, size_t replicas, uint64_t asked_ns,
                        uint64_t now_ns) {
  if (info_value(info, "role") == "slave") return on_replica_info(info, now_ns);
  const std::optional<uint64_t> offset = written_offset(info);
  if (!offset) return;
  if (const std::string_view replid = info_value(info, "master_replid"); replid != replid_) {
    // A new replication id may mean that the primary has restarted. The replicas then resync to the
    // data that the primary has loaded, so even replicated writes may be lost. If no interruption
    // was noticed, the restart may have happened just now.
    const bool noticed = interrupted_ns() > led_ns_;
    if (noticed || !replid_.empty()) add_doubt(closed_ns_, noticed ? interrupted_ns() : now_ns);
    replid_ = replid;
    awaited_.reset();
  }
  led_ns_ = asked_ns;
  const std::vector<uint64_t> acknowledged = acknowledged_offsets(info);
  const auto all_have = [&](uint64_t goal) {
    return acknowledged.size() >= std::max<size_t>(replicas, 1) &&
           std::ranges::min(acknowledged) >= goal;
  };
  // Replicas acknowledge only once a second, so under load they never show the primary's current
  // offset. Instead, wait until they reach an offset that was saved from an earlier INFO
  // (`awaited_`).
  if (awaited_ && !all_have(awaited_->offset)) return;
  if (awaited_) copied_ns_ = awaited_->asked_ns;
  if (all_have(*offset)) copied_ns_ = asked_ns;
  awaited_ = {asked_ns, *offset};
}

// A former primary keeps its old replication id as master_replid2 only after a partial resync. A
// partial resync proves that the new primary had all of the former primary's writes (Redis,
// replication.c).
void WriteFate::on_replica_info(std::string_view info, uint64_t now_ns) {
  demoted_ns_ = now_ns;
  if (info_value(info, "master_link_status") != "up") return;
  const bool continued = !replid_.empty() && info_value(info, "master_replid2") == replid_;
  if (continued && broken_ns_ < led_ns_) copied_ns_ = now_ns;
  close(now_ns);
}

void WriteFate::close(uint64_t now_ns) {
  add_doubt(std::max(copied_ns_, closed_ns_), now_ns);
  replid_.clear();
  awaited_.reset();
}

void WriteFate::add_doubt(uint64_t after_ns, uint64_t last_ns) {
  closed_ns_ = std::max(closed_ns_, last_ns);
  if (after_ns >= std::min(last_ns, written_ns_)) return;
  doubts_.push_back({after_ns + 1, last_ns});
  if (doubts_.size() <= kDoubtedSpansMax) return;
  doubts_[1].first_ns = doubts_[0].first_ns;
  doubts_.erase(doubts_.begin());
}

uint64_t WriteFate::interrupted_ns() const { return std::max(broken_ns_, demoted_ns_); }

bool WriteFate::wants_info(bool leads) const {
  return written_ns_ > closed_ns_ &&
         (!leads || written_ns_ > copied_ns_ || interrupted_ns() >= led_ns_);
}

WriteFate::Verdict WriteFate::judge(WriteSpan writes, bool leads, uint64_t suspect_ns) const {
  const auto overlaps = [&](const WriteSpan& doubt) {
    return writes.first_ns <= doubt.last_ns && doubt.first_ns <= writes.last_ns;
  };
  if (std::ranges::any_of(doubts_, overlaps)) return Verdict::kMayBeLost;
  const bool kept =
      leads ? led_ns_ > std::max(interrupted_ns(), suspect_ns) : writes.last_ns <= copied_ns_;
  return kept || writes.last_ns <= closed_ns_ ? Verdict::kKept : Verdict::kOpen;
}

}  // namespace azimuth::shards
