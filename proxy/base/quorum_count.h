// How many replicas must hold a `quorum` write before it is acknowledged. This count is used only
// for writes that are confirmed with Redis's WAIT command. WAIT is needed for nodes of an older
// release, and where no user may run ROLE. All other writes use health/replication/safe_offset.h.
// The primary's control thread sets the count.
//
// WAIT returns how many replicas have acknowledged. Only replicas that count towards the quorum are
// included, because azimuth hides the other replicas' offsets from Redis
// (health/replication/ack_filter.h). The required count can change while a WAIT is in flight, so
// the control thread and the workers keep this order:
//
//   control   raises the count, and only then adds the voter or replica that requires it
//   worker    reads WAIT's reply, then reads the count, and passes the count on ahead of the reply
//
// A reply that is compared with the old count was therefore sent before the raise, and so was the
// write that it confirms. The control thread need not wait for workers or other nodes. If a raise
// is undone before a worker notices it, the worker still sees that `raises` changed, and uses
// `most`. On a link between nodes the count travels in a QUORUM frame ahead of the reply, and the
// client's node uses the largest count that has arrived since it sent the WAIT.
//
// A replica that is removed from the quorum can only have acknowledged writes from before its
// removal. So the leader removes the replica, then reads the primary's offset, and continues once
// the remaining replicas have reached that offset (Leadership::Machine::copies_are_there).
//
// Invariants: the count is stored before any message that relies on it leaves this node, before the
// lease of its epoch, and before the set of counted replicas. Only the control thread writes; any
// thread may read.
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
  // An atomic snapshot of the required count.
  struct Seen {
    std::uint32_t raises = 0;  // how often the count rose or an epoch began; 0: never set
    std::uint16_t most = 0;    // the highest count since the epoch began
    std::uint16_t now = 0;     // the current count

    friend bool operator==(const Seen&, const Seen&) = default;
    // Returns how many replicas the reply to a WAIT must report. `before` is the snapshot from the
    // time at which the WAIT was sent. The caller must also check the reply against the number in
    // the WAIT command itself.
    std::uint16_t since(const Seen& before) const { return raises != before.raises ? most : now; }
  };

  // Requires `replicas` acknowledgements in `epoch`, from the nodes listed in `counted`.
  void set(std::uint64_t epoch, std::size_t replicas, const std::vector<std::string>& counted) {
    set_count(epoch, replicas);
    if (counted_epoch_ == epoch && counted_ == counted) return;
    const std::lock_guard lock(mutex_);
    counted_epoch_ = epoch;
    counted_ = counted;
  }

  Seen seen() const {
    const std::uint64_t packed = packed_.load();
    return {static_cast<std::uint32_t>(packed >> 32U), static_cast<std::uint16_t>(packed >> 16U),
            static_cast<std::uint16_t>(packed)};
  }

  // Returns true if acknowledgements from the replica of `node` count right now. A worker calls
  // this for each acknowledgement that it forwards. All workers share one list of counted nodes, so
  // that a replica's removal takes effect at once. With a copy for each worker, an acknowledgement
  // could still be forwarded after the removal.
  bool counts(std::uint64_t epoch, std::string_view node) const {
    const std::lock_guard lock(mutex_);
    return epoch == counted_epoch_ &&
           std::find(counted_.begin(), counted_.end(), node) != counted_.end();
  }

 private:
  void set_count(std::uint64_t epoch, std::size_t replicas) {
    Seen next = seen();
    const auto now = static_cast<std::uint16_t>(std::min<std::size_t>(replicas, UINT16_MAX));
    const bool first = next.raises == 0 || epoch != epoch_;
    if (!first && now == next.now) return;
    if (first || now > next.now) ++next.raises;
    next.most = first ? std::max(now, next.now) : std::max(now, next.most);
    next.now = now;
    epoch_ = epoch;
    packed_.store(std::uint64_t{next.raises} << 32U | std::uint64_t{next.most} << 16U | next.now);
  }

  std::atomic<std::uint64_t> packed_{0};  // the fields of a Seen, packed into one word
  std::uint64_t epoch_ = 0;
  mutable std::mutex mutex_;  // guards the two members below
  std::uint64_t counted_epoch_ = 0;
  std::vector<std::string> counted_;
};

}  // namespace azimuth
