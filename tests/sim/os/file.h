// What a descriptor of a simulated program stands for. Calls return -errno, as the kernel's do.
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

  // As poll() reports them.
  virtual int events() const { return 0; }
  // The bytes that have come, which stay until they are consumed.
  virtual std::string_view input() const { return {}; }
  virtual void consume(std::size_t) {}
  // What reading returns while there is no input: -EAGAIN, 0 at the end, or an error.
  virtual ssize_t why_no_input() { return -EAGAIN; }
  // Returns how many bytes it has taken.
  virtual ssize_t write(std::string_view) { return -EINVAL; }
  virtual void close() { on_change = nullptr; }

  // events() may have changed. It is never called from inside a call to this file.
  std::function<void()> on_change;

 protected:
  void changed() const {
    // A copy, because the owner may close the file.
    if (const std::function<void()> tell = on_change) tell();
  }
};

}  // namespace azimuth::sim
