#include "health/operations/followed_findings.h"

#include <algorithm>
#include <format>
#include <map>
#include <set>
#include <tuple>
#include <utility>
#include <vector>

#include "conf/quoted.h"
#include "health/base/why.h"

namespace azimuth {
namespace {

constexpr std::size_t kServersNamedMax = 8;
constexpr std::uint64_t kQuorumPauseSecondsMax = 8;

bool can_spare_a_replica(const Shard& shard) {
  if (shard.slots.empty()) return true;
  std::set<std::string> zones = {shard.primary.zone};
  for (const ShardServer& each : shard.replicas) {
    if (!each.zone.empty() && !zones.insert(each.zone).second) return false;
  }
  return std::ranges::count(shard.replicas, true, &ShardServer::online) >= 2;
}

// Returns the part of a finding's text that must be equal at the servers of one group.
std::string text_without_server(const Finding& finding) {
  const std::size_t at = finding.text.find(finding.subject);
  if (at == std::string::npos || !parse_endpoint(finding.subject).ok())
    return finding.subject + finding.text;
  // No two servers use the same amount of memory.
  if (finding.name == "memory") return finding.text.ends_with("no maxmemory") ? "unlimited" : "";
  return std::string(finding.text).erase(at, finding.subject.size());
}

// `hint` follows the count of the names that are left out.
std::string listed_briefly(std::vector<std::string> names, std::string_view hint = {}) {
  if (const std::size_t count = names.size(); count > kServersNamedMax) {
    names.resize(3);
    names.push_back(std::format("{} more{}", count - 3, hint));
  }
  return listed(names);
}

}  // namespace

std::optional<Finding> old_data_finding(const RedisSight& sight, bool is_managed) {
  if (sight.appends || sight.state.loading) return std::nullopt;
  const std::string redis = "Redis at " + sight.address;
  if (is_managed) {
    return Finding{Finding::Level::kOk, "persistence", sight.address,
                   redis +
                       " has no append-only file, and offers no CONFIG: its provider must keep a "
                       "restarted primary from erasing its replicas"};
  }
  const std::string state = sight.saves == false
                                ? " keeps nothing on disk, so it would come back from a crash empty"
                                : " has no append-only file, so it would come back from a crash "
                                  "with old data";
  return warning_of(
      "persistence", sight.address,
      redis + state +
          ". If a primary does that before a failover, its replicas lose the same writes",
      std::string("unless it is a cache, send `CONFIG SET appendonly yes` to one server at a time, "
                  "wait until its INFO shows aof_rewrite_in_progress:0 and "
                  "aof_rewrite_scheduled:0, and then ") +
          (sight.has_config_file ? "send it `CONFIG REWRITE`"
                                 : "add `--appendonly yes` to its arguments for the next start") +
          ". Do not just restart it with that setting, or it starts empty");
}

std::optional<Finding> min_replicas_finding(const ShardMap& map) {
  if (!std::ranges::all_of(map.shards, can_spare_a_replica)) return std::nullopt;
  return Finding{Finding::Level::kOk, "min_replicas", "shards",
                 "every shard has two replicas, so `min-replicas-to-write 1` and "
                 "`min-replicas-max-lag 2` at every server would stop a primary's writes about "
                 "three seconds after it is cut off from them, or has lost them all"};
}

// Redis pings a server after half the timeout at the latest, and then waits a whole one.
Finding quorum_pause_finding(const ShardMap& map, std::uint64_t node_timeout_ms) {
  Finding finding{Finding::Level::kOk, "quorum_pause", "shards",
                  "no shard has a second replica, so a shard's `quorum` writes stop for as long as "
                  "its replica is away"};
  const auto has_two = [](const Shard& shard) { return shard.replicas.size() >= 2; };
  if (std::ranges::none_of(map.shards, has_two)) return finding;
  const std::uint64_t pause_s = (node_timeout_ms + node_timeout_ms / 2 + 999) / 1000;
  finding.text = "a lost replica pauses its shard's `quorum` writes for about " +
                 std::to_string(pause_s) + " s, because cluster-node-timeout is " +
                 std::to_string(node_timeout_ms) +
                 ". A lost zone does that to every shard with a replica there";
  if (pause_s <= kQuorumPauseSecondsMax) return finding;
  finding.level = Finding::Level::kWarning;
  finding.advice =
      "for about 6 s, send `CONFIG SET cluster-node-timeout 4000` to every server, and put that "
      "into its redis.conf. A command that blocks a primary for over 4 s can then cause a failover";
  return finding;
}

Finding replica_users_differ(const std::string& replica, const std::string& primary,
                             std::vector<std::string> users) {
  const char* const noun = users.size() == 1 ? "user" : "users";
  for (std::string& each : users) each = quoted_in_error(each);
  return warning_of(
      "replica_users", replica,
      std::format("the replica {} differs from its primary {} in the {} {}. A failover to it "
                  "would change who may log in, or with which rights",
                  replica, primary, noun, listed_briefly(std::move(users))),
      "compare `ACL LIST` at both, repeat the missing ACL SETUSER or ACL DELUSER through azimuth, "
      "and save the users. If the difference is meant, add the user to redis.unshared_users");
}

std::size_t count_replicas_with_other_users(const Findings& findings) {
  return static_cast<std::size_t>(std::ranges::count_if(findings, [](const Finding& each) {
    return each.name == "replica_users" && each.level == Finding::Level::kProblem;
  }));
}

Finding replica_users_unknown(const std::string& replica, std::string_view error) {
  return warning_of("replica_users_unknown", replica,
                    std::format("the replica {} is back after a long time, and may have missed "
                                "changes of users. Azimuth cannot check that: {}",
                                replica, printable(error, kQuotedInErrorBytesMax)),
                    "give azimuth's own login `+acl|list +acl|getuser` at each server");
}

Finding servers_gone(std::vector<std::string> addresses, Duration down_for,
                     std::string_view removal, bool has_replica) {
  const std::string text =
      std::format("azimuth ignores the servers that have been down for over {} minutes: {}",
                  down_for.ms / 60'000, listed_briefly(std::move(addresses)));
  if (has_replica) {
    return {Finding::Level::kOk, "servers_gone", "servers",
            std::format("{}. {} removes them", text, removal)};
  }
  return warning_of("servers_gone", "servers", text + ". A primary is left without a replica",
                    "start one of them, or add a replica");
}

Finding not_examined(const std::string& address) {
  return warning_of(
      "not_examined", address,
      "Redis at " + address + " was not examined, because other servers took too long",
      "bring back the servers that do not answer, and ask again");
}

void treat_as_discovered(Finding& finding) {
  finding.level = std::min(finding.level, Finding::Level::kWarning);
  if (finding.name != "redis_down" || !finding.advice.starts_with("start it")) return;
  finding.advice =
      "start it; if it runs, let this machine reach it at that address; if it is gone for good, "
      "remove it with CLUSTER FORGET or SENTINEL RESET";
}

void treat_as_listed(Finding& finding, const std::string& setting) {
  if (finding.name != "redis_down" || finding.advice.find("redis.address") == std::string::npos)
    return;
  finding.advice =
      "start it; if it runs, check the firewall, the TLS settings, and its address in " + setting +
      "; if it is gone for good, remove it there";
}

Findings grouped_by_server(const Findings& findings) {
  Findings groups;
  std::vector<std::vector<std::string>> others;  // the further servers of each group
  std::map<std::tuple<Finding::Level, std::string, std::string, std::string>, std::size_t> indexes;
  for (const Finding& each : findings) {
    const auto [found, is_new] = indexes.try_emplace(
        {each.level, each.name, text_without_server(each), each.advice}, groups.size());
    if (is_new) {
      groups.push_back(each);
      others.emplace_back();
    } else if (each.subject != groups[found->second].subject) {
      others[found->second].push_back(each.subject);
    }
  }
  for (std::size_t i = 0; i < groups.size(); ++i) {
    if (!others[i].empty())
      groups[i].text +=
          "; likewise at " + listed_briefly(std::move(others[i]), ", which --json lists");
  }
  return groups;
}

}  // namespace azimuth
