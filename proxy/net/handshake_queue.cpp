#include "proxy/net/handshake_queue.h"

#include <algorithm>
#include <utility>

#include "proxy/base/clock.h"
#include "proxy/net/tls_poll.h"

namespace azimuth {
namespace {

constexpr uint64_t kSliceNsMin = 250'000;
constexpr uint64_t kSliceNsMax = 2'000'000;

void run_first(HandshakeQueue::Line& line) {
  if (line.empty()) return;
  TlsPoll* const first = line.front();
  line.pop_front();
  first->take_turn();
}

}  // namespace

HandshakeQueue::Place HandshakeQueue::enter(uv_loop_t* loop, TlsPoll& handshake) {
  if (slices_ == nullptr) {
    slices_ = new uv_idle_t;
    slices_->data = this;
    uv_idle_init(loop, slices_);
    uv_idle_start(slices_, [](uv_idle_t* handle) {
      static_cast<HandshakeQueue*>(handle->data)->run_slice();
    });
  }
  Line& line = handshake.session().begun() ? begun_ : fresh_;
  return {&line, line.insert(line.end(), &handshake)};
}

// A slice lasts about as long as the rest of the turn did. Handshakes that have begun hold much
// memory, so they have a line of their own that moves faster.
void HandshakeQueue::run_slice() {
  const uint64_t start_ns = monotonic_ns();
  const uint64_t end_ns = start_ns + std::clamp(start_ns - paused_ns_, kSliceNsMin, kSliceNsMax);
  do {
    run_first(begun_);
    run_first(begun_);
    run_first(fresh_);
    paused_ns_ = monotonic_ns();
    if (begun_.empty() && fresh_.empty()) {
      return uv_close(reinterpret_cast<uv_handle_t*>(std::exchange(slices_, nullptr)),
                      [](uv_handle_t* closed) { delete reinterpret_cast<uv_idle_t*>(closed); });
    }
  } while (paused_ns_ < end_ns);
}

}  // namespace azimuth
