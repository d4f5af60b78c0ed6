// Two servers send one subscriber the same published messages: the *source*, whose messages pass,
// and another one, which sends *copies*. This matches them, so that the other one can take over
// without a message being lost or repeated. Pure.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>

#include "proxy/shards/interest.h"

namespace azimuth::shards {

class Overlap {
 public:
  struct Copy {
    Interest interest;
    std::string frame;
  };

  void on_passed(std::string_view frame) {
    if (count(frame, 1) > 0) return;
    const auto found =
        std::ranges::find_if(copies_, [frame](const Copy& each) { return each.frame == frame; });
    if (found == copies_.end()) return;
    bytes_ -= found->interest.cost() + frame.size();
    copies_.erase(found);
  }
  // `keep`: false while the source may have passed the message before the matching began.
  void on_copy(const Interest& interest, std::string_view frame, bool keep) {
    if (count(frame, -1) >= 0 || !keep) return;
    bytes_ += interest.cost() + frame.size();
    copies_.push_back({interest, std::string(frame)});
  }

  // Copies of messages that the source has not passed.
  size_t copied_bytes() const { return bytes_; }
  size_t unmatched() const { return lead_.size(); }
  // The source has passed a message whose copy has not come.
  bool source_leads() const {
    return std::ranges::any_of(lead_, [](const auto& each) { return each.second > 0; });
  }

  // --- when the other server takes over
  std::deque<Copy> take_copies() {
    bytes_ = 0;
    return std::exchange(copies_, {});
  }
  // Whether its message is a late copy of one that has passed.
  bool repeats(std::string_view frame) {
    const auto found = lead_.find(std::hash<std::string_view>{}(frame));
    return found != lead_.end() && found->second > 0 && count(frame, -1) >= 0;
  }

 private:
  int64_t count(std::string_view frame, int64_t step) {
    const auto entry = lead_.try_emplace(std::hash<std::string_view>{}(frame), 0).first;
    const int64_t lead = entry->second += step;
    if (lead == 0) lead_.erase(entry);
    return lead;
  }

  std::unordered_map<size_t, int64_t> lead_;  // passed minus copied, by the frame's hash; never 0
  std::deque<Copy> copies_;
  size_t bytes_ = 0;
};

}  // namespace azimuth::shards
