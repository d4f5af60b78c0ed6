// How many random cases are walked: a tenth, unless AZIMUTH_ALL_CASES is set, as in the long runs.
#pragma once

#include <cstdlib>

namespace azimuth {

inline unsigned cases(unsigned wanted) {
  static const bool all = std::getenv("AZIMUTH_ALL_CASES") != nullptr;
  return all ? wanted : (wanted + 9) / 10;
}

}  // namespace azimuth
