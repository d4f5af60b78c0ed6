#include "proxy/peer/link_packing.h"

#include <time.h>

#include <numeric>

#include "proxy/base/clock.h"
#include "proxy/peer/links.h"
#include "proxy/peer/relay_sync.h"

namespace azimuth {
namespace {

// Frames that keep an idle link alive are no use of it.
constexpr std::size_t kHeartbeatBytesMax = 64;

constexpr std::size_t kTimedBytesLeast = 4 * kKiB;
constexpr unsigned kSmallCallsPerTimed = 17;  // a prime, so that it follows no pattern of traffic

std::uint64_t thread_cpu_ns() {
  timespec now{};
  ::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
  return static_cast<std::uint64_t>(now.tv_sec) * 1'000'000'000 +
         static_cast<std::uint64_t>(now.tv_nsec);
}

int level_first(const LinkSettings& own) {
  return static_cast<int>(own.compression == Compression::kAuto ? own.level_min : own.level_max);
}

std::optional<PackChoice> choice_for(const LinkSettings& own, bool same_region, PackWork& work) {
  const bool light = own.compression == Compression::kAuto && same_region && own.light_in_region;
  return light ? std::optional(PackChoice(work.budget)) : std::nullopt;
}

std::uint32_t delay_ms_for(const LinkSettings& own, bool same_region) {
  return same_region ? own.delay_in_region_ms : own.delay_ms;
}

}  // namespace

void ZstdTimer::start(std::size_t bytes) {
  // The first call also allocates zstd's memory, so it stands for no other.
  if (bytes >= kTimedBytesLeast || began_ns_ == 0) {
    weight_ = 1;
  } else {
    weight_ = ++small_calls_ % kSmallCallsPerTimed == 0 ? kSmallCallsPerTimed : 0;
  }
  if (weight_ != 0) began_ns_ = thread_cpu_ns();
}

std::uint64_t ZstdTimer::stop() const {
  return weight_ == 0 ? 0 : (thread_cpu_ns() - began_ns_) * weight_;
}

// --- sending -----------------------------------------------------------------------------------

LinkPacking::LinkPacking(const LinkSettings& own, bool made_here, bool same_region, PackWork& work,
                         PeerTraffic& traffic, std::uint64_t now_ms)
    : work_(work),
      traffic_(traffic),
      adapts_(own.compression == Compression::kAuto),
      choice_(choice_for(own, same_region, work)),
      level_(level_first(own), static_cast<int>(own.level_max), choice_.has_value()),
      packer_({.level = level_.level(), .long_distance = level_.long_distance()}, adapts_),
      // Replication flows out of the side that did not make the link.
      delay_(made_here ? 0 : delay_ms_for(own, same_region)),
      share_(work.memory),
      work_ns_seen_(work.zstd_ns),
      used_ms_(now_ms) {
  traffic_.packed.add(1);
  traffic_.level.set(level_.level());
}

LinkPacking::~LinkPacking() {
  set_starved(false);
  traffic_.packed.add(-1);
}

void LinkPacking::set_starved(bool starved) {
  if (std::exchange(starved_, starved) == starved) return;
  traffic_.packed.add(starved ? -1 : 1);
  traffic_.starved.add(starved ? 1 : -1);
}

void LinkPacking::set_blocked(bool blocked) {
  if (!choice_) return;
  blocked ? choice_->on_blocked(monotonic_ns()) : choice_->on_unblocked(monotonic_ns());
}

void LinkPacking::note(StreamKind kind, std::uint64_t now_ms, std::string_view plain,
                       std::size_t taken) {
  if (kind != StreamKind::kTunnel || !delay_.delays()) return;
  delay_.note(now_ms, taken);
  // What is as long as a batch does not wait in any case.
  if (urgent_ || taken >= kPackBatchBytes) return;
  urgent_ = asks_for_ack(plain.substr(plain.size() - taken));
}

bool LinkPacking::holds_back(std::uint64_t now_ms, const KindBytes& turn, std::size_t bytes,
                             bool nothing_before, std::uint64_t commands_ms) {
  constexpr auto kTunnels = static_cast<std::size_t>(LinkKind::kTunnels);
  const std::size_t all = std::accumulate(turn.begin(), turn.end(), std::size_t{0});
  const bool may_wait =
      delay_.delays() && !urgent_ && all != 0 && turn[kTunnels] == all && nothing_before;
  if (may_wait && delay_.wait(now_ms, bytes, commands_ms)) return true;
  delay_.sent();
  urgent_ = false;
  return false;
}

// Whether there is memory, and how wide a window it is enough for.
bool LinkPacking::take_memory() {
  const bool wide = purpose_ == PackFor::kReplication;
  const std::size_t wanted = wide ? kPackerTunnelBytes : kPackerBytes;
  if (share_.bytes() >= wanted) return true;
  PackShape shape = packer_.shape();
  if (share_.grow(wanted, purpose_)) {
    shape.window_log = wide ? kPackTunnelWindowLog : kPackWindowLog;
  } else if (share_.bytes() == 0 && wide && share_.grow(kPackerBytes, purpose_)) {
    shape.window_log = kPackWindowLog;
  }
  packer_.reshape(shape);
  return share_.bytes() != 0;
}

void LinkPacking::pack(std::uint64_t now_ms, std::string_view plain, std::string& out) {
  if (plain.size() > kHeartbeatBytesMax) used_ms_ = now_ms;
  if (!packer_.wants(plain.size())) return packer_.pass(plain, out);
  set_starved(!take_memory());
  if (starved_) {
    traffic_.passed.add(plain.size());
    return packer_.pass(plain, out);
  }
  // Decisions go by elapsed time: a worker that gets little of a processor has little to spare.
  const std::uint64_t began_ns = monotonic_ns();
  if (choice_ && (plain.size() <= kHeartbeatBytesMax || !choice_->packs(began_ns, plain.size()))) {
    return packer_.pass(plain, out);
  }
  const std::uint64_t skipped = packer_.skipped();
  const std::size_t out_before = out.size();
  timer_.start(plain.size());
  packer_.pack(plain, out);
  const std::uint64_t took_ns = monotonic_ns() - began_ns;
  traffic_.out.zstd_ns.add(timer_.stop());
  if (choice_) choice_->on_packed(began_ns, took_ns, plain.size(), out.size() - out_before);
  load_.own_ns += took_ns;
  load_.plain_bytes += plain.size();
  load_.packed_bytes += out.size() - out_before;
  work_.zstd_ns += took_ns;
  traffic_.skipped.add(packer_.skipped() - skipped);
}

void LinkPacking::on_tick(std::uint64_t now_ms, bool stuck, std::string& out) {
  PackLoad load = std::exchange(load_, {});
  load.worker_ns = work_.zstd_ns - std::exchange(work_ns_seen_, work_.zstd_ns);
  load.stuck = stuck;
  if (adapts_ && level_.on_tick(now_ms, load)) {
    packer_.reshape({level_.level(), packer_.shape().window_log, level_.long_distance()});
    traffic_.level.set(level_.level());
  }
  const bool idle = now_ms - used_ms_ >= kPackIdleMsMax;
  const bool gives_way = purpose_ == PackFor::kAnything && work_.memory.tight();
  if (idle) set_starved(false);
  if (share_.bytes() == 0 || !(idle || gives_way)) return;
  packer_.rest(out);
  share_.hold(0);
}

// --- reading -----------------------------------------------------------------------------------

LinkUnpacking::LinkUnpacking(PackWork& work, PeerTraffic& traffic)
    : traffic_(traffic), promise_(work.promised), share_(work.memory) {
  promise_.hold(kUnpackerBytes);  // it was offered
}

void LinkUnpacking::carry_replication() {
  unpacker_.set_window(kPackTunnelWindowLog);
  promise_.hold(kUnpackerTunnelBytes);
}

void LinkUnpacking::give(std::string_view wire) {
  // Frames that are much alike shrink to little, by themselves to hardly less than this.
  by_wire_ = kPackUnpaidRatioMax * static_cast<std::int64_t>(wire.size());
  given_ = true;
  given_bytes_ = wire.size();
  unpacker_.give(wire);
}

// (The read in which a stream begins is not measured.)
std::size_t LinkUnpacking::read(char* to, std::size_t size) {
  const bool measured = unpacker_.awake();
  if (measured) timer_.start(given_bytes_);
  const std::size_t got = unpacker_.read(to, size);
  if (measured) traffic_.in.zstd_ns.add(timer_.stop());
  share_.hold(unpacker_.awake() ? promise_.bytes() : 0);
  return got;
}

bool LinkUnpacking::cover(std::size_t unpaid) {
  const std::int64_t covered = std::min(static_cast<std::int64_t>(unpaid), by_wire_);
  by_wire_ -= covered;
  unpaid_left_ -= static_cast<std::int64_t>(unpaid) - covered;
  return unpaid_left_ >= 0;
}

// What was allowed for streams that this side has closed is forgotten little by little: what was on
// its way has come by then. A line that stands still has brought none of it.
void LinkUnpacking::on_tick() {
  if (!std::exchange(given_, false)) return;
  const std::int64_t above = std::max(unpaid_left_ - kPackUnpaidBytesMax, std::int64_t{0});
  unpaid_left_ = kPackUnpaidBytesMax + above - above / 128;
}

void LinkUnpacking::let_go() {
  share_.hold(0);
  promise_.hold(0);
}

}  // namespace azimuth
