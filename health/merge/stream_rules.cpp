// Merges a Redis stream that both sides of a network split have written. The loser is the former
// primary, whose writes are merged into the winner, the present primary.
//
// Invariants: no entry of the winning side is removed or skipped. If a consumer group acknowledged
// an entry on the losing side, the group does not get that entry again. One exception: the merge
// cannot always advance the group's last delivered id. The group may then get entries from before
// the split again. Pure.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "conf/letters.h"
#include "health/base/numbers.h"
#include "health/merge/rules.h"

namespace azimuth::merge {
namespace {

// An id below this is too small to be a Unix timestamp, so the application must have chosen it.
constexpr std::uint64_t kChosenIdsBelowMs = 1'000'000'000'000;

// A consumer group that was used on the losing side.
struct Group {
  EntryId first, last;                 // the first and last ids delivered on the losing side
  std::map<EntryId, Command> pending;  // unacknowledged entries, each with its XCLAIM
  // The remaining fields describe the group on the winning side. `position` is its last delivered
  // id, and is unset if the merge must not change that id.
  std::optional<EntryId> position;
  EntryId target;          // the last delivered id after the merge
  bool caught_up = false;  // at `target`, the group has read all of the winner's entries

  bool has_finished(EntryId id) const { return id <= last && !pending.contains(id); }
};

// The index of the first id of XDEL, XACK, XDELEX or XACKDEL; 0 for any other command.
std::size_t first_removed(const std::string& name, const Command& command) {
  if (name == "xdel" || name == "xack") return name == "xdel" ? 2 : 3;
  if (name != "xdelex" && name != "xackdel") return 0;
  std::size_t at = name == "xdelex" ? 2 : 3;
  while (at < command.size() && !equal_ignoring_case(command[at], "ids")) ++at;
  return std::min(at + 2, command.size());
}

// Returns the index after the command's last id. XDELEX and XACKDEL give a count before the ids,
// and may have an option after them.
std::size_t end_of_removed(const std::string& name, const Command& command, std::size_t first) {
  if (name == "xdel" || name == "xack") return command.size();
  return std::min<std::size_t>(first + leading_number(command[first - 1]), command.size());
}

// Whether an XDELEX or XACKDEL has `option`, either before IDS or after the ids.
bool has_option(const Command& command, std::size_t first_id, std::string_view option) {
  const std::size_t earliest = equal_ignoring_case(command[0], "xdelex") ? 2 : 3;
  return (first_id >= earliest + 3 && equal_ignoring_case(command[first_id - 3], option)) ||
         equal_ignoring_case(command.back(), option);
}

class StreamPlanner {
 public:
  StreamPlanner(const Change& change, const Touch& winner, const Present& present, Plan& plan)
      : change_(change), key_(change.key), winner_(winner), present_(present), plan_(plan) {
    plan_.additions.last_entry = std::max(plan_.additions.last_entry, winner.last_entry);
  }

  void run() {
    each_command([&](auto&&... what) { survey(what...); });
    find_positions();
    each_command([&](auto&&... what) { carry_over(what...); });
    for (const auto& [name, group] : groups_) move_group(name, group);
    delete_finished();
  }

 private:
  // Calls `take` with each of the loser's commands and its lower-case name. For XGROUP, the name is
  // that of the subcommand.
  void each_command(const auto& take) {
    for (const Write& write : change_.writes) {
      Command command = decode(write.value.value_or(""));
      if (command.size() < 3) continue;
      const bool of_group = equal_ignoring_case(command[0], "xgroup");
      take(lower_case(command[of_group ? 1 : 0]), command, write);
    }
  }

  bool is_winners(EntryId id) const {
    return winner_.first_entry != EntryId{} && id >= winner_.first_entry;
  }
  // Whether the entry dates from before the split. A later id may name a different entry on each
  // side.
  bool is_shared(EntryId id) const { return !added_.contains(id) && !is_winners(id); }

  // --- what the loser did ------------------------------------------------------------------------

