// Reads at a shard's replica in this node's zone. README.md, "Reads next door", has the rules.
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
#include "router/route.h"

namespace azimuth::shards {

class Lane;
class Shards;
struct Guest;

// Where one client's outstanding calls for one slot are.
struct Underway {
  uint32_t at_primary = 0;
  uint32_t at_replica : 31 = 0;
  uint32_t spoiled : 1 = 0;  // all that are at the replica will be asked again at the primary
};

class Nearby {
 public:
  // `shown` is null for a node without a zone, which reads at primaries only.
  Nearby(Shards& shards, std::shared_ptr<Shown> shown);

  bool on() const { return shown_ != nullptr; }
  // Whether the command and the session allow a replica to answer for one key.
  bool may_serve(const Guest& guest, const CommandRow& row) const {
    return on() && allows(guest, row);
  }

  // --- a read that may_serve(), after Pipeline::room_or_wait()
  // False: the client waits for a proof that is about to come.
  bool proved_or_wait(Guest& guest, std::span<const std::string_view> keys);
  // Addresses the call to the replica, or leaves it for the primary.
  void route(Guest& guest, Call& call, std::string_view key);
  // What route() would choose now.
  ShardPath::NearbyRoute foresee(Guest& guest, uint16_t slot);

  // --- only while on()
  void note_shown(uint16_t slot, Shown::Moment moment) { shown_->note(slot, moment); }
  // Pairs of client and slot may share an entry, which costs a read at the primary or a short wait.
  Underway& underway(const Client& client, uint16_t slot) {
    return underway_[(client.self.index * kClientStride + slot) % kUnderwayEntries];
  }

  // No replica is read until it has caught up with the present.
  void note_all_shown();
  void on_tick();

 private:
  static constexpr size_t kUnderwayEntries = 1 << 15;
  static constexpr size_t kClientStride = 20251;  // odd, and near the golden section of the table

  struct Verdict {
    Lane* lane = nullptr;  // to the replica
    Reason reason = Reason::kNotReady;
    uint64_t needs_ns = 0;  // the proof that is missing or will soon be; 0: none

    bool passes() const { return reason == Reason::kReadRegion; }
  };
  static bool allows(const Guest& guest, const CommandRow& row);
  Verdict judge(Guest& guest, uint16_t slot);
  uint64_t floor_of(const Guest& guest, uint16_t slot) const;
  void count_at_primary(Guest& guest, Server& primary, std::string_view key);

  Shards& shards_;
  const std::shared_ptr<Shown> shown_;
  std::vector<Underway> underway_;
};

}  // namespace azimuth::shards
