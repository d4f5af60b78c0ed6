#include "health/merge/rules.h"

#include <algorithm>
#include <set>
#include <utility>

#include "conf/letters.h"

namespace azimuth::merge {
namespace {

Write ttl_write(std::int64_t expires_ms) {
  if (expires_ms == 0) return {Kind::kTtl};
  return {Kind::kTtl, "", std::to_string(expires_ms)};
}

// SET and RESTORE replace a key by themselves; fields and elements need it to be deleted first.
bool needs_deletion(const Change& change) {
  if (!change.is_whole()) return false;
  if (change.writes.empty()) return true;
  return change.writes[0].kind != Kind::kString && change.writes[0].kind != Kind::kDump;
}

// An XADD under another id, without its options.
Command with_entry_id(const Command& xadd, const std::string& id) {
  Command command = {"XADD", xadd[1], id};
  command.insert(command.end(), xadd.begin() + entry_id_index(xadd) + 1, xadd.end());
  return command;
}

class Planner {
 public:
  Planner(const Change& change, const Touch& winner, const Present& present,
          const std::string& marker)
      : change_(change),
        key_(change.key),
        loser_(change.did),
        winner_(winner),
        present_(present),
        marker_(marker),
        expires_ms_(present.expires_ms) {}

  Plan plan() && {
    plan_.verdict = decide();
    plan_.gives_nothing_up =
        !winner_.merged && plan_.verdict < Verdict::kSuperseded &&
        std::all_of(plan_.losses.begin(), plan_.losses.end(), [](const Loss& loss) {
          return loss.of_winner || loss.reason == reason::kRenumbered;
        });
    return std::move(plan_);
  }

 private:
  Verdict decide() {
    if (winner_.merged)
      return winner_.written > loser_.written ? Verdict::kMerged : Verdict::kTaken;
    // Most keys that have expired on the loser end here.
    const bool gone = change_.type == Kind::kNone;
    if (gone && present_.type == Kind::kNone) return Verdict::kUnchanged;
    if (change_.maybe_same && is_same()) return Verdict::kUnchanged;
    if (!change_.withheld.empty()) {
      plan_.losses = losses_of(change_, change_.withheld);
      return Verdict::kSetAside;
    }
    if (gone && winner_.replaced >= loser_.written) return Verdict::kSuperseded;
    if (!merge_value()) {
      plan_.losses = losses_of(change_, reason::kSuperseded);
      if (present_.type == change_.type && loser_.ttl > std::max(winner_.written, winner_.ttl)) {
        merge_ttl();
      }
      return plan_.commands.empty() ? Verdict::kSuperseded : Verdict::kMerged;
    }
    merge_ttl();
    if (!plan_.commands.empty()) return winner_.written == 0 ? Verdict::kTaken : Verdict::kMerged;
    return plan_.losses.empty() ? Verdict::kUnchanged : Verdict::kSuperseded;
  }

  // Returns false if the winner's version stands whole.
  bool merge_value() {
    if (loser_.written == 0) return present_.type == change_.type;
    if (winner_.replaced >= loser_.written) return false;
    const bool is_later = loser_.written > winner_.written;
    const bool made_anew = change_.type != Kind::kNone && is_later && loser_.written > winner_.ttl;
    if (outlived_the_loser() && !made_anew) return false;
    const bool alone = winner_.written == 0;
    if (alone && change_.is_whole() && (loser_.replaced != 0 || loser_.style != Style::kZset)) {
      if (change_.maybe_same) displace_whole();
      take_whole();
    } else if (const Kind type = shared_collection(); type != Kind::kNone) {
      merge_parts(type);
    } else if (only(Style::kQueue) && can_add_to(Kind::kList)) {
      merge_queue();
    } else if (only(Style::kStream) && can_add_to(Kind::kStream)) {
      merge_stream();
    } else if (both(Style::kCounter) && !string_write().increment.empty()) {
      take(string_write());
    } else if (both(Style::kSketch)) {
      plan_.commands.push_back({"SET", marker_, string_write().value.value_or("")});
      plan_.commands.push_back({"PFMERGE", key_, marker_});
    } else if (is_later && change_.is_whole()) {
      displace_whole();
      take_whole();
    } else {
      return false;
    }
    return true;
  }

