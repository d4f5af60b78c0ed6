// What `azimuth dev` asks of the system: free ports, its directory and the janitor that removes it.
// Owned by its thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "conf/result.h"

namespace azimuth {

// Whether nobody listens on that port of 127.0.0.1. (Binding with SO_REUSEPORT, as the listeners of
// azimuth do, would not tell.)
bool port_is_free(uint16_t port);
// One that nobody listens on, and that is not among `planned`.
std::optional<uint16_t> any_free_port(const std::vector<uint16_t>& planned);

// A new directory of our own, removed with all it holds when this ends; also when this process dies
// by SIGKILL. Make it before there are threads: it forks.
class TemporaryDirectory {
 public:
  TemporaryDirectory() = default;
  ~TemporaryDirectory();
  TemporaryDirectory(const TemporaryDirectory&) = delete;
  TemporaryDirectory& operator=(const TemporaryDirectory&) = delete;

  Outcome make();
  const std::string& path() const { return path_; }

 private:
  std::string path_;
  int life_ = -1;  // the janitor reads the other end: it closes when we are gone
  int janitor_ = 0;
};

}  // namespace azimuth
