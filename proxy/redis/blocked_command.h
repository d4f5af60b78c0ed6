// Lets a blocking command continue at another primary as if it had waited there all along. The
// command is resent with its remaining timeout, and each `$` of an XREAD is replaced by the entry
// id that it meant when the command was first sent.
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
  // Whether the command can continue at another primary. True for pops and for reads of streams;
  // false for WAIT and for modules' commands.
  static bool can_go_on(const Entry& entry);
  // Returns the XREVRANGE requests to send before the XREAD `request`, one for each `$`.
  static std::vector<std::string> questions(std::string_view request);

  void begin(uint64_t now_ms) {
    since_ms_ = now_ms;
    last_ids_.clear();
  }
  // Takes the reply to the next of questions(); its beginning is enough. Pass an empty reply for an
  // XREVRANGE that was not sent.
  void on_answer(std::string_view reply);
  // Returns false if the id for a `$` is unknown. The command would then miss entries if it ran
  // again.
  bool knows_start() const { return std::ranges::count(last_ids_, "$") == 0; }
  // Returns `request` rewritten for resending, with the remaining timeout and an id for each `$`.
  // If the command moves again, pass the rewritten request to the next call.
  // can_go_on(entry) must be true.
  std::string rest_of(const Entry& entry, std::string_view request, uint64_t now_ms);

 private:
  uint64_t since_ms_ = 0;
  std::vector<std::string> last_ids_;
};

}  // namespace azimuth
