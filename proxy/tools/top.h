// `azimuth top`: the status page in a terminal. Blocks the calling thread.
#pragma once

#include <string>

namespace azimuth {

// Redraws once a second until `q` or a signal, and outlasts a node that stops answering. With
// `once`, or if standard output is no terminal, prints one frame. Exit code 0; 1 if the node cannot
// be asked at the start. An address that is none is thrown as Reported.
int run_top(const std::string& address, bool once);

}  // namespace azimuth
