// Plans how one key is merged from the loser (a former primary) into the winner (the present one).
// These two are the sides of a network split, and the fork is the point at which their histories
// diverged. A unit is a transaction or script with several writes. A loss is a value that the merge
// gives up and writes to the conflict log.
#include "health/merge/rules.h"

#include <algorithm>
#include <charconv>
#include <set>

#include "conf/letters.h"
#include "health/merge/job_queues.h"
#include "health/merge/write_back.h"

namespace azimuth::merge {
namespace {

Write ttl_write(std::int64_t expires_ms) {
  if (expires_ms == 0) return {Kind::kTtl};
  return {Kind::kTtl, "", std::to_string(expires_ms)};
}

// Whether the key must be deleted before the loser's whole value is written. SET and RESTORE
// replace a key by themselves, but fields and elements would be added to the old value.
bool needs_deletion(const Change& change) {
  if (!change.is_whole()) return false;
  if (change.writes.empty()) return true;
  return change.writes[0].kind != Kind::kString && change.writes[0].kind != Kind::kDump;
}

// Returns a write that sets or clears the TTL of a hash field, and leaves its value alone.
Write field_ttl_write(const std::string& key, const Write& write) {
  Command command = {"HPERSIST", key};
  if (write.field_expires_ms != 0)
    command = {"HPEXPIREAT", key, std::to_string(write.field_expires_ms)};
  command.insert(command.end(), {"FIELDS", "1", write.field});
  return {Kind::kCommand, write.field, encode(command)};
}

// The line for one of `change.commands`. Its index keeps equal commands apart in the conflict log.
Write command_write(const Change& change, std::size_t index) {
  return {Kind::kCommand, std::to_string(index), change.commands[index].text};
}

// Returns the lines for `change.commands`. The other keys of a command such as LMOVE have lines of
// their own, so that command must not be repeated.
std::vector<Loss> command_losses(const Change& change, const std::string& why) {
  std::vector<Loss> losses;
  for (std::size_t i = 0; i < change.commands.size(); ++i) {
    const bool is_alone = keys_written_by({change.db, decode(change.commands[i].text)}).size() == 1;
    losses.push_back({command_write(change, i), is_alone ? why : std::string(reason::kNotCarried)});
  }
  return losses;
}

std::set<std::string> expired_fields(const Change& change) {
  std::set<std::string> fields;
  for (const KeyCommand& command : change.commands) fields.insert(command.field);
  return fields;
}

bool is_float(std::string_view text) {
  double number = 0;
  const char* const end = text.data() + text.size();
  return !text.empty() && std::from_chars(text.data(), end, number).ptr == end;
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
    plan_.additions = present_.ahead.value_or(Additions{});
    plan_.conflict = overlaps();
    plan_.verdict = decide();
    const auto& losses = plan_.losses;
    const auto displaced = std::ranges::count(losses, true, &Loss::of_winner);
    const auto renumbered = std::ranges::count(losses, reason::kRenumbered, &Loss::reason);
    plan_.gives_nothing_up =
        plan_.verdict < Verdict::kSuperseded && displaced + renumbered == std::ssize(losses);
    if (displaced != 0 && present_.expires_ms != 0) keep_winners(ttl_write(present_.expires_ms));
    return std::move(plan_);
  }

 private:
  Verdict decide() {
    // There is nothing to do if neither side has the key. That is the usual case for a key that has
    // expired on the loser.
    const bool gone = change_.type == Kind::kNone;
    if (gone && present_.type == Kind::kNone) return Verdict::kUnchanged;
    if (change_.maybe_same && is_same()) return Verdict::kUnchanged;
    if (loser_.written == 0 && loser_.ttl == 0 && change_.withheld.empty())
      return Verdict::kUnchanged;
    // A deletion leaves no trace once the winner has deleted or set the key too.
    if (is_gone_on_both(change_, winner_, present_)) return Verdict::kSuperseded;
    if (!change_.withheld.empty()) {
      if (!change_.vanished && !change_.commands.empty()) return file_with_expired_fields();
      plan_.losses = losses_of(change_, change_.withheld);
      return Verdict::kSetAside;
    }
    if (!merge_value()) {
      plan_.conflict = loser_.written != 0;
      plan_.losses = losses_of(change_, reason::kSuperseded);
      for (Loss& loss : plan_.losses)
        loss.unreplaced = !replaces(winner_.replaced, std::max(loser_.written, loser_.ttl));
      // The loser's value is rejected. The loser's TTL is still merged if setting it was the latest
      // change on either side. But if one command set both (SET with EX), both are rejected.
      const Timestamp others = std::max({winner_.written, winner_.ttl, loser_.replaced});
      if (present_.type == change_.type && loser_.ttl > others) merge_ttl();
      return plan_.commands.empty() ? Verdict::kSuperseded : Verdict::kMerged;
    }
    merge_ttl();
    if (!plan_.commands.empty()) return winner_.written == 0 ? Verdict::kTaken : Verdict::kMerged;
    return plan_.losses.empty() ? Verdict::kUnchanged : Verdict::kSuperseded;
  }

