// Keeps the commands of a large REST request in an unnamed file in $TMPDIR, or in /tmp, until the
// request has arrived whole. The commands cannot go to Redis earlier: RESP needs each length in
// advance, and a body that turns out to be invalid or incomplete must run nothing. Owned by one
// worker.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "proxy/net/files.h"
#include "proxy/rest/commands.h"
#include "proxy/rest/http_reader.h"

namespace azimuth {

class Spool {
 public:
  explicit Spool(rest::Commands& commands) : commands_(commands) {}
  ~Spool() { reset(); }

  // Opens the file if a body of size `bytes` needs one. Returns a failure if the body can be kept
  // neither in a file nor in memory.
  std::optional<rest::Failure> expect(uint64_t bytes);
  // Moves the commands so far to the file, if they exceed kRestInMemoryBytesMax. Where no file can
  // be made, up to kGatheredRequestBytesMax stay in memory.
  std::optional<rest::Failure> store();
  // Returns the next part of the commands, which may point into `buffer`. Returns an empty view at
  // the end, and nullopt if the file cannot be read.
  std::optional<std::string_view> next(rest::Bytes& buffer);
  // Drops the file and the commands.
  void reset();

 private:
  rest::Commands& commands_;
  std::optional<OwnedFd> file_;
  uint64_t reserved_ = 0;  // This request's share of the budget kRestSpooledBytesMax.
  uint64_t read_ = 0;
};

}  // namespace azimuth