  // The stream does not tell a client's DEL from an expiry or an eviction, and neither of these
  // may take anything from a key that the winner has kept in use.
  bool outlived_the_loser() const {
    if (!loser_.deleted) return false;
    if (change_.maybe_evicted && winner_.written != 0) return true;
    return winner_.ttl != 0 && (winner_.replaced == 0 || change_.maybe_expired);
  }

  bool only(Style style) const { return loser_.style == style && loser_.replaced == 0; }
  bool both(Style style) const {
    return only(style) && winner_.replaced == 0 && (winner_.style == style || winner_.written == 0);
  }
  bool can_add_to(Kind type) const {
    const bool fits = present_.type == type || present_.type == Kind::kNone;
    return fits && winner_.style != Style::kOpaque;
  }
  Write string_write() const { return change_.writes.empty() ? Write{} : change_.writes[0]; }

  bool is_same() {
    if (present_.type != change_.type || change_.withheld == reason::kTooLarge) return false;
    const auto theirs = whole_writes(change_.type, read(whole_read(key_, change_.type)));
    return std::equal(
        theirs.begin(), theirs.end(), change_.writes.begin(), change_.writes.end(),
        [](const Write& a, const Write& b) { return a.field == b.field && a.value == b.value; });
  }

  void take_whole() {
    guard({"DUMP", key_});
    if (needs_deletion(change_)) take({Kind::kNone});
    for (Write write : change_.writes) {
      if (winner_.written != 0 || write.kind != Kind::kString) write.increment.clear();
      take(write);
    }
    if (change_.type != Kind::kString) expires_ms_ = 0;
  }

  // --- hashes, sets and sorted sets --------------------------------------------------------------

  // The type that the key has or had on both sides, if it is one of these; else kNone.
  Kind shared_collection() const {
    if (winner_.style == Style::kOpaque || loser_.style == Style::kOpaque) return Kind::kNone;
    Kind ours = change_.type != Kind::kNone ? change_.type : collection_of(loser_.style);
    Kind theirs = present_.type != Kind::kNone ? present_.type : collection_of(winner_.style);
    if (change_.type == Kind::kNone && loser_.replaced != 0) ours = theirs;
    const bool deleted = present_.type == Kind::kNone && winner_.replaced != 0;
    if (winner_.written == 0 || deleted) theirs = ours;
    const bool has_parts = ours == Kind::kHash || ours == Kind::kSet || ours == Kind::kZset;
    // Without a tail, a member that the winner has popped looks like one that the loser has added.
    if (change_.maybe_same && winner_.trimmed != 0) return Kind::kNone;
    return has_parts && ours == theirs ? ours : Kind::kNone;
  }

  // Additions come first, because a key that is empty for a moment loses its TTL.
  void merge_parts(Kind type) {
    std::set<std::string_view> kept;
    for (const Write& write : change_.writes) {
      if (write.kind != type) continue;  // it was removed from a key of another type
      if (write.value && write.stamp != 0) merge_part(write);
      kept.insert(write.field);
    }
    for (const Write& write : change_.writes) {
      if (!write.value && write.kind == type) merge_part(write);
    }
    if (!change_.is_whole() || outlived_the_loser()) return;
    const Stamp removed = std::max(loser_.replaced, loser_.trimmed);
    for (const Write& theirs : whole_writes(type, read(whole_read(key_, type)))) {
      // A pop cannot have taken a member that the winner wrote, however late it was.
      const Stamp written = winners_part(theirs).written;
      if (kept.contains(theirs.field) || (written != 0 && written >= loser_.replaced)) continue;
      merge_part({.kind = type, .field = theirs.field, .stamp = removed});
    }
  }

  Part winners_part(const Write& write) const {
    const auto found = winner_.parts.find(write.field);
    const bool same_type = collection_of(winner_.style) == write.kind;
    if (same_type && found != winner_.parts.end()) return found->second;
    return {.written = winner_.replaced, .only_incremented = winner_.replaced == 0};
  }

  void merge_part(Write write) {
    const Part theirs = winners_part(write);
    // A sum of scores is rounded, so a score that only the loser changed is copied instead.
    const bool adds_up = !write.increment.empty() && theirs.only_incremented &&
                         (write.kind == Kind::kHash || theirs.written != 0);
    if (adds_up) return take(write);
    if (theirs.written >= write.stamp) return lose(std::move(write), reason::kSuperseded);
    const Command current = part_read(key_, write.kind, write.field);
    if (theirs.written != 0 || change_.maybe_same) displace(write, current);
    guard(current);
    write.increment.clear();
    take(write);
  }

