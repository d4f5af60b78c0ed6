// Lets azimuth.service read the files of a Redis or Valkey from Debian's packages, by a drop-in of
// the unit. README.md says why the user azimuth does not simply join that group.
//
// Invariant: only the group `redis` or `valkey` is ever given, whatever folder Redis names. The
// functions block, and throw errors as Refusal. Owned by the main thread.
#pragma once

#include <string>

#include "proxy/control/run.h"
#include "proxy/tools/doctor_machine.h"

namespace azimuth::setup {

// `dir` is Redis's setting, and `user` is the unit's. Writes the drop-in, reloads systemd,
// and returns the file's path. The right applies from the service's next start. Returns "" if the
// user needs no further group, if no group would help, or if the file exists.
std::string grant_aof(const Account& user, const std::string& dir);
// Returns the sentence that tells the operator what grant_aof() has done.
std::string granted_text(const std::string& dir, const std::string& file);

// Implements `azimuth allow-aof`. If `dir` is empty, asks the Redis that `options` name.
void allow_aof(const RunOptions& options, std::string dir);

}  // namespace azimuth::setup
