// Plans how one entry of the conflict log is written back to the primary. Redis does not say when a
// value was written, so every value that exists counts as possibly newer than the entry.
// Invariant: only OnExisting::kOverwrite replaces or removes a value, or changes its TTL. Pure.
#pragma once

#include <compare>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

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

struct WriteBackChecks {
  std::set<DbKey> watched;  // the keys that must not change between the reads and the writes
  std::set<DbCommand> reads;
};
WriteBackChecks checks_for(const std::vector<DbCommand>& commands, OnExisting on_existing);

struct WriteBack {
  std::vector<DbCommand> commands;
  std::string obstacle;  // if not empty, says why nothing may be written
};
// `answers` must hold the primary's reply to each read of checks_for().
WriteBack plan_write_back(const std::vector<DbCommand>& commands, OnExisting on_existing,
                          const std::map<DbCommand, Reply>& answers);

}  // namespace azimuth::merge
