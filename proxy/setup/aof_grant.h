// Lets azimuth.service read the files of a Redis or Valkey from Debian's packages, by a drop-in of
// the unit. README.md says why the user azimuth does not simply join that group.
//
// Invariant: only the group `redis` or `valkey` is ever given, whatever folder Redis names. The
// functions block, and throw errors as Refusal. Owned by the main thread.
#pragma once

#include <string>

#include "proxy/control/run.h"
#include "proxy/setup/home.h"

namespace azimuth::setup {

// For `init` and `join`, before the service starts. Does nothing if the service needs no further
// group, or if no group would help. It acts even while the AOF is off, since one CONFIG SET turns
// that on at all members. What it writes is added to `files`.
void let_service_read_aof(const Home& home, const Plan& plan, Files& files);

// Implements `azimuth allow-aof`. If `dir` is empty, asks the Redis that `options` name.
void allow_aof(const RunOptions& options, std::string dir);

}  // namespace azimuth::setup