  void survey(const std::string& name, const Command& command, const Write&) {
    if (name == "xadd") added_.insert(EntryId::of(command[entry_id_index(command)]));
    if (name == "setid" && command.size() > 4) deliver(command[3], position_by(command));
    if (name == "destroy" && command.size() > 3) starts_.erase(command[3]);
    if (name == "create" && command.size() > 4 && !winner_.parts.contains(command[3])) {
      starts_.emplace(command[3], start_of(command[4]));
    }
    if (name == "xclaim" && command.size() > 5) survey_claim(command);
    const std::size_t first = first_removed(name, command);
    if (first == 0) return;
    const bool only_if_finished = has_option(command, first, "acked");
    for (std::size_t i = first; i < end_of_removed(name, command, first); ++i) {
      const EntryId id = EntryId::of(command[i]);
      const bool was_pending =
          name.starts_with("xack") && groups_[command[2]].pending.erase(id) != 0;
      // Remember the entries that the loser deleted. XACKDEL deletes only pending entries, so it
      // would do nothing on a winner that never delivered the entry. delete_finished() therefore
      // deletes such entries separately.
      if (name != "xdel" && name != "xdelex" && !(name == "xackdel" && was_pending)) continue;
      (only_if_finished ? deleted_if_finished_ : deleted_).insert(id);
      if (was_pending && !only_if_finished) acknowledged_away_.insert(id);
    }
  }

  // Returns the id that an XGROUP SETID sets. `$` can be resolved only if the loser has added an
  // entry. Otherwise the group's position is left as it was.
  EntryId position_by(const Command& setid) {
    if (setid[4] != "$") return EntryId::of(setid[4]);
    return added_.empty() ? groups_[setid[3]].last : *added_.rbegin();
  }

  void survey_claim(Command claim) {
    const std::string group = claim[2];
    if (equal_ignoring_case(claim.end()[-2], "lastid")) {
      deliver(group, EntryId::of(claim.back()));
      claim.resize(claim.size() - 2);
    }
    const EntryId id = EntryId::of(claim[5]);
    groups_[group].pending[id] = std::move(claim);
  }

  void deliver(const std::string& name, EntryId id) {
    Group& group = groups_[name];
    if (group.first == EntryId{}) group.first = id;
    group.last = id;
  }

  // Returns the start id for a consumer group that the loser created at the id `wanted`. The start
  // is moved back if necessary, so that the group also gets all entries that the winner has added.
  std::string start_of(const std::string& wanted) const {
    const bool is_late = is_winners(wanted == "$" ? winner_.first_entry : EntryId::of(wanted));
    return is_late ? winner_.first_entry.previous().text() : wanted;
  }

  // --- how far each group can be moved -----------------------------------------------------------

  // Finds each group's present and target position on the winner. XREADGROUP does not trigger
  // WATCH, so the read is a guard: the merge's transaction verifies that the positions are
  // unchanged.
  void find_positions() {
    if (groups_.empty() || present_.busy || present_.type != Kind::kStream) return;
    const bool added = winner_.first_entry != EntryId{};
    const Reply& newest = plan_.read(
        present_, {"XREVRANGE", key_, added ? winner_.first_entry.previous().text() : "+", "-",
                   "COUNT", "1"});
    const EntryId last_shared = newest.elements.empty() ? EntryId{} : id_at(newest.elements[0], 0);
    std::map<std::string, EntryId> positions;
    for (const auto& [name, start] : starts_) positions[name] = EntryId::of(start);
    for (const Reply& group : plan_.guard(present_, {"XINFO", "GROUPS", key_}).elements) {
      if (group.elements.size() <= kPositionInGroupInfo) continue;
      positions[group.elements[1].text.value_or("")] = id_at(group, kPositionInGroupInfo);
    }
    for (auto& [name, group] : groups_) {
      const auto found = positions.find(name);
      if (found == positions.end()) continue;
      group.position = group.target = found->second;
      // Advance the group past the entries that the loser has delivered, unless a client may have
      // rewound the group on purpose. A rewind is assumed if the winner has changed the group, and
      // the group's position is still before the loser's first delivery.
      if (!winner_.parts.contains(name) || group.target >= group.first) {
        group.target = std::max(group.target, std::min(group.last, last_shared));
      }
      group.caught_up = group.target >= std::max(winner_.last_entry, last_shared);
    }
  }

  static EntryId id_at(const Reply& reply, std::size_t index) {
    return index < reply.elements.size() ? EntryId::of(reply.elements[index].text.value_or(""))
                                         : EntryId{};
  }

  // --- the commands ------------------------------------------------------------------------------

