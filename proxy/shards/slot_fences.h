// Keeps one client's calls for a slot from overtaking each other. Owned by its Pipeline.
//
// While a slot moves, a call with several keys may be told to try again although later ones
// succeed. So it sets a fence, which only a read behind a read passes. Reads at a replica are a
// fence for all but another read that a replica may answer.
#pragma once

#include <cstdint>

#include "proxy/shards/read_router.h"

namespace azimuth::shards {

class SlotFences {
 public:
  SlotFences(ReadRouter& router, const Client& client) : router_(router), client_(client) {}

  bool admits(uint16_t slot, bool writes, bool replica_may_answer) const {
    if (reads_at_replica(slot) && (!replica_may_answer || spoiled(slot))) return false;
    return ((writes_ | (writes ? reads_ : 0)) & bit(slot)) == 0;
  }
  void fence(const Call& call) { (call.writes ? writes_ : reads_) |= bit(call.slot); }
  // For a call whose slot is not known.
  void fence_all() { writes_ = UINT64_MAX; }
  bool all_fenced() const { return writes_ == UINT64_MAX; }
  void lift() { reads_ = writes_ = 0; }

  // Some calls for the slot are at a replica. kNoSlot stands for any.
  bool reads_at_replica(uint16_t slot) const {
    return at_replicas_ != 0 && (slot == Call::kNoSlot || underway(slot).at_replica != 0);
  }
  // All of those will be asked again at the primary.
  void spoil(uint16_t slot) { underway(slot).spoiled = true; }
  bool spoiled(uint16_t slot) const { return underway(slot).spoiled; }
  // A call counts as at the replica until its reply arrives, and as at the primary until the client
  // has the reply.
  void enter(const Call& call) {
    if (!router_.on()) return;
    if (call.via != Via::kReplica) return void(++underway(call.slot).at_primary);
    ++underway(call.slot).at_replica;
    ++at_replicas_;
  }
  void leave(const Call& call) {
    if (!router_.on() || call.row == nullptr) return;
    Underway& calls = underway(call.slot);
    if (call.via != Via::kReplica) {
      --calls.at_primary;
    } else if (call.state == Call::State::kSent) {
      --at_replicas_;
      if (--calls.at_replica == 0) calls.spoiled = false;
    }
  }

 private:
  static uint64_t bit(uint16_t slot) { return uint64_t{1} << (slot % 64); }
  Underway& underway(uint16_t slot) const { return router_.underway(client_, slot); }

  ReadRouter& router_;
  const Client& client_;
  uint64_t reads_ = 0;  // a bit for each slot, modulo 64
  uint64_t writes_ = 0;
  uint32_t at_replicas_ = 0;
};

}  // namespace azimuth::shards
