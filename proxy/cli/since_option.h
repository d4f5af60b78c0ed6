// The option --since, which `history` and `conflicts` share.
#pragma once

#include <functional>

#include "conf/since.h"
#include "proxy/cli/command.h"

namespace azimuth::cli {

// Adds --since, which passes its value to `store`. An age counts back from this machine's clock. A
// doubtful value prints a warning on standard error, which changes no exit code.
void add_since_option(Command& command, std::function<void(const Since&)> store);

}  // namespace azimuth::cli
