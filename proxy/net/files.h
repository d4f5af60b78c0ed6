// An owning file descriptor, and functions that read or write a whole buffer. The functions block,
// and return false with errno set on failure.
#pragma once

#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <string>
#include <string_view>

namespace azimuth {

// A file descriptor that is closed at the end of its scope. Owned by whoever opened it.
struct OwnedFd {
  explicit OwnedFd(int opened) : fd(opened) {}
  OwnedFd(const OwnedFd&) = delete;
  OwnedFd& operator=(const OwnedFd&) = delete;
  ~OwnedFd() { ::close(fd); }

  const int fd;
};

// Appends to `text` until the file ends or `text` has `most` bytes. To read a secret, reserve
// `most` bytes first, so that no reallocation leaves a copy behind.
inline bool read_up_to(int fd, std::size_t most, std::string& text) {
  constexpr std::size_t kStepBytes = 16384;
  while (text.size() < most) {
    const std::size_t had = text.size();
    text.resize(std::min(most, had + kStepBytes));
    const ssize_t n = ::read(fd, text.data() + had, text.size() - had);
    text.resize(had + static_cast<std::size_t>(std::max<ssize_t>(n, 0)));
    if (n == 0 || (n < 0 && errno != EINTR)) return n == 0;
  }
  return true;
}

inline bool write_all(int fd, std::string_view bytes) {
  while (!bytes.empty()) {
    const ssize_t n = ::write(fd, bytes.data(), bytes.size());
    if (n < 0 && errno != EINTR && errno != EAGAIN) return false;
    if (n >= 0) bytes.remove_prefix(static_cast<std::size_t>(n));
    if (pollfd room{fd, POLLOUT, 0}; n < 0) ::poll(&room, 1, -1);
  }
  return true;
}

}  // namespace azimuth
