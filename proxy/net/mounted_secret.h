// Recognises the files of a container's secret, which are private whatever their mode says.
#pragma once

#include <sys/types.h>

namespace azimuth {

// Whether the open file `fd`, whose st_dev is `device`, is part of a mounted secret.
//
// A container's runtime mounts a secret read-only from memory, for that container alone. The
// secret's files belong to root, so they have to be world-readable for azimuth to read them. A
// read-only 9p mount counts too, because under gVisor every volume has that type. A read-only mount
// of a disk does not count, because systemd's ProtectSystem mounts the ordinary /etc that way.
bool is_mounted_secret(int fd, dev_t device);

}  // namespace azimuth
