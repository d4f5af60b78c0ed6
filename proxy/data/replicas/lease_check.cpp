#include "proxy/data/replicas/lease_check.h"

#include <algorithm>

#include "proxy/base/clock.h"
#include "proxy/data/replicas/replica_upstream.h"
#include "proxy/data/worker.h"

namespace azimuth {
namespace {

constexpr uint64_t kLeasePollMs = 4;
// A waiting read is routed anew this often, because the replica may become unfit in other ways.
constexpr uint64_t kLeaseLookAgainMs = 100;

}  // namespace

bool LeaseCheck::in_cluster() const { return worker_.process().want_read_lease != nullptr; }

// The loop's cached time will not do, because it may be from before the read arrived.
ReadLease LeaseCheck::own(uint64_t epoch) const {
  const Instant now = clock_now();
  return worker_.process().lease.reads.get().at(now, epoch);
}

void LeaseCheck::want_own() {
  const Instant now = clock_now();
  if (now < wanted_at_ + milliseconds(kReadLeaseWantedFor.ms / 8) || !in_cluster()) return;
  wanted_at_ = now;
  // Each renewal takes effect only once the tap has seen its offset.
  worker_.peers().pause_batches();
  worker_.process().want_read_lease();
}

// A member stops renewing a lease that nobody asks about.
ReadLease LeaseCheck::expected(uint8_t seat) const {
  const LeaseStanding last = seats_[seat].standing;
  const int64_t lasts_ms =
      last == LeaseStanding::kHeld ? kReadLeaseWantedFor.ms * 3 / 4 : kReadLeaseLasts.ms;
  const bool recent = worker_.now_ms() < seats_[seat].checked_ms + static_cast<uint64_t>(lasts_ms);
  return {recent || last == LeaseStanding::kExempt ? last : LeaseStanding::kAwaited};
}

bool LeaseCheck::on_checked(uint8_t seat, LeaseStanding standing) {
  const bool awaited = expected(seat).standing == LeaseStanding::kAwaited;
  seats_[seat].standing = standing;
  seats_[seat].checked_ms = worker_.now_ms();
  return awaited && standing != LeaseStanding::kAwaited;
}

void LeaseCheck::poll(ReplicaUpstream& upstream) {
  uint64_t& polled_ms = seats_[upstream.seat()].polled_ms;
  if (expected(upstream.seat()).admits(0) || worker_.now_ms() < polled_ms + kLeasePollMs) return;
  if (!upstream.ready() || upstream.retired()) return;
  polled_ms = worker_.now_ms();
  upstream.require(0, true);
  upstream.require_lease();
}

// A replica's reads share one deadline. So if only the leases fail, reads pause once and then go to
// the primary.
std::optional<uint64_t> LeaseCheck::wait_until_ms(uint8_t seat, LeaseStanding standing) {
  std::optional<Silence>& silence = seats_[seat].silence;
  if (standing != LeaseStanding::kAwaited) {
    silence.reset();
    return std::nullopt;
  }
  const uint64_t now_ms = worker_.now_ms();
  constexpr auto kMostMs = static_cast<uint64_t>(kReadLeaseAwaitedMax.ms);
  if (!silence || now_ms > silence->last_ms + kMostMs) silence = Silence{now_ms, now_ms};
  silence->last_ms = now_ms;
  const uint64_t end_ms =
      silence->first_ms + std::min<uint64_t>(kMostMs, worker_.settings().hold.timeout_ms);
  if (now_ms >= end_ms) return std::nullopt;
  return std::min(end_ms, now_ms + kLeaseLookAgainMs);
}

}  // namespace azimuth
