// The JSON that the status page and `azimuth top` read. Times are in milliseconds, and mean
// something only relative to `now` in the first document. Pure.
#pragma once

#include <cstdint>
#include <string>

#include "proxy/live/picture.h"

namespace azimuth::live {

// Each changes when its document does, so that a page fetches only what is new.
struct Revisions {
  std::string history, events;
};

// Who asks the admin listener.
struct Viewer {
  bool has_password = false;  // admin.password is set, so the viewer knows it
  bool is_local = false;      // a program or a browser on this machine
};

// /live/now. Key names are data. A viewer with the password gets all. Without one, a local viewer
// gets those that clients use without a login, since it could do the same; others get none.
std::string now_json(Instant now, const NodeReport& node, const Picture& picture,
                     const Revisions& revisions, Viewer viewer);
// /live/history: an array for each figure, up to `last_slot`, with null where nothing is known.
std::string history_json(const History& history, int64_t last_slot);
// /live/events: newest first.
std::string events_json(const Timeline& timeline);

}  // namespace azimuth::live
