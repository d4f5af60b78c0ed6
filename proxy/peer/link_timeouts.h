// The timeouts of one link: its handshake, its heartbeat, and the end of an unused link. They
// follow the round trip. After losses TCP may be silent for many seconds, so a far peer is given
// that time as long as it answers gossip's pings. SilenceProbe suspects a peer much sooner.
//
// Invariant: a peer's silence only counts while the link has streams, since a link without streams
// sends no pings. Pure: the link reports what happens, and asks at each tick what is due.
#pragma once

#include <algorithm>
#include <cstdint>
#include <utility>

#include "conf/limits.h"
#include "health/base/round_trip.h"

namespace azimuth {

class LinkTimeouts {
 public:
  enum class Due : std::uint8_t { kNothing, kPing, kCloseSilent, kCloseIdle };

  // `opener`: this side made the link. It closes an idle link; the other side waits twice as long.
  void start(bool opener, std::uint64_t now_ms) {
    opener_ = opener;
    begun_ms_ = heard_ms_ = pinged_ms_ = used_ms_ = now_ms;
  }
  // TCP's own handshake has taken `round_trip`.
  void on_connected(Duration round_trip) { round_trip_ = RoundTrip::of(round_trip); }
  void on_bytes(std::uint64_t now_ms) {
    ever_heard_ = true;
    quiet_ = doubted_ = false;
    heard_ms_ = now_ms;
  }
  // PONGs come in the order of the PINGs, and the one that found none under way is timed.
  void on_pong(std::uint64_t now_ms) {
    if (std::exchange(extra_ping_, false)) return;
    if (unanswered_ != 0) --unanswered_;
    if (timed_ms_ != 0) round_trip_.on_answer(at(std::exchange(timed_ms_, 0)), at(now_ms));
  }
  // Whether to send a PING out of turn: only if none is under way. It is not timed, since it is
  // sent just when the peer is slow. The regular ones behind it still are.
  bool takes_extra_ping() { return unanswered_ == 0 && !std::exchange(extra_ping_, true); }
  // The peer should have been heard by now. The link then calls on_gossip() at each tick.
  bool is_late(std::uint64_t now_ms) const {
    return milliseconds(kLinkPingMs) + round_trip_.smoothed() <= since(silent_from_ms(), now_ms);
  }
  void on_gossip(const PingRecord& record, std::uint64_t now_ms) {
    const bool answered = record.answers > gossip_.answers;
    if (std::exchange(doubted_, true) && answered) vouched_ms_ = now_ms;
    gossip_ = record;
  }
  // Gossip's answers would gain the peer time.
  bool is_far() const { return slower().deadline_with_losses(kMake) > kMake; }

  const RoundTrip& round_trip() const { return round_trip_; }
  // That or gossip's, which is known before the link stands and is measured while it is silent.
  const RoundTrip& slower() const {
    return gossip_.round_trip.timeout() > round_trip_.timeout() ? gossip_.round_trip : round_trip_;
  }
  // This process stood still, so the time since the last bytes says nothing about the peer.
  void excuse_silence(std::uint64_t now_ms) { heard_ms_ = now_ms; }
  // A link without streams gets one. Opening streams again and again does not restart the count,
  // but a rest, in which the link has asked nothing, is left out of it.
  void on_first_stream(std::uint64_t now_ms) {
    const std::uint64_t rest_ms = now_ms - std::exchange(used_ms_, now_ms);
    if (asked_ms_ <= heard_ms_) {
      asked_ms_ = now_ms;
    } else if (rest_ms >= kLinkPingMs) {
      asked_ms_ += rest_ms;
    }
  }
  void on_stream_closed(std::uint64_t now_ms) { used_ms_ = now_ms; }

  // For a link that is up.
  Due on_tick(std::uint64_t now_ms, bool has_streams) {
    const std::uint32_t idle_ms_max = opener_ ? kLinkIdleMsMax : kLinkIdleMsMax * 2;
    if (!has_streams) return now_ms - used_ms_ >= idle_ms_max ? Due::kCloseIdle : Due::kNothing;
    used_ms_ = now_ms;
    if (is_over(silent_from_ms(), milliseconds(kLinkSilentMsMax), now_ms)) return Due::kCloseSilent;
    // A busy link pings only to measure its round trip.
    const bool silent = now_ms - silent_from_ms() >= kLinkPingMs;
    if (now_ms - pinged_ms_ < (silent ? kLinkPingMs : 2 * kLinkPingMs)) return Due::kNothing;
    pinged_ms_ = now_ms;
    if (unanswered_++ == 0) timed_ms_ = now_ms;
    return Due::kPing;
  }

