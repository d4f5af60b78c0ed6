// The life cycle of a connection to Redis: its state, its deadlines, and when to try again.
//
//   kIdle -> kConnecting -> kHandshake -> kReady
//     ^___________|______________|__________|         kClosed is final
//
// An outage lasts from the first failure until the connection is ready again. Once it has lasted
// for the hold timeout the connector fails fast: requests are refused instead of queued. All times
// are milliseconds of the worker's clock, which never reads 0. Pure.
#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>

#include "health/base/backoff.h"
#include "proxy/redis/handshake.h"

namespace azimuth {

class Connector {
 public:
  enum class State : uint8_t { kIdle, kConnecting, kHandshake, kReady, kClosed };

  State state() const { return state_; }
  bool idle() const { return state_ == State::kIdle; }
  bool opening() const { return state_ == State::kConnecting || state_ == State::kHandshake; }

  // --- transitions
  // The connection has to be ready by `deadline_ms`.
  void on_dialed(uint64_t deadline_ms) {
    state_ = State::kConnecting;
    deadline_ms_ = deadline_ms;
    deadline_extended_ = false;
  }
  void on_connected(Handshake handshake) {
    state_ = State::kHandshake;
    handshake_ = std::make_unique<Handshake>(std::move(handshake));
  }
  void on_ready() {
    state_ = State::kReady;
    hello_ = handshake_->hello();
    handshake_.reset();
    refusal_.clear();
    over_limit_ = false;
    end_outage();
    reset_backoff();
  }
  // Call when Redis has refused the user or the database. Redis is reachable, so the outage is
  // over.
  void on_refused() {
    end_outage();
    reset_backoff();
  }
  void on_disconnected() {
    if (state_ != State::kClosed) state_ = State::kIdle;
    handshake_.reset();
    hello_ = {};
  }
  void close() { state_ = State::kClosed; }

  // Call only in State::kHandshake.
  Handshake& handshake() { return *handshake_; }
  // Redis's id for the connection; 0 unless it is ready.
  uint64_t client_id() const { return hello_.client_id; }
  // See ServerHello; false unless the connection is ready.
  bool aborts_refused_exec() const { return hello_.aborts_refused_exec; }
  bool due(uint64_t now_ms) const { return opening() && now_ms >= deadline_ms_; }
  // Whether the current attempt has missed its deadline. If this check itself comes late, the
  // worker was busy and Redis's answer may be waiting unread in the socket. The deadline is then
  // extended once, so that the event loop can read the answer.
  bool timed_out(uint64_t now_ms) {
    if (!due(now_ms)) return false;
    if (now_ms - deadline_ms_ <= kLateMs || std::exchange(deadline_extended_, true)) return true;
    deadline_ms_ = now_ms + 1;
    return false;
  }

  // --- the next attempt
  // Schedules the next attempt after a growing delay, and returns that delay.
  uint64_t back_off(uint64_t now_ms, uint64_t random) {
    const auto delay_ms = static_cast<uint64_t>(backoff_.next(random).ms);
    retry_at_ms_ = now_ms + delay_ms;
    return delay_ms;
  }
  void reset_backoff() { backoff_.reset(); }
  void retry_at(uint64_t when_ms) { retry_at_ms_ = when_ms; }
  bool may_retry(uint64_t now_ms) const { return idle() && now_ms >= retry_at_ms_; }

  // --- the outage
  bool down() const { return down_since_ms_ != 0; }
  uint64_t down_since_ms() const { return down_since_ms_; }
  // Begins an outage, or moves its beginning forward.
  void count_outage_from(uint64_t since_ms) { down_since_ms_ = std::max(down_since_ms_, since_ms); }
  // Moves the beginning of an outage back, if there is one.
  void backdate_outage(uint64_t since_ms) { down_since_ms_ = std::min(down_since_ms_, since_ms); }
  // Returns true, and starts failing fast, at the first call after the outage has lasted
  // `timeout_ms`. Later calls in the same outage return false.
  bool gives_up(uint64_t now_ms, uint64_t timeout_ms) {
    if (!down() || failing_fast_ || now_ms - down_since_ms_ < timeout_ms) return false;
    failing_fast_ = true;
    return true;
  }
  bool failing_fast() const { return failing_fast_; }
  void end_outage() {
    down_since_ms_ = 0;
    failing_fast_ = false;
  }

  // --- why the last attempt failed
  // Redis's error reply, whole; empty if it gave none.
  const std::string& refusal() const { return refusal_; }
  void set_refusal(std::string reply) { refusal_ = std::move(reply); }
  // Whether the primary's node had no connection left (limits.peer_connections_max).
  bool over_limit() const { return over_limit_; }
  void set_over_limit(bool over) { over_limit_ = over; }
  // Whether a connection limit was hit: over_limit(), or Redis's `maxclients`.
  bool turned_away() const { return over_limit_ || is_full(refusal_); }

 private:
  // Deadlines are checked ten times a second. A check that is later than this comes from a busy
  // loop.
  static constexpr uint64_t kLateMs = 200;

  State state_ = State::kIdle;
  bool deadline_extended_ = false;
  bool failing_fast_ = false;
  bool over_limit_ = false;
  uint64_t deadline_ms_ = 0;
  uint64_t retry_at_ms_ = 0;
  uint64_t down_since_ms_ = 0;  // 0: no outage
  ServerHello hello_;
  std::unique_ptr<Handshake> handshake_;
  Backoff backoff_;
  std::string refusal_;
};

}  // namespace azimuth