  // Files the change, except for the hash fields that have expired on both sides.
  Verdict file_with_expired_fields() {
    std::set<std::string> gone = expired_fields(change_);
    std::erase_if(gone, [&](const std::string& field) {
      return read(part_read(key_, Kind::kHash, field)).text.has_value();
    });
    Change rest = change_;
    std::erase_if(rest.writes, [&](const Write& one) { return gone.contains(one.field); });
    std::erase_if(rest.commands, [&](const KeyCommand& one) { return gone.contains(one.field); });
    if (rest.writes.empty() && rest.commands.empty() && loser_.ttl == 0) return Verdict::kUnchanged;
    plan_.losses = losses_of(rest, rest.withheld);
    return Verdict::kSetAside;
  }

  // Whether both sides wrote the same key, field or element. This is a conflict even if the values
  // are equal: each side may have relied on its write to do something only once, as with a lock.
  bool overlaps() const {
    if (loser_.written == 0) return false;
    const bool pops_by_position = loser_.popped_shared() && !change_.is_whole();
    if (pops_by_position && (!has_positions() || winner_.popped_shared())) return true;
    if (outlived_the_loser()) return true;
    if (winner_.written == 0) return false;
    if (winner_.replaced != 0 || loser_.replaced != 0) return true;
    if (loser_.trimmed != 0 && winner_.has_shrunk) return true;
    return std::ranges::any_of(change_.writes, [&](const Write& write) {
      if (write.timestamp == 0 || write.kind != collection_of(loser_.style)) return false;
      const Part theirs = winners_part(write);
      if (!write.value && winner_.trimmed != 0) return true;
      return theirs.written != 0 && !adds_up(write, theirs);
    });
  }

  // Plans the merge of the value. Returns false if the winner's whole value is kept instead.
  bool merge_value() {
    const bool is_being_made = present_.ahead && present_.type == Kind::kNone;
    if (loser_.written == 0) return present_.type == change_.type || is_being_made;
    if (winner_.replaced >= loser_.written) return false;
    const bool made_anew =
        change_.type != Kind::kNone && loser_.written > std::max(winner_.written, winner_.ttl);
    if (outlived_the_loser() && !made_anew) return false;
    // The key may have expired on the loser and then been created again, for example by SADD. The
    // loser's value then holds only those additions, so it must not replace the winner's value.
    const bool may_replace =
        change_.is_whole() && (!outlived_the_loser() || loser_.style == Style::kNone);
    const bool only_trimmed =
        loser_.replaced == 0 && loser_.style == Style::kZset && !change_.bulky;
    if (winner_.written == 0 && may_replace && !only_trimmed) {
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
    } else if (may_replace && loser_.replaced > winner_.written && !winner_.in_unit) {
      displace_whole();
      take_whole();
    } else {
      return false;
    }
    return true;
  }

