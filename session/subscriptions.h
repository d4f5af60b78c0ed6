// A client's subscriptions, as Redis has confirmed them. Their names are kept, up to
// kSubscriptionsKeptBytesMax, so that they can be made again at another primary. Pure.
#pragma once

#include <array>
#include <cstddef>
#include <functional>
#include <set>
#include <string>

#include "conf/limits.h"
#include "session/pubsub.h"

namespace azimuth {

// What a std::set of strings takes for one of them, besides its text.
inline constexpr std::size_t kSetNodeBytes = 96;

class Subscriptions {
 public:
  using Names = std::set<std::string, std::less<>>;

  // Frames other than confirmations are ignored.
  void apply(const PubsubFrame& frame);

  int count(PubsubFamily family) const { return counts_[static_cast<std::size_t>(family)]; }
  bool any() const { return counts_[0] + counts_[1] + counts_[2] != 0; }
  const Names& names(PubsubFamily family) const { return names_[static_cast<std::size_t>(family)]; }
  // False: some names were too many to keep.
  bool complete() const { return !overflowed_; }
  // Bytes of memory outside of this object.
  std::size_t bytes_held() const {
    return name_bytes_ + kSetNodeBytes * (names_[0].size() + names_[1].size() + names_[2].size());
  }

 private:
  std::array<int, 3> counts_{};
  std::array<Names, 3> names_;
  std::size_t name_bytes_ = 0;
  bool overflowed_ = false;
};

}  // namespace azimuth
