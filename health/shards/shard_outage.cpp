#include "health/shards/shard_outage.h"

#include <cstddef>
#include <format>
#include <tuple>
#include <vector>

#include "health/base/why.h"
#include "health/shards/redis_cli.h"

namespace azimuth {
namespace {

// The primaries with slots, by what is left of their shards.
struct ShardLosses {
  std::size_t primaries = 0;
  std::vector<std::string> lost;      // the primaries that have failed, or do not answer this node
  std::vector<std::string> heirless;  // those of `lost` that have no replica in reach
  std::vector<Endpoint> heirs;        // the best replica of each of the others
  std::vector<std::string> unsynced;  // those of `heirs` that show no replicated write
  bool confirmed = true;              // The cluster, too, misses each of `lost`.
  const ShardServer* working = nullptr;  // one of the primaries that are not lost

  bool is_majority(std::size_t count) const { return 2 * count > primaries; }
  std::size_t left() const { return primaries - lost.size(); }
};

// Returns the replica in reach that has the most writes, or null.
const ShardServer* best_heir(const Shard& shard, const OutageSight& sight) {
  const auto rank = [&](const ShardServer& each) {
    return std::tuple(!each.diverged, sight(each).offset);
  };
  const ShardServer* best = nullptr;
  for (const ShardServer& each : shard.replicas) {
    const OutagePoll poll = sight(each);
    if (!each.online || !poll.answers || poll.suspected) continue;
    if (best == nullptr || rank(each) > rank(*best)) best = &each;
  }
  return best;
}

ShardLosses count_shard_losses(const ShardMap& map, const OutageSight& sight) {
  ShardLosses losses;
  for (const Shard& shard : map.shards) {
    if (shard.slots.empty()) continue;
    ++losses.primaries;
    const ShardServer& primary = shard.primary;
    const OutagePoll seen = sight(primary);
    if (primary.online && seen.answers) {
      losses.working = &primary;
      continue;
    }
    losses.confirmed = losses.confirmed && (!primary.online || seen.suspected);
    std::string name = primary.endpoint.port != 0 ? to_string(primary.endpoint) : primary.id;
    if (!primary.zone.empty()) name += " in zone " + primary.zone;
    losses.lost.push_back(name);
    if (const ShardServer* const heir = best_heir(shard, sight)) {
      losses.heirs.push_back(heir->endpoint);
      // A replica without a first copy reports the offset 0 or 1.
      if (sight(*heir).offset <= 1) losses.unsynced.push_back(to_string(heir->endpoint));
    } else {
      losses.heirless.push_back(name);
    }
  }
  return losses;
}

std::string failover_commands(const ShardLosses& losses, std::string_view words) {
  std::vector<std::string> commands;
  commands.reserve(losses.heirs.size());
  for (const Endpoint& each : losses.heirs) commands.push_back(redis_cli_command(each, words));
  return listed(first_few(std::move(commands)));
}

// redis-cli takes an IPv6 address only without brackets.
std::string cluster_fix_command(const ShardServer& working, std::string_view option) {
  const std::string server = std::format("{}:{}", working.endpoint.host, working.endpoint.port);
  return std::format("`redis-cli --cluster fix {}{}`", shell_word(server), option);
}

std::string unsynced_sentence(const ShardLosses& losses) {
  if (losses.unsynced.empty()) return "";
  return ". Check DBSIZE first at " + listed(first_few(losses.unsynced)) +
         ": a replica that shows no replication offset may be empty, and its promotion would then "
         "erase the shard";
}

std::string heirless_sentence(const ShardLosses& losses) {
  if (losses.heirless.empty()) return "";
  return ". No replica is in reach to replace " + listed(first_few(losses.heirless));
}

std::string advice_with_majority(const ShardLosses& losses) {
  std::string advice = "start " + listed(first_few(losses.lost));
  if (!losses.confirmed) {
    advice = "if the server runs, mend this node's connection or login to it. Otherwise " + advice;
  }
  if (!losses.heirs.empty()) {
    advice +=
        ", or wait: Redis elects a replica soon after cluster-node-timeout. If it does not, run " +
        failover_commands(losses, "CLUSTER FAILOVER FORCE") +
        ", which loses the writes that the replica lacks" + unsynced_sentence(losses);
  }
  advice += heirless_sentence(losses);
  if (losses.heirs.empty() && losses.confirmed) {
    advice += ". If the data is gone for good, " +
              cluster_fix_command(*losses.working, " --cluster-fix-with-unreachable-masters") +
              " gives the slots to other shards, without their keys";
  }
  return advice;
}

std::string advice_without_majority(const ShardLosses& losses, bool isolated) {
  const std::string check = std::format(
      "first check, from another zone or machine, for a running Redis at {}. If one "
      "runs, mend the network or this node's login, and promote no replica. Otherwise ",
      listed(first_few(losses.lost)));
  if (!isolated)
    return check + "start them, or run `azimuth status` again after cluster-node-timeout";
  const std::string advice =
      check + "start them: no replica is elected without over half of the primaries";
  // Promotions that restore no majority would leave every shard down.
  if (!losses.is_majority(losses.left() + losses.heirs.size()))
    return advice + heirless_sentence(losses);
  return advice + ". If they will stay down, run " +
         failover_commands(losses, "CLUSTER FAILOVER TAKEOVER") +
         ". That loses the writes that the replica lacks. If the old primary is only cut off, its "
         "shard then has two primaries, and the writes of one will be lost" +
         unsynced_sentence(losses) + heirless_sentence(losses);
}

}  // namespace

std::string outage_advice(const ShardMap& map, const OutageSight& sight) {
  const ShardLosses losses = count_shard_losses(map, sight);
  if (!losses.lost.empty() && !losses.is_majority(losses.left()))
    return advice_without_majority(losses, map.from_minority);
  if (!losses.lost.empty() && !map.from_minority) return advice_with_majority(losses);
  if (losses.working != nullptr && !map.from_minority && !map.unassigned().empty()) {
    return "run " + cluster_fix_command(*losses.working, "") +
           ", which assigns the slots that have no server";
  }
  return "mend the network between the servers, including their cluster bus ports. CLUSTER NODES "
         "at each server shows which others it misses";
}

}  // namespace azimuth
