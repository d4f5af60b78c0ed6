#include "proxy/data/clients/write_pace.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "proxy/base/clock.h"
#include "proxy/base/log.h"
#include "proxy/data/worker.h"

namespace azimuth {
namespace {

uint64_t now_us() { return monotonic_ns() / 1000; }

}  // namespace

WritePace::WritePace(Backend& backend) : worker_(backend.worker()), backend_(backend) {}

void WritePace::set_own(uint32_t delay_us) {
  own_delay_us_ = delay_us;
  if (Links* const links = worker_.peers().links()) links->news().set_pace(delay_us);
  renew();
}

void WritePace::renew() {
  const Target& target = backend_.target();
  uint32_t delay_us = target.kind == TargetKind::kNear && !backend_.holding() ? own_delay_us_ : 0;
  if (target.kind == TargetKind::kFar) {
    // The primary's settings may differ. No write waits longer than this node's hold timeout.
    const uint64_t most_us = uint64_t{worker_.settings().hold.timeout_ms} * 1000;
    delay_us = static_cast<uint32_t>(
        std::min<uint64_t>(worker_.peers().links()->news().pace_us(target.address), most_us));
  }
  if (std::exchange(delay_us_, delay_us) == delay_us) return;
  worker_.metrics().write_delay_now_us.set(delay_us);
  release_due(now_us());
}

bool WritePace::wait(Client& client, uint64_t bytes) {
  if (closed_) return false;
  if (const int error = timer_.open(worker_.loop(), [this] { release_due(now_us()); })) {
    log_warning("writes_not_slowed", {{"reason", std::strerror(-error)}});
    return false;
  }
  const uint64_t now = now_us();
  waiting_.push_back({park(client, Wait::kPace), now, now,
                      std::clamp<uint64_t>(bytes / kPacedBytesMax, 1, kPacedPiecesMax)});
  if (waiting_.size() == 1) arm(now);
  return true;
}

// Clients that are due within an eighth of the delay are released too, to save wake-ups.
void WritePace::release_due(uint64_t now) {
  const uint64_t by = now + delay_us_ / 8;
  while (!waiting_.empty() && waiting_.front().since_us + delay_us_ <= by) {
    Waiter next = waiting_.front();
    waiting_.pop_front();
    Client* const client = worker_.parking().find(next.ticket);
    if (client == nullptr) continue;
    if (--next.pieces != 0) {
      next.since_us = now;
      waiting_.push_back(next);
      continue;
    }
    worker_.metrics().writes_delayed.add();
    worker_.metrics().write_delay_us.add(now - next.began_us);
    client->paced_bytes = kPacedBytesMax;
    worker_.parking().wake(next.ticket);
  }
  if (!waiting_.empty()) arm(now);
}

void WritePace::arm(uint64_t now) {
  const uint64_t due = waiting_.front().since_us + delay_us_;
  timer_.start_at(std::max(due, now + 1));
}

void WritePace::close() {
  closed_ = true;
  waiting_.clear();
  timer_.close();
}

}  // namespace azimuth
