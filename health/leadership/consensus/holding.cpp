#include "health/leadership/consensus/holding.h"

#include <algorithm>

#include "conf/defects.h"

namespace azimuth {
namespace {

// How long a member's report counts after the member has fallen silent.
constexpr Duration kReportCountsFor = seconds(60);

}  // namespace

bool Holding::exceeds(const Holding& other) const {
  // An offset is always higher than the checkpoint in the same data, so compare like with like.
  const bool by_checkpoint = other.ends_at_checkpoint() && checkpoint != Position{};
  return (by_checkpoint ? checkpoint : at_least) > other.at_least;
}

Holding holding_in(const Promise& promise) {
  if (!promise.has_redis) return {Holding::Kind::kWitness};
  Holding holding{.kind = Holding::Kind::kDown, .checkpoints_from = promise.checkpoints_from};
  if (promise.counted_to != Position{}) holding.counted_to = promise.counted_to;
  holding.holds_nothing = promise.disk.holds_nothing;
  if (!promise.alive) return holding;
  holding.checkpoint = promise.checkpoint;
  holding.restarted = promise.restarted;
  holding.keyless = promise.empty || promise.disk.emptied;
  holding.complete = promise.disk.complete;
  holding.from_aof = promise.disk.from_aof;
  holding.intact = promise.intact || defective(Defect::kIntactIgnored);
  if (promise.known) {
    holding.kind = Holding::Kind::kPlaced;
    holding.at_least = promise.position;
  } else if (promise.empty) {
    holding.kind = Holding::Kind::kEmpty;
  } else {
    holding.kind = Holding::Kind::kNoOffset;
    holding.at_least = promise.checkpoint;
    holding.file_offset = promise.position.offset;
  }
  return holding;
}

Holding holding_in(const ProbeReply& reply) {
  Holding holding{.at_least = std::max(reply.position, reply.at_least),
                  .checkpoint = reply.at_least,
                  .restarted = reply.restarted,
                  .holds_nothing = reply.holds_nothing};
  if (reply.unplaced) {
    holding.kind = reply.restarted ? Holding::Kind::kNoOffset : Holding::Kind::kDown;
  } else {
    holding.keyless = reply.position == Position{};
    holding.kind = holding.keyless ? Holding::Kind::kEmpty : Holding::Kind::kPlaced;
  }
  return holding;
}

Holding LastHoldings::note(Instant now, std::string_view node, Holding holding) {
  Reported& last = reported_[std::string(node)];
  if (holding.kind == Holding::Kind::kDown) {
    holding.at_least = std::max(holding.at_least, last.holding.at_least);
    holding.checkpoint = std::max(holding.checkpoint, last.holding.checkpoint);
  }
  last = {holding, now};
  last.holding.holds_nothing = false;  // an operator may put the files back at any time
  return holding;
}

void LastHoldings::forget(const std::function<bool(const std::string&)>& is_gone) {
  std::erase_if(reported_, [&](const auto& entry) { return is_gone(entry.first); });
}

Holdings LastHoldings::known_to(Instant now, const std::string& self, const Holding& own) const {
  Holdings holdings{{self, own}};
  for (const auto& [node, last] : reported_)
    if (now < last.at + kReportCountsFor) holdings.try_emplace(node, last.holding);
  return holdings;
}

}  // namespace azimuth
