#include "proxy/merge/losers_entries.h"

#include <map>
#include <optional>
#include <unordered_map>
#include <utility>

#include "conf/fnv.h"

namespace azimuth::merge {
namespace {

// A comparison gives all its lines one offset and no unit. Their reason is `unverified`, unless
// `quorum-listeners` has taken its place.
bool may_be_compared(const Loser& loser) {
  const std::string_view why = reason::present_name(loser.loss.reason);
  return loser.unit == 0 && loser.loss.write.kind != Kind::kPops &&
         (why == reason::kUnverified || why == reason::kQuorumListeners);
}

class EntryIndex {
 public:
  explicit EntryIndex(const LosersOptions& wanted) : wanted_(wanted) {}

  void add(const LoggedLine& line, bool is_open) {
    const bool follows_damage = std::exchange(damaged_, !line.loser);
    const std::size_t previous = std::exchange(last_, kNoEntry);
    if (damaged_ && previous != kNoEntry) entries_[previous].may_be_incomplete = true;
    if (!is_open) return;
    const auto [known, is_new] = by_write_.try_emplace(write_id(line), entries_.size());
    // An inherited write has one line, so a second line with its id is a copy.
    if (!is_new && line.loser && line.loser->loss.reason == reason::kInherited) return;
    if (is_new && line.loser) known->second = entry_for(*line.loser);
    last_ = known->second;
    if (last_ == entries_.size()) entries_.emplace_back();
    OpenEntry& entry = entries_[last_];
    entry.places.push_back(line.place);
    entry.is_unit = line.loser && line.loser->unit != 0;
    entry.wanted |= line.loser ? is_selected(*line.loser, wanted_) : !wanted_.has_filter();
    entry.may_be_incomplete |= follows_damage;
    if (line.loser && entry.places.size() == 1 && may_be_compared(*line.loser)) {
      comparisons_[{line.loser->merge, line.loser->offset}].push_back(last_);
      entry.is_compared = line.loser->loss.reason == reason::kUnverified;
    }
  }

  std::vector<OpenEntry> take_wanted() {
    for (const auto& [source, indexes] : comparisons_) {
      if (indexes.size() > 1) join_compared(indexes);
    }
    std::erase_if(entries_, [](const OpenEntry& entry) { return !entry.wanted; });
    return std::move(entries_);
  }

 private:
  static constexpr std::size_t kNoEntry = SIZE_MAX;

  void join_compared(const std::vector<std::size_t>& indexes) {
    OpenEntry* first = nullptr;
    for (const std::size_t index : indexes) {
      OpenEntry& entry = entries_[index];
      entry.is_compared = true;
      if (!entry.wanted || wanted_.on_existing() != OnExisting::kHoldBack) continue;
      if (first == nullptr) {
        first = &entry;
        continue;
      }
      first->places.insert(first->places.end(), entry.places.begin(), entry.places.end());
      first->may_be_incomplete |= entry.may_be_incomplete;
      entry.wanted = false;
    }
  }

  // Returns the index of the entry that a new write joins, or else the next free index. Writes to
  // one key are joined, or the first one's value would look like newer data to the second.
  std::size_t entry_for(const Loser& loser) {
    if (loser.unit == 0 && loser.loss.write.kind == Kind::kPops) return entries_.size();
    std::set<DbKey> keys = {{loser.db, loser.key}};
    for (const DbCommand& each : commands_of(loser, kUnknownDb)) keys.merge(keys_written_by(each));
    const auto hash = [&](const DbKey& key) {
      return fnv1a(encode({loser.merge, loser.loss.reason, std::to_string(key.first), key.second}));
    };
    std::size_t index = entries_.size();
    if (loser.unit != 0) {
      index = by_unit_[loser.merge].try_emplace(loser.unit, index).first->second;
    } else if (const auto last = by_key_.find(hash(*keys.begin())); last != by_key_.end()) {
      if (keys.size() == 1 && !entries_[last->second].is_unit) index = last->second;
    }
    for (const DbKey& key : keys) by_key_[hash(key)] = index;
    return index;
  }

  const LosersOptions& wanted_;
  std::vector<OpenEntry> entries_;
  std::unordered_map<WriteId, std::size_t> by_write_;
  std::unordered_map<std::uint64_t, std::size_t> by_key_;  // the last entry that writes each key
  std::map<std::string, std::map<UnitId, std::size_t>> by_unit_;
  // The entries that may come from one comparison, by merge id and offset.
  std::map<std::pair<std::string, std::uint64_t>, std::vector<std::size_t>> comparisons_;
  std::size_t last_ = kNoEntry;  // the entry of the last line
  bool damaged_ = false;         // whether the last line was damaged
};

}  // namespace

std::vector<OpenEntry> open_entries(LosersReader& reader, const LosersLedger& ledger,
                                    const LosersOptions& wanted,
                                    const std::function<void()>& keep_alive) {
  reader.check();
  EntryIndex index(wanted);
  reader.each_line([&](const LoggedLine& line) {
    index.add(line, ledger.is_open(line));
    keep_alive();
  });
  return index.take_wanted();
}

std::vector<DbCommand> commands_of(const Loser& loser, int unknown_db) {
  std::vector<DbCommand> commands;
  for (Command& command : restore_commands(loser.key, loser.loss))
    commands.emplace_back(loser.db == kUnknownDb ? unknown_db : loser.db, std::move(command));
  return commands;
}

}  // namespace azimuth::merge
