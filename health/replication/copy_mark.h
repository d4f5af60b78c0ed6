// The end of a copy whose size its sender does not know beforehand: 40 bytes, which it names in
// front ("$EOF:<mark>") and writes once more behind.
//
// Invariants: the mark is where the bytes end, since nothing but the stream comes behind a copy,
// and not even that until the replica has acknowledged; what has passed is not kept, but for as
// many bytes as the mark has. Pure. Source: readSyncBulkPayload in Redis's replication.c.
#pragma once

#include <algorithm>
#include <cstddef>
#include <string>
#include <string_view>

namespace azimuth {

class CopyMark {
 public:
  static constexpr std::string_view kPrefix = "$EOF:";
  static constexpr std::size_t kBytes = 40;

  // `line`, without its end, begins with kPrefix.
  void begin(std::string_view line) {
    mark_ = line.substr(kPrefix.size(), kBytes);
    tail_.clear();
  }
  std::size_t size() const { return mark_.size(); }  // 0: none was named
  // The copy's next bytes. True: it ends with them.
  bool feed(std::string_view bytes) {
    tail_ += bytes.substr(bytes.size() - std::min(bytes.size(), mark_.size()));
    tail_.erase(0, tail_.size() - std::min(tail_.size(), mark_.size()));
    return tail_ == mark_;
  }

 private:
  std::string mark_;
  std::string tail_;  // the copy's last bytes
};

}  // namespace azimuth
