// The JSON that the status page and `azimuth top` read. Times are in milliseconds, and mean
// something only relative to the field `now` of /live/now. Pure.
#pragma once

#include <cstdint>
#include <string>

#include "proxy/live/picture.h"

namespace azimuth::live {

// Each revision changes when its document does, so that a page fetches only changed documents.
struct Revisions {
  std::string history, events, changes;
};

// Describes the client of the admin listener that requests a document.
struct Viewer {
  bool has_password = false;  // admin.password is set, and the viewer has supplied it
  bool is_local = false;      // the viewer connects from this machine
};

// Returns /live/now. Key names are user data, so only a viewer with the password sees them all. A
// local viewer without it sees the keys that clients use without a login, since it could read those
// itself. Other viewers see no key names.
std::string now_json(Instant now, const NodeReport& node, const Picture& picture,
                     const Revisions& revisions, Viewer viewer);
// Returns /live/history. It has an array for each figure, with one value for each time slot up to
// `last_slot`. Slots without data are null.
std::string history_json(const History& history, int64_t last_slot);
// Returns /live/events, with the newest event first.
std::string events_json(const Timeline& timeline);
// Returns /live/changes: the cluster's history, newest first. `records` has the oldest first.
std::string changes_json(const std::vector<history::Record>& records);

}  // namespace azimuth::live
