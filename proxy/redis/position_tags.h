// Gives each batch of requests a position in the primary's history, by one ROLE behind it (I4).
//
// ROLE behind a write, on the same connection, names an offset at or beyond the write's end: Redis
// feeds its replication stream before it reads the next command (replication.c).
//
// Invariants: each tag that was asked has one ROLE in the queue, in the same order. A reply that
// leaves before its position is known is first recorded in its session's scope. Owned by one
// worker.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "proxy/base/scopes.h"
#include "proxy/redis/request_queue.h"

namespace azimuth {

// The requests that were queued between two ROLEs, and so share a position.
struct BatchTag {
  uint32_t batch = 0;        // its number; 0 while no client is part of it
  bool shown = false;        // replies to it have left, and the scopes know
  bool unannounced = false;  // replies to it are about to leave, and the scopes do not know
  bool wrote = false;        // one of those replies acknowledges a write
  uint64_t epoch = 0;        // in which ROLE was asked
  uint64_t asked_ms = 0;
  std::vector<ClientRef> clients;
  std::vector<ScopePart> parts;

  // Tells the scopes that this batch will never have a position.
  void lose();
};

class PositionTags {
 public:
  explicit PositionTags(RequestQueue& queue) : queue_(queue) {}

  // --- the batch that is being queued
  // Returns that batch, and makes a ROLE due for it.
  BatchTag& open() {
    due_ = true;
    return open_;
  }
  // The primary's answer covers all that the scope has shown by now, and a replica's only the
  // batch.
  void add_scope(const std::shared_ptr<Scope>& scope, bool at_primary);
  bool due() const { return due_; }
  // Ends the batch and queues its ROLE.
  void ask(uint64_t epoch, uint64_t now_ms, uint32_t now_us);
  // Ends the batch without a ROLE.
  BatchTag skip();
  // The ROLEs that are owed will be answered in `epoch`, whenever they were asked.
  void set_epoch(uint64_t epoch) {
    for (BatchTag& tag : asked_) tag.epoch = epoch;
  }

  // --- the batch that is being answered
  // A reply has been handed to a client's output. `wrote`: it acknowledges a write.
  void on_reply(bool wrote) {
    unannounced_ = true;
    wrote_ |= wrote;
  }
  // Must be called before such replies are written to a socket.
  void announce() {
    if (std::exchange(unannounced_, false) && (due_ || !asked_.empty())) show_oldest();
  }
  // The oldest ROLE is answered: returns its batch.
  std::optional<BatchTag> take();

  // The batches whose clients have seen replies that a failover may lose if no ROLE is answered.
  // A ROLE that a hand-over has `held_back` is no sign of that, because a hand-over loses nothing.
  std::vector<const BatchTag*> unplaced(bool held_back);
  // The connection is lost: no batch will get a position.
  void drop();

 private:
  void show_oldest();
  bool oldest_was_sent();

  RequestQueue& queue_;
  bool due_ = false;
  bool unannounced_ = false;
  bool wrote_ = false;
  BatchTag open_;
  std::deque<BatchTag> asked_;
};

}  // namespace azimuth
