#include "tests/sim/outcome_judge.h"

#include <algorithm>
#include <utility>

#include "conf/split_epoch.h"
#include "proxy/group/group.h"
#include "tests/sim/world.h"

namespace azimuth::sim {
namespace {

// Azimuth samples the writes, and polls the keys. So it need not notice fewer, or briefer ones.
constexpr std::ptrdiff_t kWritesNoticed = 20;
constexpr Time kKeysNoticedAfter = seconds_of(1);

}  // namespace

void OutcomeJudge::on_turn(std::size_t machine) {
  if (!world_.node(machine).running()) return;
  note_term(machine);
  note_claims(machine);
}

void OutcomeJudge::on_executed(std::size_t machine, WriteId id) {
  TrueTerm* const term = latest_term_at(machine);
  const FakeRedis& redis = *world_.server(machine).redis();
  if (term == nullptr || term->replid != redis.replid()) return;
  term->executed.emplace(id, redis.data().checkpoint());
  term->had_keys = term->had_keys || redis.data().present.any();
  if (redis.data().present.none()) term->keyless_at = world_.scheduler.now();
}

OutcomeJudge::TrueTerm* OutcomeJudge::latest_term_at(std::size_t machine) {
  const auto found = std::find_if(terms_.rbegin(), terms_.rend(),
                                  [&](const TrueTerm& each) { return each.machine == machine; });
  return found == terms_.rend() ? nullptr : &*found;
}

OutcomeJudge::TrueTerm* OutcomeJudge::term_of(const history::Record& record,
                                              std::uint32_t founding) {
  const auto found = std::ranges::find_if(terms_, [&](const TrueTerm& each) {
    return each.epoch == record.epoch && world_.name_of(each.machine) == record.to &&
           each.founding == founding;
  });
  return found == terms_.end() ? nullptr : &*found;
}

const OutcomeJudge::TrueTerm* OutcomeJudge::term_before(const TrueTerm& term,
                                                        const std::string& primary) const {
  const TrueTerm* before = nullptr;
  for (const TrueTerm& each : terms_) {
    if (each.founding != term.founding || is_split_epoch(each.epoch)) continue;
    if (!primary.empty() && world_.name_of(each.machine) != primary) continue;
    if (each.epoch < term.epoch && (before == nullptr || each.epoch > before->epoch))
      before = &each;
  }
  return before;
}

void OutcomeJudge::note_term(std::size_t machine) {
  const Node& node = world_.node(machine);
  const GroupView& view = node.view();
  const FakeRedis* const redis = world_.server(machine).redis();
  // A winner links its Redis to its own node for a moment, to keep the snapshot's replication id.
  if (redis != nullptr && redis->linked() && node.state()->leader != node.setup().id)
    followers_.insert(redis->run_id());
  if (!view.leading || !view.leader_ready) return;
  if (redis == nullptr || redis->replid() != view.replid) return;  // it has died a moment ago
  const TrueTerm* const last = latest_term_at(machine);
  if (last == nullptr || last->epoch != view.epoch || last->replid != view.replid) {
    TrueTerm term{machine,     node.state()->founding, view.epoch, view.replid, redis->data(),
                  node.boot(), redis->run_id()};
    term.restarted =
        !followers_.contains(term.run_id) && (last == nullptr || last->run_id != term.run_id);
    term.from_offset = std::ranges::count(terms_, redis->former_replid(), &TrueTerm::replid) != 0;
    term.keyless_at = world_.scheduler.now();
    terms_.push_back(std::move(term));
  }
  TrueTerm& term = *latest_term_at(machine);
  term.led_at = world_.scheduler.now();
  term.had_keys = term.had_keys || redis->data().present.any();
  if (redis->data().present.none()) term.keyless_at = term.led_at;
}

void OutcomeJudge::note_claims(std::size_t machine) {
  const Node& node = world_.node(machine);
  const history::Report* report = nullptr;
  node.look([&](Group& group) { report = &group.history_report(); });
  if (std::exchange(revisions_[machine], report->revision) == report->revision) return;
  for (const history::Record& record : report->records) {
    TrueTerm* const term = term_of(record, node.state()->founding);
    if (term == nullptr) continue;
    if (record.back.to != history::Back::To::kNone && record.back != term->back) {
      term->back = record.back;
      world_.say(machine, "shows in its history: " + record.title + ", " + record.outcome);
      expect_went_back(*term, record);
    }
    if (record.fate != history::Fate::kNothingLost || !term->claim.empty()) continue;
    term->claim = record.title + ", " + record.outcome;
    world_.say(machine, "shows in its history: " + term->claim);
    ++claims_.all;
    claims_.failovers += record.kind == history::Kind::kFailover ? 1 : 0;
  }
}

void OutcomeJudge::audit() {
  for (const TrueTerm& term : terms_) {
    const TrueTerm *const before = term_before(term), *heir = nullptr;
    if (before != nullptr) expect_shown(*before, term);
    if (term.claim.empty()) continue;
    for (const TrueTerm& each : terms_) {
      if (each.founding != term.founding || is_split_epoch(each.epoch)) continue;
      if (each.epoch > term.epoch && each.replid == term.replid && heir == nullptr) heir = &each;
    }
    // The record of a side without a majority speaks of that side's own writes.
    if (is_split_epoch(term.epoch)) {
      if (heir != nullptr) expect_carried(term, *heir, term);
    } else if (before != nullptr) {
      expect_carried(*before, term, term);
    }
  }
}

// A node that has missed a term speaks of an earlier primary, so the record says whom it means.
void OutcomeJudge::expect_went_back(const TrueTerm& term, const history::Record& record) {
  const auto is_false = [&](const std::string& why) {
    world_.fail(term.machine, "history",
                "epoch " + std::to_string(term.epoch) + " " + why +
                    ", and the history says: " + record.outcome);
  };
  const TrueTerm* const before = term_before(term, record.from);
  if (before == nullptr) return is_false("has no predecessor");
  if (!term.restarted) return is_false("began with a Redis that had kept running");
  if (std::cmp_greater(record.back.ms, world_.scheduler.now() / ms(1)))
    return is_false("cannot lack writes of so long a time");
  const bool is_empty = record.back.to == history::Back::To::kEmpty;
  if (is_empty != term.began_with.present.none())
    return is_false(is_empty ? "began with keys" : "began without keys");
  if (is_empty && !before->had_keys) return is_false("follows a primary without keys");
  const auto is_missing = [&](WriteId id) { return !term.began_with.holds(id); };
  for (WriteId id = 1; id < before->began_with.has.size(); ++id)
    if (before->began_with.holds(id) && is_missing(id)) return;
  if (std::ranges::none_of(before->executed, is_missing,
                           &std::pair<const WriteId, Position>::first))
    is_false("began with all writes of its predecessor");
}

// Only the node of `before` is asked, because what it knows cannot have been lost with a disk.
void OutcomeJudge::expect_shown(const TrueTerm& before, const TrueTerm& term) {
  const Node& node = world_.node(before.machine);
  if (!term.restarted || is_split_epoch(term.epoch) || !node.running() ||
      node.boot() != before.boot)
    return;
  const Position checkpoint = term.began_with.checkpoint();
  const auto missing = std::ranges::count_if(before.executed, [&](const auto& write) {
    // Without an offset, only a later checkpoint shows that a file lacks a write.
    return !term.began_with.holds(write.first) &&
           (term.began_with.empty() || term.from_offset ||
            (checkpoint != Position{} && write.second > checkpoint));
  });
  const bool is_empty = term.began_with.present.none();
  if (missing < kWritesNoticed ||
      (is_empty && before.led_at < before.keyless_at + kKeysNoticedAfter))
    return;
  node.look([&](Group& group) {
    for (const history::Record& record : group.history_report().records) {
      if (term_of(record, term.founding) != &term || record.kind == history::Kind::kRestore ||
          record.back.to != history::Back::To::kNone)
        continue;
      world_.fail(before.machine, "history",
                  "epoch " + std::to_string(term.epoch) + " began without " +
                      std::to_string(missing) + " writes, and the history says: " + record.outcome);
    }
  });
}

void OutcomeJudge::expect_carried(const TrueTerm& from, const TrueTerm& to,
                                  const TrueTerm& claimed) {
  for (const WriteId id : acked_) {
    if (to.began_with.holds(id) || !(from.began_with.holds(id) || from.executed.contains(id)))
      continue;
    return world_.fail(to.machine, "loss",
                       "epoch " + std::to_string(to.epoch) + " lacks the acknowledged write " +
                           std::to_string(id) + ", and the history says: " + claimed.claim);
  }
}

}  // namespace azimuth::sim
