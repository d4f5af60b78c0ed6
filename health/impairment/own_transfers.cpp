#include "health/impairment/own_transfers.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "conf/limits.h"
#include "health/base/numbers.h"
#include "health/impairment/verdict.h"

namespace azimuth::impairment {
namespace {

// A transfer's last bytes are still in buffers when Redis reports its end.
constexpr std::int64_t kTransferDrainSeconds = 3;
// A replica counts as catching up while its lag falls this far below its smallest lag so far. A lag
// that grows or swings does not count, because a sick zone causes such lags.
constexpr std::uint64_t kLagGainBytesLeast = 64 * kKiB;
// A surge is a load of at least this many KiB/s, and kSurgeTimes the peak of kCalmSeconds before
// the trouble. A sick zone does not raise the load, so that peak tells a full link from a worse
// one.
constexpr std::uint64_t kSurgeKibLeast = 256;
constexpr std::uint64_t kSurgeTimes = 2;
constexpr std::size_t kCalmSeconds = 10;
// Probes show a full link within this time, so the seconds just before trouble are not calm.
constexpr std::int64_t kTroubleShowsSeconds = 3;

}  // namespace

// REDIS: each replica has a line such as "slave0:ip=10.0.0.2,port=6379,state=online,offset=7". The
// reader of a backup is listed too. Every other state is a stage of a full copy.
void OwnTransfers::on_info(Instant now, const InfoFields& info) {
  // Only a primary's load follows it. Readers do better to leave a replica whose link is full.
  on_load(now, info.text("role") == "master" ? info.number("instantaneous_output_kbps") : 0);
  const auto before = std::exchange(least_lag_bytes_, {});
  const std::uint64_t written = info.number("master_repl_offset");
  for (const InfoFields::Field& field : info.all()) {
    const auto part = [&](const char* name) { return named_part(field.second, name, ','); };
    if (!field.first.starts_with("slave") || part("state").empty()) continue;
    if (part("state") != "online") on_transfer(now);
    const std::uint64_t acknowledged = leading_number(part("offset"));
    if (acknowledged == 0) continue;
    const std::string replica = std::string(part("ip")).append(":").append(part("port"));
    const std::uint64_t lag = written - std::min(written, acknowledged);
    const std::uint64_t least = before.contains(replica) ? before.at(replica) : lag;
    if (lag + kLagGainBytesLeast <= least) on_transfer(now);
    least_lag_bytes_[replica] = std::min(least, lag);
  }
}

void OwnTransfers::on_load(Instant now, std::uint64_t kib_per_second) {
  if (now >= troubled_until_) {
    calm_load_[now.ms / 1000] = kib_per_second;
    if (calm_load_.size() > kCalmSeconds + kTroubleShowsSeconds)
      calm_load_.erase(calm_load_.begin());
    return;
  }
  const auto is_far_less = [&](const auto& calm) {
    return calm.second <= kib_per_second / kSurgeTimes;
  };
  if (kib_per_second >= kSurgeKibLeast && !calm_load_.empty() &&
      std::ranges::all_of(calm_load_, is_far_less)) {
    on_transfer(now);
  }
}

// The oldest second stays, so that a node that has just started has a load to compare with.
void OwnTransfers::on_trouble(Instant now) {
  while (calm_load_.size() > 1 &&
         calm_load_.rbegin()->first >= now.ms / 1000 - kTroubleShowsSeconds)
    calm_load_.erase(std::prev(calm_load_.end()));
  troubled_until_ = now + seconds(1);
}

void OwnTransfers::on_transfer(Instant now) {
  busy_.erase(busy_.begin(), busy_.lower_bound((now - kTallyWindow).ms / 1000));
  for (std::int64_t ahead = 0; ahead <= kTransferDrainSeconds; ++ahead)
    busy_.insert(now.ms / 1000 + ahead);
}

int OwnTransfers::busy_seconds(Instant now) const {
  return static_cast<int>(std::distance(busy_.lower_bound((now - kTallyWindow).ms / 1000),
                                        busy_.upper_bound(now.ms / 1000)));
}

}  // namespace azimuth::impairment
