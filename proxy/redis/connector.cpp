#include "proxy/redis/connector.h"

namespace azimuth {
namespace {

// Deadlines are checked ten times a second. A check that is later than this comes from a busy loop.
constexpr uint64_t kLateMs = 200;

}  // namespace

void Connector::on_dialed(uint64_t deadline_ms) {
  state_ = State::kConnecting;
  deadline_ms_ = deadline_ms;
  deadline_extended_ = false;
}

void Connector::on_connected(Handshake handshake) {
  state_ = State::kHandshake;
  handshake_ = std::make_unique<Handshake>(std::move(handshake));
}

void Connector::on_ready() {
  state_ = State::kReady;
  client_id_ = handshake_->client_id();
  handshake_.reset();
  refusal_.clear();
  over_limit_ = false;
  end_outage();
  reset_backoff();
}

void Connector::on_refused() {
  end_outage();
  reset_backoff();
}

void Connector::on_disconnected() {
  if (state_ != State::kClosed) state_ = State::kIdle;
  handshake_.reset();
  client_id_ = 0;
}

bool Connector::timed_out(uint64_t now_ms) {
  if (!due(now_ms)) return false;
  if (now_ms - deadline_ms_ <= kLateMs || std::exchange(deadline_extended_, true)) return true;
  deadline_ms_ = now_ms + 1;
  return false;
}

uint64_t Connector::back_off(uint64_t now_ms, uint64_t random) {
  const auto delay_ms = static_cast<uint64_t>(backoff_.next(random).ms);
  retry_at_ms_ = now_ms + delay_ms;
  return delay_ms;
}

bool Connector::gives_up(uint64_t now_ms, uint64_t timeout_ms) {
  if (!down() || failing_fast_ || now_ms - down_since_ms_ < timeout_ms) return false;
  failing_fast_ = true;
  return true;
}

void Connector::end_outage() {
  down_since_ms_ = 0;
  failing_fast_ = false;
}

}  // namespace azimuth
