// Raises and watches the process's limit on open files. proxy/net/open_files.h divides the
// available descriptors between clients and the node's own needs.
#pragma once

#include "conf/settings.h"

namespace azimuth {

// Raises the soft limit on open files to the hard limit, since each client takes a descriptor. The
// soft limit exists only to protect programs that use select(). Call this function before any
// thread starts.
void raise_open_files(const Settings& settings);

// Reads the current limit on open files, since an operator may change it at run time with
// prlimit(1). If the limit has changed and is too low for limits.clients_max, logs a warning.
void watch_open_files(const Settings& settings);

// Moves `fd` to the lowest free descriptor number, if that is lower, and returns the descriptor to
// use from now on.
//
// A listener may keep only descriptors whose numbers are below a ceiling (proxy/net/open_files.h).
// If a new connection's number is too high, the listener closes an old connection, and calls this
// function to give the freed number to the new one.
int lower_descriptor(int fd);

}  // namespace azimuth
