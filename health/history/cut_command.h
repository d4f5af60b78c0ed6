// Follows one command of a replication stream through the pieces in which it arrives, so that the
// next command can be found. Keeps only the command's beginning, however large it is. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "conf/instant.h"

namespace azimuth::history {

class CutCommand {
 public:
  // Enough for a whole checkpoint.
  static constexpr std::size_t kHeadBytesMax = 1024;
  // Each word costs time, so a command with more is not followed.
  static constexpr std::uint32_t kWordsMax = 64;

  // `offset` is that of the command's first byte in the stream, which has come `now`.
  CutCommand(Instant now, std::uint64_t offset) : began_(now), offset_(offset) {}

  // Takes the stream's next `bytes`, and returns those behind the command. Too many words, or a
  // line that does not give a length, end the command too, and nothing is returned then.
  std::string_view take(std::string_view bytes);

  bool has_ended() const { return words_left_ == 0; }
  // Redis sends a command at once. So what takes this long is rather the text of some value, which
  // looks like the beginning of a large command.
  bool is_overdue(Instant now) const { return now - began_ > seconds(1); }
  std::uint64_t offset() const { return offset_; }
  // The command's first bytes, at most kHeadBytesMax.
  const std::string& head() const { return head_; }

 private:
  bool read_line();

  Instant began_;
  std::uint64_t offset_;
  std::string head_;
  std::string line_;              // the unfinished line with the number of words, or a word's size
  bool is_counted_ = false;       // the line with the number of words has come
  std::uint32_t words_left_ = 1;  // with the current one
  std::size_t bytes_left_ = 0;    // of the current word, with its line end
};

}  // namespace azimuth::history
