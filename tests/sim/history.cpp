#include "tests/sim/history.h"

#include <algorithm>

#include "tests/sim/simulation.h"

namespace azimuth::sim {

History::Version& History::version(WriteId id) {
  if (versions_.size() <= id) versions_.resize(id + 1);
  return versions_[id];
}

bool History::at_least(WriteId value, WriteId wanted) {
  const std::uint32_t depth = version(wanted).depth;
  while (version(value).depth > depth) value = version(value).before;
  return value == wanted;
}

void History::on_executed(std::size_t machine, WriteId id, std::uint64_t epoch,
                          const Values& before) {
  const std::size_t key = key_of(id);
  Version& made = version(id);
  if (made.depth != 0) world_.fail(machine, "I6", "write " + std::to_string(id) + " runs twice");
  if (world_.verbose()) {
    world_.say(machine, "write " + std::to_string(id) + " runs in epoch " + std::to_string(epoch) +
                            ", key " + std::to_string(key) + " was " + std::to_string(before[key]));
  }
  made.before = before[key];
  made.epoch = epoch;
  made.depth = version(made.before).depth + 1;
  // (Of a leader whose epoch is over, nobody will read it.)
  if (begins_.empty() || begins_.rbegin()->first <= epoch || world_.has_sides()) {
    truth_[key].emplace_back(world_.scheduler.now(), id);
  }
  const auto sent = sent_.find(id);
  if (sent == sent_.end()) return;
  for (std::size_t each = 0; each < kKeys && !given_up_; ++each) {
    const WriteId wanted = missing(machine, before[each], sent->second, each);
    if (wanted == 0) continue;
    world_.fail(machine, "I4",
                "write " + std::to_string(id) + " follows " + std::to_string(wanted) +
                    ", which its session had seen, and runs where key " + std::to_string(each) +
                    " is " + std::to_string(before[each]));
  }
  sent_.erase(sent);
}

void History::on_leader(std::uint64_t epoch, const DataSet& data) {
  begins_[epoch] = data;
  if (begins_.rbegin()->first != epoch || world_.has_sides()) return;
  for (auto& versions : truth_) {
    while (!versions.empty() && !data.holds(versions.back().second)) versions.pop_back();
  }
}

void History::forgive_loss(std::size_t key, WriteId value) {
  for (auto& versions = truth_[key]; !versions.empty() && versions.back().second != value;) {
    version(versions.back().second).forgiven = true;
    versions.pop_back();
  }
}

void History::on_served(std::size_t server, WriteId value, bool by_replica) {
  replica_reads_ += by_replica ? 1 : 0;
  version(value).served[server] = {world_.scheduler.now(), by_replica};
  if (world_.has_sides())
    version(value).served_in[world_.epoch_at(server)] = world_.scheduler.now();
}

bool History::has_replica_served(std::size_t server, WriteId value, Time since) {
  const std::map<std::size_t, Served>& served = version(value).served;
  const auto last = served.find(server);
  return last != served.end() && last->second.at >= since && last->second.by_replica;
}

// A reply does not say which server gave it, so each counts that has shown this value meanwhile.
bool History::may_go_untold(std::size_t machine, WriteId value, Time invoked) {
  return std::ranges::any_of(version(value).served, [&](const auto& entry) {
    const auto& [server, served] = entry;
    return served.at >= invoked && (server == machine || served.by_replica);
  });
}

std::size_t History::add_session() {
  sessions_.emplace_back();
  return sessions_.size() - 1;
}

void History::on_send(std::size_t session, WriteId id) {
  settle(sessions_[session]);
  sent_[id] = sessions_[session].known;
}

void History::on_acked(std::size_t session, WriteId id) {
  Known& known = sessions_[session].known;
  known.owed[key_of(id)] = known.read[key_of(id)] = id;
}

void History::on_acked_at(std::size_t machine, WriteId id) {
  version(id).acked_by = machine;
  version(id).acked_at = world_.scheduler.now();
}

bool History::of_other_side(std::uint64_t epoch, WriteId id) {
  return world_.has_sides() && version(id).epoch != epoch;
}

void History::check_node_reads(std::size_t machine, std::size_t key, WriteId value, Time invoked) {
  for (auto each = truth_[key].rbegin(); each != truth_[key].rend(); ++each) {
    const WriteId id = each->second;
    if (id == value) return;
    const Version& made = version(id);
    if (made.acked_by != machine || made.acked_at >= invoked) continue;
    if (of_other_side(world_.epoch_at(machine), id)) continue;
    if (at_least(value, id)) return;
    return world_.fail(machine, "I4",
                       "a read shows " + std::to_string(value) + " at key " + std::to_string(key) +
                           ", though its node had acknowledged " + std::to_string(id));
  }
}

void History::on_read(std::size_t machine, std::size_t index, std::size_t key, WriteId value,
                      Time invoked) {
  ++checked_;
  Session& session = sessions_[index];
  settle(session);
  if (session.told_epoch != 0 || given_up_) return;
  if (world_.shares_floors) check_node_reads(machine, key, value, invoked);
  if (const WriteId wanted = missing(machine, value, session.known, key)) {
    world_.fail(machine, "I4",
                "session " + std::to_string(index) + " reads " + std::to_string(value) +
                    " at key " + std::to_string(key) + ", and has seen " + std::to_string(wanted));
  }
  session.known.read[key] = value;
  if (!may_go_untold(machine, value, invoked)) session.known.owed[key] = value;
}

WriteId History::missing(std::size_t machine, WriteId value, Known& known, std::size_t key) {
  for (WriteId* each : {&known.owed[key], &known.read[key]}) {
    while (version(*each).forgiven) *each = version(*each).before;
  }
  if (!at_least(value, known.owed[key])) return known.owed[key];
  if (at_least(value, known.read[key])) return 0;
  // In a split, the newest epoch may be another side's.
  auto newest = world_.has_sides() ? begins_.upper_bound(world_.epoch_at(machine)) : begins_.end();
  if (newest == begins_.begin() || !cut_back(known.read, (--newest)->first)) return known.read[key];
  ++lost_reads_;
  return at_least(value, known.read[key]) ? 0 : known.read[key];
}

void History::on_bounded_read(std::size_t machine, std::size_t key, WriteId value, Time invoked,
                              std::uint64_t epoch, Time bound) {
  ++checked_;
  if (given_up_) return;
  const auto& versions = truth_[key];
  const auto missed_in = [&](std::uint64_t side) {
    const auto newest = std::find_if(versions.rbegin(), versions.rend(), [&](const auto& each) {
      return each.first <= invoked - bound && !of_other_side(side, each.second);
    });
    return newest == versions.rend() || at_least(value, newest->second) ? nullptr : &*newest;
  };
  const std::uint64_t side = world_.epoch_at(machine);
  const auto* const due = missed_in(side);
  if (due == nullptr) return;
  // If the node has changed sides since the request, a server of its former side may have answered.
  const bool served_elsewhere = std::ranges::any_of(
      version(value).served_in,
      [&](const auto& each) { return each.first != side && each.second >= invoked; });
  if (served_elsewhere && missed_in(epoch) == nullptr) return;
  world_.fail(machine, "I4",
              "a read with a bound of " + std::to_string(bound / 1000) + " ms shows " +
                  std::to_string(value) + " at key " + std::to_string(key) + ", which was " +
                  std::to_string(due->second) + " " +
                  std::to_string((invoked - due->first) / 1000) + " ms before");
}

void History::on_told(std::size_t session, std::uint64_t epoch) {
  ++told_;
  sessions_[session].told_epoch = epoch;
  settle(sessions_[session]);
}

bool History::cut_back(Values& known, std::uint64_t epoch) {
  const auto begin = begins_.lower_bound(epoch);
  bool cut = false;
  for (WriteId& each : known) {
    while (each != 0 && version(each).epoch < begin->first && !begin->second.holds(each)) {
      each = version(each).before;
      cut = true;
    }
  }
  return cut;
}

void History::settle(Session& session) {
  if (session.told_epoch == 0) return;
  if (begins_.lower_bound(session.told_epoch) == begins_.end()) return;
  const bool owed = cut_back(session.known.owed, session.told_epoch);
  const bool cut = cut_back(session.known.read, session.told_epoch) || owed;
  told_in_vain_ += cut ? 0 : 1;
  session.told_epoch = 0;
}

}  // namespace azimuth::sim
