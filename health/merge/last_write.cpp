#include "health/merge/last_write.h"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "conf/letters.h"
#include "conf/limits.h"
#include "health/merge/timeline.h"

namespace azimuth::merge {
namespace {

// A command that arrives in pieces counts as a write beyond this size, so that it is not copied.
constexpr std::size_t kPartialCommandBytesMax = 4 * kKiB;

bool leaves_data_alone(const Words& words) {
  const auto is = [&](std::string_view name) { return equal_ignoring_case(words[0], name); };
  return is("ping") || is("replconf") || is_message(words) || is_bookkeeping(words);
}

}  // namespace

void LastWrite::on_stream(Position at, std::string_view bytes) {
  std::string joined = std::exchange(partial_, {});
  const bool follows = at == Position{seen_.epoch, seen_.offset + bytes.size()};
  seen_ = at;
  if (follows && !joined.empty()) bytes = joined.append(bytes);
  const std::size_t skipped = follows ? std::min(skipped_, bytes.size()) : 0;
  skipped_ = follows ? skipped_ - skipped : 0;
  if (skipped_ != 0) return;
  bytes.remove_prefix(skipped);
  std::size_t size = parse_command(bytes, words_);
  while (size != 0 && size != kMalformed && leaves_data_alone(words_)) {
    bytes.remove_prefix(size);
    size = parse_command(bytes, words_);
  }
  if (size == 0) skipped_ = rest_of_message(bytes, words_);
  if (skipped_ != 0) return;
  if (size == 0 && bytes.size() <= kPartialCommandBytesMax) {
    partial_ = bytes;
  } else {
    end_ = at;
  }
}

}  // namespace azimuth::merge
