// The messages between a node and `azimuth backup` or `azimuth restore`, after the admin listener
// has handed over the connection. A message is a RESP array of strings (see README.md). Both sides
// block, and errors are thrown as a Failure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "conf/instant.h"
#include "conf/limits.h"
#include "proxy/group/redis/blocking_socket.h"
#include "proxy/merge/redis.h"

namespace azimuth::backup {

using merge::Command;
using merge::Failure;

// The largest piece of a file that one message carries.
inline constexpr std::size_t kPieceBytes = 256 * kKiB;
// A timeout long enough for an operator at a prompt, a slow pipe, or a Redis that frees a large
// data set.
inline constexpr Duration kLongPatience = seconds(600);

class Conversation {
 public:
  // `socket` must outlive this object. `lost` is the text of the Failure that is thrown when the
  // connection ends.
  Conversation(BlockingSocket& socket, std::string lost);

  // Sends `message`. Blocks until the kernel has taken all of it, or until input arrives.
  void say(const Command& message);
  // Waits for the next message and returns it, padded with empty words to at least four.
  Command hear();
  // Returns true if the other side has sent bytes that hear() has not consumed yet.
  bool is_spoken_to() const { return !unread_.empty() || socket_.has_received(); }

  // The node calls send_file() and report() while the client is expected to be silent. Both throw
  // if the client has disconnected or has sent anything.
  void send_file(std::string_view bytes);
  // Sends a progress message if `step` has changed or is_report_due(). `percent` is 0 to 100.
  void report(std::string_view step, std::uint64_t percent);
  bool is_report_due() const;

 private:
  void say_alone(const Command& message);

  BlockingSocket& socket_;
  const std::string lost_;
  std::string unread_;
  std::string step_;
  Instant reported_{};
};

}  // namespace azimuth::backup
