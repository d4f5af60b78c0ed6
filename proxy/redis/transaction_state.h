// The one owner of a client's MULTI and WATCH on its own connection (data/transactions.md).
//
// Requests behind MULTI must not wait for its reply, so there are two views. The confirmed one
// moves when Redis accepts a command. The expected one is what the confirmed one will be if Redis
// accepts all unanswered commands too. Both move by the same table:
//
//   command          transaction   watch
//   MULTI            open          same
//   WATCH            same          held, unless it is lost
//   UNWATCH          same          none
//   EXEC, DISCARD    none          none
//
// Invariant (I7): no EXEC is sent for a transaction or a watch that was lost with its connection,
// unless an unanswered UNWATCH gives that watch up. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "proxy/redis/salvage.h"

namespace azimuth {

class TransactionState {
 public:
  // --- what the client's next request meets
  bool open() const { return expected_.multi != Held::kNo; }
  bool watching() const { return expected_.watch != Held::kNo; }
  bool active() const { return open() || watching(); }
  // How many commands the open transaction has, and whether one of them may write.
  uint32_t queued() const { return queued_; }
  bool writes() const { return writes_; }
  // Returns the topic of this command if it is sent now: kNone if it changes nothing, and that of a
  // DISCARD (Entry::abort_exec) for an EXEC that must not run.
  Topic topic_of(Handling command) const;
  // Whether this command must wait for all earlier replies. Inside a transaction it changes
  // nothing, but it would if Redis refused the MULTI.
  bool must_wait(Handling command) const { return open() && topic_of(command) == Topic::kNone; }

  // --- what Redis may have at this moment
  // Whether an EXEC, DISCARD or UNWATCH is unanswered.
  bool ending() const { return endings_ != 0; }
  // Whether none of those is unanswered, and no WATCH.
  bool settled() const { return endings_ == 0 && watches_ == 0; }
  // True from when WATCH is sent until the command that ends it is accepted, or the watch is lost.
  bool watched() const { return watches_ != 0 || confirmed_.watch == Held::kYes; }
  // Whether a request that Redis has refused for now can be sent again without harm to this state.
  bool allows_retry(const Entry& refused, const TransactionLog& log) const;

  // --- events
  // Call once for each command that has a topic_of(), and not again when it is resent.
  void on_sent(Handling command);
  void on_queued() { ++queued_; }
  void on_queued_write() { writes_ = true; }
  // Call for each reply, also for azimuth's own errors. Aborts if on_sent() was left out.
  void on_reply(const Entry& entry, bool error);
  // Call as soon as Redis has refused the MULTI of the open transaction.
  void on_not_opened() { expected_.multi = Held::kNo; }
  // Call when the client has had all its replies.
  void on_drained() { expected_ = confirmed_; }
  // Call when the unanswered commands will never be answered.
  void write_off();
  // Call when the socket has ended, after the last of its replies.
  void on_lost();

  // What a new connection gets after on_lost().
  struct Recovery {
    std::vector<Salvaged> requests;
    uint32_t replayed = 0;  // how many of them the client has had replies to already
  };
  // Decides how the client goes on, or returns nothing if it must be disconnected. `begun` is from
  // TransactionLog::take(). `unanswered` is from salvage(), without the errors at its front, which
  // the client must get first. A client that `hears_errors` stays even if its transaction is lost.
  std::optional<Recovery> recover(ClientRef client, std::span<const Reply> begun,
                                  std::vector<Salvaged> unanswered, bool hears_errors);

 private:
  // kLost: the client relies on it, but Redis no longer has it.
  enum class Held : uint8_t { kNo, kYes, kLost };
  enum class Change : uint8_t { kNone, kOpen, kWatch, kLostWatch, kUnwatch, kEnd };
  struct View {
    Held multi : 2 = Held::kNo;
    Held watch : 2 = Held::kNo;

    void apply(Change change);
  };

  static Change change_of(const Entry& entry);
  bool begins_inside(std::span<const Salvaged> requests) const;
  void expect(std::span<Salvaged> requests);

  // The two counts are of unanswered commands, so kUpstreamInflightMax bounds them.
  uint32_t endings_ : 24 = 0;
  View expected_;
  uint32_t watches_ : 24 = 0;
  View confirmed_;
  uint32_t queued_ : 31 = 0;
  bool writes_ : 1 = false;
};
static_assert(sizeof(TransactionState) == 12, "every idle client has one");

// Whether this request is part of a transaction and cannot be resent. The rest of the transaction
// must then not run, because it would lack one of its commands or its WATCH.
inline bool is_gap(const Salvaged& request) { return request.lost && request.entry.bound; }

}  // namespace azimuth
