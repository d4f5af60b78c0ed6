// Tracks the operations, such as switchovers, that were requested at this node and have not ended.
// One loop sends their requests, retries them and times them out. operations.cpp says when each
// kind of operation ends, and which kinds must not overlap.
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
  kScaling,  // adds or removes a member to match a Kubernetes StatefulSet's `replicas`
  kRestore,  // covers only the first step of a restore: reserving the local Redis for the backup
  kLeave,
  kTakeover,
};

struct OperationResult {
  enum class Kind : std::uint8_t {
    kDone,
    kRefused,
    kUnfinished,  // not done yet, but the cluster keeps working on the operation
    kUnknown,     // no final reply came, so the operation may have taken effect or not
  };
  Kind kind = Kind::kDone;
  std::string text = {};  // the reason for a failure, or the report that `azimuth leave` prints

  static OperationResult refused(std::string why) { return {Kind::kRefused, std::move(why)}; }
  bool done() const { return kind == Kind::kDone; }
};

// Which long-running operations are in progress at a node.
struct UnderWay {
  std::string node;
  bool takeover = false;    // the cluster still copies from an external Redis ([source])
  bool switchover = false;  // a switchover or an election is under way
  bool restore = false;
  bool leave = false;  // the node has agreed to `azimuth leave`
  bool dissolved = false;
};
// Returns why an operation of this kind must not begin now; empty if it may.
// Conflicts between switchovers and changes of members are left to the primary to detect.
std::string conflict_of(OperationKind kind, const UnderWay& under_way);

class Operations {
 public:
  using Answer = std::function<void(const OperationResult&)>;
  // Sends an operation's request once. Returns an empty string on success, or else the obstacle.
  // The reply must be passed to on_reply(), during this call or later.
  using Ask = std::function<std::string(const Wish&)>;

  // Starts an operation. If set, `retry_for` overrides how long a refused request is retried.
  void add(Instant now, OperationKind kind, Wish wish, Ask ask, Answer answer,
           std::optional<Duration> retry_for = {});
  // Sends the requests that are due.
  void ask_due(Instant now, const GroupView& view);
  void on_reply(Instant now, const WishResult& reply);
  // Ends the operations that are finished or have timed out, and calls their Answers.
  void on_view(Instant now, const GroupView& view);
  // Drops the operation without calling its Answer. A request that was sent may still take effect.
  void cancel(std::uint64_t id);
  // Ends all pending operations, with the result kUnknown and the text `why`.
  void end(const std::string& why);

  bool has(OperationKind kind) const;
  Instant next_wakeup() const;

 private:
  struct Pending {
    OperationKind kind;
    Wish wish;
    Ask ask;
    Answer answer;
    // When to send the next request. It is kNever if the operation only waits for the outcome.
    Instant ask_at;
    Instant retry_until;  // a refusal after this time ends the operation
    Instant deadline;
    // The number of requests without a reply, including the current one. If the number is above 1,
    // a primary may have carried out an earlier request and died before it replied.
    unsigned unanswered = 0;
    std::string obstacle = {};      // why the last request did not succeed
    std::string first_leader = {};  // the first primary seen, to detect a change of primary
    std::uint64_t epoch = 0;        // the cluster's epoch when the last request was sent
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

  std::list<Pending> pending_;  // not a vector, as callbacks may call add() while we iterate
};

}  // namespace azimuth
