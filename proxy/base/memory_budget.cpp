#include "proxy/base/memory_budget.h"

#include <algorithm>
#include <chrono>
#include <thread>
#include <utility>

#include "conf/limits.h"

namespace azimuth {
namespace {

// A client that holds at most this much is never disconnected. The value leaves room for an idle
// subscriber, which holds about half as much.
constexpr uint64_t kSmallClientBytes = 8 * kKiB;
// The kernel's memory for an empty TCP socket, its descriptor and its epoll entry.
constexpr uint64_t kEmptySocketBytes = 4 * kKiB;
constexpr uint64_t kCountsPerLimit = 16;
constexpr int kWaitForWorkersMsMax = 100;
constexpr uint64_t kReturnMemoryAfterMs = 1000;

using Holder = MemoryBoard::Holder;

// Clients and their sockets may use 60 % of the memory. The other 40 % is for the program itself,
// and for replies from Redis that azimuth has not read yet.
uint64_t limit_with_kernel(const MemoryBudget::Limits& limits) {
  return limits.memory_bytes / 5 * 3;
}

// Checks the total memory of the clients above kSmallClientBytes against one limit, and chooses
// which of them to disconnect. `with_kernel` says whether the kernel's socket buffers count towards
// that limit.
class LargeHolders {
 public:
  // `total` is the memory of all clients in bytes, including those below kSmallClientBytes.
  LargeHolders(const MemoryBoard& board, uint64_t total, uint64_t limit, bool with_kernel)
      : limit_(limit), with_kernel_(with_kernel) {
    for (const MemoryBoard::Count& count : board.counts) {
      for (const Holder& each : count.holders) {
        if (size(each) <= kSmallClientBytes) continue;
        all_.push_back(&each);
        bytes_ += size(each);
      }
    }
    room_ = std::max(limit - std::min(limit, total - bytes_), limit / 8);
    // Clients that make progress get extra room, because their socket buffers drain on their own.
    moving_room_ = with_kernel ? room_ + room_ / 6 : room_;
  }

  bool above() const { return bytes_ > room_; }
  bool far_above() const { return bytes_ > room_ + limit_ / 8; }
  // Returns true if clients should be slowed down. The threshold is lower when socket buffers
  // count, because they keep filling after the slowdown.
  bool tight() const { return bytes_ > room_ / 4 * (with_kernel_ ? 2 : 3); }

  // Returns the clients to disconnect, largest first, so that the remaining clients fit the limit.
  // For this ranking, a quarter of the limit is added to each stalled client's size. Many stalled
  // clients are thus disconnected before one active client with a large value.
  std::vector<Holder> leavers() {
    if (!above()) return {};
    const auto rank = [&](const Holder* of) { return size(*of) + (of->stalled ? limit_ / 4 : 0); };
    std::stable_sort(all_.begin(), all_.end(),
                     [&](const Holder* a, const Holder* b) { return rank(a) > rank(b); });
    std::vector<Holder> leaving;
    uint64_t left = bytes_;
    for (const Holder* const each : all_) {
      if (left <= (each->stalled ? room_ : moving_room_)) continue;
      leaving.push_back(*each);
      left -= size(*each);
    }
    return leaving;
  }

 private:
  uint64_t size(const Holder& of) const { return of.bytes + (with_kernel_ ? of.socket_bytes : 0); }

