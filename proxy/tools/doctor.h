// `azimuth doctor`: tries a node's files, its Redis and its way to every other node, and prints the
// diagnosis. It works whether the node runs or not, and changes nothing: it binds no address of the
// node's, opens no file of its data_dir, and sends Redis only commands that read. Blocks, for some
// seconds at most for each server that is silent.
#pragma once

#include <string>

#include "proxy/tools/doctor_machine.h"

namespace azimuth {

// `options`: the node's settings; null if they are not known, and then the running node is only
// asked for its own findings. `installed`: set if these are the machine's usual settings. `admin`:
// its admin address; may be empty if `options` is given. Returns 0, or kExitFault if there is a
// problem. Warnings alone give 0.
int run_doctor(const RunOptions* options, const std::optional<Installation>& installed,
               const std::string& admin, bool as_json);

}  // namespace azimuth
