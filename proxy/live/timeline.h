// The events that the status page lists: lines of the log, chosen and worded for people. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "conf/instant.h"
#include "proxy/base/log.h"

namespace azimuth::live {

inline constexpr size_t kEventsKept = 200;
inline constexpr size_t kTitleBytesMax = 160;
inline constexpr size_t kDetailBytesMax = 320;

// The order of the values is part of the wire format.
enum class Tone : uint8_t { kPlain, kGood, kWarning, kBad };
const char* to_string(Tone tone);

struct Event {
  uint64_t number = 0;  // assigned by Timeline::add(), counting from 1
  Instant at;
  Tone tone = Tone::kPlain;
  std::string name;  // the event's name in the log
  std::string title, detail;
};

// Turns a log entry of `node` into an Event for display. Returns nothing if it is too minor to
// list.
std::optional<Event> word_event(const LoggedEvent& logged, const std::string& node);

// Returns an event from the journal of `node` in this release's words. An older release sends the
// log's name as the title of a warning, and calls every merge a success.
Event reworded(Event event, const std::string& node);

// Holds at most kEventsKept events. When full, it drops the oldest event of the most frequent kind,
// so that a flood of warnings does not push out an election.
class Timeline {
 public:
  // Returns false and drops `event` if it is a duplicate, as when several nodes report the same
  // dead node.
  bool add(Event event);
  // Returns the events in the order in which they were added.
  const std::vector<Event>& events() const { return events_; }
  uint64_t last_number() const { return last_number_; }

 private:
  std::vector<Event> events_;
  uint64_t last_number_ = 0;
};

}  // namespace azimuth::live
