// The command `azimuth conflicts` lists the conflict log, which holds the values that merges gave
// up. It can also print the commands that restore those values, and needs no running node. The
// lines of one unit (a transaction or script) are listed together, and restored in one transaction.
#pragma once

#include <cstdint>
#include <string>

namespace azimuth::merge {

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
  bool json = false;
  bool restore = false;
  // If true, the command prints nothing. Instead it permits the node to overwrite its Redis,
  // although the merge with the id `merge` has failed to save that Redis's data.
  bool discard = false;
};

// Returns the exit code: 1 if a file or a line could not be read or used, 2 for a wrong filter.
int run_losers(const LosersOptions& options);

}  // namespace azimuth::merge
