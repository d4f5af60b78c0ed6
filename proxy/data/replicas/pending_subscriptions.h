// Keeps a request from overtaking a SUBSCRIBE on another connection of its session (I4).
//
// Many libraries subscribe without awaiting the confirmation, and go on on another connection. With
// one Redis, both commands take the same way and keep their order. Here SUBSCRIBE may first need a
// connection of its own, and then crosses zones while a read is answered next door. So:
//
//   a `causal` or `strong` read   waits until the SUBSCRIBE is confirmed. The confirmation raises
//                                 the node's floor, so the read can stay at its replica.
//   a write or a transaction      waits until the SUBSCRIBE is sent, normally in the same turn.
//
// Invariant: a SUBSCRIBE delays others for a bounded time. Reads then go to the primary, as they do
// after a message without a position. Owned by one worker.
#pragma once

#include <cstdint>
#include <map>

#include "proxy/base/subscription_board.h"
#include "proxy/data/clients/parking.h"
#include "router/command_table.h"

namespace azimuth {

class PendingSubscriptions {
 public:
  using Step = SubscriptionBoard::Step;
  explicit PendingSubscriptions(Worker& worker);

  // Call when the client's SUBSCRIBE, PSUBSCRIBE or SSUBSCRIBE is taken. Returns its number for
  // pass(), or 0 if nobody is to wait for it.
  uint64_t add(Client& subscriber);
  // Call when a SUBSCRIBE has passed `step`. One that has failed counts as confirmed. Does nothing
  // for 0, or if the SUBSCRIBE's time is over.
  void pass(uint64_t number, Step step);

  // Call with each input of a client. Its requests wait only for what had arrived before it.
  void on_input(Client& client) const { client.subscriptions_seen = board_.latest(); }
  // Returns false, and makes the client wait (Wait::kSubscribe), if its command would overtake a
  // SUBSCRIBE. `row` is null for an unknown command.
  bool passed_or_wait(Client& client, const CommandRow* row) {
    return !board_.any() || look_or_wait(client, row);
  }
  // Lets the waiting clients look again. Call when another worker may have woken this one.
  void wake_all();

 private:
  bool look_or_wait(Client& client, const CommandRow* row);

  Worker& worker_;
  SubscriptionBoard& board_;
  std::map<uint64_t, SubscriptionBoard::Session> own_;  // this worker's part of the board
  WaitList waiting_;
};

}  // namespace azimuth
