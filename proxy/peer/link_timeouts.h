// A link is a TCP connection between two nodes, and multiplexes streams. LinkTimeouts times a
// link's handshake, its heartbeat, and its closing when unused. The timeouts grow with the
// round-trip time. After packet loss, TCP may be silent for many seconds, so the timeouts of a
// distant peer are extended as long as that peer answers gossip's UDP pings. SilenceProbe, below,
// detects silence much sooner, but does not close the link.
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

  // `opener` means that this node opened the link. The opener normally closes an idle link, because
  // the accepting node waits twice as long.
  void start(bool opener, std::uint64_t now_ms) {
    opener_ = opener;
    begun_ms_ = heard_ms_ = pinged_ms_ = used_ms_ = now_ms;
  }
  // Call when TCP has connected. `round_trip` is the duration of the connect, which serves as the
  // first estimate of the round-trip time.
  void on_connected(Duration round_trip) { round_trip_ = RoundTrip::of(round_trip); }
  void on_bytes(std::uint64_t now_ms) {
    ever_heard_ = true;
    quiet_ = doubted_ = false;
    heard_ms_ = now_ms;
  }
  // Call when a PONG arrives, to measure the round trip. PONGs arrive in the order of their PINGs.
  // A regular PING is timed only if no other regular PING was in flight when it was sent.
  void on_pong(std::uint64_t now_ms) {
    if (std::exchange(extra_ping_, false)) return;
    if (unanswered_ != 0) --unanswered_;
    if (timed_ms_ != 0) round_trip_.on_answer(at(std::exchange(timed_ms_, 0)), at(now_ms));
  }
  // Call to request a PING outside the regular heartbeat. Returns true if no PING is in flight. The
  // caller should then send one. This extra PING is sent only when the peer is slow, so it is not
  // used to measure the round trip. Later regular PINGs are still measured.
  bool takes_extra_ping() { return unanswered_ == 0 && !std::exchange(extra_ping_, true); }
  // Whether bytes from the peer are overdue. While they are, the link calls on_gossip() at each
  // tick.
  bool is_late(std::uint64_t now_ms) const {
    return milliseconds(kLinkPingMs) + round_trip_.smoothed() <= since(silent_from_ms(), now_ms);
  }
  // Whether the peer has missed no heartbeat. It has a whole further interval to answer a PING.
  bool has_heartbeat(std::uint64_t now_ms) const {
    const Duration interval = milliseconds(kLinkPingMs);
    return since(silent_from_ms(), now_ms) < interval + interval + round_trip_.smoothed();
  }
  void on_gossip(const PingRecord& record, std::uint64_t now_ms) {
    const bool answered = record.answers > gossip_.answers;
    if (std::exchange(doubted_, true) && answered) vouched_ms_ = now_ms;
    gossip_ = record;
  }
  // Whether the peer is so distant that its answers to gossip's pings would extend the timeouts.
  bool is_far() const { return slower().deadline_with_losses(kMake) > kMake; }

  const RoundTrip& round_trip() const { return round_trip_; }
  // Returns the slower of two round-trip estimates: the link's own, and the one from gossip's
  // pings. Gossip's estimate is known before the link is up, and is still measured while the link
  // is silent.
  const RoundTrip& slower() const {
    return gossip_.round_trip.timeout() > round_trip_.timeout() ? gossip_.round_trip : round_trip_;
  }
  // Call after this process has stalled, so that the stall does not count as the peer's silence.
  void excuse_silence(std::uint64_t now_ms) { heard_ms_ = now_ms; }
  // Call when a link without streams gets a stream. The call starts the silence timeout. If the
  // peer has been silent since an earlier call, the running timeout continues instead. Otherwise a
  // series of short streams could keep a dead link open. A long period without streams does not
  // count towards the timeout, because no PING was sent in that period.
  void on_first_stream(std::uint64_t now_ms) {
    const std::uint64_t rest_ms = now_ms - std::exchange(used_ms_, now_ms);
    if (asked_ms_ <= heard_ms_) {
      asked_ms_ = now_ms;
    } else if (rest_ms >= kLinkPingMs) {
      asked_ms_ += rest_ms;
    }
  }
  void on_stream_closed(std::uint64_t now_ms) { used_ms_ = now_ms; }

  // Returns the action that is due. Call only after the handshake has finished.
  Due on_tick(std::uint64_t now_ms, bool has_streams) {
    const std::uint32_t idle_ms_max = opener_ ? kLinkIdleMsMax : kLinkIdleMsMax * 2;
    if (!has_streams) return now_ms - used_ms_ >= idle_ms_max ? Due::kCloseIdle : Due::kNothing;
    used_ms_ = now_ms;
    if (is_over(silent_from_ms(), milliseconds(kLinkSilentMsMax), now_ms)) return Due::kCloseSilent;
    // A link that is receiving bytes pings half as often, because it needs PINGs only to measure
    // the round trip.
    const bool silent = now_ms - silent_from_ms() >= kLinkPingMs;
    if (now_ms - pinged_ms_ < (silent ? kLinkPingMs : 2 * kLinkPingMs)) return Due::kNothing;
    pinged_ms_ = now_ms;
    if (unanswered_++ == 0) timed_ms_ = now_ms;
    return Due::kPing;
  }

  // Whether the handshake has timed out. On a link that this node opened, the peer's answers to
  // gossip's pings can extend the timeout. On an accepted link they cannot, because the peer is not
  // identified yet.
  bool handshake_overdue(std::uint64_t now_ms) const {
    return opener_ ? is_over(begun_ms_, kMake, now_ms)
                   : since(begun_ms_, now_ms) >= slower().deadline_with_losses(kAccept);
  }
  bool ever_heard() const { return ever_heard_; }
  // Returns true when the link should free its buffers, which is once each time that the peer stops
  // sending. The peer must be quiet for only half the ping interval. With a full interval, the
  // heartbeat would keep a link with idle streams from ever freeing its buffers.
  bool fell_quiet(std::uint64_t now_ms) {
    return now_ms - heard_ms_ >= kLinkPingMs / 2 && !std::exchange(quiet_, true);
  }

 private:
  static constexpr Duration kMake = milliseconds(kLinkMakeMsMax);
  static constexpr Duration kAccept = milliseconds(kLinkAcceptMsMax);
  // The number of round trips that a timeout allows for. Making a link takes three. Noticing
  // silence takes one, and checking the peer by gossip takes some more.
  static constexpr unsigned kTrips = 5;

  static Instant at(std::uint64_t ms) { return {static_cast<std::int64_t>(ms)}; }
  static Duration since(std::uint64_t then_ms, std::uint64_t now_ms) {
    return at(now_ms) - at(then_ms);
  }
  std::uint64_t silent_from_ms() const { return std::max(heard_ms_, asked_ms_); }
  // Whether a wait that began at `from_ms` has lasted too long. `floor` is the shortest timeout,
  // which a long round trip extends.
  bool is_over(std::uint64_t from_ms, Duration floor, std::uint64_t now_ms) const {
    return since(std::max(from_ms, vouched_ms_), now_ms) >= slower().deadline(floor, kTrips) ||
           since(from_ms, now_ms) >= slower().deadline_with_losses(floor);
  }

  RoundTrip round_trip_;
  PingRecord gossip_;
  std::uint64_t begun_ms_ = 0;
  std::uint64_t vouched_ms_ = 0;  // when the peer last answered gossip while is_late() was true
  std::uint64_t timed_ms_ = 0;    // when the timed PING was sent; 0 if there is none
  std::uint64_t heard_ms_ = 0;
  std::uint64_t asked_ms_ = 0;  // when this node began to wait for the peer; see on_first_stream()
  std::uint64_t pinged_ms_ = 0;
  std::uint64_t used_ms_ = 0;  // when the link last had a stream
  std::uint32_t unanswered_ = 0;
  bool extra_ping_ = false;  // an extra PING is in flight, ahead of the `unanswered_` PINGs
  bool opener_ = false;
  bool doubted_ = false;  // on_gossip() has been called since the peer last sent bytes
  bool ever_heard_ = false;
  bool quiet_ = false;
};

// Quickly detects a peer that has stopped responding. After this node sends bytes, the peer counts
// as silent if nothing comes back within 20 ms plus three round trips. A slow Redis at the peer
// must not make the peer count as silent, so a PING is sent partway through the wait. The peer's
// worker answers the PING without involving Redis.
class SilenceProbe {
 public:
  // on_sent() and on_due() return the milliseconds until on_due() must be called, or 0 if no new
  // call is needed.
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
  // Call when bytes arrive. Returns true if the peer counted as silent until now.
  bool on_heard() { return std::exchange(stage_, Stage::kHeard) == Stage::kSilent; }

  // Whether the link must make sure that a PING is in flight.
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
