// Writes the primary's checkpoints, which store the replication position inside Redis's data
// (health/replication/checkpoints.md). The reply to a `quorum` write waits until a checkpoint
// covers that write. This class has its own connection, because CLIENT PAUSE blocks any writer.
//
// Invariants: checkpoints are written only under a live lease (I2). The node's state can guarantee
// that all `quorum` writes are covered (MembersState::checkpoints_from). While the state on disk or
// in memory gives that guarantee, no `quorum` write is acknowledged without a checkpoint (I5).
// Owned by the control thread.
#pragma once

#include <uv.h>

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "health/gossip/gossip.h"
#include "health/leadership/leadership_types.h"
#include "health/merge/last_write.h"
#include "health/replication/checkpoints.h"
#include "proxy/base/lease.h"
#include "proxy/group/redis/member_redis.h"

namespace azimuth {

class CheckpointWriter {
 public:
  struct Hooks {
    std::function<void()> on_written;  // called when the result of covered() may have risen
    // Called when checkpointing has started or stopped, so that the Group runs its state machines.
    std::function<void()> on_news;
  };

  // `redis` and `lease` must outlive this object.
  CheckpointWriter(uv_loop_t* loop, const MemberRedis& redis, const Lease& lease, Hooks hooks);

  // Starts or stops writing checkpoints, depending on whether this node is a ready primary. `saved`
  // is the node's state on disk, and `latest` is its state in memory.
  void on_round(const GroupView& view, const GroupState& saved, const GroupState& latest,
                const Gossip& gossip);
  // Call with each chunk of the primary's replication stream. `bytes` end at `offset`.
  void on_stream(std::uint64_t offset, std::string_view bytes);
  // Speeds up checkpoints for kTellCopiesMs. Call before a shutdown.
  void hurry();
  // Call while replies wait for a checkpoint. Like hurry(), but if Redis has paused writes, this
  // gives up checkpoints until the pause ends. May call the hooks.
  void on_awaited();
  bool hurries(Instant now) const { return machine_ && machine_->hurries(now); }
  void close();

  // `copied` is the position that enough members hold. Returns the position up to which `quorum`
  // writes may be acknowledged, or Position{} if none may be yet. The result never decreases within
  // an epoch.
  Position covered(Position copied);
  // Returns the position of the last checkpoint written. Returns {} if that checkpoint does not
  // cover every acknowledged `quorum` write, and kNoLimit if this primary writes no checkpoints.
  // The result stays when the lease ends.
  Position last() const;
  // The last checkpoint that Redis has stored, and the last that a quorum holds. Both are {} unless
  // this node is a ready primary.
  Position stored() const { return machine_ ? machine_->last_covering(0) : Position{}; }
  Position confirmed() const { return machine_ ? machine_->confirmed() : Position{}; }
  // As in LastWrite, for the stream that on_stream() has seen, even without checkpoints.
  Position last_write() const { return last_write_.end(); }
  // Returns why needed checkpoints cannot be written, or an empty string.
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
  merge::LastWrite last_write_;
  bool closed_ = false;
  bool promised_ = false;  // the node's state guarantees a checkpoint for every `quorum` write
  Position acknowledged_;  // the last result of covered()
  Position uncovered_;     // the last result of covered() that needed no checkpoint
  Position final_;         // the result of last() when this node last stopped leading
  std::string told_trouble_;
};

}  // namespace azimuth
