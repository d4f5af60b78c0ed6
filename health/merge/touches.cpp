// Summarizes a replication stream key by key, for a merge from the loser (a former primary) into
// the winner (the present one). The fork is the point at which their histories diverged. A step is
// one command or one transaction. A unit is a step whose writes must be merged together.
#include "health/merge/touches.h"

#include <algorithm>
#include <tuple>

#include "conf/letters.h"
#include "health/base/lookup.h"
#include "health/base/numbers.h"
#include "health/merge/job_queues.h"

namespace azimuth::merge {
namespace {

constexpr std::size_t kNodeBytes = 80;  // the estimated size of a map node with an empty key

bool is_named(const Words& words, std::string_view name) {
  return equal_ignoring_case(words[0], name);
}

Style combined(Style a, Style b) {
  if (a == Style::kNone || a == b) return b;
  const auto is_list = [](Style style) { return style == Style::kQueue || style == Style::kList; };
  return is_list(a) && is_list(b) ? Style::kList : Style::kOpaque;
}

void raise_to(Timestamp& timestamp, Timestamp least) { timestamp = std::max(timestamp, least); }

void replace(Touch& touch, Op op, Timestamp timestamp) {
  touch.deleted = touch.deleted || op == Op::kDelete;
  touch.recomputed = touch.recomputed || (op == Op::kOverwrite && touch.replaced == 0);
  touch.had_ttl = touch.had_ttl || (op == Op::kDelete && touch.ttl != 0);
  raise_to(touch.written, timestamp);
  touch.replaced = touch.written;
  if (op != Op::kOverwrite) raise_to(touch.ttl, timestamp);
  touch.style = Style::kNone;
  touch.shrunk = true;
  touch.in_unit = touch.in_unit && op == Op::kOverwrite;
  touch.unknown = touch.flushed = false;
  touch.parts.clear();
  touch.commands.clear();
  touch.foreign.clear();
}

void move_end(Touch& touch, const Effect& effect) {
  ListEnd& end = effect.left ? touch.left : touch.right;
  const auto count = static_cast<std::int64_t>(effect.amount);
  if (effect.op == Op::kPush) end.added += count;
  if (effect.op != Op::kPop) return;
  const std::int64_t own = std::min(count, end.added);
  end.added -= own;
  end.taken += count - own;
}

// Returns the id that an XADD or XSETID makes the stream's last id; 0-0 for other commands.
EntryId added_entry(const Command& command) {
  const bool adds = command.size() > 2 && (equal_ignoring_case(command[0], "xadd") ||
                                           equal_ignoring_case(command[0], "xsetid"));
  return adds ? EntryId::of(command[entry_id_index(command)]) : EntryId{};
}

bool adds_work(const Effect& effect) {
  if (effect.op == Op::kStream) return added_entry(decode(effect.part)) != EntryId{};
  return effect.op == Op::kPush || effect.has_part();
}

}  // namespace

// If no element from before the fork is left, the length is at most the sum of the additions, so
// the result is 0.
std::int64_t Summary::shared_elements(std::int64_t length) const {
  return std::max<std::int64_t>(length - left.added - right.added, 0);
}

Touch& Touches::track(int db, std::string_view key) {
  const auto [at, is_new] = databases_[db].try_emplace(std::string(key));
  Touch& touch = at->second;
  if (!is_new) return touch;
  bytes_ += kNodeBytes + sizeof(Touch) + key.size();
  for (const auto& [flushed, timestamp] : flushed_) {
    if (flushed != db && flushed != kAllDatabases) continue;
    touch.replaced = touch.ttl = timestamp;
    touch.flushed = true;
  }
  return touch;
}

// --- from commands to steps ----------------------------------------------------------------------

void Touches::add(const Words& words, std::uint64_t offset, Timestamp timestamp) {
  if (take_framing(words)) return;
  const bool merged = author_ != Author::kClient;
  if (merged && words.size() > 1 && words[1].starts_with(kMarkerPrefix)) return;
  has_merged_writes_ = has_merged_writes_ || merged;
  for (Effect& effect : read_effects(words)) {
    if (is_winner() && db_ == kUnknownDb) {
      replace_everywhere(effect);
      continue;
    }
    if (effect.op == Op::kPush && is_winner() && author_ != Author::kThisMerge) note_jobs(words);
    if (!is_winner() && merged) {
      // Skip the writes that another member merged into the loser, because that member will itself
      // merge them into the winner. List writes must still be counted, since elements are found by
      // position.
      if (effect.op == Op::kPush) note_foreign(words);
      if (effect.op != Op::kPush && !is_named(words, "ltrim") && !is_named(words, "lrem")) continue;
    }
    if (!is_winner() && !effect.has_key()) {
      skipped_.push_back({db_, offset, encode({words.begin(), words.end()})});
      bytes_ += kNodeBytes + skipped_.back().command.size();
    }
    step_.push_back({std::move(effect), offset, merged ? open_marker_.timestamp : timestamp,
                     author_, open_marker_});
  }
  if (!in_transaction_) end_step(is_named(words, "del") || is_named(words, "unlink"));
}

// Handles the commands that only give context to writes: SELECT, MULTI, EXEC, and the SET of a
// merge's marker key (timeline.h). Returns false for any other command.
bool Touches::take_framing(const Words& words) {
  if (is_named(words, "multi") || is_named(words, "exec")) {
    end_step(false);
    in_transaction_ = is_named(words, "multi");
    author_ = Author::kClient;
    open_marker_ = {};
    return true;
  }
  if (words.size() < 2) return false;
  if (is_named(words, "select")) {
    read_number(words[1], db_);
    return true;
  }
  if (!in_transaction_ || !is_named(words, "set")) return false;
  if (!words[1].starts_with(kMarkerPrefix)) return false;
  author_ = words[1] == marker_ ? Author::kThisMerge : Author::kOtherMerge;
  const std::optional<std::string_view> filed_as = open_marker_.read(words.back());
  if (filed_as && author_ == Author::kThisMerge && open_marker_.unit != 0) {
    done_units_.emplace(open_marker_.unit, *filed_as);
    bytes_ += kNodeBytes;
  }
  return true;
}

std::vector<Effect> Touches::read_effects(const Words& words) const {
  if (auto known = effects_of(words, db_)) return std::move(*known);
  std::optional<Command> keys = keys_of_ ? keys_of_(words) : std::nullopt;
  // The command is unknown to effects_of(). If Redis cannot name its keys either, treat every
  // argument as a key. A false conflict is better than overwriting a write of the winner.
  if (!keys && is_winner()) keys.emplace(words.begin() + 1, words.end());
  if (!keys || keys->empty()) return {{.op = Op::kServer, .db = db_}};
  std::vector<Effect> effects;
  for (std::string& key : *keys) {
    effects.push_back({Op::kUnknown, Style::kOpaque, false, db_, std::move(key)});
  }
  return effects;
}

void Touches::note_foreign(const Words& words) {
  Touch& touch = track(db_, words[1]);
  for (std::size_t i = 2; i < words.size(); ++i) {
    touch.foreign.emplace_back(words[i]);
    bytes_ += kNodeBytes + words[i].size();
  }
}

void Touches::track_job(int db, std::string_view key, std::string_view element) {
  const std::string_view id = job_id_of(element);
  if (id.empty()) return;
  track(db, key).parts.try_emplace(std::string(id));
  bytes_ += kNodeBytes + sizeof(Part) + id.size();
}

void Touches::note_jobs(const Words& push) {
  Touch* const touch = find(db_, push[1]);
  for (std::size_t i = 2; touch != nullptr && !touch->parts.empty() && i < push.size(); ++i) {
    const auto job = touch->parts.find(job_id_of(push[i]));
    if (job != touch->parts.end()) job->second.written = kLatest;
  }
}

// Treats the effect's key as replaced in every database. Used while the database of the winner's
// stream is unknown.
void Touches::replace_everywhere(const Effect& effect) {
  if (effect.op == Op::kFlush || effect.op == Op::kSwap) flush(kAllDatabases, kLatest);
  if (!effect.has_key()) return;
  for (const auto& [db, keys] : databases_) {
    Touch* const touch = find(db, effect.key);
    if (touch == nullptr) continue;
    replace(*touch, Op::kReplace, kLatest);
    touch->recomputed = true;
  }
}

// Applies the effects of the finished command or transaction. A lone DEL of several keys
// (`one_deletion`) is not a unit: it usually invalidates a cache, so each deletion is worth merging
// by itself.
void Touches::end_step(bool one_deletion) {
  const bool is_numbered = numbers_all_ ? !step_.empty() : !one_deletion && is_unit();
  const bool unit = is_numbered && author_ == Author::kClient;
  unit_ = unit ? ++last_unit_ : 0;
  for (const Pending& pending : step_) {
    const bool merged_unit = is_winner() && pending.marker.unit != 0;
    apply(pending, (unit || merged_unit) && !is_wakeup(pending.effect));
  }
  step_.clear();
}

// Whether the current command or transaction (`step_`) is a unit, which must be merged whole or not
// at all. It is one if it writes several keys, or makes several writes to one key that a merge
// could separate, such as two hash fields, or a pop and a push.
bool Touches::is_unit() const {
  if (step_.size() < 2) return false;
  const Effect *first = nullptr, *named = nullptr;
  bool takes = false, adds = false;
  for (const Pending& pending : step_) {
    const Effect& effect = pending.effect;
    if (is_wakeup(effect)) continue;
    if (first == nullptr) first = &effect;
    if (std::tie(effect.db, effect.key) != std::tie(first->db, first->key)) return true;
    takes = takes || effect.takes_work;
    adds = adds || adds_work(effect);
    if (takes && adds) return true;
    const bool replaces = effect.op <= Op::kDelete;
    if (!replaces && (!effect.has_part() || effect.op == Op::kExpirePart)) continue;
    if (named == nullptr) named = &effect;
    if (effect.has_part() != named->has_part() || effect.part != named->part) return true;
  }
  return false;
}

// --- from steps to keys --------------------------------------------------------------------------

void Touches::apply(const Pending& pending, bool in_unit) {
  const Effect& effect = pending.effect;
  if (!effect.has_key() && in_unit && !is_winner()) broken_units_.insert(unit_);
  if (effect.op == Op::kFlush) flush(effect.db, pending.timestamp);
  if (const int other = static_cast<int>(effect.amount);
      effect.op == Op::kSwap && other != effect.db) {
    for (const int db : {effect.db, other}) {
      if (is_winner()) flush(db, pending.timestamp);
      swapped_.insert(db);
    }
    if (!is_winner()) databases_[effect.db].swap(databases_[other]);
  }
  Touch* const touch = effect.has_key() ? find(effect.db, effect.key) : nullptr;
  if (touch == nullptr) return;
  move_end(*touch, effect);
  if (pending.author == Author::kThisMerge) {
    // This write came from the running merge itself. Do not record it as a write of the winner, or
    // the merge's later units would conflict with it. Only track the ends of lists and streams,
    // because those units need to know where to add their elements.
    touch->merged = touch->merged || pending.marker.unit == 0;
    if (effect.op != Op::kStream) return;
    touch->last_entry = std::max(touch->last_entry, added_entry(decode(effect.part)));
    return;
  }
  touch->offset = pending.offset;
  write(*touch, effect, pending.timestamp, in_unit);
  if (!is_winner()) log(*touch, effect, in_unit);
}

// Returns the key's Touch. For an untracked key, a loser creates one and a winner returns null.
Touch* Touches::find(int db, std::string_view key) {
  if (Touch* const found = find_in(databases_[db], key)) return found;
  return is_winner() ? nullptr : &track(db, key);
}

void Touches::write(Touch& touch, const Effect& effect, Timestamp timestamp, bool in_unit) {
  const Op op = effect.op;
  if (op == Op::kExpire) return raise_to(touch.ttl, timestamp);
  if (op <= Op::kDelete) {
    replace(touch, op, timestamp);
  } else {
    touch.style = combined(touch.style, effect.style);
    touch.shrunk = op == Op::kRemovePart || op == Op::kExpirePart || op == Op::kTrim ||
                   op == Op::kPop || op == Op::kUnknown || effect.style == Style::kList ||
                   effect.style == Style::kOpaque;
    touch.has_shrunk = touch.has_shrunk || touch.shrunk;
    raise_to(touch.written, timestamp);
  }
  touch.in_unit = touch.in_unit || in_unit;
  touch.unknown = touch.unknown || op == Op::kUnknown;
  if (op == Op::kIncrement) touch.sum += effect.amount;
  if (op == Op::kTrim) raise_to(touch.trimmed, timestamp);
  if (op == Op::kStream) write_stream(touch, effect, timestamp);
  if (effect.has_part()) write_part(touch, effect, timestamp, in_unit);
}

void Touches::write_part(Touch& touch, const Effect& effect, Timestamp timestamp, bool in_unit) {
  const auto [at, is_new] = touch.parts.try_emplace(effect.part);
  Part& part = at->second;
  if (is_new) {
    bytes_ += kNodeBytes + sizeof(Part) + effect.part.size();
    part.written = touch.replaced;
    part.only_incremented = touch.replaced == 0;
    part.in_unit = touch.replaced != 0 && touch.in_unit;
  }
  if (effect.op == Op::kExpirePart) return raise_to(part.ttl, timestamp);
  raise_to(part.written, timestamp);
  const bool increments = effect.op == Op::kIncrementPart;
  part.sum += effect.amount;
  part.only_incremented = part.only_incremented && increments;
  part.in_unit = in_unit || (part.in_unit && (increments || effect.op == Op::kOverwritePart));
}

void Touches::write_stream(Touch& touch, const Effect& effect, Timestamp timestamp) {
  if (!is_winner()) {
    touch.commands.push_back(effect.part);
    bytes_ += kNodeBytes + effect.part.size();
    return;
  }
  const Command command = decode(effect.part);
  const std::string name = lower_case(command[0]);
  if (const EntryId id = added_entry(command); id != EntryId{}) {
    touch.last_entry = id;
    if (touch.first_entry == EntryId{}) touch.first_entry = id;
  } else if (const std::size_t group = name == "xgroup" ? 3 : 2;
             (name == "xgroup" || name == "xclaim") && group < command.size()) {
    write_part(touch, {.op = Op::kSetPart, .part = command[group]}, timestamp, false);
  } else if (name != "xtrim") {
    touch.has_shrunk = true;
  }
}

void Touches::log(Touch& touch, const Effect& effect, bool in_unit) {
  Act* const last = touch.acts.empty() ? nullptr : &touch.acts.back();
  if (!in_unit && last == nullptr) return;
  const UnitId unit = in_unit ? unit_ : last->single ? last->unit : ++last_unit_;
  const std::string_view part = effect.has_part() ? effect.part : std::string_view();
  const long double amount = effect.op == Op::kStream ? 1 : effect.amount;
  if (last != nullptr && std::tie(last->unit, last->op, last->left, last->part) ==
                             std::tie(unit, effect.op, effect.left, part)) {
    last->amount += amount;
    return;
  }
  touch.acts.push_back({unit, !in_unit, effect.op, effect.left, std::string(part), amount});
  bytes_ += sizeof(Act) + part.size();
}

void Touches::flush(int db, Timestamp timestamp) {
  if (!is_winner()) flushed_[db] = timestamp;
  for (auto& [number, keys] : databases_) {
    if (db != kAllDatabases && db != number) continue;
    for (auto& [key, touch] : keys) {
      for (const Act& act : touch.acts) {
        if (!act.single) broken_units_.insert(act.unit);
      }
      replace(touch, Op::kReplace, timestamp);
    }
    if (!is_winner()) keys.clear();
  }
}

}  // namespace azimuth::merge
