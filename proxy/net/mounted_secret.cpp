#include "proxy/net/mounted_secret.h"

#include <linux/magic.h>
#include <sys/statvfs.h>
#include <sys/sysmacros.h>
#include <sys/vfs.h>

#include <fstream>
#include <string>

namespace azimuth {
namespace {

// Returns true if /proc/self/mountinfo lists the mount of `device` as read-only. statfs() cannot be
// used for this, because older releases of gVisor leave the mount's flags out of its result.
bool is_listed_read_only(dev_t device) {
  const std::string wanted = std::to_string(major(device)) + ':' + std::to_string(minor(device));
  std::ifstream mounts("/proc/self/mountinfo");
  std::string other, number, options;
  while (mounts >> other >> other >> number >> other >> other >> options) {
    if (number == wanted) return options.starts_with("ro");
    std::getline(mounts, other);
  }
  return false;
}

}  // namespace

bool is_mounted_secret(int fd, dev_t device) {
  struct statfs mount{};
  if (::fstatfs(fd, &mount) != 0) return false;
  if (mount.f_type == V9FS_MAGIC) return is_listed_read_only(device);
  return (mount.f_type == TMPFS_MAGIC || mount.f_type == RAMFS_MAGIC) &&
         (static_cast<unsigned long>(mount.f_flags) & ST_RDONLY) != 0;
}

}  // namespace azimuth
