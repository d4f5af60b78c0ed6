// `azimuth losers`: lists the file of losers, or prints the commands that restore them. It needs no
// running node.
#pragma once

#include <string>

namespace azimuth::merge {

struct LosersOptions {
  std::string data_dir = "/var/lib/azimuth";
  // Filters; empty, or -1, lets everything pass.
  std::string key;  // a glob pattern
  std::string merge, reason;
  std::string since;  // a time as the file spells it, or its beginning
  int db = -1;        // also stands for the database of lines that name none
  bool json = false;
  bool restore = false;
};

// Returns the exit code: 1 if a file or a line could not be read or used.
int run_losers(const LosersOptions& options);

}  // namespace azimuth::merge
