// Implements `azimuth top`, which shows a cluster's live status in a terminal. Blocks the calling
// thread.
#pragma once

#include <string>

namespace azimuth {

// Redraws once a second until the user presses `q` or a signal arrives, even if the node stops
// answering. Prints a single frame if `once` is set or standard output is not a terminal. Returns
// 0, or 1 if the first request fails. Throws Reported if `address` is invalid.
int run_top(const std::string& address, bool once);

}  // namespace azimuth