  // Whether the winner's key must survive although the loser removed it. An expiry, eviction or
  // flush on the loser must not remove data that the winner still uses. The replication stream
  // shows an expiry or eviction as a plain DEL, so this function has to infer the cause.
  //
  // A TTL from before the split normally needs no care, since the key expires on both sides. But
  // the winner's key has lost that TTL if the winner emptied and refilled the key (`has_shrunk`).
  bool outlived_the_loser() const {
    if (loser_.flushed && (winner_.written != 0 || winner_.ttl != 0)) return true;
    if (!loser_.deleted) return false;
    const bool is_promised = present_.type != Kind::kNone && !present_.evicts;
    if (change_.maybe_evicted && (winner_.written != 0 || is_promised)) return true;
    const bool expired = (change_.maybe_expired && (loser_.had_ttl || winner_.has_shrunk)) ||
                         (change_.fields_expire && present_.type == Kind::kHash);
    if (winner_.written != 0 && expired) return true;
    return winner_.ttl != 0 && (winner_.replaced == 0 || change_.maybe_expired);
  }

  bool only(Style style) const { return loser_.style == style && loser_.replaced == 0; }
  bool both(Style style) const {
    return only(style) && winner_.replaced == 0 && (winner_.style == style || winner_.written == 0);
  }
  bool can_add_to(Kind type) const {
    const bool fits = present_.type == type || present_.type == Kind::kNone;
    const bool replaced_by_unit = winner_.replaced != 0 && winner_.in_unit;
    return fits && winner_.style != Style::kOpaque && !replaced_by_unit;
  }
  Write string_write() const { return change_.writes.empty() ? Write{} : change_.writes[0]; }

  bool is_same() {
    if (present_.type != change_.type || change_.withheld == reason::kTooLarge) return false;
    const auto theirs = whole_writes(change_.type, read(whole_read(key_, change_.type)));
    return std::ranges::equal(theirs, change_.writes, [](const Write& a, const Write& b) {
      return a.field == b.field && a.value == b.value;
    });
  }

  void take_whole() {
    guard({"DUMP", key_});
    if (needs_deletion(change_)) take({Kind::kNone});
    for (Write write : change_.writes) {
      if (winner_.written != 0 || write.kind != Kind::kString) write.increment.clear();
      take(write);
    }
    if (change_.type != Kind::kString) expires_ms_ = 0;
    replaces_ = loser_.replaced != 0;
  }

  // --- hashes, sets and sorted sets --------------------------------------------------------------

  // Returns kHash, kSet or kZset if the key has or had that type on both sides; otherwise kNone.
  Kind shared_collection() const {
    if (winner_.style == Style::kOpaque || loser_.style == Style::kOpaque) return Kind::kNone;
    if (change_.bulky) return Kind::kNone;
    Kind ours = change_.type != Kind::kNone ? change_.type : collection_of(loser_.style);
    Kind theirs = present_.type != Kind::kNone ? present_.type : collection_of(winner_.style);
    if (change_.type == Kind::kNone && loser_.replaced != 0) ours = theirs;
    const bool had_no_type = winner_.written == 0 || winner_.replaced != 0;
    if (present_.type == Kind::kNone && had_no_type) theirs = ours;
    const bool has_parts = ours == Kind::kHash || ours == Kind::kSet || ours == Kind::kZset;
    // If the loser's backlog is lost (`maybe_same`), a member that the winner popped looks like one
    // that the loser added. Merging member by member would then bring the popped member back.
    if (change_.maybe_same && winner_.trimmed != 0) return Kind::kNone;
    return has_parts && ours == theirs ? ours : Kind::kNone;
  }

  // Merges a hash, set or sorted set, one field or member at a time. Additions are planned before
  // removals. Otherwise the key could be empty for a moment, and Redis would drop it with its TTL.
  void merge_parts(Kind type) {
    std::set<std::string_view> kept;
    for (const Write& write : change_.writes) {
      if (write.kind != type) continue;  // Skip removals from a time when the key had another type.
      if (write.value && write.timestamp != 0) merge_part(write);
      if (write.value && write.timestamp == 0) merge_field_ttl(write);
      kept.insert(write.field);
    }
    for (const Write& write : change_.writes) {
      if (!write.value && write.kind == type) merge_part(write);
    }
    if (!change_.is_whole() || outlived_the_loser()) return;
    const Timestamp removed = std::max(loser_.replaced, loser_.trimmed);
    for (const Write& theirs : whole_writes(type, read(whole_read(key_, type)))) {
      // Remove the members that the loser's whole value lacks. But if the winner wrote the member,
      // only a later replacement of the whole key may remove it. A pop on the loser cannot have
      // removed that member, because the loser never saw the winner's write.
      const Timestamp written = winners_part(theirs).written;
      if (kept.contains(theirs.field) || (written != 0 && written >= loser_.replaced)) continue;
      merge_part({.kind = type, .field = theirs.field, .timestamp = removed});
    }
  }