  // Gossip cannot vouch for the peer of an accepted link, which has no name yet.
  bool handshake_overdue(std::uint64_t now_ms) const {
    return opener_ ? is_over(begun_ms_, kMake, now_ms)
                   : since(begun_ms_, now_ms) >= slower().deadline_with_losses(kAccept);
  }
  bool ever_heard() const { return ever_heard_; }
  // True once for each pause in the peer's bytes: the time to free buffers. The pause is shorter
  // than that between two pings, so that streams that only wait do not keep the buffers.
  bool fell_quiet(std::uint64_t now_ms) {
    return now_ms - heard_ms_ >= kLinkPingMs / 2 && !std::exchange(quiet_, true);
  }

 private:
  static constexpr Duration kMake = milliseconds(kLinkMakeMsMax);
  static constexpr Duration kAccept = milliseconds(kLinkAcceptMsMax);
  // Making a link takes three round trips. Silence needs one to be noticed, and some for gossip.
  static constexpr unsigned kTrips = 5;

  static Instant at(std::uint64_t ms) { return {static_cast<std::int64_t>(ms)}; }
  static Duration since(std::uint64_t then_ms, std::uint64_t now_ms) {
    return at(now_ms) - at(then_ms);
  }
  std::uint64_t silent_from_ms() const { return std::max(heard_ms_, asked_ms_); }
  // Whether a wait that began at `from_ms` has lasted too long.
  bool is_over(std::uint64_t from_ms, Duration floor, std::uint64_t now_ms) const {
    return since(std::max(from_ms, vouched_ms_), now_ms) >= slower().deadline(floor, kTrips) ||
           since(from_ms, now_ms) >= slower().deadline_with_losses(floor);
  }

  RoundTrip round_trip_;
  PingRecord gossip_;
  std::uint64_t begun_ms_ = 0;
  std::uint64_t vouched_ms_ = 0;  // when the peer last answered gossip while it was late here
  std::uint64_t timed_ms_ = 0;    // when the PING that is timed was sent; 0: none is
  std::uint64_t heard_ms_ = 0;
  std::uint64_t asked_ms_ = 0;  // when the first stream was opened since the peer was last heard
  std::uint64_t pinged_ms_ = 0;
  std::uint64_t used_ms_ = 0;  // when the link last had a stream
  std::uint32_t unanswered_ = 0;
  bool extra_ping_ = false;  // is under way, in front of the `unanswered_` ones
  bool opener_ = false;
  bool doubted_ = false;  // on_gossip() has been called since the last bytes
  bool ever_heard_ = false;
  bool quiet_ = false;
};

// A peer is silent if it has sent nothing for 20 ms and three round trips after it was sent bytes.
// Its Redis may only be slow, so a PING goes in between, which the peer's worker answers itself.
class SilenceProbe {
 public:
  // Each returns the milliseconds after which on_due() is to be called; 0: no new call is needed.
  std::uint64_t on_sent(Duration round_trip, std::uint64_t now_ms) {
    return stage_ == Stage::kHeard ? enter(Stage::kSent, round_trip.ms, now_ms) : 0;
  }
  std::uint64_t on_due(Duration round_trip, std::uint64_t now_ms) {
    if (stage_ == Stage::kHeard) return 0;
    if (now_ms < due_ms_) return due_ms_ - now_ms;
    if (stage_ == Stage::kSent) return enter(Stage::kPinged, 2 * round_trip.ms, now_ms);
    stage_ = Stage::kSilent;
    return 0;
  }
  // True if that ends a silence.
  bool on_heard() { return std::exchange(stage_, Stage::kHeard) == Stage::kSilent; }

  // A PING must be under way.
  bool pings() const { return stage_ == Stage::kPinged; }
  bool silent() const { return stage_ == Stage::kSilent; }

 private:
  enum class Stage : std::uint8_t { kHeard, kSent, kPinged, kSilent };
  static constexpr std::uint64_t kStageMs = 10;

  std::uint64_t enter(Stage stage, std::int64_t line_ms, std::uint64_t now_ms) {
    stage_ = stage;
    due_ms_ = now_ms + kStageMs + static_cast<std::uint64_t>(line_ms);
    return due_ms_ - now_ms;
  }

  Stage stage_ = Stage::kHeard;
  std::uint64_t due_ms_ = 0;
};

}  // namespace azimuth
