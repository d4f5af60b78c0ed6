// The object behind a file descriptor of a simulated program. Calls return -errno on failure, like
// the kernel's.
#pragma once

#include <poll.h>
#include <sys/types.h>

#include <cerrno>
#include <functional>
#include <string_view>

namespace azimuth::sim {

class File {
 public:
  virtual ~File() = default;

  // Returns the ready events as poll() flags, such as POLLIN.
  virtual int events() const { return 0; }
  // Returns the bytes that are ready to read. They remain until consume() is called.
  virtual std::string_view input() const { return {}; }
  virtual void consume(std::size_t) {}
  // Returns the result of a read() while input() is empty: -EAGAIN if more may come, 0 at the end
  // of the file, or another -errno.
  virtual ssize_t why_no_input() { return -EAGAIN; }
  // Returns the number of bytes accepted, or -errno.
  virtual ssize_t write(std::string_view) { return -EINVAL; }
  virtual void close() { on_change = nullptr; }

  // Called when events() may have changed, but never from inside a call to this file.
  std::function<void()> on_change;

 protected:
  void changed() const {
    // Call a copy of the callback, because the callback may close the file and so reset
    // `on_change`.
    if (const std::function<void()> tell = on_change) tell();
  }
};

}  // namespace azimuth::sim
