// Parses the value of --since, for all commands that take it. The manual's page on the command line
// describes the grammar. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "conf/result.h"

namespace azimuth {

struct Since {
  // Unix time, from 1970 to 9999. It is rounded down, because the conflict log and the history's
  // text have only whole seconds.
  std::int64_t unix_s = 0;
  // The same time as the conflict log spells it, "2027-01-02T03:12:00Z". Empty for an empty value,
  // which sets no limit.
  std::string utc;
  // Not empty if the user has probably meant another time. A phrase to print after "--since".
  std::string warning;
};

// Reads an age, a date and time, or a Unix time. An error's message is a phrase to print after
// "--since", and says what to write instead.
Result<Since> read_since(std::string_view typed, std::int64_t now_unix_s);

}  // namespace azimuth
