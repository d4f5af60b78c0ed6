// Finds where clients have last changed the data in a primary's replication stream. Pings,
// published messages and azimuth's own writes move the offset too, but do not count.
//
// Invariant: no write in the given bytes is missed. So bytes that cannot be read count as a write,
// and so does an expiry, which looks like a client's deletion. Pure.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "conf/position.h"
#include "health/merge/command.h"

namespace azimuth::merge {

class LastWrite {
 public:
  // Takes the stream's next `bytes`, which end at `at`. Reads them only up to the first write.
  void on_stream(Position at, std::string_view bytes);
  // Returns the end of the last `bytes` that held a write, or {}.
  Position end() const { return end_; }

 private:
  Position end_, seen_;
  std::string partial_;      // the beginning of a command, up to `seen_`
  std::size_t skipped_ = 0;  // how many bytes after `seen_` still belong to a published message
  Words words_;              // kept only for its memory
};

}  // namespace azimuth::merge
