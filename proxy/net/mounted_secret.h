// Recognises the files of a container's secret, which are private whatever their mode says.
#pragma once

#include <sys/types.h>

namespace azimuth {

// Whether the open file `fd`, whose st_dev is `device`, is part of a mounted secret.
//
// A container's runtime mounts a secret read-only from memory, for that container alone. Its files
// belong to root, so they have to be readable by others. Under gVisor every volume is of type 9p.
// A read-only disk does not count, since systemd's ProtectSystem makes /etc one.
bool is_mounted_secret(int fd, dev_t device);

}  // namespace azimuth
