// How members learn how far the primary has written: Proofs asks, and Announcer tells unasked.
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
#include "health/leadership/leadership.h"
#include "health/leadership/leadership_messages.h"
#include "proxy/base/applied.h"
#include "proxy/base/lease.h"
#include "proxy/group/network/messenger.h"
#include "proxy/group/redis/member_redis.h"
#include "router/topology.h"
#include "session/freshness.h"

namespace azimuth {

// Keeps a member's proof of freshness (session/freshness.h) standing while nobody reads, so that a
// first read need not go to the primary for one.
//
//   member --AskOffset--> leader --ROLE--> its Redis
//   member <--HasOffset-- leader           and on to the member's workers
//
// Invariants: an offset is given only if Redis was asked for it after the question had come, and
// the lease still holds when Redis has answered. One ROLE serves all who have asked since the last.
// Sidecars do not ask here, but at the member that they read (proxy/data/replicas.md).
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

// Tells the members of the primary's region how far the primary has written, without waiting for
// the replication stream. They make their `causal` reads reach that offset (proxy/data/proofs.md).
//
//   leader --HasOffset, unasked--> member --> its floor, and those who read its replica
//
// Invariants: an offset is sent one tick after it was seen, so the stream has had a head start, and
// only under a lease of its epoch. A primary that nobody writes to sends nothing. Pure.
class Announcer {
 public:
  // A write is announced within two ticks. A tick outlasts the time for which the stream may be
  // held back (peer.compression_delay_ms).
  static constexpr std::uint64_t tick_ms(std::uint64_t delay_ms) {
    return std::max<std::uint64_t>(delay_ms + 2, 7);
  }

  struct Hooks {
    std::function<void(const std::string& node, const GroupMessage&)> send;
    std::function<void()> start_timer;  // on_tick() is to be called once, in a tick
    std::function<void(Position)> on_announced;
  };

  // `view` is the one that the node publishes, and must outlive this object.
  Announcer(const GroupView& view, Hooks hooks) : view_(view), hooks_(std::move(hooks)) {}

  // While this node leads: the tap has received the stream of `replid` up to `offset`.
  void on_written(std::string_view replid, std::uint64_t offset);
  // `leased`: this node holds the lease of the view's epoch.
  void on_tick(const Topology& topology, bool leased);
  // Whether on_tick() is due. Until then, only the last offset of on_written() matters.
  bool ticking() const { return due_.has_value(); }
  // True: the message was for this, and nothing else follows from it.
  bool on_message(const std::string& from, const GroupMessage& message) const;

 private:
  void start_tick();

  const GroupView& view_;
  const Hooks hooks_;
  Position written_;
  std::optional<Position> due_;  // at the next tick; nothing: no timer runs
};

}  // namespace azimuth
