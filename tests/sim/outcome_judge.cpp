#include "tests/sim/outcome_judge.h"

#include <algorithm>
#include <iterator>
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

OutcomeJudge::Claims& OutcomeJudge::Claims::operator+=(const Claims& other) {
  all += other.all;
  failovers += other.failovers;
  shown += other.shown;
  exact += other.exact;
  exact_without_quorum += other.exact_without_quorum;
  exact_but_for_span += other.exact_but_for_span;
  quorum_kept += other.quorum_kept;
  return *this;
}

void OutcomeJudge::on_turn(std::size_t machine) {
  if (!world_.node(machine).running()) return;
  note_restart(machine);
  note_term(machine);
  note_claims(machine);
}

void OutcomeJudge::on_executed(std::size_t machine, WriteId id) {
  executed_at_[id] = world_.scheduler.now();
  TrueTerm* const term = latest_term_at(machine);
  const FakeRedis& redis = *world_.server(machine).redis();
  if (term == nullptr || term->replid != redis.replid()) return;
  term->executed.emplace(id, redis.data().checkpoint());
  term->had_keys = term->had_keys || redis.data().present.any();
  if (redis.data().present.none()) term->keyless_at = world_.scheduler.now();
}

void OutcomeJudge::on_stop(std::size_t machine) {
  if (TrueTerm* const term = latest_term_at(machine)) term->stopped = true;
}

std::vector<history::Record> OutcomeJudge::shown() const {
  std::vector<history::Record> records;
  if (const auto leader = world_.leader())
    world_.node(*leader).look([&](Group& group) { records = group.history_report().records; });
  return records;
}

const DataSet* OutcomeJudge::began_with(std::uint32_t founding, std::uint64_t epoch) const {
  const auto found = std::ranges::find_if(terms_, [&](const TrueTerm& each) {
    return each.founding == founding && each.epoch == epoch;
  });
  return found == terms_.end() ? nullptr : &found->began_with;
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
    term.clock = node.clock();
    terms_.push_back(std::move(term));
  }
  TrueTerm& term = *latest_term_at(machine);
  term.led_at = world_.scheduler.now();
  term.had_keys = term.had_keys || redis->data().present.any();
  if (redis->data().present.none()) term.keyless_at = term.led_at;
}

void OutcomeJudge::note_restart(std::size_t machine) {
  const RedisServer& server = world_.server(machine);
  const FakeRedis* const redis = server.redis();
  if (redis == nullptr) return;
  const bool is_new = run_ids_[machine] != redis->run_id();
  if (is_new) run_ids_[machine] = redis->run_id();
  const bool follows =
      redis->linked() && world_.node(machine).state()->leader != world_.name_of(machine);
  for (TrueTerm& term : terms_) {
    if (term.machine != machine || term.has_followed) continue;
    term.has_followed = follows;
    if (is_new && server.is_aof_on()) term.reloaded = redis->data();
  }
}

void OutcomeJudge::note_claims(std::size_t machine) {
  const Node& node = world_.node(machine);
  const history::Report* report = nullptr;
  node.look([&](Group& group) { report = &group.history_report(); });
  if (std::exchange(revisions_[machine], report->revision) == report->revision) return;
  for (const history::MergeAt& each : report->unacknowledged)
    unacknowledged_.emplace(each.merge_id, machine);
  for (const history::Record& record : report->records) {
    TrueTerm* const term = term_of(record, node.state()->founding);
    if (term == nullptr) continue;
    if (std::ranges::count(term->records, record) == 0) {
      term->records.push_back(record);
      world_.say(machine, "shows in its history: " + record.title + ", " + record.outcome);
    }
    if (record.back.to != history::Back::To::kNone && record.back != term->back) {
      term->back = record.back;
      expect_went_back(*term, record);
    }
    if (record.fate != history::Fate::kNothingLost || !term->claim.empty()) continue;
    term->claim = record.title + ", " + record.outcome;
    ++claims_.all;
    claims_.failovers += record.kind == history::Kind::kFailover ? 1 : 0;
  }
}

