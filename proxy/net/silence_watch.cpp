// The "silence limit" is how long a peer may leave packets unanswered before its connection counts
// as dead.
#include "proxy/net/silence_watch.h"

#include <netinet/in.h>
#include <netinet/tcp.h>

#include <algorithm>
#include <atomic>

#include "health/base/round_trip.h"
#include "proxy/base/log.h"
#include "proxy/net/socket.h"

namespace azimuth {
namespace {

// The smallest silence limit. It must span several keep-alive probes, which are at least a second
// apart.
constexpr uint32_t kSilenceMsLeast = 3000;
// The silence limit normally equals hold.timeout_ms, which is how long requests wait for an
// unreachable Redis. Where that timeout is made to outlast a failover by Redis Cluster or Sentinel,
// it is too long to keep a dead connection, and this limit applies.
constexpr uint32_t kFailoverSilenceMsMax = 5000;
// An idle connection is probed after at most this many seconds, because some NATs forget a
// connection that has been idle for 30 s.
constexpr uint32_t kProbeIdleSMax = 15;
// Loopback has no NAT that could forget a connection, so frequent probes would be wasted.
constexpr unsigned kLoopbackIdleS = 300;
// A connection counts as dead only after this many unanswered packets. Fewer may be ordinary packet
// loss.
constexpr unsigned kUnansweredLeast = 4;
// The largest TCP_KEEPCNT that Linux accepts, so that the kernel does not give up before
// SilenceWatch does.
constexpr uint32_t kKernelProbesMax = 127;

std::atomic<SilenceRule> silence_rule;

void set_tcp_option(int fd, int option, uint32_t value) {
  ::setsockopt(fd, IPPROTO_TCP, option, &value, sizeof(value));
}

// Logs at most one line per `limit_ms`, because all workers' connections tend to die together.
void log_silence(int fd, uint64_t now_ms, uint32_t limit_ms) {
  static std::atomic<uint64_t> quiet_until_ms;
  uint64_t until_ms = quiet_until_ms.load();
  if (now_ms < until_ms || !quiet_until_ms.compare_exchange_strong(until_ms, now_ms + limit_ms)) {
    return;
  }
  log_warning(
      "connection_silent",
      {{"addr", peer_text(fd)},
       {"limit_ms", limit_ms},
       {"reason", "nothing is acknowledged: a NAT has dropped it, or the machine is gone"}});
}

}  // namespace

Hearing hearing_of(int fd) {
  tcp_info info{};
  socklen_t size = sizeof(info);
  if (::getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &size) != 0) return {};
  if (info.tcpi_state != TCP_ESTABLISHED) return {};
  // The peer was last heard at its latest acknowledgement or its latest data, whichever is more
  // recent. Both are needed, because a segment that only carries data does not update
  // tcpi_last_ack_recv.
  return {std::min(info.tcpi_last_ack_recv, info.tcpi_last_data_recv), info.tcpi_last_data_sent,
          info.tcpi_probes, info.tcpi_retransmits, info.tcpi_rtt / 1000};
}

SilenceRule SilenceRule::of(const Settings& settings) {
  const uint32_t hold_ms = std::max(settings.hold.timeout_ms, kSilenceMsLeast);
  const bool outlasts_failover = settings.shards || settings.hold_suits_sentinels;
  return {outlasts_failover ? std::min(hold_ms, kFailoverSilenceMsMax) : hold_ms};
}

uint32_t SilenceRule::idle_s() const { return std::min(limit_ms / 2500, kProbeIdleSMax); }

bool SilenceRule::is_dead(const Hearing& hearing) const {
  // Retransmissions count only if the last one got no response. A live peer that is out of memory
  // responds to each one without accepting the data.
  const bool ignored = hearing.sent_ms >= step_ms() && hearing.sent_ms < hearing.heard_ms;
  const unsigned unanswered = std::max(hearing.probes, ignored ? hearing.retransmits : 0);
  const RoundTrip trip = RoundTrip::of(milliseconds(hearing.round_trip_ms));
  return unanswered >= kUnansweredLeast &&
         hearing.heard_ms >= trip.deadline(milliseconds(limit_ms - step_ms()), 2).ms;
}

void set_silence_rule(SilenceRule rule) { silence_rule.store(rule, std::memory_order_relaxed); }

void SilenceWatch::start(uv_loop_t* loop, Wire& wire) {
  if (!is_remote(local_address(wire.fd()))) return tune(wire.fd(), kLoopbackIdleS);
  const SilenceRule rule = silence_rule.load(std::memory_order_relaxed);
  tune(wire.fd(), rule.idle_s());
  set_tcp_option(wire.fd(), TCP_KEEPCNT, kKernelProbesMax);
  // This option turns off the exponential back-off for the first retransmissions, so that a lossy
  // link gets more attempts within the silence limit.
  set_tcp_option(wire.fd(), TCP_THIN_LINEAR_TIMEOUTS, 1);
  timer_.open(loop, [this, &wire] { look(wire); });
  timer_.start(uint64_t{rule.idle_s()} * 1000);
}

void SilenceWatch::look(Wire& wire) {
  const SilenceRule rule = silence_rule.load(std::memory_order_relaxed);
  const Hearing hearing = hearing_of(wire.fd());
  if (rule.is_dead(hearing)) {
    log_silence(wire.fd(), uv_now(wire.loop()), rule.limit_ms);
    return wire.give_up();
  }
  // If a probe is unanswered, set TCP_KEEPIDLE again, which makes the kernel send the next probe
  // immediately. By itself, the kernel would probe at most once a second.
  if (hearing.probes != 0) set_tcp_option(wire.fd(), TCP_KEEPIDLE, rule.idle_s());
  const uint32_t idle_ms = rule.idle_s() * 1000;
  timer_.start(idle_ms - std::min(idle_ms, hearing.heard_ms) + rule.step_ms());
}

}  // namespace azimuth
