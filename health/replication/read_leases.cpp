#include "health/replication/read_leases.h"

#include <algorithm>
#include <utility>

#include "conf/defects.h"
#include "conf/limits.h"
#include "conf/split_epoch.h"

namespace azimuth {
namespace {

// A late member is barred for this long. Once it is punctual again, the bar shrinks to a multiple
// of its delay, so that one hiccup sends few reads to the primary.
constexpr Duration kLateBarredFor = seconds(1);
constexpr std::int64_t kBarredPerDelay = 10;
// A member that is late again after its bar gets a longer one. Otherwise it would delay every write
// of a client that writes rarely. For the same reason, the leader remembers a member for kBarMax.
constexpr std::int64_t kBarGrowth = 8;
constexpr Duration kBarMax = seconds(64);
// On a healthy line this ends before the lease does, so reads wait when the leader falls silent.
constexpr Duration kGrantorHeardFor = kReadLeaseRenewal + kReadLeaseRenewal;
static_assert(kGrantorHeardFor + kReadLeaseRenewal < kReadLeaseLasts);
static_assert(kReadLeaseRemembered < kBarMax, "a member is forgotten after its leases");

Instant remembered_until(Instant from) {
  return from + (defective(Defect::kReadLeaseNoMargin) ? kReadLeaseLasts : kReadLeaseRemembered);
}

}  // namespace

std::string why_lease_exempt(const NodeRecord& node, bool votes, const NodeRecord& leader,
                             std::uint64_t epoch) {
  if (is_split_epoch(epoch)) return "this side of a split has no majority";
  if (!leader.leases_reads) return leader.id + " runs an older release";
  if (!node.leases_reads) return node.id + " runs an older release";
  if (node.region != leader.region) return node.id + " is outside the primary's region";
  if (node.member && !votes) return node.id + " is a non-voting replica";
  return {};
}

// --- the leader ----------------------------------------------------------------------------------

void LeaseGrantor::lead(Instant now, std::uint64_t epoch) {
  if (std::exchange(epoch_, epoch) == epoch) return;
  applicants_.clear();
  copied_ = safe_ = 0;
  all_ended_ = remembered_until(now);
  inherited_until_ = all_ended_;
}

// The voters report for twice as long, so a report that is owed in this time is also sent.
void LeaseGrantor::on_writes_waiting(Instant now) {
  writes_wait_until_ = now + milliseconds(kTellCopiesMs / 2);
  if (wakeup_ != kNever) held_back_since_ = earlier_of(held_back_since_, now);
}

void LeaseGrantor::on_question(Instant now, const std::string& node, Position applied) {
  if (applied.epoch != epoch_) return;
  applicants_[node].asked = now;
  on_report(now, node, applied);
}

void LeaseGrantor::on_report(Instant now, std::string_view node, Position applied) {
  const auto found = applicants_.find(node);
  if (found == applicants_.end() || applied.epoch != epoch_) return;
  Applicant& member = found->second;
  // A report that is ahead of the quorum is owed from now on, so it counts as punctual. When a wait
  // begins, the quorum's offset is outdated, so the report must also cover a recent ROLE.
  const bool is_current = now < member.asked + kGrantorHeardFor && applied.offset >= member.owed;
  if (is_current && applied.offset > std::max(member.reported, copied_))
    owe(member, now, applied.offset);
  member.reported = std::max(member.reported, applied.offset);
  if (member.owed_since == kNever || member.reported < member.owed) return;
  const Duration delay = now - std::exchange(member.owed_since, kNever);
  if (delay <= kReportLateAfter) {
    member.barred_until = member.pardoned_at;
    member.bar = {};
    return;
  }
  const std::int64_t growth = now < member.barred_until ? 1 : kBarGrowth;
  member.bar = std::clamp(milliseconds(member.bar.ms * growth), kLateBarredFor, kBarMax);
  member.barred_until = now + member.bar;
  const Duration penalty = milliseconds(delay.ms * kBarredPerDelay);
  member.pardoned_at =
      earlier_of(later_of(member.pardoned_at, now) + penalty, now + kLateBarredFor);
}

void LeaseGrantor::owe(Applicant& member, Instant now, std::uint64_t offset) const {
  if (member.owed_since != kNever || now >= writes_wait_until_) return;
  member.owed = offset;
  member.owed_since = now;
}

std::optional<std::uint64_t> LeaseGrantor::grant(Instant now, std::string_view node,
                                                 Instant arrived, Position written) {
  const auto found = applicants_.find(node);
  if (found == applicants_.end() || written.epoch != epoch_) return std::nullopt;
  Applicant& member = found->second;
  if (member.owed_since == kNever) member.owed = written.offset;
  if (now < member.barred_until || now > member.owed_since + kReportLateAfter) return std::nullopt;
  // Further writes may have been copied or acknowledged since Redis has answered.
  std::uint64_t floor = std::max({written.offset, copied_, safe_});
  if (!member.leases.empty()) floor = std::max(floor, member.leases.back().floor);
  if (defective(Defect::kOnlyNewestReadLease)) member.leases.clear();
  member.leases.push_back({floor, remembered_until(arrived)});
  all_ended_ = later_of(all_ended_, member.leases.back().until);
  return floor;
}

Position LeaseGrantor::limit(Instant now, Position copied) {
  if (held_back_since_ != kNever) waited_ = waited_ + (now - held_back_since_);
  wakeup_ = held_back_since_ = kNever;
  std::erase_if(applicants_, [&](auto& each) {
    return later_of(each.second.asked, each.second.barred_until) + kBarMax < now;
  });
  copied_ = copied.epoch == epoch_ ? copied.offset : 0;
  Position safe = copied;
  for (auto& [node, member] : applicants_)
    safe.offset = std::min(safe.offset, allowed_by(member, now, copied_));
  if (copied.epoch != epoch_) return {};
  if (now < inherited_until_) {
    safe = {};
    wakeup_ = inherited_until_;
  }
  if (safe != copied && now < writes_wait_until_) held_back_since_ = now;
  safe_ = std::max(safe_, safe.offset);
  return safe;
}

// Returns the highest safe offset that one member's leases allow. Also starts to time its report.
std::uint64_t LeaseGrantor::allowed_by(Applicant& member, Instant now, std::uint64_t copied) {
  while (!member.leases.empty() && member.leases.front().until <= now) member.leases.pop_front();
  if (member.reported >= copied) return copied;
  owe(member, now, copied);
  if (member.leases.empty() || member.leases.front().floor >= copied) return copied;
  wakeup_ = earlier_of(wakeup_, member.leases.front().until);
  return std::max(member.leases.front().floor, member.reported);
}

// --- the holder ----------------------------------------------------------------------------------

ReadLease HeldLease::at(Instant now, std::uint64_t read_epoch) const {
  if (read_epoch != epoch) return {LeaseStanding::kAwaited};
  if (exempt) return {LeaseStanding::kExempt};
  if (now < until) return {LeaseStanding::kHeld, offset};
  return {now < heard_until ? LeaseStanding::kRefused : LeaseStanding::kAwaited};
}

void LeaseHolder::follow(std::uint64_t epoch, bool exempt) {
  if (epoch != held_.epoch) {
    held_ = {epoch};
    pending_.clear();
    first_asked_ = kNever;
    first_proof_.reset();
  }
  held_.exempt = exempt;
}

Position LeaseHolder::ask(Instant now) {
  first_asked_ = earlier_of(first_asked_, now);
  return {held_.epoch, held_.offset};
}

void LeaseHolder::on_answer(Instant now, Instant asked, Position floor, bool granted) {
  // An earlier process of this node may have reported more than its lease's floor, so that lease
  // is of no use here.
  if (floor.epoch != held_.epoch || asked < first_asked_ || asked > now) return;
  held_.heard_until = now + kGrantorHeardFor;
  pending_.erase(pending_.begin(), pending_.upper_bound(now));
  if (!granted) return;
  pending_[(defective(Defect::kReadLeaseFromGrant) ? now : asked) + kReadLeaseLasts] = floor.offset;
  take_reached();
}

// The offset does not fall when Redis restarts with older data, since the leader relies on it.
void LeaseHolder::on_applied(Position applied) {
  if (applied.epoch != held_.epoch) return;
  held_.offset = std::max(held_.offset, applied.offset);
  take_reached();
}

void LeaseHolder::on_proof(Position written) {
  if (written.epoch == held_.epoch && !first_proof_) first_proof_ = written.offset;
}

// A lease takes effect only once its floor is applied. Until then, reads use the previous lease.
void LeaseHolder::take_reached() {
  while (!pending_.empty() && pending_.begin()->second <= held_.offset) {
    held_.until = later_of(held_.until, pending_.begin()->first);
    pending_.erase(pending_.begin());
  }
}

}  // namespace azimuth
