// Two ways for members to learn the primary's offset: Proofs polls for it, and Announcer pushes it.
// Owned by the control thread.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "conf/instant.h"
#include "conf/position.h"
#include "health/base/beat.h"
#include "health/leadership/leadership.h"
#include "health/leadership/leadership_messages.h"
#include "proxy/base/applied.h"
#include "proxy/base/lease.h"
#include "proxy/group/network/messenger.h"
#include "proxy/group/redis/member_redis.h"
#include "router/topology.h"
#include "session/freshness.h"

namespace azimuth {

// Keeps a member's proof of freshness (session/freshness.h) current while nobody reads, so that the
// first read need not go to the primary. A proof is the primary's offset at a known time. A replica
// that has reached that offset has every write from before that time.
//
//   member --AskOffset--> leader --ROLE--> its Redis
//   member <--HasOffset-- leader           (the member passes the offset to its workers)
//
// Invariants: the leader (the primary's node) answers a question (AskOffset) only with an offset
// that it requested from Redis after that question arrived. The leader's lease must still hold when
// Redis replies. One ROLE serves all questions since the previous ROLE. Sidecars (client nodes)
// instead ask the member that they read from (proxy/data/replicas.md).
class Proofs {
 public:
  // Receives the primary's `position`, and the time by this node's clock at which that position was
  // requested.
  using Take = std::function<void(Instant asked, Position position)>;

  // All references must outlive this object. `view` is the view of the cluster that this node has
  // published.
  Proofs(const GroupView& view, const Lease& lease, const Applied& applied, MemberRedis& redis,
         Messenger& messenger, Take take)
      : view_(view),
        lease_(lease),
        applied_(applied),
        redis_(redis),
        messenger_(messenger),
        take_(std::move(take)) {}

  void on_tick(Instant now);
  // Asks for the next proof if it is nearly due (health/base/beat.h).
  void on_beat(Instant now) {
    if (asks() && asking_.on_beat(now)) on_tick(now);
  }
  Instant next_wakeup() const { return asks() ? asking_.due() : kNever; }
  // Returns true if the message was handled here, and the caller need not process it.
  bool on_message(Instant now, const std::string& from, const GroupMessage& message);
  // On the leader: calls `then` with the primary's position, under the invariants above. It is
  // never called if they cannot be met, or if a later `question` of that kind and node replaces it.
  using Then = std::function<void(Position written)>;
  void with_offset(const std::string& node, const GroupMessage& question, Then then);
  // On the leader, while its lease holds and ROLE is overdue, as behind a slow command: returns the
  // primary's last known position. That covers a ROLE of this process, but is no proof.
  std::optional<Position> position_while_busy(Instant now) const;
  // Returns an upper bound on the local replica's staleness. Returns nothing on the primary, or if
  // the replica has not reached any proof's offset yet.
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

  // The following fields are used on a replica's node.
  Periodic asking_;
  std::uint64_t answered_epoch_ = 0;
  unsigned unanswered_ = 0;  // the AskOffset messages sent to a primary that has never answered
  Freshness freshness_;
  // The time of the newest proof whose offset the replica has reached. The time is kept here
  // because `freshness_` may drop that proof.
  std::optional<Instant> reached_;

  // These two fields are used on the primary's node. Their keys are an asking node and the kind of
  // its question. The ROLE command in flight will answer the questions in `asked_`, and the next
  // ROLE those in `waiting_`.
  std::map<std::pair<std::string, std::size_t>, Then> waiting_, asked_;
  std::optional<Position> last_role_;
  Instant role_owed_since_ = kNever;  // when the first ROLE since `last_role_` was sent
};

// Sends the primary's offset to the members of its region, independently of the replication stream.
// Each member raises its floor, the offset that its `causal` reads must reach
// (proxy/data/proofs.md).
//
//   leader --HasOffset, unasked--> member --> nodes that read the member's replica
//
// Invariants: an offset is sent one timer interval (a "tick") after it was seen, to give the
// replication stream a head start. An offset is sent only while this node holds the lease for that
// offset's epoch. An idle primary sends nothing. Pure.
class Announcer {
 public:
  // Returns the interval of the announcement timer (a "tick"). A write is announced within two
  // ticks. `delay_ms` is how long compression may hold back the replication stream
  // (peer.compression_delay_ms). A tick is longer than that, so that a write normally reaches the
  // replicas before its announcement.
  static constexpr std::uint64_t tick_ms(std::uint64_t delay_ms) {
    return std::max<std::uint64_t>(delay_ms + 2, 7);
  }

  struct Hooks {
    std::function<void(const std::string& node, const GroupMessage&)> send;
    std::function<void()> start_timer;  // must schedule one call of on_tick(), a tick from now
    std::function<void(Position)> on_announced;
  };

  // `view` is the view of the cluster that this node has published. `view` must outlive this
  // object.
  Announcer(const GroupView& view, Hooks hooks) : view_(view), hooks_(std::move(hooks)) {}

  // Call on the primary's node when the replication stream of `replid` has reached `offset`.
  void on_written(std::string_view replid, std::uint64_t offset);
  // Sends the announcement that is due. `leased` says whether this node holds the primary's lease
  // for the current epoch. If not, nothing is sent.
  void on_tick(const Topology& topology, bool leased);
  // Whether on_tick() is scheduled. Until it runs, only the last offset given to on_written()
  // matters.
  bool ticking() const { return due_.has_value(); }
  // Returns true if the message was handled here, and the caller need not process it.
  bool on_message(const std::string& from, const GroupMessage& message) const;

 private:
  void start_tick();

  const GroupView& view_;
  const Hooks hooks_;
  Position written_;
  // The position to announce at the next tick. It is unset if no tick is scheduled.
  std::optional<Position> due_;
};

}  // namespace azimuth
