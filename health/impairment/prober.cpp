#include "health/impairment/prober.h"

#include <algorithm>
#include <iterator>

#include "conf/limits.h"
#include "health/base/beat.h"
#include "health/base/wire.h"

namespace azimuth::impairment {
namespace {

// While all paths are healthy, this node sends one probe every kCalmEvery, to each target in turn.
// Once every kCalmLargeEvery, the probe is padded to fill a whole packet.
constexpr Duration kCalmEvery = milliseconds(500);
constexpr Duration kCalmLargeEvery = seconds(8);
// While some path shows bad probes, this node probes every target every kQuickEvery. Each target
// gets a packet-sized probe every kQuickLargeEvery.
constexpr Duration kQuickEvery = milliseconds(100);
constexpr Duration kQuickLargeEvery = seconds(2);
constexpr Duration kQuickAfterDoubt = seconds(2);
constexpr Duration kReportEvery = milliseconds(500);
constexpr Duration kReportLasts = seconds(3);

// This node declares itself impaired only after judge() has said so continuously for this long. The
// voters' reports arrive at different times, so a mix of old and new ones can briefly mislead.
constexpr Duration kConfirmedAfter = seconds(2);
// A member stays impaired for this long after the evidence ends. The evidence also ends when a
// reporting voter dies. An election may follow, and must still see the member as impaired.
constexpr Duration kVerdictLasts = seconds(10);
// The percentage and cause in `impairment_` are updated only this often, since each update is
// gossiped to all nodes.
constexpr Duration kEvidenceEvery = seconds(5);

static_assert(Prober::kTargetsMax * (kNameBytesMax + 10) + 12 <= kGroupMessageBytesMax);

}  // namespace

void fields(auto& codec, MaybeConst<Message> auto& m) {
  codec.byte(m.kind, Message::Kind::kReport), codec(m.number, m.large, m.doubtful);
  codec(m.usual.round_trip_ms, m.usual.carries_large);
  codec.list(m.tallies, Prober::kTargetsMax, [&](auto& entry) {
    auto& [node, tally] = entry;
    codec.text(node, kNameBytesMax);
    codec(tally.probes, tally.late, tally.lost, tally.large_lost, tally.bad_seconds);
  });
}

std::string encode(const Message& message) { return to_wire(message); }

std::optional<Message> decode(std::string_view bytes) { return from_wire<Message>(bytes); }

void Prober::set_nodes(const NodeRecord& self, std::vector<const NodeRecord*> others,
                       const std::vector<std::string>& voters) {
  const auto votes = [&](const NodeRecord* node) {
    return std::ranges::count(voters, node->id) != 0;
  };
  id_ = self.id;
  zone_ = self.zone;
  member_ = self.member;
  votes_ = votes(&self);
  std::erase_if(others, [&](const NodeRecord* node) {
    const bool matters = votes(node) || (votes_ && node->member && node->lives());
    return !matters || node->region != self.region;
  });
  std::stable_partition(others.begin(), others.end(), votes);
  // Probe nobody if there are fewer than two other nodes, since it takes two observers to find a
  // member impaired.
  others.resize(others.size() < 2 ? 0 : std::min(others.size(), kTargetsMax));

  auto before = std::exchange(targets_, {});
  for (const NodeRecord* node : others) {
    Target& target = targets_[node->id];
    // Keep a path's measurements only if the node is probably as far away as before: it has the
    // same address, or is still in the same remote zone. Otherwise the old round-trip time may not
    // apply.
    Target& known = before[node->id];
    if (known.address == node->address || (known.zone == node->zone && node->zone != zone_))
      target = std::move(known);
    if (std::exchange(target.boot, node->boot) != node->boot || !node->lives())
      target.path.excuse_silence();
    target.zone = node->zone;
    target.address = node->address;
    target.alive = node->lives();
    target.votes = votes(node);
  }
}

void Prober::on_message(Instant now, std::string_view from, const Message& message) {
  const auto found = targets_.find(from);
  if (message.kind == Message::Kind::kProbe) {
    Message answer{Message::Kind::kAnswer, message.number, message.large};
    if (found != targets_.end()) answer.usual = found->second.path.usual();
    return outbox_.sends.push_back({std::string(from), answer});
  }
  if (found == targets_.end()) return;
  Target& target = found->second;
  if (message.kind == Message::Kind::kAnswer)
    return target.path.on_answer(now, message.number, message.usual);
  target.report = message.tallies;
  target.report_ends = now + kReportLasts;
  if (message.doubtful) quick_until_ = now + kQuickAfterDoubt;
}

void Prober::on_tick(Instant now) {
  if (now < next_wakeup()) return;
  const auto doubtful_paths = std::ranges::count_if(targets_, [&](const auto& each) {
    return each.second.alive && each.second.path.is_doubtful(now);
  });
  // One bad path may be the other node's trouble.
  if (doubtful_paths >= 2) transfers_.on_trouble(now);
  const bool doubtful = doubtful_paths != 0;
  if (doubtful) quick_until_ = now + kQuickAfterDoubt;
  const bool quick = now < quick_until_;
  next_tick_ = now + (quick ? kQuickEvery : kCalmEvery);
  if (votes_) quick ? probe_all(now, doubtful) : probe_one(now);
  if (member_) judge_self(now);
}

void Prober::on_beat(Instant now) {
  if (now >= quick_until_) next_tick_ = join_beat(now, next_tick_, kCalmEvery);
}

void Prober::probe(Instant now, const std::string& id, Path& path, bool large) {
  large |= path.needs_large(now);
  path.on_sent(now, ++number_, large);
  outbox_.sends.push_back({id, {Message::Kind::kProbe, number_, large}});
}

void Prober::probe_one(Instant now) {
  if (targets_.empty()) return;
  const bool large = now >= next_large_;
  if (large) next_large_ = now + kCalmLargeEvery;
  const std::size_t turn = ++(large ? large_turn_ : turn_) % targets_.size();
  auto& [id, target] = *std::next(targets_.begin(), static_cast<std::ptrdiff_t>(turn));
  if (target.alive) probe(now, id, target.path, large);
}

void Prober::probe_all(Instant now, bool doubtful) {
  for (auto& [id, target] : targets_)
    if (target.alive)
      probe(now, id, target.path, now >= target.path.last_large() + kQuickLargeEvery);
  if (now < next_report_) return;
  next_report_ = now + kReportEvery;
  Message report{.kind = Message::Kind::kReport, .doubtful = doubtful};
  for (const auto& [id, target] : targets_) report.tallies[id] = target.path.tally(now);
  for (const auto& [id, target] : targets_)
    if (target.alive) outbox_.sends.push_back({id, report});
}

// A transfer does not excuse a member that is impaired already. Replicas fall behind a sick zone,
// so the transfer may be the result of the trouble.
int Prober::excused_seconds(Instant now) const {
  const auto slow_paths = std::ranges::count_if(targets_, [](const auto& each) {
    return each.second.alive && each.second.votes && each.second.path.is_far_too_slow();
  });
  return impairment_ || slow_paths >= 2 ? 0 : transfers_.busy_seconds(now);
}

void Prober::judge_self(Instant now) {
  std::vector<Voter> voters;
  if (votes_) voters.push_back({id_, zone_});
  for (const auto& [id, target] : targets_) {
    if (!target.votes) continue;
    voters.push_back({id, target.zone, target.alive});
    if (now < target.report_ends) voters.back().tallies = target.report;
  }
  const auto [found, seen_by] = judge(id_, voters, excused_seconds(now));
  accused_since_ = found ? earlier_of(accused_since_, now) : kNever;
  if (now >= accused_since_ + kConfirmedAfter) {
    impaired_until_ = now + kVerdictLasts;
    if (now < next_evidence_) return;
    next_evidence_ = now + kEvidenceEvery;
    if (std::exchange(impairment_, found)) return;
    outbox_.events.push_back(
        {"impaired", evidence_of(found, id_) + ", as seen by " + seen_by, LogLevel::kWarn});
  } else if (impairment_ && now >= impaired_until_) {
    impairment_ = {};
    outbox_.events.push_back({"impairment_over", id_ + " is no longer worse off than the others"});
  }
}

}  // namespace azimuth::impairment
