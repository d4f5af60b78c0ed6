#include "tests/sim/modes/change_judge.h"

#include <algorithm>
#include <set>
#include <utility>

#include "tests/sim/simulation.h"

namespace azimuth::sim {
namespace {

// A node's clock may be slow by a hundredth, and counts whole milliseconds.
Time shortest_measure_of(Time span) { return span - span / 100 - ms(2); }

}  // namespace

std::string ChangeJudge::name_of(std::size_t machine) {
  return ip_of_machine(machine) + ":" + std::to_string(kRedisPort);
}

void ChangeJudge::on_primary(std::size_t shard, std::size_t machine) {
  const FakeRedis& redis = *world_.server(machine).redis();
  terms_.push_back({shard, machine, redis.run_id(), redis.replid(), redis.former_replid(),
                    world_.scheduler.now(), redis.offset(), redis.data()});
}

void ChangeJudge::on_executed(std::size_t machine, WriteId id) {
  if (Term* const term = latest_term_at(machine)) term->executed.push_back(id);
}

void ChangeJudge::on_end(std::size_t machine) {
  Term* const term = latest_term_at(machine);
  const FakeRedis* const redis = world_.server(machine).redis();
  if (term == nullptr || term->ended || redis == nullptr) return;
  term->ended = world_.scheduler.now();
  term->last_offset = redis->offset();
}

void ChangeJudge::on_shown(std::size_t proxy, NodeClock clock,
                           const std::vector<history::Record>& records) {
  for (const history::Record& record : records) {
    Shown shown{proxy, clock.when(Instant{record.unix_ms + 1}), record};
    if (std::ranges::count(shown_, shown) != 0) continue;
    world_.say(proxy, "shows in its history: " + record.title + ", " + record.outcome);
    shown_.push_back(std::move(shown));
  }
}

void ChangeJudge::audit() {
  for (const Shown& shown : shown_) {
    const history::Record& record = shown.record;
    if (const std::string flaw = flaw_of(shown); !flaw.empty()) {
      return world_.fail(shown.proxy, "loss",
                         flaw + ", and the history says: " + record.title + ", " + record.outcome);
    }
    const bool is_failover = record.kind == history::Kind::kFailover;
    claims_.shown += is_failover && record.fate != history::Fate::kPending ? 1 : 0;
    if (record.fate != history::Fate::kNothingLost) continue;
    ++claims_.all;
    claims_.failovers += is_failover ? 1 : 0;
  }
  claims_.exact = claims_.exact_without_quorum = claims_.quorum_kept = claims_.failovers;
}

ChangeJudge::Term* ChangeJudge::latest_term_at(std::size_t machine) {
  const auto found = std::find_if(terms_.rbegin(), terms_.rend(),
                                  [&](const Term& each) { return each.machine == machine; });
  return found == terms_.rend() ? nullptr : &*found;
}

std::size_t ChangeJudge::restarts_shown(const Shown& last) const {
  std::set<Time> times;
  for (const Shown& each : shown_) {
    if (each.proxy == last.proxy && each.at <= last.at && each.record.to == last.record.to &&
        each.record.kind == history::Kind::kRestart)
      times.insert(each.at);
  }
  return times.size();
}

std::size_t ChangeJudge::processes_until(const Term& last) const {
  std::set<std::string> run_ids;
  for (const Term& each : terms_)
    if (each.machine == last.machine && each.began <= last.began) run_ids.insert(each.run_id);
  return run_ids.size();
}

// A record speaks of the last term of its new primary until then, and of the last term of its
// former primary before that one. For a restart, that is the last term of an earlier process,
// because the node may have missed a failover and a return since.
std::string ChangeJudge::flaw_of(const Shown& shown) const {
  const auto is_led_by = [&](const std::string& name) {
    return
        [&](const Term& each) { return each.began <= shown.at && name_of(each.machine) == name; };
  };
  const auto to = std::find_if(terms_.rbegin(), terms_.rend(), is_led_by(shown.record.to));
  if (to == terms_.rend()) return shown.record.to + " has never led";
  const bool is_restart = shown.record.kind == history::Kind::kRestart;
  const auto from = std::find_if(std::next(to), terms_.rend(), [&](const Term& each) {
    return is_led_by(shown.record.from)(each) && !(is_restart && each.run_id == to->run_id);
  });
  if (from == terms_.rend() || from->shard != to->shard) return "there was no such change";
  if (is_restart && restarts_shown(shown) >= processes_until(*to))
    return "the primary has not restarted that often";
  return flaw_of(shown.record, *from, *to);
}

std::string ChangeJudge::flaw_of(const history::Record& record, const Term& from,
                                 const Term& to) const {
  if (record.back.to == history::Back::To::kEmpty && to.began_with.present.any())
    return "the primary began with keys";
  const std::uint64_t kept = to.former_replid == from.replid ? to.first_offset : 0;
  if (record.lacked_bytes > from.last_offset - std::min(kept, from.last_offset))
    return "the primary lacked fewer bytes";
  if (record.pause_ms && from.ended &&
      ms(static_cast<std::int64_t>(*record.pause_ms)) < shortest_measure_of(to.began - *from.ended))
    return "the pause was longer than " + std::to_string(*record.pause_ms) + " ms";
  if (record.fate != history::Fate::kNothingLost) return {};
  for (const Term* each = &from; each != &to; ++each) {
    if (each->shard != to.shard) continue;
    for (const WriteId id : each->executed)
      if (!to.began_with.holds(id)) return "the primary lacks the write " + std::to_string(id);
  }
  return {};
}

}  // namespace azimuth::sim
