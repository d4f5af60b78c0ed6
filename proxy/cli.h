// The command line: finds the command (proxy/cli/), takes its options, and runs it.
// Exit codes: 0, 1 for a fault of the world, which may pass, 2 for what the user wrote (each error
// on standard error, with its file:line:column where it has one).
#pragma once

namespace azimuth {

int run_cli(int argc, char** argv);

}  // namespace azimuth