  Part winners_part(const Write& write) const {
    const auto found = winner_.parts.find(write.field);
    const bool same_type = collection_of(winner_.style) == write.kind;
    if (same_type && found != winner_.parts.end()) return found->second;
    const bool replaced = winner_.replaced != 0;
    return {winner_.replaced, 0, !replaced, replaced && winner_.in_unit};
  }

  // Whether the loser's increment is added to the winner's value. Adding scores causes rounding
  // errors, so a score that only the loser changed is copied instead.
  static bool adds_up(const Write& write, const Part& theirs) {
    return !write.increment.empty() && theirs.only_incremented &&
           (write.kind == Kind::kHash || theirs.written != 0);
  }

  // Whether the winner's write to a hash field may be a HINCRBYFLOAT or the field's expiry. Redis
  // replicates those as HSET and HDEL.
  bool may_be_no_overwrite(const Write& write) const {
    if (write.kind != Kind::kHash) return false;
    return !write.value || is_float(*write.value) ||
           (present_.has_field_ttls && winner_.has_shrunk);
  }

  // The removal of an expired field is logged as the commands that wrote the field.
  void supersede_part(Write write, bool unreplaced) {
    const std::size_t before = plan_.losses.size();
    for (std::size_t i = 0; !write.value && i < change_.commands.size(); ++i) {
      if (change_.vanished || change_.commands[i].field != write.field) continue;
      supersede(command_write(change_, i), unreplaced);
    }
    if (plan_.losses.size() == before) supersede(std::move(write), unreplaced);
  }

  void merge_part(Write write) {
    const Part theirs = winners_part(write);
    if (adds_up(write, theirs)) {
      take(write);
      return merge_field_ttl(write);
    }
    const bool in_use = theirs.written != 0 || theirs.ttl != 0;
    const bool may_have_expired =
        change_.fields_expire && write.kind == Kind::kHash && !write.value;
    // If the key expired on the loser, the loser's counter restarted from zero. That restarted
    // value must not overwrite a counter that the winner has kept incrementing.
    const bool resets = theirs.written != 0 && theirs.only_incremented && outlived_the_loser();
    if (theirs.written >= write.timestamp || theirs.in_unit || (in_use && may_have_expired) ||
        resets) {
      const bool unreplaced = theirs.only_incremented || may_be_no_overwrite(write) ||
                              !replaces(theirs.written, write.timestamp);
      return supersede_part(std::move(write), unreplaced);
    }
    const Command current = part_read(key_, write.kind, write.field);
    const bool may_be_popped = theirs.written != 0 && winner_.trimmed >= write.timestamp;
    if (may_be_popped && write.value && !read(current).text) return supersede(std::move(write));
    if (theirs.written != 0 || change_.maybe_same) displace(write, current);
    guard(current);
    write.increment.clear();
    if (theirs.ttl > std::max(write.timestamp, write.ttl))
      write.field_expires_ms = deadline_of(write);
    take(write);
  }

  // Merges the TTL of a hash field whose value is unchanged or only incremented. If the winner set
  // the field, that counts as a TTL change, because HSET clears the TTL.
  void merge_field_ttl(const Write& write) {
    if (write.ttl == 0) return;
    const Part theirs = winners_part(write);
    const Timestamp changed = std::max(theirs.ttl, theirs.only_incremented ? 0 : theirs.written);
    const bool in_use = theirs.written != 0 || theirs.ttl != 0;
    if (write.ttl > changed && !(in_use && has_passed(write.field_expires_ms))) {
      return take(field_ttl_write(key_, write));
    }
    lose_ttl(field_ttl_write(key_, write), replaces(changed, write.ttl));
  }

