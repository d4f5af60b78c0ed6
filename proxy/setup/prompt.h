// Asks the operator for a password or a token. Blocks. Owned by the main thread.
#pragma once

#include <string>

namespace azimuth::setup {

// Reads a line from standard input. On a terminal, shows `prompt` and turns off echo.
std::string read_secret(const std::string& prompt);

}  // namespace azimuth::setup
