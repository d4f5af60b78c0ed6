// Raises and watches the process's limit on open files. proxy/net/open_files.h divides it.
#pragma once

#include "conf/settings.h"

namespace azimuth {

// Raises the limit to the hard limit, since each client takes a descriptor. The lower soft limit
// exists only to protect programs that use select(). Call it before any thread starts.
void raise_open_files(const Settings& settings);

// Adopts a limit that has changed, as by prlimit(1). Warns if it is too low for limits.clients_max.
void watch_open_files(const Settings& settings);

// Moves `fd` to the lowest free descriptor, if that is lower, and returns its number. A listener
// that has closed an old connection for a new one thus stays below its ceiling.
int lower_descriptor(int fd);

}  // namespace azimuth
