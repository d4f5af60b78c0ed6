#include "health/shards/shard_service.h"

namespace azimuth {
namespace {

struct SilentShare {
  std::size_t silent = 0, all = 0;

  // A server that the cluster has marked as failed is not serving elsewhere.
  void count(const ShardServer& server, const ShardPoll& poll) {
    ++all;
    if (server.online && poll.result == ShardPoll::Result::kSilent) ++silent;
  }
  bool is_majority() const { return 2 * silent > all; }
};

std::string why_primary_serves_nothing(const ShardServer& primary, const ShardPoll& poll) {
  if (!poll.trouble.empty()) return poll.trouble;
  if (!primary.online) return "the cluster counts it as failed";
  if (poll.result != ShardPoll::Result::kIsolated) return "";
  return "it cannot reach a majority of the primaries";
}

}  // namespace

ShardService shard_service(const ShardMap& map,
                           const std::function<ShardPoll(const ShardServer&)>& poll_of) {
  ShardService service;
  SilentShare primaries, servers;
  const auto count = [&](const ShardServer& server) {
    ShardPoll poll = poll_of(server);
    servers.count(server, poll);
    service.reaches_cluster |=
        poll.result == ShardPoll::Result::kAnswers || poll.result == ShardPoll::Result::kIsolated;
    return poll;
  };
  for (const Shard& shard : map.shards) {
    if (shard.slots.empty()) continue;
    const ShardServer& primary = shard.primary;
    const ShardPoll poll = count(primary);
    primaries.count(primary, poll);
    for (const ShardServer& replica : shard.replicas) count(replica);
    if (const std::string why = why_primary_serves_nothing(primary, poll); why.empty()) {
      service.slots_served += count_slots(shard.slots);
    } else if (service.why_unserved.empty()) {
      service.why_unserved =
          "the slots " + slots_text(shard.slots) + " are at " +
          (primary.endpoint.port == 0 ? primary.id : to_string(primary.endpoint)) + ": " + why;
    }
  }
  // An only primary is a majority by itself, so its loss would look like a cut to every node.
  const bool in_minority = primaries.is_majority() && (primaries.all > 1 || servers.is_majority());
  if (service.slots_served == 0 && in_minority) {
    service.why_cut_off = "this node serves no slot, and may be cut off: it cannot reach " +
                          std::to_string(primaries.silent) + " of " +
                          std::to_string(primaries.all) + " primaries";
  }
  return service;
}

}  // namespace azimuth
