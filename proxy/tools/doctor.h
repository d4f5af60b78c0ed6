// `azimuth doctor` checks a node's files, its Redis and its connectivity to every other node, and
// prints a diagnosis. It works whether or not the node is running, and changes nothing. It binds
// none of the node's addresses, opens no file in data_dir, and sends Redis only read commands. It
// blocks for up to a few seconds per unresponsive server.
#pragma once

#include <string>

#include "proxy/tools/doctor_machine.h"

namespace azimuth {

// Runs the checks. Returns kExitFault if it finds a problem, and otherwise 0. Warnings do not count
// as problems.
//
// `options` holds the node's settings. If it is null, only the problems that the running node
// itself reports are shown. `installed` is set if the settings come from the machine's default
// file. `admin` is the node's admin address, and may be empty if `options` is given.
int run_doctor(const RunOptions* options, const std::optional<Installation>& installed,
               const std::string& admin, bool as_json);

}  // namespace azimuth