  // Returns the time at which the field expires on the winner, in Unix milliseconds; 0 if it has no
  // TTL.
  std::int64_t deadline_of(const Write& write) {
    if (write.kind != Kind::kHash || !present_.has_field_ttls) return 0;
    const Reply& reply = read({"HPEXPIRETIME", key_, "FIELDS", "1", write.field});
    return reply.elements.empty() ? 0 : std::max<std::int64_t>(reply.elements[0].number(), 0);
  }

  // --- lists and streams -------------------------------------------------------------------------

  bool has_positions() const { return both(Style::kQueue) && !present_.busy; }

  void merge_queue() {
    if (loser_.popped_shared() && has_positions()) remove_popped();
    for (const Write& write : change_.writes) {
      const auto job = winner_.parts.find(job_id_of(write.value.value_or("")));
      if (job != winner_.parts.end() && job->second.written != 0) {
        supersede(write);
        continue;
      }
      take(write);
      ++(write.field.starts_with('-') ? plan_.additions.left : plan_.additions.right);
    }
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
    remove_elements(true, winner_.left.added + plan_.additions.left, left);
    remove_elements(false, winner_.right.added + plan_.additions.right, right);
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

  void merge_stream() {
    if (winner_.written != 0) return plan_stream(change_, winner_, present_, plan_);
    guard({"XLEN", key_});
    for (const Write& write : change_.writes) take(write);
    for (Command& command : plan_.commands) strip_idempotence(command);
  }

  // --- the TTL -----------------------------------------------------------------------------------

  bool has_passed(std::int64_t deadline_ms) const {
    return deadline_ms != 0 && deadline_ms <= present_.now_ms;
  }

  // Whether applying the loser's TTL could wrongly affect data that the winner wrote to the key.
  bool would_do_harm() {
    if (outlived_the_loser() && loser_.ttl <= loser_.replaced) return true;
    if (change_.expires_ms == 0) return false;
    // If the winner has since emptied and refilled the list, the loser's TTL was for the old list.
    const bool may_be_refilled = present_.type == Kind::kList && winner_.popped_shared() &&
                                 winner_.written >= loser_.ttl &&
                                 winner_.shared_elements(read({"LLEN", key_}).number()) == 0;
    return may_be_refilled || has_passed(change_.expires_ms);
  }

  void merge_ttl() {
    if (change_.type == Kind::kNone) return;
    const bool untouched = winner_.written == 0 && winner_.ttl == 0 && !change_.share.leaves_ttl;
    const bool created = present_.type == Kind::kNone && (!present_.busy || winner_.written == 0);
    const bool is_later = loser_.ttl > winner_.ttl && (replaces_ || !would_do_harm());
    const std::int64_t wanted =
        untouched || created || is_later ? change_.expires_ms : present_.expires_ms;
    // Earlier units of the transaction may have emptied the key, which removes its TTL. So set the
    // TTL again, even if the key had the wanted TTL when it was read.
    const bool is_unsure = present_.ahead && !present_.busy && wanted != 0;
    if (wanted != expires_ms_ || is_unsure) take(ttl_write(wanted));
    if (loser_.ttl != 0 && wanted != change_.expires_ms) {
      lose_ttl(ttl_write(change_.expires_ms), replaces(winner_.ttl, loser_.ttl));
    }
  }

  // --- the plan ----------------------------------------------------------------------------------

  void take(const Write& write) { append_commands(plan_.commands, key_, write); }

  // Whether a client has certainly replaced, at the time `theirs`, what the loser wrote at `ours`.
  // A deletion at the winner may be an expiry or an eviction.
  bool replaces(Timestamp theirs, Timestamp ours) const {
    return theirs >= ours && !winner_.deleted && !winner_.recomputed;
  }

  // Unlike a rejected value, a rejected TTL causes no conflict.
  void lose_ttl(Write write, bool replaced) {
    plan_.losses.push_back({std::move(write), std::string(reason::kSuperseded), false, !replaced});
  }

  void supersede(Write write, bool unreplaced = false) {
    plan_.conflict = true;
    plan_.lose(std::move(write), reason::kSuperseded);
    plan_.losses.back().unreplaced = unreplaced;
  }

  void keep_winners(Write write) {
    plan_.losses.push_back({std::move(write), std::string(reason::kSuperseded), true});
  }

  // Logs the winner's value as a loss, unless `later` overwrites it with an equal value. `current`
  // is the command that reads the winner's value.
  void displace(const Write& later, const Command& current) {
    Write old{later.kind, later.field, read(current).text};
    old.field_expires_ms = deadline_of(later);
    if (old.kind == Kind::kSet && std::exchange(old.value, "") != "1") return;
    if (old.value && old.value != later.value) keep_winners(std::move(old));
  }

  void displace_whole() {
    if (present_.type == Kind::kNone) return;
    const Kind kind = present_.type == Kind::kString ? Kind::kString : Kind::kDump;
    displace(kind == change_.type ? string_write() : Write{kind}, whole_read(key_, kind));
  }

  const Reply& read(const Command& command) { return plan_.read(present_, command); }

  void guard(const Command& command) {
    if (present_.busy) plan_.guard(present_, command);
  }

  const Change& change_;
  const std::string& key_;
  const Summary& loser_;
  const Touch& winner_;
  const Present& present_;
  const std::string& marker_;
  Plan plan_;
  std::int64_t expires_ms_;  // the expiry of the winner's key after the commands planned so far
  bool replaces_ = false;    // the commands replace the whole key, as a client did on the loser
};

}  // namespace

Plan plan_merge(const Change& change, const Touch& winner, const Present& present,
                const std::string& marker) {
  return Planner(change, winner, present, marker).plan();
}

bool is_gone_on_both(const Change& change, const Touch& winner, const Present& present) {
  const bool is_replaced =
      winner.replaced >= std::max<Timestamp>(change.did.written, 1) && !winner.recomputed;
  return change.type == Kind::kNone && (present.type == Kind::kNone || is_replaced);
}

Plan plan_filing(const Change& change, std::string_view why) {
  Plan plan;
  plan.losses = losses_of(change, why);
  plan.verdict = Verdict::kSetAside;
  return plan;
}

std::vector<Loss> losses_of(const Change& change, std::string_view why) {
  if (change.withheld == reason::kTooLarge) return {{{change.type}, change.withheld}};
  const std::string text(change.withheld.empty() ? why : change.withheld);
  std::vector<Loss> losses = command_losses(change, text);
  if (change.vanished || (change.did.written == 0 && change.did.ttl == 0)) return losses;
  const std::set<std::string> expired = expired_fields(change);
  const bool only_trimmed = change.did.style == Style::kZset && change.did.replaced == 0;
  if (needs_deletion(change) && !only_trimmed) losses.push_back({{Kind::kNone}, text});
  for (const Write& write : change.writes) {
    if (expired.contains(write.field)) continue;
    if (write.timestamp != 0) losses.push_back({write, text});
    const bool keeps_ttl = write.timestamp == 0 || !write.increment.empty();
    if (keeps_ttl && write.ttl != 0) losses.push_back({field_ttl_write(change.key, write), text});
  }
  if (change.expires_ms != 0 || change.did.ttl > change.did.replaced) {
    losses.push_back({ttl_write(change.expires_ms), text});
  }
  // Pops leave no value to log. Without a line, nothing would show that they are missing.
  if (change.is_whole() ? only_trimmed : change.did.popped_shared())
    losses.push_back({{Kind::kPops}, text});
  return losses;
}

std::vector<Command> restore_commands(const std::string& key, const Loss& loss) {
  const Write& write = loss.write;
  for (const auto never : {reason::kRenumbered, reason::kFinished, reason::kNotCarried}) {
    if (loss.reason == never) return {};
  }
  const bool only_names_a_type =
      !write.value && write.field.empty() && write.kind != Kind::kNone && write.kind != Kind::kTtl;
  if (loss.reason == reason::kTooLarge && only_names_a_type) return {};
  // It is harmless that this SET clears the key's TTL. If the logged value had a TTL, the next line
  // of the conflict log restores that TTL.
  if (write.kind == Kind::kString && write.value && write.increment.empty()) {
    return {{"SET", key, *write.value}};
  }
  std::vector<Command> commands;
  append_commands(commands, key, write);
  if (write.kind != Kind::kStream || commands.empty()) return commands;
  if (!equal_ignoring_case(commands[0][0], "xadd")) return {};
  return {with_entry_id(commands[0], "*")};
}

}  // namespace azimuth::merge
