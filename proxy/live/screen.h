// One frame of `azimuth top`. Pure, except that it asks for the local time zone.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace azimuth::live {

// The bodies of /live/now, /live/history and /live/events.
struct Snapshot {
  std::string now, history, events;
  int64_t taken_unix_ms = 0;
};

struct Screen {
  size_t columns = 120, rows = 40;
  bool color = false;
  bool unicode = false;
};

// Returns the frame's lines, fitted to `screen`, or nothing if the documents are not azimuth's.
// Control characters in the node's texts are replaced. A non-empty `alert` is shown at the top.
std::optional<std::vector<std::string>> draw(const Snapshot& snapshot, const Screen& screen,
                                             const std::string& alert = "");

}  // namespace azimuth::live
