// Reads at a shard's replica in this node's zone. README.md, "Reads at replicas", has the rules.
// Owned by one worker.
#pragma once

#include <algorithm>
#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string_view>
#include <vector>

#include "proxy/data/client.h"
#include "proxy/data/shard_path.h"
#include "proxy/shards/call.h"
#include "router/read_sample.h"
#include "router/route.h"
#include "router/slots.h"

namespace azimuth::shards {

class ShardConnection;
class Shards;
struct ClientContext;

// The floor of each slot: when a primary last showed this node's clients something of it. A replica
// may answer for the slot once it is known to have all that its primary had at that time
// (copies.h).
//
// Invariant (I4): a reply is noted here before its bytes leave, and a read looks here after its
// bytes have arrived. Times are nanoseconds of monotonic_ns(). All workers share it, without a
// lock.
class SlotFloors {
 public:
  struct Moment {
    uint64_t ns = 0;
    bool by_read = false;  // the reply was one that a replica could have given
  };

  // `slot` is at most kSlotCount, which stands for all slots.
  void note(uint16_t slot, Moment moment) {
    const uint64_t packed = moment.ns * 2 + (moment.by_read ? 1 : 0);
    uint64_t before = moments_[slot].load();
    while (before < packed && !moments_[slot].compare_exchange_weak(before, packed)) {
    }
  }
  Moment last(uint16_t slot) const {
    const uint64_t packed = std::max(moments_[slot].load(), moments_[kSlotCount].load());
    return {packed / 2, packed % 2 != 0};
  }

 private:
  std::array<std::atomic<uint64_t>, kSlotCount + 1> moments_{};
};

// Where one client's outstanding calls for one slot are.
struct Underway {
  uint32_t at_primary = 0;
  uint32_t at_replica : 31 = 0;
  uint32_t spoiled : 1 = 0;  // all that are at the replica will be asked again at the primary
};

class ReadRouter {
 public:
  // `floors` is null for a node without a zone, which reads at primaries only.
  ReadRouter(Shards& shards, std::shared_ptr<SlotFloors> floors);

  bool on() const { return floors_ != nullptr; }
  // Whether the command and the session allow a replica to answer for one key.
  bool may_serve(const ClientContext& context, const CommandRow& row) const {
    return on() && allows(context, row);
  }

  // --- a read that may_serve(), after Pipeline::room_or_wait()
  // False: the client waits for a proof that is about to come.
  bool proved_or_wait(ClientContext& context, std::span<const std::string_view> keys);
  // Addresses the call to the replica, or leaves it for the primary.
  void route(ClientContext& context, Call& call);
  // What route() would choose now.
  ShardPath::ReadRoute foresee(ClientContext& context, uint16_t slot);

  // The client is about to see the call's reply, which has just arrived.
  void raise_floor(const Call& call);

  // --- only while on()
  // Pairs of client and slot may share an entry, which costs a read at the primary or a short wait.
  Underway& underway(const Client& client, uint16_t slot) {
    return underway_[(client.self.index * kClientStride + slot) % kUnderwayEntries];
  }

  // No replica is read until it has caught up with the present.
  void raise_all_floors();
  void on_tick();

 private:
  static constexpr size_t kUnderwayEntries = 1 << 15;
  static constexpr size_t kClientStride = 20251;  // odd, and near the golden section of the table

  struct Verdict {
    ShardConnection* connection = nullptr;  // to the replica
    Reason reason = Reason::kNotReady;
    uint64_t needs_ns = 0;  // the proof that is missing or will soon be; 0: none

    bool passes() const { return reason == Reason::kReadRegion; }
  };
  static bool allows(const ClientContext& context, const CommandRow& row);
  Verdict judge(ClientContext& context, uint16_t slot);
  uint64_t floor_of(const ClientContext& context, uint16_t slot) const;
  void count_at_primary(Server& primary, const ReadSample::Touch& touch);

  Shards& shards_;
  const std::shared_ptr<SlotFloors> floors_;
  std::vector<Underway> underway_;
};

}  // namespace azimuth::shards
