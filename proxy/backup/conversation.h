// What `azimuth backup` and `azimuth restore` say to a node, once the admin listener has handed
// the connection over. A message is a RESP array of strings; README.md lists them. Both sides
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

// The most that one message carries of a file.
inline constexpr std::size_t kPieceBytes = 256 * kKiB;
// For a person who is asked, a slow pipe, or a Redis that frees a large data set.
inline constexpr Duration kLongPatience = seconds(600);

class Conversation {
 public:
  // `socket` must outlive this object. `lost` is the error when the connection ends.
  Conversation(BlockingSocket& socket, std::string lost);

  // Waits until the kernel has the message, or until the other side speaks.
  void say(const Command& message);
  // The next message. Missing words read as empty: it has at least four.
  Command hear();
  // Whether the other side has begun a message.
  bool is_spoken_to() const { return !unread_.empty() || socket_.has_received(); }

  // The next two are for the node, while the client has nothing to say. They throw if it has left.
  void send_file(std::string_view bytes);
  // A new `step` is told at once, and the same one when is_report_due(). `percent` is 0 to 100.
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

// "1.5 GiB"
std::string size_text(std::uint64_t bytes);

}  // namespace azimuth::backup
