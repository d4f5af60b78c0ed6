#include "health/merge/write_back.h"

#include <algorithm>

#include "conf/letters.h"

namespace azimuth::merge {
namespace {

constexpr std::size_t kKeyShownBytesMax = 100;

// How much of an existing value a write can destroy.
enum class Harm : std::uint8_t { kNothing, kPart, kTtl, kKey };

std::vector<Effect> effects_in(const DbCommand& each) {
  const auto& [db, command] = each;
  const auto known = effects_of({command.begin(), command.end()}, db);
  if (known && !known->empty() && known->front().has_key()) return *known;
  // An XADD that lets Redis choose the id has no effect in a replication stream. Here it appends.
  if (known && equal_ignoring_case(command[0], "xadd"))
    return {{.op = Op::kPush, .style = Style::kStream, .db = db, .key = command[1]}};
  return {{.op = Op::kUnknown, .db = db, .key = command[1]}};
}

Harm harm_of(const Effect& effect) {
  const bool adds = effect.op == Op::kIncrement || effect.op == Op::kIncrementPart ||
                    effect.op == Op::kPush || effect.style == Style::kSketch ||
                    (effect.op == Op::kSetPart && effect.style == Style::kSet);
  if (adds) return Harm::kNothing;
  if (effect.has_part()) return Harm::kPart;
  return effect.op == Op::kExpire ? Harm::kTtl : Harm::kKey;
}

bool may_create_key(Op op) {
  return op != Op::kDelete && op != Op::kExpire && op != Op::kRemovePart && op != Op::kExpirePart &&
         op != Op::kTrim && op != Op::kPop;
}

// Returns kNone if the style does not tell the type.
Kind type_written_by(Style style) {
  if (style == Style::kCounter || style == Style::kSketch) return Kind::kString;
  if (style == Style::kQueue || style == Style::kList) return Kind::kList;
  return style == Style::kStream ? Kind::kStream : collection_of(style);
}

DbCommand type_check(const Effect& effect) { return {effect.db, {"TYPE", effect.key}}; }

DbCommand part_check(const Effect& effect) {
  return {effect.db, part_read(effect.key, collection_of(effect.style), effect.part)};
}

// Returns the read of the integer that `effect` increments, if it increments one.
std::optional<DbCommand> counter_check(const Effect& effect) {
  if (effect.op == Op::kIncrement) return DbCommand(effect.db, {"GET", effect.key});
  if (effect.op == Op::kIncrementPart && effect.style == Style::kHash) return part_check(effect);
  return std::nullopt;
}

DbCommand clock_check() { return {0, {"TIME"}}; }

// Returns the deadline that `command` sets, in Unix milliseconds, or 0.
std::uint64_t deadline_set_by(const Command& command) {
  const std::string name = lower_case(command[0]);
  if (name.ends_with("pexpireat") && command.size() > 2) return leading_number(command[2]);
  const bool has_pxat = name == "set" && command.size() > 4 && lower_case(command[3]) == "pxat";
  return has_pxat ? leading_number(command[4]) : 0;
}

bool sets_past_deadline(const Command& command, const std::map<DbCommand, Reply>& answers) {
  const std::uint64_t deadline_ms = deadline_set_by(command);
  return deadline_ms != 0 &&
         std::cmp_less_equal(deadline_ms / 1000, answers.at(clock_check()).elements.at(0).number());
}

// What the primary holds of the keys that an entry writes.
class ExistingData {
 public:
  ExistingData(const std::vector<DbCommand>& commands, const std::map<DbCommand, Reply>& answers)
      : answers_(answers) {
    for (const DbCommand& command : commands) {
      for (const Effect& effect : effects_in(command)) {
        if (harm_of(effect) == Harm::kKey) rewritten_.emplace(effect.db, effect.key);
      }
    }
  }

  bool has_wrong_type(const Effect& effect) const {
    const Kind type = type_of(effect), wanted = type_written_by(effect.style);
    if (type == Kind::kNone || wanted == Kind::kNone || is_rewritten(effect)) return false;
    const std::optional<DbCommand> counter = counter_check(effect);
    std::int64_t number = 0;
    return type != wanted ||
           (counter && !read_number(answers_.at(*counter).text.value_or("0"), number));
  }

  // Whether `command` would delete existing data by giving it a deadline that has passed.
  bool would_expire(const Command& command, const Effect& effect) const {
    return type_of(effect) != Kind::kNone && sets_past_deadline(command, answers_);
  }

  // All writes to a rewritten key clash together, since they are the pieces of one value.
  bool clashes(const Effect& effect) const {
    if (type_of(effect) == Kind::kNone) return false;
    if (is_rewritten(effect) || has_wrong_type(effect)) return true;
    if (harm_of(effect) != Harm::kPart) return harm_of(effect) == Harm::kTtl;
    const Reply& part = answers_.at(part_check(effect));
    return effect.style == Style::kSet ? part.text != "0" : part.text.has_value();
  }

