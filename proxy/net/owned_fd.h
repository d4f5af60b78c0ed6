// A file descriptor that is closed at the end of its scope. Owned by whoever opened it.
#pragma once

#include <unistd.h>

namespace azimuth {

struct OwnedFd {
  explicit OwnedFd(int opened) : fd(opened) {}
  OwnedFd(const OwnedFd&) = delete;
  OwnedFd& operator=(const OwnedFd&) = delete;
  ~OwnedFd() { ::close(fd); }

  const int fd;
};

}  // namespace azimuth
