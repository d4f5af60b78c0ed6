// Gives each batch of requests a position (a replication offset in the primary's history), by
// sending one ROLE after the batch (I4). At a replica, another ROLE goes in front of the batch.
//
// A ROLE that follows a write on the same connection returns an offset at or beyond the write's
// end: Redis feeds its replication stream before it reads the next command (replication.c).
//
// Invariants: each BatchTag that awaits its offset has one ROLE in the queue, in the same order. If
// a reply goes to a client before its offset is known, that is first recorded in the client's scope
// (the group of connections that share a read position). Owned by one worker.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "proxy/base/scopes.h"
#include "proxy/redis/request_queue.h"
#include "session/replication_info.h"

namespace azimuth {

// The requests that were queued between two ROLEs, and so share a position.
struct BatchTag {
  uint32_t batch = 0;        // its number; 0 while no client is part of it
  bool shown = false;        // clients have seen replies of this batch, and the scopes know that
  bool unannounced = false;  // replies are about to be sent, and the scopes do not know
  bool wrote = false;        // one of those replies acknowledges a write
  bool again = false;        // its ROLE also covers earlier batches that got no position
  uint64_t epoch = 0;        // the epoch in which ROLE was asked
  uint64_t asked_ms = 0;
  std::vector<ClientRef> clients;
  std::vector<ScopePart> parts;

  // Tells the scopes that this batch will never have a position.
  void lose() {
    for (ScopePart& part : parts) {
      if (unannounced) part.number = part.scope->show(part.number);
      if (part.number != 0) part.scope->lose(part.number);
    }
  }
};

class PositionTags {
 public:
  explicit PositionTags(RequestQueue& queue) : queue_(queue) {}

  // --- the batch that is being queued
  // Returns the batch that is being queued, and makes a ROLE due for it.
  BatchTag& open() {
    due_ = true;
    return open_;
  }
  // Adds a scope (connections that share a read position) to the open batch. The primary's offset
  // covers all replies that the scope has seen so far. A replica's offset covers only this batch.
  void add_scope(const std::shared_ptr<Scope>& scope, bool at_primary) {
    std::vector<ScopePart>& parts = open().parts;
    if (std::ranges::find(parts, scope, &ScopePart::scope) != parts.end()) return;
    parts.push_back({scope, at_primary ? scope->last() : 0});
  }
  bool due() const { return due_; }
  // Ends the batch and queues its ROLE.
  void ask(uint64_t epoch, uint64_t now_ms, uint32_t now_us) {
    open_.epoch = epoch;
    open_.asked_ms = now_ms;
    asked_.push_back(skip());
    queue_.push(own_entry(Topic::kTag, now_us), {}, queue_.position_question(), false);
  }
  // Ends the batch without a ROLE.
  BatchTag skip() {
    due_ = false;
    return std::exchange(open_, {});
  }
  // Assigns `epoch` to all batches whose ROLE is unanswered, even if it was queued in another
  // epoch.
  void set_epoch(uint64_t epoch) {
    for (BatchTag& tag : asked_) tag.epoch = epoch;
  }

  // --- the batch that is being answered
  // Call when a reply has been added to a client's output. `wrote` says that the reply acknowledges
  // a write.
  void on_reply(bool wrote) {
    unannounced_ = true;
    wrote_ |= wrote;
  }
  // Records the replies of on_reply() in their scopes. Call before the replies are written to a
  // socket.
  void announce() {
    if (std::exchange(unannounced_, false) && (due_ || !asked_.empty())) show_oldest();
  }
  // Call when the oldest ROLE is answered. Removes and returns that ROLE's batch.
  std::optional<BatchTag> take() {
    if (asked_.empty()) return std::nullopt;
    std::optional<BatchTag> tag = std::move(asked_.front());
    asked_.pop_front();
    tag->unannounced = std::exchange(unannounced_, false);
    tag->wrote |= std::exchange(wrote_, false);
    return tag;
  }

  // Returns the batches whose replies clients have seen, but whose offset is unknown. A failover
  // may have lost the data of those batches. Returns none if a planned change of primary has
  // `held_back` the oldest ROLE, because a planned change loses nothing.
  std::vector<const BatchTag*> unplaced(bool held_back) {
    announce();
    std::vector<const BatchTag*> found;
    for (const BatchTag& tag : asked_) {
      if (tag.shown && (!held_back || oldest_was_sent())) found.push_back(&tag);
    }
    return found;
  }
  // Call when the connection is lost. No pending batch will get a position.
  void drop() {
    announce();
    for (BatchTag& tag : asked_) tag.lose();
    skip().lose();
    asked_.clear();
    wrote_ = false;
  }

 private:
  void show_oldest() {
    BatchTag& batch = asked_.empty() ? open_ : asked_.front();
    batch.shown = true;
    for (ScopePart& part : batch.parts) part.number = part.scope->show(part.number);
  }
  bool oldest_was_sent() {
    const auto role = queue_.find(
        [](const Entry& entry, uint64_t) { return entry.topic == Topic::kTag || entry.tags; });
    return role.index != queue_.size() && role.place < queue_.sent();
  }

  RequestQueue& queue_;
  bool due_ = false;
  bool unannounced_ = false;
  bool wrote_ = false;
  BatchTag open_;
  std::deque<BatchTag> asked_;
};

// Puts one ROLE, called a gate, before each batch of reads at a replica. Its reply shows which
// primary the replica was following when it ran the reads, and up to which offset it had applied
// that primary's writes (I4).
//
// Invariant: each gate has one ROLE in the queue, in the same order.
class ReadGates {
 public:
  explicit ReadGates(RequestQueue& queue) : queue_(queue) {}

  // Call this before a read is queued: the batch's replies are accepted only if the replica has
  // applied `offset`. With `any`, this read accepts any state of the replica; for `detached`, see
  // ReadGate.
  void require(uint64_t offset, bool any, uint32_t now_us, bool detached = false) {
    if (!std::exchange(batch_open_, true)) {
      gates_.emplace_back();
      queue_.push(own_entry(Topic::kGate, now_us), {}, queue_.position_question(), false);
    }
    gates_.back().require(offset, any, detached);
  }
  // Call before the queue is sent. Later reads need a gate of their own.
  void end_batch() { batch_open_ = false; }
  bool batch_open() const { return batch_open_; }
  // Returns the number of batches whose ROLE has not been answered.
  size_t owed() const { return gates_.size(); }

  // Checks the reply to the oldest ROLE. judge() uses `epoch` to recognize the current primary.
  GateVerdict check(std::string_view role, const auto& epoch) {
    if (gates_.empty()) return {};
    const GateVerdict verdict = judge(role, gates_.front(), epoch);
    gates_.pop_front();
    return verdict;
  }

  // Makes check() reject the pending batches, except those that accept any state of the replica.
  void doubt() {
    for (ReadGate& each : gates_) each.require(each.any ? 0 : UINT64_MAX, true);
  }

  // Makes check() reject the pending batches if the replica has lost its link to the primary.
  void refuse_detached() {
    for (ReadGate& each : gates_) each.detached = false;
  }

  // Call when the queue has been emptied, or is about to be.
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
