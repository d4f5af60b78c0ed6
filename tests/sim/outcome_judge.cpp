#include "tests/sim/outcome_judge.h"

#include <algorithm>
#include <utility>

#include "conf/split_epoch.h"
#include "proxy/group/group.h"
#include "tests/sim/world.h"

namespace azimuth::sim {

void OutcomeJudge::on_turn(std::size_t machine) {
  if (!world_.node(machine).running()) return;
  note_term(machine);
  note_claims(machine);
}

void OutcomeJudge::on_executed(std::size_t machine, WriteId id) {
  TrueTerm* const term = latest_term_at(machine);
  if (term != nullptr && term->replid == world_.server(machine).redis()->replid())
    term->executed.insert(id);
}

OutcomeJudge::TrueTerm* OutcomeJudge::latest_term_at(std::size_t machine) {
  const auto found = std::find_if(terms_.rbegin(), terms_.rend(),
                                  [&](const TrueTerm& each) { return each.machine == machine; });
  return found == terms_.rend() ? nullptr : &*found;
}

void OutcomeJudge::note_term(std::size_t machine) {
  const Node& node = world_.node(machine);
  const GroupView& view = node.view();
  if (!view.leading || !view.leader_ready) return;
  const TrueTerm* const last = latest_term_at(machine);
  if (last != nullptr && last->epoch == view.epoch && last->replid == view.replid) return;
  const FakeRedis* const redis = world_.server(machine).redis();
  if (redis == nullptr || redis->replid() != view.replid) return;  // it has died a moment ago
  terms_.push_back({machine, node.state()->founding, view.epoch, view.replid, redis->data()});
}

void OutcomeJudge::note_claims(std::size_t machine) {
  const Node& node = world_.node(machine);
  const history::Report* report = nullptr;
  node.look([&](Group& group) { report = &group.history_report(); });
  if (std::exchange(revisions_[machine], report->revision) == report->revision) return;
  for (const history::Record& record : report->records) {
    if (record.fate != history::Fate::kNothingLost) continue;
    const auto term = std::ranges::find_if(terms_, [&](const TrueTerm& each) {
      return each.epoch == record.epoch && world_.name_of(each.machine) == record.to &&
             each.founding == node.state()->founding;
    });
    if (term == terms_.end() || !term->claim.empty()) continue;
    term->claim = record.title + ", " + record.outcome;
    world_.say(machine, "shows in its history: " + term->claim);
    ++claims_.all;
    claims_.failovers += record.kind == history::Kind::kFailover ? 1 : 0;
  }
}

void OutcomeJudge::audit() {
  for (const TrueTerm& term : terms_) {
    if (term.claim.empty()) continue;
    const TrueTerm *before = nullptr, *heir = nullptr;
    for (const TrueTerm& each : terms_) {
      if (each.founding != term.founding || is_split_epoch(each.epoch)) continue;
      if (each.epoch < term.epoch && (before == nullptr || each.epoch > before->epoch))
        before = &each;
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
