#include "health/merge/key_commands.h"

#include <algorithm>

#include "conf/letters.h"
#include "health/base/numbers.h"

namespace azimuth::merge {
namespace {

constexpr std::size_t kBytesPerCommand = 256;  // the estimated memory beside its text and key

// Adds to `change` those of `commands` that wrote a hash field which has expired since.
void explain_fields(Change& change, const std::vector<KeyCommand>& commands) {
  std::map<std::string, std::vector<KeyCommand>> missing;
  for (const Write& write : change.writes) {
    if (!write.value) missing[write.field];
  }
  if (missing.empty()) return;
  for (const KeyCommand& each : commands) {
    const Command command = decode(each.text);
    const auto effects = effects_of({command.begin(), command.end()}, change.db);
    for (const Effect& effect : effects.value_or(std::vector<Effect>{})) {
      const auto field = effect.has_part() ? missing.find(effect.part) : missing.end();
      if (field == missing.end()) continue;
      if (effect.op == Op::kRemovePart)
        field->second.clear();
      else
        field->second.push_back({each.text, effect.part, each.unit});
    }
  }
  for (const auto& [field, own] : missing)
    change.commands.insert(change.commands.end(), own.begin(), own.end());
}

}  // namespace

void KeyCommands::add(const Words& words, const Touches& touches) {
  if (bytes_left_ == 0) return;
  const std::string name = lower_case(words[0]);
  const std::string_view first = words.size() > 1 ? words[1] : "";
  if (name == "select") read_number(first, db_);
  if (name == "multi" || name == "exec") {
    in_transaction_ = name == "multi";
    is_foreign_ = false;
  }
  is_foreign_ = is_foreign_ || (in_transaction_ && first.starts_with(kMarkerPrefix));
  const Key* previous = nullptr;
  for (const Effect& effect : effects_of(words, db_).value_or(std::vector<Effect>{})) {
    if (effect.op == Op::kFlush || effect.op == Op::kSwap) forget(effect);
    if (is_foreign_ || !effect.has_key()) continue;
    const auto step = step_.try_emplace({effect.db, effect.key}).first;
    if (std::exchange(previous, &step->first) == &step->first) continue;
    // A DEL is logged only for the key that has vanished.
    const bool is_deletion = name == "del" || name == "unlink";
    keep(effect, is_deletion ? Words{words[0], effect.key} : words);
    ++step->second;
    if (bytes_left_ == 0) return keys_.clear();
  }
  if (!in_transaction_) end_step(touches);
}

void KeyCommands::keep(const Effect& effect, const Words& words) {
  Kept& kept = keys_[{effect.db, effect.key}];
  if (effect.op == Op::kReplace || effect.op == Op::kDelete) kept.commands.clear();
  kept.ends_deleted = effect.op == Op::kDelete;
  kept.commands.push_back({encode({words.begin(), words.end()})});
  const std::size_t bytes = kBytesPerCommand + effect.key.size() + kept.commands.back().text.size();
  bytes_left_ -= std::min(bytes_left_, bytes);
}

void KeyCommands::forget(const Effect& flush_or_swap) {
  const int db = flush_or_swap.db;
  if (flush_or_swap.op == Op::kSwap || db == kAllDatabases) return keys_.clear();
  keys_.erase(keys_.lower_bound({db, ""}), keys_.lower_bound({db + 1, ""}));
}

// Gives the commands of a finished transaction the number of its unit.
void KeyCommands::end_step(const Touches& touches) {
  for (const auto& [key, count] : std::exchange(step_, {})) {
    const auto keys = touches.databases().find(key.first);
    if (keys == touches.databases().end()) continue;
    const auto touch = keys->second.find(key.second);
    if (touch == keys->second.end() || touch->second.acts.empty()) continue;
    const Act& act = touch->second.acts.back();
    std::vector<KeyCommand>& commands = keys_[key].commands;
    for (std::size_t i = commands.size() - std::min(count, commands.size()); i < commands.size();
         ++i)
      commands[i].unit = act.single ? 0 : act.unit;
  }
}

void KeyCommands::explain(Change& change, const Touch& touch, bool has_expired) const {
  const auto found = keys_.find({change.db, change.key});
  if (found == keys_.end() || found->second.ends_deleted) return;
  const bool has_value = std::ranges::any_of(
      change.writes, [](const Write& write) { return write.value.has_value(); });
  const bool may_be_emptied = touch.shrunk && touch.style != Style::kNone;
  change.vanished = has_expired ? change.type == Kind::kNone || !has_value
                                : change.type == Kind::kNone && !may_be_emptied;
  if (change.vanished)
    change.commands = found->second.commands;
  else if (change.fields_expire && touch.style == Style::kHash && !change.is_whole())
    explain_fields(change, found->second.commands);
}

}  // namespace azimuth::merge
