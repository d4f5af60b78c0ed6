// Reads at a shard's replica in this node's zone. README.md, "Reads at replicas", has the rules.
// Owned by one worker.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string_view>
#include <vector>

#include "proxy/data/client.h"
#include "proxy/data/shard_path.h"
#include "proxy/shards/call.h"
#include "proxy/shards/slot_floors.h"
#include "router/read_sample.h"
#include "router/route.h"

namespace azimuth::shards {

class ShardConnection;
class Shards;
struct ClientContext;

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
