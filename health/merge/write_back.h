// Plans how one entry of the conflict log is written back to the primary. Redis does not say when a
// value was written, so every value that exists counts as possibly newer than the entry.
// Invariant: only OnExisting::kOverwrite replaces or removes a value, or changes its TTL. Pure.
#pragma once

#include <compare>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "health/merge/change.h"
#include "health/merge/command.h"

namespace azimuth::merge {

// What happens to an entry that would change an existing value. Increments, pushes and new fields
// only add to a value, and are always applied.
enum class OnExisting : std::uint8_t {
  kHoldBack,  // nothing of the entry is written
  kKeep,      // the value stays, and the rest of the entry is written
  kOverwrite,
};

using DbCommand = std::pair<int, Command>;  // a database, and a command to run there
using DbKey = std::pair<int, std::string>;

// Returns the keys that `command` writes. The command must have at least one argument.
std::set<DbKey> keys_written_by(const DbCommand& command);

// Whether writing `write` a second time changes the data again, as an increment or a push does.
bool is_unsafe_to_repeat(const Write& write);

struct WriteBackChecks {
  std::set<DbKey> watched;  // the keys that must not change between the reads and the writes
  std::set<DbCommand> reads;
};
WriteBackChecks checks_for(const std::vector<DbCommand>& commands, OnExisting on_existing);

// What becomes of one command of an entry.
enum class WriteStep : std::uint8_t {
  kWrite,
  kReplace,   // it is written, and changes an existing value; only with OnExisting::kOverwrite
  kLeaveOut,  // it would change an existing value; only with OnExisting::kKeep
};

struct WriteBack {
  std::vector<WriteStep> steps;  // one for each command, unless there is an obstacle
  // If not empty, says why nothing may be written. It advises no option: keeping a value tears the
  // transaction, and overwriting one destroys newer data, such as a job with the same id.
  std::string obstacle;
};
// `answers` must hold the primary's reply to each read of checks_for().
WriteBack plan_write_back(const std::vector<DbCommand>& commands, OnExisting on_existing,
                          const std::map<DbCommand, Reply>& answers);

// The writes that a dry run has only planned. Later entries must see them, as in a real run.
class PlannedWrites {
 public:
  // `answers` are those with which `command` was planned.
  void add(const DbCommand& command, const std::map<DbCommand, Reply>& answers);
  // Changes the primary's replies to the reads of checks_for() into those after the writes.
  void amend(std::map<DbCommand, Reply>& answers) const;

 private:
  struct Key {
    std::optional<Kind> type;           // unset: as at the primary
    bool is_replaced = false;           // nothing is left of the primary's value
    std::map<std::string, bool> parts;  // whether each written field or member exists
  };
  std::map<DbKey, Key> keys_;
};

}  // namespace azimuth::merge
