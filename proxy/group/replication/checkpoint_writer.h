// Writes the primary's checkpoints (health/replication/checkpoints.md), and holds `quorum` writes
// back until one covers them. It has its own connection, because CLIENT PAUSE blocks whoever
// writes.
//
// Invariants: it writes only under a live lease (I2). No write is acknowledged without a checkpoint
// while the node's state, on disk or in memory, says that all have one (I5). Owned by the control
// thread.
#pragma once

#include <uv.h>

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "health/gossip/gossip.h"
#include "health/leadership/leadership_types.h"
#include "health/replication/checkpoints.h"
#include "proxy/base/lease.h"
#include "proxy/group/redis/member_redis.h"

namespace azimuth {

class CheckpointWriter {
 public:
  struct Hooks {
    std::function<void()> on_written;  // covered() may return more
    std::function<void()> on_news;     // checkpoints have begun or ceased, so a turn is due
  };

  // `redis` and `lease` must outlive this object.
  CheckpointWriter(uv_loop_t* loop, const MemberRedis& redis, const Lease& lease, Hooks hooks);

  // `saved` is the node's state on disk, and `latest` that in memory.
  void on_round(const GroupView& view, const GroupState& saved, const GroupState& latest,
                const Gossip& gossip);
  // The primary's tap has read `bytes`, which end at `offset`.
  void on_stream(std::uint64_t offset, std::string_view bytes);
  // Replies wait for checkpoints, or the node is about to stop. Lasts for kTellCopiesMs.
  void hurry();
  bool hurries(Instant now) const { return machine_ && machine_->hurries(now); }
  void close();

  // Enough members hold the history up to `copied`. Returns how far `quorum` writes may be
  // acknowledged; Position{}: not at all yet. Within an epoch the result never falls.
  Position covered(Position copied);
  // See LocalRedis::last_checkpoint.
  Position last() const;
  // Why checkpoints are wanted and cannot be written; otherwise empty.
  std::string trouble() const { return machine_ ? machine_->trouble() : ""; }

 private:
  void write_if_due();
  void on_reply(const ParsedReply& reply);
  void on_lost(std::string_view reason);
  void tell();

  const MemberRedis& redis_;
  const Lease& lease_;
  const Hooks hooks_;
  RedisClient client_;
  std::optional<Checkpoints> machine_;  // set while this node is a ready primary
  bool closed_ = false;
  bool promised_ = false;  // the node's state says that every `quorum` write is covered
  Position acknowledged_;  // the last result of covered()
  Position uncovered_;     // the last one that needed no checkpoint
  std::string told_trouble_;
};

}  // namespace azimuth
