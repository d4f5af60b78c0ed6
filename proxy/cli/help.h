// What the program says about its own commands: --help, and what an unknown word may have meant.
// examples/packaging makes the manual page and the completion from the layout of --help. Pure.
#pragma once

#include <string>
#include <string_view>

#include "proxy/cli/command.h"

namespace azimuth::cli {

std::string help_text(const Commands& commands, const Command& command);

// The lines that follow the description of a mistake: the usage, and where to read more.
std::string short_help(const Command& command);

// Why `word` is no command below `parent`, or no option of `command`, and what to write instead.
std::string unknown_command(const Commands& commands, const Command& parent, std::string_view word);
std::string unknown_option(const Command& command, std::string_view word);

// A word that the user typed, for a message: short, printable and without passwords.
std::string shown(std::string_view word);

}  // namespace azimuth::cli
