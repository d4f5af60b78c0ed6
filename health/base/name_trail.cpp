#include "health/base/name_trail.h"

#include <algorithm>

namespace azimuth {
namespace {

constexpr int kAbsenceFactor = 3;

}  // namespace

void NameTrail::on_answer(const std::set<std::string>& addresses, Instant now) {
  if (addresses.empty()) return;
  std::erase_if(named_, [&](const auto& each) { return now - each.second > kMemory; });
  if (answer_.empty()) first_answer_ = now;
  last_answer_ = now;
  if (now - last_return_ > kMemory) {
    returns_ = 0;
    longest_absence_ = {};
  }
  bool returned = false;
  for (const std::string& each : addresses) {
    const auto known = named_.find(each);
    if (known != named_.end() && lacks(each)) {
      returned = true;
      last_return_ = now;
      longest_absence_ = std::max(longest_absence_, now - known->second);
    }
    if (known != named_.end() || named_.size() < kAddressesMax) named_[each] = now;
  }
  returns_ += returned ? 1 : 0;
  like_answers_ = addresses == answer_ ? std::min(like_answers_ + 1, kLikeAnswersLeast) : 1;
  answer_ = addresses;
}

bool NameTrail::has_left(const std::string& address) const {
  if (!lacks(address)) return false;
  const auto known = named_.find(address);
  const Duration absence = last_answer_ - (known != named_.end() ? known->second : first_answer_);
  const bool unusual = !rotates() || absence.ms > kAbsenceFactor * longest_absence_.ms;
  return absence > kMemory || (unusual && like_answers_ == kLikeAnswersLeast);
}

}  // namespace azimuth
