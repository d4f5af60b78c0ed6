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

// Lines that fit the screen. No text from the node can control the terminal. A non-empty `alert` is
// shown at the top. Returns nothing if the documents are not azimuth's.
std::optional<std::vector<std::string>> draw(const Snapshot& snapshot, const Screen& screen,
                                             const std::string& alert = "");

}  // namespace azimuth::live
