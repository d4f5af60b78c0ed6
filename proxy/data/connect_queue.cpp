#include "proxy/data/connect_queue.h"

#include <algorithm>
#include <utility>

#include "conf/limits.h"
#include "proxy/data/worker.h"

namespace azimuth {

// This worker's share of Redis's accept backlog, or of its time for handshakes.
size_t ConnectQueue::connecting_max() const {
  const Process& process = backend_.worker().process();
  const size_t most = process.tls.redis ? kTlsConnectsAtOnceMax : kConnectsAtOnceMax;
  return std::max<size_t>(most / process.workers.size(), 1);
}

bool ConnectQueue::enter(DedicatedUpstream& upstream) {
  if (upstream.turn == Turn::kNone && connecting_ < connecting_max()) {
    ++connecting_;
    upstream.turn = Turn::kMakes;
  } else if (upstream.turn == Turn::kNone) {
    waiting_.push_back(&upstream);
    upstream.turn = Turn::kWaits;
  }
  return upstream.turn == Turn::kMakes;
}

void ConnectQueue::leave(DedicatedUpstream& upstream) {
  const Turn turn = std::exchange(upstream.turn, Turn::kNone);
  if (turn == Turn::kWaits) std::erase(waiting_, &upstream);
  if (turn != Turn::kMakes) return;
  if (waiting_.empty()) {
    --connecting_;
    return;
  }
  DedicatedUpstream& next = *waiting_.front();
  waiting_.pop_front();
  next.turn = Turn::kMakes;
  backend_.pool().mark_dirty(next);
}

void ConnectQueue::note_served() { served_ms_ = backend_.worker().now_ms(); }

}  // namespace azimuth
