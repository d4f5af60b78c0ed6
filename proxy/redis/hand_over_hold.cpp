#include "proxy/redis/hand_over_hold.h"

#include <algorithm>

namespace azimuth {

void HandOverHold::hold(uint64_t now_ms) {
  held_ = stopped_sending_ = true;
  since_ms_ = now_ms;
}

void HandOverHold::find_fence(bool unfinished) {
  if (!lacks_fence()) return;
  const auto clean = queue_.find([this](const Entry& entry, uint64_t place) {
    // Somebody else's failover may lose writes, so the last ones need their position.
    const bool places = entry.topic == Topic::kTag && queue_.followed();
    const bool continues =
        places || entry.topic == Topic::kQuorum || (entry.bound && entry.topic != Topic::kBegin);
    return place >= queue_.sent() && !continues;
  });
  if (!unfinished || clean.index != queue_.size()) queue_.set_fence(clean.place);
}

void HandOverHold::break_off() {
  if (lacks_fence()) queue_.set_fence(queue_.sent());
}

void HandOverHold::on_emptied() {
  if (held_) queue_.set_fence(0);
}

void HandOverHold::release() {
  held_ = false;
  queue_.set_fence(RequestQueue::kNoFence);
}

bool HandOverHold::quiet(const QuorumHold& quorum) {
  if (lacks_fence()) return false;
  if (queue_.empty()) return true;
  if (quorum.awaited()) return false;
  const Topic front = queue_.front().topic;
  // Withheld replies may wait for a repeated question that has not been sent yet.
  if (front == Topic::kQuorum && !quorum.empty() && queue_.begin() < queue_.fence()) return false;
  if (queue_.begin() >= std::min(queue_.sent(), queue_.fence())) return true;
  return front == Topic::kBlocking || front == Topic::kSubscribe;
}

}  // namespace azimuth
