// Decides whether a read goes to a shard's primary, or to its replica in this node's availability
// zone. README.md, "Reads at replicas", has the rules. Owned by one worker.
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

#include "proxy/data/clients/client.h"
#include "proxy/data/shard_path.h"
#include "proxy/shards/call.h"
#include "router/read_sample.h"
#include "router/route.h"
#include "router/slots.h"

namespace azimuth::shards {

class ShardConnection;
class Shards;
struct ClientContext;

// A slot's floor is the last time that a primary answered a client of this node for that slot. A
// replica may answer for the slot once the replica is known to have all that its primary had at
// that time (copies.h).
//
// Invariant (I4): the floor is raised before a reply is written to the client, and is checked only
// after a read request has arrived. Times are nanoseconds of monotonic_ns(). All workers share one
// SlotFloors, without a lock.
class SlotFloors {
 public:
  struct Moment {
    uint64_t ns = 0;
    bool by_read = false;  // The floor was raised by a read that a replica could have answered.
  };

  // Raises the floor of `slot` to `moment`. The value kSlotCount stands for all slots.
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

// Counts one client's outstanding calls for one slot, at the primary and at the replica.
struct Underway {
  uint32_t at_primary = 0;
  uint32_t at_replica : 31 = 0;
  uint32_t spoiled : 1 = 0;  // The calls at the replica will be repeated at the primary.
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

  // --- for reads that pass may_serve(); use after Pipeline::room_or_wait()
  // Returns false, and makes the client wait, if the replica is expected to catch up shortly.
  bool proved_or_wait(ClientContext& context, std::span<const std::string_view> keys);
  // Addresses the call to the replica, or leaves it for the primary.
  void route(ClientContext& context, Call& call);
  // Returns the server that route() would choose now, without sending the read.
  ShardPath::ReadRoute foresee(ClientContext& context, uint16_t slot);

  // Raises the floor of the call's slot. Call after the reply has arrived, before the client sees
  // the reply.
  void raise_floor(const Call& call);

  // --- only while on()
  // Returns the counters for this client and slot. A hash collision is harmless: it only causes a
  // read at the primary or a short wait.
  Underway& underway(const Client& client, uint16_t slot) {
    return underway_[(client.self.index * kClientStride + slot) % kUnderwayEntries];
  }

  // Raises every slot's floor to the current time, so that replicas must catch up before they
  // answer reads that respect floors.
  void raise_all_floors();
  void on_tick();

 private:
  static constexpr size_t kUnderwayEntries = 1 << 15;
  // The distance between consecutive clients' entries in `underway_`. To spread the entries evenly,
  // it is odd and close to kUnderwayEntries divided by the golden ratio.
  static constexpr size_t kClientStride = 20251;

  struct Verdict {
    ShardConnection* connection = nullptr;  // The connection to the replica.
    Reason reason = Reason::kNotReady;
    // Azimuth should check that the replica has the primary's data as of this time. 0 means that no
    // check is needed.
    uint64_t needs_ns = 0;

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
