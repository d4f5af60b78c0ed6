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

// In the order of the wire format.
enum class Tone : uint8_t { kPlain, kGood, kWarning, kBad };
const char* to_string(Tone tone);

struct Event {
  uint64_t number = 0;  // given by the Timeline that holds it; rises from 1
  Instant at;
  Tone tone = Tone::kPlain;
  std::string name;  // as in the log
  std::string title, detail;
};

// Words an event that `node` has logged. Returns nothing if it is too minor to be listed.
std::optional<Event> word_event(const LoggedEvent& logged, const std::string& node);

// At most kEventsKept events. When it is full, the most frequent kind loses its oldest, so that a
// flood of warnings does not push out an election.
class Timeline {
 public:
  // Returns false for a repetition, which is dropped: several nodes report the same death.
  bool add(Event event);
  // In the order of their numbers.
  const std::vector<Event>& events() const { return events_; }
  uint64_t last_number() const { return last_number_; }

 private:
  std::vector<Event> events_;
  uint64_t last_number_ = 0;
};

}  // namespace azimuth::live