  // --- lists -------------------------------------------------------------------------------------

  void merge_queue() {
    const bool popped = loser_.left.taken != 0 || loser_.right.taken != 0;
    const bool has_positions = both(Style::kQueue) && !present_.busy;
    if (popped && has_positions) remove_popped();
    for (const Write& write : change_.writes) take(write);
  }

  // Removes the elements from before the fork that the loser has popped and the winner has not.
  void remove_popped() {
    const std::int64_t length = read({"LLEN", key_}).number();
    const std::int64_t shared = winner_.shared_elements(length);
    const auto beyond = [](const ListEnd& ours, const ListEnd& theirs, std::int64_t most) {
      return std::clamp<std::int64_t>(ours.taken - theirs.taken, 0, most);
    };
    std::int64_t left = beyond(loser_.left, winner_.left, shared);
    if (change_.drained) left = winner_.left.added == 0 ? shared : 0;
    const std::int64_t right =
        change_.drained ? shared - left : beyond(loser_.right, winner_.right, shared - left);
    remove_elements(true, winner_.left.added, left);
    remove_elements(false, winner_.right.added, right);
    if (left + right == length) expires_ms_ = 0;
  }

  // Removes `count` elements that stand `depth` elements away from one end.
  void remove_elements(bool left, std::int64_t depth, std::int64_t count) {
    if (count == 0) return;
    const auto index = [left](std::int64_t i) { return std::to_string(left ? i : -i - 1); };
    if (depth == 0) {
      return plan_.commands.push_back(
          {"LTRIM", key_, left ? index(count) : "0", left ? "-1" : index(count)});
    }
    for (std::int64_t i = depth; i < depth + count; ++i) {
      plan_.commands.push_back({"LSET", key_, index(i), marker_});
    }
    plan_.commands.push_back({"LREM", key_, std::to_string(left ? count : -count), marker_});
  }

  // --- streams -----------------------------------------------------------------------------------

  void merge_stream() {
    if (winner_.written == 0) {
      guard({"XLEN", key_});
      for (const Write& write : change_.writes) take(write);
      return;
    }
    last_entry_ = winner_.last_entry;
    for (const Write& write : change_.writes) {
      const Command command = decode(write.value.value_or(""));
      if (command.size() < 3 || !equal_ignoring_case(command[0], "xdel")) continue;
      for (std::size_t i = 2; i < command.size(); ++i) deleted_.insert(EntryId::of(command[i]));
    }
    for (const Write& write : change_.writes) merge_stream_command(write);
  }

  // Deliveries (XCLAIM, XGROUP SETID) are dropped, so the winner delivers those entries again.
  void merge_stream_command(const Write& write) {
    Command command = decode(write.value.value_or(""));
    if (command.size() < 3) return;
    const std::string name = lower_case(command[equal_ignoring_case(command[0], "xgroup") ? 1 : 0]);
    if (name == "xadd") {
      add_entry(command);
    } else if (name == "xdel" || name == "xack") {
      // An id from after the fork may name another entry on the winner.
      const auto ids = command.begin() + (name == "xdel" ? 2 : 3);
      const auto end = std::remove_if(ids, command.end(), [&](const std::string& id) {
        return added_.contains(EntryId::of(id)) || is_winners(EntryId::of(id));
      });
      if (end != ids) plan_.commands.emplace_back(command.begin(), end);
    } else if (name == "create" && command.size() > 4) {
      add_group(command[3], command[4]);
    } else if (name == "xtrim" || name == "xsetid" || name == "destroy") {
      lose(write, reason::kNotCarried);
    }
  }

  bool is_winners(EntryId id) const {
    return winner_.first_entry != EntryId{} && id >= winner_.first_entry;
  }

  void add_entry(const Command& xadd) {
    const EntryId id = EntryId::of(xadd[entry_id_index(xadd)]);
    added_.insert(id);
    if (deleted_.contains(id)) return;
    last_entry_ = std::max(id, last_entry_.next());
    plan_.commands.push_back(with_entry_id(xadd, present_.busy ? "*" : last_entry_.text()));
    if (present_.busy || last_entry_ != id) {
      lose({Kind::kStream, id.text(), encode(xadd)}, reason::kRenumbered);
    }
  }

