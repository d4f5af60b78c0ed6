// How many replicas must hold a `quorum` write before it is acknowledged, for those who leave the
// counting to Redis: nodes of an older release, and users who may not ask ROLE (all others go by
// health/safe_offset.h). The primary's control thread sets the number.
//
// Redis answers WAIT with the number of replicas whose acknowledgements have reached it, counting
// only those that matter (a relay hides the others' offsets, health/ack_filter.h). That answer is
// judged by the number that is looked up after the answer was read:
//
//   control   raises the number, and only then adds the voter or replica that requires it
//   worker    reads an answer, looks the number up, and passes it on in front of the answer
//
// So an answer that was judged by the old number was given before the raise, and the write that it
// confirms was made before it, too. Nobody has to wait for workers or far nodes. If a raise was
// taken back before a worker noticed it, the worker finds `raises` changed and uses `most`. Across
// a link, the number travels as a frame in front of the answer (QUORUM), and the near node uses
// the largest number that has arrived since it asked.
//
// Before a replica stops counting, it can only have acknowledged what the primary had written by
// then. So whoever removes it asks for the primary's offset afterwards, and goes on once the
// others have reached that (Leadership::Machine::copies_are_there).
//
// Invariants: only the control thread writes it, before anything that it permits leaves this node
// and before the lease of its epoch; the number is written before the set of replicas that count.
// Any thread reads.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

namespace azimuth {

class QuorumCount {
 public:
  struct Seen {
    std::uint32_t raises = 0;  // 0: nothing has been said yet
    std::uint16_t most = 0;    // since the epoch began
    std::uint16_t now = 0;

    friend bool operator==(const Seen&, const Seen&) = default;
    // What judges an answer that was asked for when it was `before`, beside what was asked for.
    std::uint16_t since(const Seen& before) const { return raises != before.raises ? most : now; }
  };

  void set(std::uint64_t epoch, std::size_t replicas, const std::vector<std::string>& counted) {
    set_number(epoch, replicas);
    if (counted_in_ == epoch && counted_ == counted) return;
    const std::lock_guard lock(mutex_);
    counted_in_ = epoch;
    counted_ = counted;
  }

  Seen seen() const {
    const std::uint64_t word = word_.load();
    return {static_cast<std::uint32_t>(word >> 32U), static_cast<std::uint16_t>(word >> 16U),
            static_cast<std::uint16_t>(word)};
  }

  // Whether what that node's replica acknowledges counts, as of now. Looked up where it is passed
  // on, and not posted: a worker that lagged could let through what was acknowledged after the
  // offset had been asked for.
  bool counts(std::uint64_t epoch, std::string_view node) const {
    const std::lock_guard lock(mutex_);
    return epoch == counted_in_ &&
           std::find(counted_.begin(), counted_.end(), node) != counted_.end();
  }

 private:
  void set_number(std::uint64_t epoch, std::size_t replicas) {
    Seen next = seen();
    const auto now = static_cast<std::uint16_t>(std::min<std::size_t>(replicas, UINT16_MAX));
    const bool first = next.raises == 0 || epoch != epoch_;
    if (!first && now == next.now) return;
    if (first || now > next.now) ++next.raises;
    next.most = first ? std::max(now, next.now) : std::max(now, next.most);
    next.now = now;
    epoch_ = epoch;
    word_.store(std::uint64_t{next.raises} << 32U | std::uint64_t{next.most} << 16U | next.now);
  }

  std::atomic<std::uint64_t> word_{0};
  std::uint64_t epoch_ = 0;
  mutable std::mutex mutex_;
  std::uint64_t counted_in_ = 0;  // an epoch
  std::vector<std::string> counted_;
};

}  // namespace azimuth
