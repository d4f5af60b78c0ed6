#include "session/subscriptions.h"

namespace azimuth {

void Subscriptions::apply(const PubsubFrame& frame) {
  if (frame.kind != PubsubKind::kConfirmation) return;
  const auto family = static_cast<std::size_t>(frame.family);
  // Redis counts channels and patterns together.
  counts_[family] = static_cast<int>(frame.count);
  if (frame.family == PubsubFamily::kChannel) counts_[family] -= count(PubsubFamily::kPattern);
  if (frame.family == PubsubFamily::kPattern) counts_[family] -= count(PubsubFamily::kChannel);
  if (!frame.subscribes) {
    if (names_[family].erase(std::string(frame.channel)) != 0) name_bytes_ -= frame.channel.size();
  } else if (!overflowed_ && names_[family].emplace(frame.channel).second) {
    name_bytes_ += frame.channel.size();
  }
  overflowed_ = any() && (overflowed_ || name_bytes_ > kSubscriptionsKeptBytesMax);
}

}  // namespace azimuth
