// The commands that the backend's COMMAND lists and the table does not: those of modules and of
// newer servers.
//
// Invariants: immutable once built, shared by pointer among workers; a row lives as long as the set
// it came from; every row's id is kExtraCommandId. Nothing is assumed of a command that we do not
// know: it goes to the primary and is never repeated, and unless it is familiar it is kept off
// shared connections (README.md says why). Pure.
#pragma once

#include <bitset>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "router/command_table.h"

namespace azimuth {

// --- key specifications -------------------------------------------------------------------------
// COMMAND's key specifications, which say where the keys are of a command that the table lacks.
// Source: https://redis.io/docs/latest/develop/reference/key-specs/.

struct KeySpecs {
  // Of one command, and of the words of one specification; the rest is ignored.
  static constexpr std::size_t kSpecsMax = 16;
  static constexpr std::size_t kWordsMax = 64;

  struct Spec {
    std::string keyword;     // the search begins behind it; empty: at `begin`
    std::int64_t begin = 0;  // with a keyword, where to look for it; negative: back from the end
    bool counted = false;    // "keynum": an argument says how many keys there are. Else "range"
    std::int64_t count_at = 0, first = 0;  // of "keynum", from where the search begins
    std::int64_t last = 0, limit = 0;      // of "range"
    std::int64_t step = 1;
  };

  // `words` are all strings and numbers of one specification, in the order of the reply. One that
  // is of an unknown type, is malformed or names no keys is left out.
  void add(std::span<const std::string> words);
  // Appends the keys among `args`, the name first. A malformed request yields fewer or none.
  void find(std::span<const std::string_view> args, std::vector<std::string_view>& keys) const;

  std::vector<Spec> specs;
};

// --- commands -----------------------------------------------------------------------------------

// One entry of COMMAND's reply. Subcommands are entries of their own, named "container|sub".
struct BackendCommand {
  std::string name;
  int arity = -1;
  std::vector<std::string> flags;  // as COMMAND names them; unknown ones are ignored
  int first_key = 0;
  int last_key = 0;
  int key_step = 0;
  KeySpecs key_specs = {};
};

class ExtraCommands : public std::enable_shared_from_this<ExtraCommands> {
 public:
  // At most so many, and names at most so long; the rest is as unknown as if it were not listed.
  static constexpr std::size_t kCommandsMax = 4096;
  static constexpr std::size_t kNameBytesMax = 128;

  ExtraCommands() = default;
  explicit ExtraCommands(std::span<const BackendCommand> commands);
  ExtraCommands(const ExtraCommands&) = delete;  // rows point into names_
  ExtraCommands& operator=(const ExtraCommands&) = delete;

  // By name, in any case: a top-level command, or a subcommand of `container`, which is of the
  // table or one of these.
  const CommandRow* find(std::string_view name,
                         const CommandRow* container = nullptr) const noexcept;
  std::size_t size() const noexcept { return rows_.size(); }
  // Whether the backend has this one of the table.
  bool lists(CommandId id) const noexcept { return listed_[static_cast<std::size_t>(id)]; }

 private:
  std::deque<std::string> names_;
  std::deque<CommandRow> rows_;
  std::deque<KeySpecs> key_specs_;
  std::unordered_map<std::string_view, CommandRow*> by_name_;
  std::bitset<kCommandCount> listed_;
};

// Whether a command outside the table is known to leave no state on its connection, and to block
// only if it is flagged so. `name` is in lower case; a subcommand's is "container|sub".
bool is_familiar(std::string_view name) noexcept;

// Stands for a command of which nothing but that is known. Lives as long as the process.
const CommandRow& unlisted_row(bool familiar) noexcept;

// COMMAND's name of a flag, or 0.
std::uint32_t command_flag(std::string_view name) noexcept;

// The row that says what to do with a request of at least one argument: the subcommand's where
// there is one, else the command's; null for a command that neither the table nor `extra` (may be
// null) knows. As in Redis, an unknown subcommand is its container's affair.
inline const CommandRow* resolve(std::span<const std::string_view> args,
                                 const ExtraCommands* extra) noexcept {
  const CommandRow* row = find_command(args[0]);
  if (row == nullptr && extra != nullptr) row = extra->find(args[0]);
  if (row == nullptr || !row->has_subcommands || args.size() < 2) return row;
  const CommandRow* sub = find_subcommand(*row, args[1]);
  if (sub == nullptr && extra != nullptr) sub = extra->find(args[1], row);
  return sub != nullptr ? sub : row;
}

}  // namespace azimuth