void OutcomeJudge::count_exact() {
  using history::Fate;
  const auto leader = world_.leader();
  if (!leader) return;
  for (const history::Record& record : shown()) {
    if (record.kind != history::Kind::kFailover) continue;
    const TrueTerm* const term = term_of(record, world_.node(*leader).state()->founding);
    const TrueTerm* const before = term != nullptr ? term_before(*term, record.from) : nullptr;
    const bool is_counted = record.fate == Fate::kMerged || record.fate == Fate::kSetAside;
    const bool has_survived = is_counted && !record.doubt && before != nullptr &&
                              world_.merges.has_read_backlog_of(before->run_id);
    const bool is_proven = record.fate == Fate::kNothingLost && !record.only_quorum;
    const bool is_exact = has_survived || is_proven || record.only_quorum;
    ++claims_.shown;
    claims_.exact += is_exact ? 1 : 0;
    claims_.exact_without_quorum += has_survived || is_proven ? 1 : 0;
    claims_.exact_but_for_span +=
        !is_exact && record.aof == history::Aof::kExact && record.doubt ? 1 : 0;
    claims_.quorum_kept += record.quorum_kept ? 1 : 0;
  }
}

void OutcomeJudge::expect_unacknowledged(std::size_t machine, const std::string& merge_id) {
  for (const Acked& write : acked_) {
    if (!world_.merges.has_logged(merge_id, write.id)) continue;
    return world_.fail(machine, "loss",
                       "write " + std::to_string(write.id) + " was acknowledged, and the history " +
                           "says that none of the merge " + merge_id + " was");
  }
}

void OutcomeJudge::audit() {
  count_exact();
  for (const auto& [merge_id, machine] : unacknowledged_) expect_unacknowledged(machine, merge_id);
  for (const TrueTerm& term : terms_) {
    for (const history::Record& record : term.records) expect_true(term, record);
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

std::vector<OutcomeJudge::Acked> OutcomeJudge::lost_between(const TrueTerm& from,
                                                            const TrueTerm& to) const {
  std::vector<Acked> lost;
  std::ranges::copy_if(acked_, std::back_inserter(lost), [&](const Acked& write) {
    return !to.began_with.holds(write.id) &&
           (from.began_with.holds(write.id) || from.executed.contains(write.id));
  });
  return lost;
}

void OutcomeJudge::expect_carried(const TrueTerm& from, const TrueTerm& to,
                                  const TrueTerm& claimed) {
  const std::vector<Acked> lost = lost_between(from, to);
  if (lost.empty()) return;
  world_.fail(to.machine, "loss",
              "epoch " + std::to_string(to.epoch) + " lacks the acknowledged write " +
                  std::to_string(lost.front().id) + ", and the history says: " + claimed.claim);
}

void OutcomeJudge::expect_true(const TrueTerm& term, const history::Record& record) {
  const TrueTerm* const before = term_before(term);
  if (before == nullptr || is_split_epoch(term.epoch)) return;
  const std::string flaw = flaw_of(record, term, lost_between(*before, term));
  if (flaw.empty()) return;
  world_.fail(term.machine, "loss",
              "epoch " + std::to_string(term.epoch) + " " + flaw +
                  ", and the history says: " + record.title + ", " + record.outcome);
}

std::string OutcomeJudge::flaw_of(const history::Record& record, const TrueTerm& term,
                                  const std::vector<Acked>& lost) const {
  for (const auto& [id, quorum] : lost) {
    std::string lacks = "lacks the acknowledged write " + std::to_string(id);
    if (record.only_quorum) return lacks;
    if (record.quorum_kept && quorum) return lacks + ", which is a quorum write";
    if (!record.doubt || !executed_at_.contains(id)) continue;
    const std::int64_t into = term.clock.at(executed_at_.at(id)).ms - record.doubt->from_unix_ms;
    if (into < 0 || std::cmp_greater(into, record.doubt->ms))
      return lacks + ", which ran " + std::to_string(into) + " ms into the doubtful time";
  }
  // A node that has missed a term speaks of an earlier primary.
  const TrueTerm* const named = term_before(term, record.from);
  if (named == nullptr) return {};
  if (record.kind == history::Kind::kRestart && !named->stopped) return "follows no orderly stop";
  if (record.aof != history::Aof::kExact) return {};
  if (!named->reloaded) return "follows a primary that has loaded no AOF";
  const auto in_file = std::ranges::count_if(lost_between(*named, term), [&](const Acked& write) {
    return named->reloaded->holds(write.id);
  });
  if (std::cmp_less_equal(in_file, record.merged + record.superseded + record.set_aside)) return {};
  return "lacks " + std::to_string(in_file) + " acknowledged writes of that AOF";
}

}  // namespace azimuth::sim