  // The group starts early enough to be offered all that the winner has added.
  void add_group(const std::string& name, std::string start) {
    if (winner_.parts.contains(name) || !groups_.insert(name).second) return;
    if (is_winners(start == "$" ? winner_.first_entry : EntryId::of(start))) {
      start = winner_.first_entry.previous().text();
    }
    plan_.commands.push_back({"XGROUP", "CREATE", key_, name, start, "MKSTREAM"});
  }

  // --- the TTL -----------------------------------------------------------------------------------

  void merge_ttl() {
    if (change_.type == Kind::kNone) return;
    const bool untouched = winner_.written == 0 && winner_.ttl == 0;
    const bool created = present_.type == Kind::kNone && !present_.busy;
    // A deadline that has passed would delete what the winner may have written after it.
    const bool passed = change_.expires_ms != 0 && change_.expires_ms <= present_.now_ms &&
                        winner_.written >= loser_.ttl;
    const bool is_later = loser_.ttl > winner_.ttl && !passed;
    const std::int64_t wanted =
        untouched || created || is_later ? change_.expires_ms : present_.expires_ms;
    if (wanted != expires_ms_) take(ttl_write(wanted));
    if (loser_.ttl != 0 && wanted != change_.expires_ms) {
      lose(ttl_write(change_.expires_ms), reason::kSuperseded);
    }
  }

  // --- the plan ----------------------------------------------------------------------------------

  void take(const Write& write) { append_commands(plan_.commands, key_, write); }

  void lose(Write write, std::string_view why) {
    plan_.losses.push_back({std::move(write), std::string(why)});
  }

  // Records the winner's value, which `current` reads, unless `later` writes the same.
  void displace(const Write& later, const Command& current) {
    Write old{later.kind, later.field, read(current).text};
    if (old.kind == Kind::kSet && std::exchange(old.value, "") != "1") return;
    if (!old.value || old.value == later.value) return;
    plan_.losses.push_back({std::move(old), std::string(reason::kSuperseded), true});
  }

  void displace_whole() {
    if (present_.type == Kind::kNone) return;
    const Kind kind = present_.type == Kind::kString ? Kind::kString : Kind::kDump;
    displace(kind == change_.type ? string_write() : Write{kind}, whole_read(key_, kind));
  }

  const Reply& read(const Command& command) {
    static const Reply kUnanswered;
    plan_.reads.push_back(command);
    const auto found = present_.answers.find(command);
    if (found != present_.answers.end()) return found->second;
    plan_.complete = false;
    return kUnanswered;
  }

  void guard(const Command& command) {
    if (!present_.busy) return;
    read(command);
    plan_.guards.push_back(command);
  }

  const Change& change_;
  const std::string& key_;
  const Summary& loser_;
  const Touch& winner_;
  const Present& present_;
  const std::string& marker_;
  Plan plan_;
  std::int64_t expires_ms_;  // of the winner's key after the commands so far

  // Of a stream.
  EntryId last_entry_;
  std::set<EntryId> added_, deleted_;
  std::set<std::string> groups_;
};

}  // namespace

Plan plan_merge(const Change& change, const Touch& winner, const Present& present,
                const std::string& marker) {
  return Planner(change, winner, present, marker).plan();
}

std::vector<Loss> losses_of(const Change& change, std::string_view why) {
  if (change.withheld == reason::kTooLarge) return {{{change.type}, change.withheld}};
  const std::string text(change.withheld.empty() ? why : change.withheld);
  std::vector<Loss> losses;
  const bool only_trimmed = change.did.style == Style::kZset && change.did.replaced == 0;
  if (needs_deletion(change) && !only_trimmed) losses.push_back({{Kind::kNone}, text});
  for (const Write& write : change.writes) {
    if (write.stamp != 0) losses.push_back({write, text});
  }
  if (change.expires_ms != 0 || change.did.ttl > change.did.replaced) {
    losses.push_back({ttl_write(change.expires_ms), text});
  }
  return losses;
}

std::vector<Command> restore_commands(const std::string& key, const Loss& loss) {
  if (loss.reason == reason::kRenumbered || loss.reason == reason::kNotCarried) return {};
  if (loss.reason == reason::kTooLarge && loss.write.kind != Kind::kCommand) return {};
  std::vector<Command> commands;
  append_commands(commands, key, loss.write);
  if (loss.write.kind != Kind::kStream || commands.empty()) return commands;
  if (!equal_ignoring_case(commands[0][0], "xadd")) return {};
  return {with_entry_id(commands[0], "*")};
}

}  // namespace azimuth::merge
