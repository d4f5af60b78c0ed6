// Groups the open writes of the conflict log into entries. An entry is applied or dismissed whole.
// It is one transaction, or else consecutive writes to one key. Owned by the calling thread.
//
// A comparison of values shows no transactions. So the lines that one comparison has logged form
// one entry, as far as they are selected, unless the operator has asked for a part or an overwrite.
#pragma once

#include <functional>
#include <vector>

#include "health/merge/write_back.h"
#include "proxy/merge/losers_command.h"
#include "proxy/merge/losers_ledger.h"

namespace azimuth::merge {

struct OpenEntry {
  std::vector<LinePlace> places;
  bool is_unit = false;
  bool is_compared = false;  // its lines come from a comparison of values
  bool wanted = false;
  bool may_be_incomplete = false;  // a damaged line lies next to one of the entry's lines
};

// Returns the entries in which a line matches `wanted`, in the order of their first lines. A
// damaged line is an entry of its own, which only a request without filters selects. Calls
// `keep_alive` after each line, and passes on what that throws.
std::vector<OpenEntry> open_entries(LosersReader& reader, const LosersLedger& ledger,
                                    const LosersOptions& wanted,
                                    const std::function<void()>& keep_alive);

// Returns the commands that write `loser` back. `unknown_db` stands in for an unknown database.
std::vector<DbCommand> commands_of(const Loser& loser, int unknown_db);

}  // namespace azimuth::merge
