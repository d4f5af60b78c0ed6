// A blocking command that goes on at another primary as if it had waited there all along: with the
// rest of its timeout, and from the entry that an XREAD's `$` stood for.
//
// Redis does not say what `$` stands for, so XREVRANGE in front of the XREAD asks for each stream's
// last entry. Times are the worker's milliseconds. Pure.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "proxy/redis/entry.h"

namespace azimuth {

// How a Redis that becomes a replica begins its reply to a blocked command.
inline constexpr std::string_view kUnblockedReply = "-UNBLOCKED force ";

class BlockedCommand {
 public:
  // True for the pops and the reads of streams; false for WAIT and for modules' commands.
  static bool can_go_on(const Entry& entry);
  // The requests that must stand in front of the XREAD `request`: one for each `$`.
  static std::vector<std::string> questions(std::string_view request);

  void begin(uint64_t now_ms) {
    since_ms_ = now_ms;
    last_ids_.clear();
  }
  // Takes the answer to the next question, or its beginning. Empty: it was not asked.
  void on_answer(std::string_view reply);
  // False: a `$` cannot be replaced, so the command would miss entries if it ran again.
  bool knows_start() const { return std::ranges::count(last_ids_, "$") == 0; }
  // Returns the `request` of `entry` as it is to be sent now. The next call takes that result.
  std::string rest_of(const Entry& entry, std::string_view request, uint64_t now_ms);

 private:
  uint64_t since_ms_ = 0;
  std::vector<std::string> last_ids_;
};

}  // namespace azimuth
