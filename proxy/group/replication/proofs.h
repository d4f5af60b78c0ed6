// Keeps a member's proof of freshness (session/freshness.h) standing while nobody reads, so that a
// first read need not go to the primary for one.
//
//   member --AskOffset--> leader --ROLE--> its Redis
//   member <--HasOffset-- leader           and on to the member's workers
//
// Invariants: an offset is given only if Redis was asked for it after the question had come, and
// the lease still holds when Redis has answered. One ROLE serves all who have asked since the last.
// Sidecars do not ask here, but at the member that they read (proxy/data/replicas.md). Owned by the
// control thread.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "conf/instant.h"
#include "conf/position.h"
#include "health/leadership/leadership.h"
#include "health/leadership/leadership_messages.h"
#include "proxy/base/applied.h"
#include "proxy/base/lease.h"
#include "proxy/group/network/messenger.h"
#include "proxy/group/redis/member_redis.h"
#include "session/freshness.h"

namespace azimuth {

class Proofs {
 public:
  // The primary, asked at `asked` by this node's clock, had got as far as `position`.
  using Take = std::function<void(Instant asked, Position position)>;

  // All but `take` must outlive this object. `view` is the one that the node publishes.
  Proofs(const GroupView& view, const Lease& lease, const Applied& applied, MemberRedis& redis,
         Messenger& messenger, Take take)
      : view_(view),
        lease_(lease),
        applied_(applied),
        redis_(redis),
        messenger_(messenger),
        take_(std::move(take)) {}

  void on_tick(Instant now);
  Instant next_wakeup() const { return asks() ? ask_at_ : kNever; }
  // True: the message was for this, and nothing else follows from it.
  bool on_message(Instant now, const std::string& from, const GroupMessage& message);
  // How old the local replica's state is at most. Nothing: no proof has shown it, or it leads.
  std::optional<Duration> lag(Instant now) const;

 private:
  bool asks() const { return redis_.started() && view_.leader_ready && !view_.leading; }
  void ask_redis();
  void answer(std::uint64_t epoch, std::optional<std::uint64_t> offset);
  std::optional<Instant> reached() const;

  const GroupView& view_;
  const Lease& lease_;
  const Applied& applied_;
  MemberRedis& redis_;
  Messenger& messenger_;
  const Take take_;

  // As a replica's node.
  Instant ask_at_{};
  std::uint64_t answered_epoch_ = 0;
  unsigned unanswered_ = 0;  // questions to a leader that has never answered one
  Freshness freshness_;
  std::optional<Instant> reached_;  // outlasts the proofs that `freshness_` keeps

  // As the primary's: each node's last `asked_ms`, for the next ROLE and for the open one.
  std::map<std::string, std::uint64_t> waiting_, asked_;
};

}  // namespace azimuth
