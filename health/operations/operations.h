// The unfinished operations that were requested at this node. One loop sends their requests,
// retries them and times them out. operations.cpp says when each kind of operation ends, and which
// kinds must not overlap.
//
// Invariants: each operation is answered once, unless it is cancelled. At most kWishesMax
// operations of one kind are pending. Pure; owned by the control thread.
#pragma once

#include <cstdint>
#include <functional>
#include <list>
#include <optional>
#include <string>

#include "conf/instant.h"
#include "health/leadership/leadership.h"

namespace azimuth {

enum class OperationKind : std::uint8_t {
  kSwitchOver,
  kForce,
  kMemberChange,
  kRegionMove,
  kScaling,  // a change of members that a StatefulSet calls for
  kRestore,  // only the first step, which reserves the local Redis
  kLeave,
  kTakeover,
};

struct OperationResult {
  enum class Kind : std::uint8_t {
    kDone,
    kRefused,
    kUnfinished,  // the cluster is still working towards the goal
    kUnknown,     // no final reply came, so the operation may have taken effect or not
  };
  Kind kind = Kind::kDone;
  std::string text = {};  // for people: why it failed, or the report of a finished `azimuth leave`

  static OperationResult refused(std::string why) { return {Kind::kRefused, std::move(why)}; }
  bool done() const { return kind == Kind::kDone; }
};

// The procedures that a node is in the middle of.
struct UnderWay {
  std::string node;
  bool takeover = false;    // a takeover is due: the external source is still the primary
  bool switchover = false;  // a switchover or an election is under way
  bool restore = false;
  bool leave = false;  // the node has pledged to leave
  bool dissolved = false;
};
// Why an operation of this kind must not begin now; empty if it may. Two overlapping hand-overs or
// changes of members are not detected here. Only the primary knows of both, so its Leadership
// refuses the second.
std::string conflict_of(OperationKind kind, const UnderWay& under_way);

class Operations {
 public:
  using Answer = std::function<void(const OperationResult&)>;
  // Sends the request once. Returns why that is impossible now, or else an empty string. Replies go
  // to on_reply() under the wish's id, during this call or later.
  using Ask = std::function<std::string(const Wish&)>;

  // `retry_for` overrides how long this kind of operation is retried after a refusal.
  void add(Instant now, OperationKind kind, Wish wish, Ask ask, Answer answer,
           std::optional<Duration> retry_for = {});
  // Sends the requests that are due.
  void ask_due(Instant now, const GroupView& view);
  void on_reply(Instant now, const WishResult& reply);
  // Answers the operations that have ended. A reply, `view` or a deadline can end an operation.
  void on_view(Instant now, const GroupView& view);
  // Stops asking, and gives no answer. A request that was sent already may still take effect.
  void cancel(std::uint64_t id);
  // Answers all operations with kUnknown.
  void end(const std::string& why);

  bool has(OperationKind kind) const;
  Instant next_wakeup() const;

 private:
  struct Pending {
    OperationKind kind;
    Wish wish;
    Ask ask;
    Answer answer;
    // When to send the next request. kNever while awaiting a reply, if requests are not repeated.
    Instant ask_at;
    Instant retry_until;  // after this time, an obstacle ends the operation
    Instant deadline;
    // Requests in a row without a reply. If there are two or more, a primary may have carried out
    // an earlier request and died before it replied.
    unsigned unanswered = 0;
    std::string obstacle = {};      // why the last request did not succeed
    std::string first_leader = {};  // the first primary that was seen after add()
    std::uint64_t epoch = 0;        // the view's epoch at the last request
    std::optional<OperationResult> result = {};

    bool is_asked() const { return ask_at == kNever; }
    bool has_other_leader(const GroupView& view) const;
    void put_off(Instant now, const std::string& why);
    void give_up(const std::string& why);
    void on_reply(Instant now, const WishResult& reply);
    void on_member_reply(Instant now, const WishResult& reply);
    void on_view(Instant now, const GroupView& view);
    void time_out(const GroupView& view);
  };

  std::list<Pending> pending_;  // a list, because an Ask or an Answer may add an operation
};

}  // namespace azimuth
