#include "proxy/live/journal.h"

#include <algorithm>
#include <utility>

namespace azimuth::live {
namespace {

// Offsets are sampled at different moments, so a smaller difference means little.
constexpr uint64_t kOffsetsFarApart = 4 * kMiB;

Activity activity_of(const RedisFacts& redis, CatchUpState sync) {
  if (redis.status == "down") return Activity::kGone;
  if (redis.loading || sync == CatchUpState::kLoading) return Activity::kLoadingData;
  if (redis.status == "stuck") return Activity::kSilent;
  if (sync == CatchUpState::kWaiting) return Activity::kAwaitingCopy;
  return sync == CatchUpState::kCopying ? Activity::kTakingCopy : Activity::kServing;
}

std::string server_of(const RedisFacts& redis) {
  if (!redis.valkey_version.empty()) return "Valkey " + redis.valkey_version;
  return redis.version.empty() ? "" : "Redis " + redis.version;
}

std::string trouble_at(const NodeReport& node) {
  if (node.redis && !node.redis->reason.empty()) return node.redis->reason;
  if (!node.primary) return "";  // the page's headline explains that
  return node.ready ? node.why : node.not_ready_reason;
}

std::vector<ReplicaLag> measured_lags(const NodeReport& node) {
  std::vector<ReplicaLag> lags;
  for (const MemberStatus& each : node.members) {
    // A replica without an offset has no copy yet, which is not lag.
    if (!each.alive || each.role != "replica" || each.position.offset == 0) continue;
    if (each.pressure || !node.cluster) lags.push_back(lag_of(each));
  }
  std::sort(lags.begin(), lags.end(),
            [](const auto& a, const auto& b) { return a.bytes > b.bytes; });
  return lags;
}

}  // namespace

ReplicaLag lag_of(const MemberStatus& member) {
  if (!member.pressure)
    return {member.id, member.lag_bytes, 0, member.lag_bytes > kOffsetsFarApart};
  const MemberPressure& measured = *member.pressure;
  return {member.id, measured.lag_bytes, static_cast<uint64_t>(measured.age_ms),
          measured.position > 0};
}

void Journal::observe(const NodeReport& node) {
  const SyncsReport* const sync =
      node.cluster && node.cluster->syncs ? &*node.cluster->syncs : nullptr;
  vitals_.epoch = node.epoch;
  if (node.redis) {
    vitals_.server = server_of(*node.redis);
    vitals_.usage = node.redis->usage;
    vitals_.activity = activity_of(*node.redis, sync ? sync->state : CatchUpState::kNone);
  }
  vitals_.trouble = trouble_at(node);
  vitals_.writes_fail = node.redis && node.redis->writes_fail;
  vitals_.lags = measured_lags(node);
  vitals_.load.lag_bytes = vitals_.lags.empty() ? 0 : static_cast<float>(vitals_.lags[0].bytes);
  if (!node.cluster) return;
  vitals_.write_delay_us = node.cluster->write_delay_us;
  vitals_.source.clear();
  for (const auto& [member, source] : node.cluster->sources) {
    if (member == node.id) vitals_.source = source;
  }
  if (sync != nullptr && vitals_.activity == Activity::kTakingCopy) {
    vitals_.source = sync->source;
    vitals_.copy_percent = static_cast<float>(sync->progress.percent().value_or(0));
  }
}

std::optional<int64_t> Journal::record(const NodeReport& node, Reading reading) {
  if (node.cluster) {
    for (const PeerReport& peer : node.cluster->peers) {
      reading.stream_bytes += peer.in.plain[static_cast<size_t>(LinkKind::kTunnels)];
      reading.stream_wire_bytes += peer.in.wire[static_cast<size_t>(LinkKind::kTunnels)];
    }
  }
  // The workers count reads at this node's Redis as local even while that is the primary.
  const uint64_t local = reading.reads_local - std::exchange(counted_local_, reading.reads_local);
  reading.reads_local = (last_ ? last_->reads_local : 0) + (node.role == "primary" ? 0 : local);
  if (!last_) last_ = slot_start_ = reading;
  vitals_.load = load_between(*last_, reading);
  vitals_.cpu_percent = rate_between(*last_, reading, &Reading::cpu_us) / 1e4F;
  vitals_.stream_rate = rate_between(*last_, reading, &Reading::stream_bytes);
  vitals_.stream_wire_rate = rate_between(*last_, reading, &Reading::stream_wire_bytes);
  vitals_.pause = reading.pause;
  for (size_t i = 0; i < reading.refusals.size(); ++i) {
    vitals_.refusals[i] = reading.refusals[i] - refusals_.front()[i];
  }
  refusals_.push_back(reading.refusals);
  if (refusals_.size() > kRefusalSeconds) refusals_.pop_front();
  last_ = reading;
  observe(node);

  slot_lag_bytes_ = std::max(slot_lag_bytes_, vitals_.load.lag_bytes);
  const int64_t slot = slot_of(slot_start_.at);
  if (slot == slot_of(reading.at)) return std::nullopt;
  Load& sample = history_[slot] = load_between(slot_start_, reading);
  sample.lag_bytes = std::exchange(slot_lag_bytes_, 0);
  slot_start_ = reading;
  history_.erase(history_.begin(), history_.upper_bound(slot - kSlotsKept));
  return slot;
}

}  // namespace azimuth::live