  uint64_t limit_;
  bool with_kernel_;
  std::vector<const Holder*> all_;
  uint64_t bytes_ = 0, room_ = 0, moving_room_ = 0;
};

}  // namespace

// A socket that was empty and has had no traffic since need not be measured again.
bool MemoryBudget::measures(const ClientMemory& use) const {
  if (!measures_ || use.client >= seen_.size()) return measures_;
  const Seen& seen = seen_[use.client];
  return !seen.measured || seen.traffic != use.traffic || seen.socket_bytes != 0;
}

void MemoryBudget::add(const ClientMemory& use) {
  count_.bytes += use.bytes;
  count_.sockets += use.sockets;
  if (use.client >= seen_.size()) seen_.resize(use.client + 1);
  Seen& seen = seen_[use.client];
  const auto now_ms = static_cast<uint32_t>(now_ms_);
  if (std::exchange(seen.traffic, use.traffic) != use.traffic) {
    seen.moved_ms = now_ms;
    seen.measured = false;
  }
  if (measures_) {
    seen.socket_bytes = static_cast<uint32_t>(use.socket_bytes);
    seen.measured = true;
  }
  count_.socket_bytes += seen.socket_bytes;
  if (use.bytes + seen.socket_bytes <= kSmallClientBytes) return;
  const bool stalled =
      (use.unfinished || seen.socket_bytes != 0) && now_ms - seen.moved_ms >= kStandsStillMs;
  count_.holders.push_back({use.bytes, seen.socket_bytes, use.client, worker_, stalled});
}

MemoryBudget::Verdict MemoryBudget::count(Holders& holders, const Limits& limits, bool measures) {
  measures_ = measures;
  if (measures) {
    measured_at_ = passed_;
    measured_ms_ = now_ms_;
  }
  count_ = {};
  holders.count_memory();

  Verdict verdict;
  const std::lock_guard<std::mutex> lock(board_.mutex);
  board_.counts.resize(limits.workers);
  board_.counts[worker_] = count_;
  for (const MemoryBoard::Count& each : board_.counts) {
    verdict.bytes += each.bytes;
    verdict.kernel_bytes += each.socket_bytes + each.sockets * kEmptySocketBytes;
  }
  LargeHolders own(board_, verdict.bytes, limits.buffered_bytes, false);
  LargeHolders both(board_, verdict.bytes + verdict.kernel_bytes, limit_with_kernel(limits), true);
  verdict.leavers = own.above() ? own.leavers() : both.leavers();
  verdict.tight = own.tight() || both.tight();
  verdict.above_with_kernel = both.above();
  verdict.far_above = own.far_above() || both.far_above();
  for (const Holder& each : verdict.leavers) {
    if (each.worker != worker_ && !std::exchange(board_.counts[each.worker].asked, true)) {
      verdict.to_ask.push_back(each.worker);
    }
  }
  return verdict;
}

void MemoryBudget::enforce(Holders& holders, const Limits& limits, uint64_t now_ms) {
  now_ms_ = now_ms;
  const uint64_t parts = kCountsPerLimit * limits.workers;
  const uint64_t kernel_step = limit_with_kernel(limits) / parts;
  // Socket buffers are measured only after every `kernel_step` bytes of traffic, because measuring
  // takes a system call for each busy client. However, the buffers drain without azimuth noticing.
  // So a result above `kernel_step` bytes is also refreshed after kStandsStillMs.
  bool measures = passed_ - measured_at_ >= kernel_step ||
                  (count_.socket_bytes > kernel_step && now_ms - measured_ms_ >= kStandsStillMs);
  Verdict verdict;
  // The first round only flushes output, and disconnects nobody. The memory that it counts may
  // include replies that the sockets would take at once.
  for (int round = 0, waited_ms = 0;; ++round) {
    verdict = count(holders, limits, measures);
    for (const unsigned worker : verdict.to_ask) holders.ask_to_count(worker);
    if (verdict.leavers.empty()) break;
    measures = verdict.above_with_kernel;
    bool has_part = false;
    for (const Holder& each : verdict.leavers) {
      if (each.worker != worker_) continue;
      has_part = true;
      if (round != 0) holders.disconnect_holder(each.client, each.bytes + each.socket_bytes);
    }
    holders.release_memory();
    if (has_part) continue;
    if (!verdict.far_above || waited_ms++ == kWaitForWorkersMsMax) break;
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
  }
  tight_ = verdict.tight;
  due_at_ = std::min(passed_ + limits.buffered_bytes / parts, measured_at_ + kernel_step);
  return_memory(verdict, limits);
}

// Returns free memory to the system. A worker cannot reuse memory that another has freed, so the
// heaps could otherwise add up to several times the limit. Below the limit, free memory is kept for
// a moment, because another pipeline may follow.
void MemoryBudget::return_memory(const Verdict& verdict, const Limits& limits) {
  if (!board_.trim_heap) return;
  if (count_.bytes + kFreeMemoryKeptBytes / limits.workers >= peak_bytes_) peak_ms_ = now_ms_;
  peak_bytes_ = std::max(peak_bytes_, count_.bytes);
  if (now_ms_ - peak_ms_ >= kReturnMemoryAfterMs) {
    peak_bytes_ = count_.bytes;
    return board_.trim_heap(0);
  }
  const uint64_t kernel_limit = limit_with_kernel(limits);
  const uint64_t most =
      std::min(limits.buffered_bytes, kernel_limit - std::min(kernel_limit, verdict.kernel_bytes));
  if (verdict.bytes > most / kCountsPerLimit) board_.trim_heap(std::max<uint64_t>(most, 1));
}

}  // namespace azimuth
