// The command `azimuth conflicts` lists the conflict log, which holds the values that merges gave
// up. It can also print the commands that restore those values, and needs no running node. The
// lines of one unit (a transaction or script) are listed together, and restored in one transaction.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "health/merge/write_back.h"

namespace azimuth::merge {

struct Loser;

struct LosersOptions {
  std::string data_dir;
  // The next fields are filters, and each matches everything by default. A whole unit (transaction)
  // is selected if one of its lines matches all filters.
  std::string key;  // a pattern, as for KEYS
  std::string merge, reason;
  std::uint32_t unit = 0;
  std::string since;  // a UTC time such as 2026-01-31T23:59:59Z, or a prefix of one
  // Selects the lines of this database. A line whose database is unknown is assumed to belong to
  // this one.
  int db = -1;
  bool open = false;  // selects only the writes that need attention (losers_ledger.h)
  bool json = false;
  bool restore = false;
  // If true, the command prints nothing. Instead it permits the node to overwrite its Redis,
  // although the merge with the id `merge` has failed to save that Redis's data.
  bool discard = false;
  // A running node carries these options out (losers_settle.h).
  bool apply = false, dismiss = false, keep_existing = false, overwrite = false;
  bool dry_run = false;         // with `apply`: only list what it would do
  bool ignore_restore = false;  // with `apply`: nobody has run what `restore` has printed

  bool has_filter() const {
    return !(key + merge + reason + since).empty() || unit != 0 || db >= 0;
  }
  OnExisting on_existing() const {
    if (overwrite) return OnExisting::kOverwrite;
    return keep_existing ? OnExisting::kKeep : OnExisting::kHoldBack;
  }
};

// Returns an error message if a filter is invalid, or else "".
std::string mistake_in(const LosersOptions& wanted);
// Whether `--reason name` selects `loser`, by its reason or by the one that release 0.6.0 gave it.
bool has_reason(const Loser& loser, std::string_view name);
// Whether a line passes the filters, apart from `open`.
bool is_selected(const Loser& loser, const LosersOptions& wanted);
// Whether the kept file `name` passes the filters. Of these, only `merge` can match a file.
bool is_file_selected(const std::string& name, LosersOptions wanted);
// Formats `loser` like a line of azimuth's log: values are escaped, and long ones are clipped.
std::string listing(const Loser& loser);
// Names the transaction or key of `loser` in the words of the listing.
std::string entry_name(const Loser& loser);

// These functions encode and decode a request to apply or dismiss. A malformed one gives nothing.
Command to_record(const LosersOptions& options);
std::optional<LosersOptions> losers_options_from(const Command& record);

// Returns the exit code: 1 if a file or a line could not be read or used, 2 for a wrong filter.
int run_losers(const LosersOptions& options);

}  // namespace azimuth::merge