 private:
  Kind type_of(const Effect& effect) const {
    return kind_named(answers_.at(type_check(effect)).text.value_or(""));
  }
  bool is_rewritten(const Effect& effect) const {
    return rewritten_.contains({effect.db, effect.key});
  }

  const std::map<DbCommand, Reply>& answers_;
  std::set<DbKey> rewritten_;  // the keys that the entry replaces, deletes or edits in place
};

WriteBack blocked_at(const Effect& effect, const char* why) {
  return {{}, "the key " + effect.key.substr(0, kKeyShownBytesMax) + " " + why};
}

}  // namespace

std::set<DbKey> keys_written_by(const DbCommand& command) {
  std::set<DbKey> keys;
  for (const Effect& effect : effects_in(command)) keys.emplace(effect.db, effect.key);
  return keys;
}

bool is_unsafe_to_repeat(const Write& write) {
  if (write.kind != Kind::kCommand)
    return !write.increment.empty() || write.kind == Kind::kList || write.kind == Kind::kStream;
  const Command command = decode(write.value.value_or(""));
  return command.size() > 1 && std::ranges::any_of(effects_in({0, command}), [](const Effect& one) {
           const bool sets = one.op <= Op::kExpire || one.has_part();
           return !sets || one.op == Op::kIncrementPart;
         });
}

WriteBackChecks checks_for(const std::vector<DbCommand>& commands, OnExisting on_existing) {
  WriteBackChecks checks;
  for (const DbCommand& command : commands) {
    for (const Effect& effect : effects_in(command)) {
      checks.reads.insert(type_check(effect));
      if (const auto counter = counter_check(effect)) checks.reads.insert(*counter);
      if (deadline_set_by(command.second) != 0) checks.reads.insert(clock_check());
      if (harm_of(effect) == Harm::kPart) checks.reads.insert(part_check(effect));
      if (on_existing == OnExisting::kOverwrite || harm_of(effect) == Harm::kNothing) continue;
      checks.watched.emplace(effect.db, effect.key);
    }
  }
  return checks;
}

WriteBack plan_write_back(const std::vector<DbCommand>& commands, OnExisting on_existing,
                          const std::map<DbCommand, Reply>& answers) {
  const ExistingData data(commands, answers);
  WriteBack plan;
  for (const DbCommand& command : commands) {
    const std::vector<Effect> effects = effects_in(command);
    std::size_t clashes = 0;
    for (const Effect& effect : effects) {
      if (on_existing != OnExisting::kKeep && data.has_wrong_type(effect))
        return blocked_at(effect, "has another type now");
      if (on_existing != OnExisting::kKeep && data.would_expire(command.second, effect))
        return blocked_at(effect, "is in use, but its logged TTL has passed");
      if (on_existing != OnExisting::kOverwrite && effect.op == Op::kUnknown)
        return blocked_at(effect, "has a command that azimuth cannot check for newer values");
      if (!data.clashes(effect)) continue;
      if (on_existing == OnExisting::kHoldBack) return blocked_at(effect, "may hold a newer value");
      ++clashes;
    }
    const bool keeps = on_existing == OnExisting::kKeep;
    if (keeps && clashes != 0 && clashes != effects.size())
      return blocked_at(effects[0], "has a command that writes both existing and missing values");
    const WriteStep on_clash = keeps ? WriteStep::kLeaveOut : WriteStep::kReplace;
    plan.steps.push_back(clashes == 0 ? WriteStep::kWrite : on_clash);
  }
  return plan;
}

void PlannedWrites::add(const DbCommand& command, const std::map<DbCommand, Reply>& answers) {
  for (const Effect& effect : effects_in(command)) {
    Key& key = keys_[{effect.db, effect.key}];
    if (effect.op == Op::kDelete || sets_past_deadline(command.second, answers)) {
      key = {Kind::kNone, true, {}};
      continue;
    }
    if (effect.op == Op::kReplace) key = {{}, true, {}};
    if (effect.op == Op::kRemovePart) key.parts[effect.part] = false;
    if (!may_create_key(effect.op)) continue;
    if (effect.has_part()) key.parts[effect.part] = true;
    const Kind type = type_written_by(effect.style);
    key.type = type == Kind::kNone ? Kind::kString : type;
  }
}

void PlannedWrites::amend(std::map<DbCommand, Reply>& answers) const {
  for (auto& [read, reply] : answers) {
    const Command& words = read.second;
    const auto found = words.size() > 1 ? keys_.find({read.first, words[1]}) : keys_.end();
    if (found == keys_.end()) continue;
    const Key& key = found->second;
    if (words[0] == "TYPE") {
      if (key.type) reply = {std::string(kKindNames[static_cast<std::size_t>(*key.type)])};
      continue;
    }
    const auto part = words.size() > 2 ? key.parts.find(words[2]) : key.parts.end();
    if (part == key.parts.end() && !key.is_replaced) continue;
    // Any number stands for a written value: the former primary has incremented only numbers.
    reply = {};
    if (words[0] == "SISMEMBER") reply.text = "0";
    if (part != key.parts.end() && part->second) reply.text = "1";
  }
}

}  // namespace azimuth::merge
