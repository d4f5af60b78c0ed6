#include "proxy/base/memory_budget.h"

#include <algorithm>
#include <chrono>
#include <thread>
#include <utility>

#include "conf/limits.h"

namespace azimuth {
namespace {

// A client that holds no more is never disconnected. An idle subscriber holds about half of it.
constexpr uint64_t kSmallClientBytes = 8 * kKiB;
// What the kernel needs for a TCP socket, its descriptor and its place in epoll.
constexpr uint64_t kEmptySocketBytes = 4 * kKiB;
constexpr uint64_t kCountsPerLimit = 16;
constexpr int kWaitForWorkersMsMax = 100;
constexpr uint64_t kReturnMemoryAfterMs = 1000;

using Holder = MemoryBoard::Holder;

// The rest is for the program itself, and for what Redis has sent and azimuth has not read yet.
uint64_t limit_with_kernel(const MemoryBudget::Limits& limits) {
  return limits.memory_bytes / 5 * 3;
}

// The holders that must go so that `total` fits `limit`. A stalled client counts as a quarter of
// the limit larger, so that a crowd of them goes before one that is busy with a large value.
std::vector<Holder> largest_holders(const MemoryBoard& board, uint64_t total, uint64_t limit,
                                    bool with_kernel) {
  const auto size = [&](const Holder& of) {
    return of.bytes + (with_kernel ? of.socket_bytes : 0);
  };
  const auto rank = [&](const Holder& of) { return size(of) + (of.stalled ? limit / 4 : 0); };
  std::vector<Holder> all;
  for (const MemoryBoard::Count& count : board.counts) {
    for (const Holder& each : count.holders) {
      if (size(each) > kSmallClientBytes) all.push_back(each);
    }
  }
  std::stable_sort(all.begin(), all.end(),
                   [&](const Holder& a, const Holder& b) { return rank(a) > rank(b); });
  size_t leaving = 0;
  for (; leaving < all.size() && total > limit; ++leaving) total -= size(all[leaving]);
  all.resize(leaving);
  return all;
}

}  // namespace

void MemoryBudget::add(const ClientMemory& use) {
  count_.bytes += use.bytes;
  count_.sockets += use.sockets;
  if (use.client >= seen_.size()) {
    if (use.bytes + use.socket_bytes <= kSmallClientBytes) return;
    seen_.resize(use.client + 1);
  }
  Seen& seen = seen_[use.client];
  const auto now_ms = static_cast<uint32_t>(now_ms_);
  if (std::exchange(seen.traffic, use.traffic) != use.traffic) seen.moved_ms = now_ms;
  if (measures_) seen.socket_bytes = static_cast<uint32_t>(use.socket_bytes);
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
  holders.count_memory(measures);

  Verdict verdict;
  const std::lock_guard<std::mutex> lock(board_.mutex);
  board_.counts.resize(limits.workers);
  board_.counts[worker_] = count_;
  for (const MemoryBoard::Count& each : board_.counts) {
    verdict.bytes += each.bytes;
    verdict.kernel_bytes += each.socket_bytes + each.sockets * kEmptySocketBytes;
  }
  const uint64_t both = verdict.bytes + verdict.kernel_bytes;
  if (verdict.bytes > limits.buffered_bytes) {
    verdict.leavers = largest_holders(board_, verdict.bytes, limits.buffered_bytes, false);
  }
  if (verdict.leavers.empty() && both > limit_with_kernel(limits)) {
    verdict.leavers = largest_holders(board_, both, limit_with_kernel(limits), true);
  }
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
  const uint64_t kernel_limit = limit_with_kernel(limits), kernel_step = kernel_limit / parts;
  // Measuring takes a system call for each client. Sockets also empty without azimuth's doing.
  bool measures = passed_ - measured_at_ >= kernel_step ||
                  (count_.socket_bytes > kernel_step && now_ms - measured_ms_ >= kStandsStillMs);
  Verdict verdict;
  // Nobody goes on the first count, which may include replies that only have to be sent.
  for (int round = 0, waited_ms = 0;; ++round) {
    verdict = count(holders, limits, measures);
    for (const unsigned worker : verdict.to_ask) holders.ask_to_count(worker);
    if (verdict.leavers.empty()) break;
    const uint64_t both = verdict.bytes + verdict.kernel_bytes;
    measures = both > kernel_limit;
    bool has_part = false;
    for (const Holder& each : verdict.leavers) {
      if (each.worker != worker_) continue;
      has_part = true;
      if (round != 0) holders.disconnect_holder(each.client, each.bytes + each.socket_bytes);
    }
    holders.release_memory();
    if (has_part) continue;
    const bool far_above =
        verdict.bytes / 9 * 8 > limits.buffered_bytes || both / 9 * 8 > kernel_limit;
    if (!far_above || waited_ms++ == kWaitForWorkersMsMax) break;
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
  }
  tight_ = verdict.bytes > limits.buffered_bytes / 4 * 3;
  due_at_ = std::min(passed_ + limits.buffered_bytes / parts, measured_at_ + kernel_step);
  return_memory(verdict, limits);
}

// What one worker has freed is of no use to another, so the heaps could add up to several limits.
// Below the limit, memory is kept for a moment, since the next pipeline may follow.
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
