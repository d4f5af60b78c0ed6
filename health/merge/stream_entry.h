// The ids of Redis stream entries, and helpers that find or replace the id in an XADD. Pure.
#pragma once

#include <algorithm>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "conf/letters.h"
#include "health/base/numbers.h"
#include "health/merge/command.h"

namespace azimuth::merge {

struct EntryId {
  std::uint64_t ms = 0, sequence = 0;

  // Parses an id. "5" gives 5-0, and text that is not an id gives 0-0.
  static EntryId of(std::string_view text) {
    const std::size_t dash = text.find('-');
    return {leading_number(text), dash == text.npos ? 0 : leading_number(text.substr(dash + 1))};
  }
  EntryId next() const { return {sequence == UINT64_MAX ? ms + 1 : ms, sequence + 1}; }
  EntryId previous() const { return {sequence == 0 ? ms - 1 : ms, sequence - 1}; }
  std::string text() const { return std::to_string(ms) + "-" + std::to_string(sequence); }

  // NOLINTNEXTLINE(modernize-use-nullptr): clang-tidy 14 means a 0 that the compiler generates
  friend auto operator<=>(const EntryId&, const EntryId&) = default;
};

// Returns the index of the entry id among the words of a replicated XADD. The result is a valid
// index even if the command is malformed.
template <class Strings>
std::size_t entry_id_index(const Strings& xadd) {
  std::size_t at = 2;
  while (at + 1 < xadd.size() && !xadd[at].empty() && is_letter(xadd[at][0])) {
    const std::string option = lower_case(xadd[at++]);
    if (option == "maxlen" || option == "minid") at += xadd[at] == "=" || xadd[at] == "~" ? 2 : 1;
    if (option == "limit" || option == "idmpauto") at += 1;
    if (option == "idmp") at += 2;
  }
  return at < xadd.size() ? at : xadd.size() - 1;
}

// Returns a copy of `xadd` with the entry id `id` and without options.
inline Command with_entry_id(const Command& xadd, const std::string& id) {
  Command command = {"XADD", xadd[1], id};
  const auto fields = xadd.begin() + static_cast<std::ptrdiff_t>(entry_id_index(xadd)) + 1;
  command.insert(command.end(), fields, xadd.end());
  return command;
}

// Removes IDMP or IDMPAUTO from an XADD. Redis accepts these options together with an explicit id
// only from its primary. A merge sends explicit ids as an ordinary client, so Redis would refuse
// the command.
inline void strip_idempotence(Command& command) {
  if (!equal_ignoring_case(command[0], "xadd")) return;
  for (std::size_t at = 2; at < entry_id_index(command); ++at) {
    const std::string option = lower_case(command[at]);
    if (option != "idmp" && option != "idmpauto") continue;
    const auto first = command.begin() + static_cast<std::ptrdiff_t>(at);
    command.erase(
        first, first + std::min<std::ptrdiff_t>(option == "idmp" ? 3 : 2, command.end() - first));
    return;
  }
}

// The index of `last-delivered-id` in each group that XINFO GROUPS lists.
inline constexpr std::size_t kPositionInGroupInfo = 7;

}  // namespace azimuth::merge
