// `azimuth conflicts`: lists the conflict log, or prints the commands that restore it. It needs no
// running node. The lines of a unit are listed together, and restored in one transaction.
#pragma once

#include <cstdint>
#include <string>

namespace azimuth::merge {

struct LosersOptions {
  std::string data_dir;
  // Filters; each default lets everything pass. A unit passes if one of its lines passes them all.
  std::string key;  // a pattern, as for KEYS
  std::string merge, reason;
  std::uint32_t unit = 0;
  std::string since;  // a time as the file spells it, or its beginning
  int db = -1;        // also stands for the database of lines that name none
  bool json = false;
  bool restore = false;
  bool discard = false;  // instead: lets the node overwrite the data that `merge` cannot keep
};

// Returns the exit code: 1 if a file or a line could not be read or used, 2 for a wrong filter.
int run_losers(const LosersOptions& options);

}  // namespace azimuth::merge
