// Puts one ROLE in front of each batch of reads at a replica. Its answer proves whose history the
// replica followed when it read, and how much of it the replica had applied (I4).
//
// Invariant: each gate has one ROLE in the queue, in the same order. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <string_view>
#include <utility>

#include "proxy/redis/request_queue.h"
#include "session/role_reply.h"

namespace azimuth {

class ReadGates {
 public:
  explicit ReadGates(RequestQueue& queue) : queue_(queue) {}

  // Call this before a read is queued: its batch is only believed if the replica has applied
  // `offset`. With `any`, this read accepts every state; for `detached`, see ReadGate.
  void require(uint64_t offset, bool any, uint32_t now_us, bool detached = false) {
    if (!std::exchange(batch_open_, true)) {
      gates_.emplace_back();
      queue_.push(own_entry(Topic::kGate, now_us), {}, queue_.position_question(), false);
    }
    gates_.back().require(offset, any, detached);
  }
  // The queue is about to be sent, so later reads need a gate of their own.
  void end_batch() { batch_open_ = false; }
  bool batch_open() const { return batch_open_; }
  // Batches whose ROLE has not been answered.
  size_t owed() const { return gates_.size(); }

  // Judges the answer to the oldest ROLE. `epoch` is what identifies the present one to judge().
  GateVerdict check(std::string_view role, const auto& epoch) {
    if (gates_.empty()) return {};
    const GateVerdict verdict = judge(role, gates_.front(), epoch);
    gates_.pop_front();
    return verdict;
  }

  // Of the batches that are owed, only those that accept every state will be believed.
  void doubt() {
    for (ReadGate& each : gates_) each.require(each.any ? 0 : UINT64_MAX, true);
  }

  // None of the batches that are owed will be believed of a replica that has lost its link.
  void refuse_detached() {
    for (ReadGate& each : gates_) each.detached = false;
  }

  // The queue has been emptied, or is about to be.
  void clear() {
    gates_.clear();
    batch_open_ = false;
  }

 private:
  RequestQueue& queue_;
  std::deque<ReadGate> gates_;
  bool batch_open_ = false;
};

}  // namespace azimuth