  void carry_over(const std::string& name, const Command& command, const Write& write) {
    if (name == "xadd") {
      add_entry(command);
    } else if (const std::size_t first = first_removed(name, command); first != 0) {
      remove_shared(name, command, first);
    } else if (name == "create" && command.size() > 4) {
      const auto start = starts_.extract(command[3]);
      if (start.empty()) return;
      plan_.commands.push_back({"XGROUP", "CREATE", key_, command[3], start.mapped(), "MKSTREAM"});
    } else if (name != "xclaim" && name != "setid" && name != "createconsumer") {
      plan_.lose(write, reason::kNotCarried);
      plan_.conflict = plan_.conflict || name != "xtrim";
    }
  }

  void add_entry(const Command& xadd) {
    const EntryId id = EntryId::of(xadd[entry_id_index(xadd)]);
    if (deleted_.contains(id) || id < change_.first_entry) return;
    const bool would_return = std::ranges::any_of(groups_, [&](const auto& each) {
      return !each.second.caught_up && each.second.has_finished(id);
    });
    if (would_return)
      return plan_.lose({Kind::kStream, id.text(), encode(xadd)}, reason::kFinished);
    EntryId& last = plan_.additions.last_entry;
    last = renumbered_[id] = std::max(id, last.next());
    plan_.commands.push_back(with_entry_id(xadd, present_.busy ? "*" : last.text()));
    if (!present_.busy && last == id) return;
    plan_.lose({Kind::kStream, id.text(), encode(xadd)}, reason::kRenumbered);
    plan_.conflict = plan_.conflict || id.ms < kChosenIdsBelowMs;
  }

  void remove_shared(const std::string& name, Command command, std::size_t first) {
    const auto ids = command.begin() + static_cast<std::ptrdiff_t>(first);
    const auto end =
        command.begin() + static_cast<std::ptrdiff_t>(end_of_removed(name, command, first));
    const auto kept = std::remove_if(
        ids, end, [&](const std::string& id) { return !is_shared(EntryId::of(id)); });
    if (kept == ids) return;
    if (name != "xdel" && name != "xack") ids[-1] = std::to_string(kept - ids);
    command.erase(kept, end);
    plan_.commands.push_back(std::move(command));
    plan_.conflict =
        plan_.conflict || present_.busy || winner_.has_shrunk || !winner_.parts.empty();
  }

  void move_group(const std::string& name, const Group& group) {
    if (!group.position) return;
    EntryId target = group.target;
    for (const auto& [old_id, new_id] : renumbered_) {
      if (group.caught_up && old_id <= group.last) target = new_id;
    }
    for (auto [id, claim] : group.pending) {
      const std::optional<EntryId> here = on_winner(id);
      if (!here || *here <= *group.position || *here > target) continue;
      claim[5] = here->text();
      plan_.commands.push_back(std::move(claim));
    }
    if (target > *group.position) {
      plan_.commands.push_back({"XGROUP", "SETID", key_, name, target.text()});
    }
  }

  // Deletes the entries that the loser deleted on acknowledgement. This must follow move_group():
  // until the winner's consumer groups are advanced, the entries do not count as acknowledged
  // there.
  void delete_finished() {
    for (const EntryId id : acknowledged_away_) {
      if (is_shared(id)) plan_.commands.push_back({"XDEL", key_, id.text()});
    }
    for (const EntryId id : deleted_if_finished_) {
      const std::optional<EntryId> here = on_winner(id);
      if (here) plan_.commands.push_back({"XDELEX", key_, "ACKED", "IDS", "1", here->text()});
    }
  }

  // Returns the winner's id for the loser's entry `id`, or nothing if that entry is not merged.
  std::optional<EntryId> on_winner(EntryId id) const {
    if (const auto moved = renumbered_.find(id); moved != renumbered_.end()) return moved->second;
    return is_shared(id) ? std::optional(id) : std::nullopt;
  }

  const Change& change_;
  const std::string& key_;
  const Touch& winner_;
  const Present& present_;
  Plan& plan_;

  // The entries that the loser added and deleted.
  std::set<EntryId> added_, deleted_;
  // The entries that the loser delivered after the split, and then deleted by XACKDEL.
  std::set<EntryId> acknowledged_away_;
  std::set<EntryId> deleted_if_finished_;  // the entries that the loser deleted with ACKED
  std::map<EntryId, EntryId> renumbered_;  // maps each merged entry's id to its id on the winner
  std::map<std::string, Group> groups_;
  // The start id of each group that only the loser has created.
  std::map<std::string, std::string> starts_;
};

}  // namespace

void plan_stream(const Change& change, const Touch& winner, const Present& present, Plan& plan) {
  StreamPlanner(change, winner, present, plan).run();
}

}  // namespace azimuth::merge
