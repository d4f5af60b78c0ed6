// `azimuth conflicts`: lists the conflict log, or prints the commands that restore it. It needs no
// running node. The lines of a unit are listed together, and restored in one transaction.
#pragma once

#include <cstdint>
#include <string>

namespace azimuth::merge {

struct LosersOptions {
  std::string data_dir;
  // Filters; by default each matches everything. A whole unit (transaction) is selected if one of
  // its lines matches all filters.
  std::string key;  // a pattern, as for KEYS
  std::string merge, reason;
  std::uint32_t unit = 0;
  std::string since;  // a UTC time such as 2026-01-31T23:59:59Z, or a prefix of one
  int db = -1;        // also used as the database of lines whose database is unknown
  bool json = false;
  bool restore = false;
  // If true, the command prints nothing. Instead it permits the node to overwrite its Redis,
  // although the merge with the id `merge` has failed to save that Redis's data.
  bool discard = false;
};

// Returns the exit code: 1 if a file or a line could not be read or used, 2 for a wrong filter.
int run_losers(const LosersOptions& options);

}  // namespace azimuth::merge
