// Finds the primary among servers whose failover is run by Sentinel or a managed service.
//
// A "history" is the replication stream that one replication id names.
#include "health/following/follower.h"

#include <algorithm>

#include "conf/letters.h"
#include "conf/text.h"
#include "health/base/lookup.h"
#include "health/following/followed_changes.h"
#include "router/read_sample.h"
#include "session/replication_info.h"
#include "session/reply_framer.h"

namespace azimuth {
namespace {

constexpr std::size_t kFollowedTextBytesMax = 200;
// Azimuth tells the primary which keys were read at replicas, so that the primary does not evict
// them as unused. All azimuth nodes together may report kCountedReadsMax keys per second. Nodes
// that follow external servers do not know each other, so each assumes that this many nodes share
// that budget.
constexpr std::uint32_t kFollowersAssumed = 16;

bool forks_from(const FollowedServer& later, const FollowedServer& earlier) {
  return !later.never_replicated && !later.state.replid2.empty() &&
         later.state.replid2 == earlier.state.replid;
}

Endpoint replicaof_address(const FollowedServer& replica) {
  return tcp_endpoint(replica.state.master_host, replica.state.master_port);
}

bool long_refusing(const FollowedServer& server, Instant now) {
  return server.refusing_since != kNever && now - server.refusing_since >= Follower::kPatience;
}

bool long_silent(const FollowedServer* server, Instant now) {
  return server != nullptr && server->contact == Contact::kSilent &&
         now - server->answered_at >= Follower::kPatience;
}

std::string condition_of(const FollowedServer& server) {
  const std::string name = to_string(server.address);
  if (server.contact == Contact::kUnasked) return name + " has not answered yet";
  if (!server.answers()) return name + ": " + server.trouble;
  if (server.state.loading) return name + " is loading its data set";
  return name + (server.leads() ? " says that it is a primary" : " is a replica");
}

}  // namespace

Follower::Follower(const FollowSettings& settings) : panel_(settings.sentinels) {
  for (const FollowedNode& each : settings.nodes) {
    servers_.push_back({.address = each.address, .listed = true, .zone = each.zone});
  }
}

// --- results of polls --------------------------------------------------------------------------

bool lacks_command(std::string_view reply) {
  // Only errors with these words count. Any other -ERR may be temporary, for example from a gateway
  // that has lost its server.
  constexpr std::string_view kWords[] = {"unknown",     "support",      "not available", "disabled",
                                         "not allowed", "syntax error", "wrong number"};
  const std::string text = reply.starts_with("-ERR") ? lower_case(reply) : "";
  return std::ranges::any_of(kWords,
                             [&](std::string_view word) { return text.find(word) != text.npos; });
}

// Returns why a server whose INFO has no role is unusable, or an empty string. A single configured
// address is trusted to be the primary. With several addresses, the role is required.
std::string Follower::why_unusable(std::string_view roleless_info) const {
  ReplyElement error;
  const bool refused = ReplyReader(roleless_info).next(error) && error.is_error();
  if (refused && !lacks_command(roleless_info)) return std::string(error.text);
  RedisState state;
  apply_info(state, roleless_info);
  if (state.mode == "sentinel") return "it is a Sentinel: list it in follow.sentinels";
  if (servers_.size() == 1 && panel_.seats().empty()) return {};
  return "its INFO names no role, so it may be a replica: list only the address that takes writes" +
         (refused ? " (" + std::string(error.text) + ")" : "");
}

void Follower::on_info(const Endpoint& address, const Info& info, Instant now) {
  const bool roleless = info_value(info.reply, "role").empty();
  if (const std::string why = roleless ? why_unusable(info.reply) : ""; !why.empty()) {
    return on_trouble(address, Contact::kRefuses, why);
  }
  for (FollowedServer& server : servers_) {
    if (server.address != address) continue;
    const bool was_primary = server.state.role == RedisRole::kMaster;
    const std::string run_id = server.state.run_id;
    if (info.thorough) server.state = {};
    if (info.thorough && roleless) server.state.role = RedisRole::kMaster;
    apply_info(server.state, info.reply);
    if (info.thorough)
      server.divergence.observe(InfoFields(info.reply), server.leads() && &server == primary());
    server.opaque = roleless || (server.opaque && run_id == server.state.run_id);
    if (server.opaque || !is_replid(server.state.replid)) server.state.replid.clear();
    if (!is_replid(server.state.replid2)) server.state.replid2.clear();
    if (!was_primary) server.promoted_at = now;
    if (!run_id.empty() && run_id != server.state.run_id) {
      server.promoted_at.reset();
      server.fed_by.reset();
    }
    // A server whose total_net_repl_input_bytes is 0 has never been a replica. But CONFIG RESETSTAT
    // also clears that counter, so trust a 0 only if it was there when the process was first seen.
    if (info.thorough) {
      // If the primary has long been silent, an operator may have promoted a replica by restarting
      // it. Such a restart counts as a promotion, so it must not set `never_replicated`.
      const bool restarted = run_id != server.state.run_id && !long_silent(primary(), now);
      server.never_replicated = (server.never_replicated || restarted) &&
                                info_value(info.reply, "total_net_repl_input_bytes") == "0";
    }
    if (server.state.role == RedisRole::kReplica) server.never_replicated = false;
    if (server.state.role == RedisRole::kReplica && server.state.link_up)
      server.passed_over = false;
    if (info.thorough && server.zone.empty()) {
      server.zone = info_value(info.reply, "availability_zone").substr(0, kFollowedTextBytesMax);
    }
    server.contact = Contact::kAnswers;
    server.answered_at = now;
    server.trouble.clear();
    server.reached = info.reached;
    server.provable = info.provable;
    server.acknowledged = acknowledged_offsets(info.reply);
  }
  // A replica that no Sentinel can reach or log in to is not gone while it replicates.
  if (!info.thorough) return;
  for (const Endpoint& each : connected_replicas(info.reply)) panel_.replicas().on_alive(each, now);
}

void Follower::on_trouble(const Endpoint& address, Contact contact, const std::string& why) {
  for (FollowedServer& server : servers_) {
    if (server.address != address) continue;
    server.contact = contact;
    server.trouble = why.substr(0, kFollowedTextBytesMax);
  }
}

// --- deciding ----------------------------------------------------------------------------------

void Follower::decide(Instant now) {
  panel_.deliberate(now, long_vacant(now) || long_silent(primary(), now));
  renew_servers(now);
  time_refusals(now);
  const FollowedServer* const chosen =
      panel_.seats().empty() ? choose_among_nodes(now) : choose_with_sentinels(now);
  if (chosen != nullptr) {
    note_standings(*chosen);
    adopt(*chosen);
  } else {
    vacant_since_ = earlier_of(vacant_since_.value_or(now), now);
  }
  // Sentinel promotes a replica at least 100 ms after the failover begins. Holding writes during
  // that time lets the replica catch up fully.
  hold_until_ = panel_.failing_over() ? earlier_of(hold_until_, now + kFailoverHold) : kNever;
  const FollowedServer* const named = named_server();
  holding_ = panel_.failing_over() && now < hold_until_ && chosen != nullptr && named != nullptr &&
             chosen->is_same_process(*named);
}

// Updates `servers_` from the Sentinels' lists. A known replica stays even if it is no longer
// listed, because after SENTINEL RESET a Sentinel takes up to ten seconds to rediscover replicas.
void Follower::renew_servers(Instant now) {
  const std::vector<Endpoint>& known = panel_.servers();
  std::erase_if(servers_, [&](const FollowedServer& each) {
    const bool ours = each.state.role == RedisRole::kReplica && lineage_.knows(each.state.replid) &&
                      (each.answers() || now - each.answered_at < kPatience);
    return !ours && !each.listed && each.address != last_.address && !is_in(each.address, known);
  });
  for (const Endpoint& address : known) {
    if (find(address) == nullptr) servers_.push_back({.address = address});
  }
}

// Updates `refusing_since`. -BUSY does not count, because a server cannot change its role during a
// script. Any other error could hide a role change.
void Follower::time_refusals(Instant now) {
  for (FollowedServer& each : servers_) {
    if (each.answers() || each.trouble.starts_with("BUSY")) {
      each.refusing_since = kNever;
    } else if (each.contact == Contact::kRefuses) {
      each.refusing_since = earlier_of(each.refusing_since, now);
    }
  }
}

// Updates `passed_over` and `fed_by` of each server. Must run before adopt(), which forgets the
// last primary.
void Follower::note_standings(const FollowedServer& chosen) {
  const FollowedServer* const last = find(last_.address);
  const bool moves = last != nullptr && !last->is_same_process(chosen);
  for (FollowedServer& each : servers_) {
    if (each.is_same_process(chosen)) {
      each.passed_over = false;
    } else if (each.state.role == RedisRole::kMaster) {
      const bool left = moves && each.is_same_process(*last);
      // A server that shows no replication id is not counted as a rival, since it may just have
      // been promoted.
      const bool rival = each.answers() && chosen.answers() && !each.state.replid.empty();
      each.passed_over = each.passed_over || left || rival;
    }
    if (moves) each.fed_by.reset();
    if (each.replicates(chosen.state.replid)) each.fed_by = replicaof_address(each);
  }
}

void Follower::adopt(const FollowedServer& server) {
  const RedisState& state = server.state;
  if (!continues(server)) {
    // second_repl_offset is the first byte after the promotion, so the shared history ends one byte
    // earlier.
    const std::int64_t fork = std::max<std::int64_t>(state.second_offset, 1) - 1;
    lineage_.begin(state.replid, state.replid2, static_cast<std::uint64_t>(fork));
    if (const auto& verdict = panel_.verdict()) last_.named = verdict->primary.address;
  } else if (state.replid != lineage_.replid()) {
    lineage_.rename(state.replid, state.offset_or_zero());
  }
  last_.address = server.address;
  last_.run_id = state.run_id;
  vacant_since_.reset();
}

// --- looking servers up ------------------------------------------------------------------------

const FollowedServer* Follower::find(const Endpoint& address) const {
  return find_by(servers_, &FollowedServer::address, address);
}

// Returns the servers that pass `test`. A process with several addresses appears only once.
std::vector<const FollowedServer*> Follower::distinct(const Test& test) const {
  std::vector<const FollowedServer*> found;
  for (const FollowedServer& server : servers_) {
    const auto same = [&](const FollowedServer* each) { return each->is_same_process(server); };
    if (test(server) && std::ranges::none_of(found, same)) found.push_back(&server);
  }
  return found;
}

const FollowedServer* Follower::only(const Test& test) const {
  const std::vector<const FollowedServer*> found = distinct(test);
  return found.size() == 1 ? found.front() : nullptr;
}

bool Follower::any(const Test& test) const { return std::ranges::any_of(servers_, test); }

// --- results -----------------------------------------------------------------------------------

Member Follower::member_of(const FollowedServer& server) const {
  Member member;
  member.id = to_string(server.address);
  member.redis = server.address;
  member.peer = server.reached;
  member.alive = server.answers() || server.contact == Contact::kRefuses;
  for (const FollowedServer& each : servers_) {
    if (member.zone.empty() && each.is_same_process(server)) member.zone = each.zone;
  }
  const FollowedServer* const leader = primary();
  if (leader != nullptr && server.replicates(lineage_.replid()) && !server.divergence.found()) {
    member.readiness = Readiness::kReady;
    const ServerRelease ours = server.state.release(), theirs = leader->state.release();
    member.answers_alike =
        ours.kind == theirs.kind && ours.major == theirs.major && ours.minor == theirs.minor;
  }
  return member;
}

std::vector<const FollowedServer*> Follower::claimants() const {
  return distinct(&FollowedServer::leads);
}

bool Follower::shows_new_primary(std::string_view info) const {
  const std::string_view replid = info_value(info, "master_replid");
  if (info_value(info, "role") != "master" || lineage_.knows(replid)) return false;
  return is_replid(replid) || info_value(info, "run_id") != last_.run_id;
}

Topology Follower::topology() const {
  const FollowedServer* const leader = primary();
  Topology topology;
  topology.followed = true;
  topology.lineage = lineage_;
  topology.starts = lineage_.starts();
  topology.epoch = topology.starts.empty() ? 1 : topology.starts.back().epoch;
  const auto shown = [leader](const FollowedServer& each) {
    return leader == nullptr || &each == leader || !each.is_same_process(*leader);
  };
  for (const FollowedServer* each : distinct(shown)) {
    if (each == leader) topology.primary = static_cast<int>(topology.members.size());
    topology.members.push_back(member_of(*each));
  }
  if (leader == nullptr) {
    topology.why = why_vacant();
    return topology;
  }
  topology.holding = holding_;
  topology.process = leader->state.run_id;
  // Do not verify new connections with INFO while the primary answers with errors. A primary that
  // runs a long script refuses INFO, and a client's SCRIPT KILL must still get through.
  topology.provable =
      leader->provable && leader->contact != Contact::kRefuses && !lineage_.replid().empty();
  if (leader->state.evicts_unused) topology.counted_reads = kCountedReadsMax / kFollowersAssumed;
  return topology;
}

std::vector<ReplicaUsers::Pair> Follower::replica_pairs() const {
  std::vector<ReplicaUsers::Pair> pairs;
  const FollowedServer* const leader = primary();
  if (leader == nullptr || panel_.seats().empty()) return pairs;
  const auto is_replica = [](const FollowedServer& each) {
    return each.answers() && each.state.role == RedisRole::kReplica && !each.state.loading;
  };
  for (const FollowedServer* each : distinct(is_replica)) {
    // A server from the settings is never gone, so no change has missed it in silence.
    const bool returned = !each->listed && panel_.replicas().has_returned(each->address);
    pairs.push_back({each->address, leader->address, returned});
  }
  return pairs;
}

unsigned Follower::quorum_replicas() const {
  const FollowedServer* const leader = primary();
  return std::max(1U, leader != nullptr ? static_cast<unsigned>(leader->acknowledged.size()) : 0);
}

// Replicas acknowledge to the primary only once a second, so the primary's record of their offsets
// may be stale. The offsets in the replicas' own INFO are used if they are higher.
Position Follower::safe() const {
  const FollowedServer* const leader = primary();
  if (leader == nullptr) return {};
  const std::vector<std::uint64_t>& acknowledged = leader->acknowledged;
  const std::vector<const FollowedServer*> replicas =
      distinct([this](const FollowedServer& each) { return each.replicates(lineage_.replid()); });
  const auto diverged =
      std::ranges::count_if(replicas, [](auto* each) { return each->divergence.found(); });
  if (acknowledged.empty() && replicas.empty()) return {};
  if (static_cast<unsigned>(diverged) >= quorum_replicas()) return {};
  std::uint64_t offset = acknowledged.empty() ? 0 : std::ranges::min(acknowledged);
  if (replicas.size() >= acknowledged.size()) {
    const auto applied = [](const FollowedServer* each) { return each->state.offset_or_zero(); };
    offset = std::max(offset, applied(std::ranges::min(replicas, {}, applied)));
  }
  return {lineage_.starts().back().epoch, offset};
}

// --- which server is the primary (README.md gives the reasons) ---------------------------------

const FollowedServer* Follower::choose_with_sentinels(Instant now) {
  const FollowedServer* const named = named_server();
  const std::optional<SentinelReport>& verdict = panel_.verdict();
  if (named == nullptr || !verdict) return nullptr;

  const bool stepped_down = named->answers() && named->state.role == RedisRole::kReplica;
  const FollowedServer* const current = incumbent();
  const bool confirmed = current != nullptr && current->is_same_process(*named);
  if (!panel_.calm() || stepped_down || named->contact == Contact::kDown) {
    unsettled_at_ = now;
    const FollowedServer* const promoted = only([&](const FollowedServer& each) {
      bool later = lineage_.starts().empty() ? forks_from(each, *named) : succeeds(each);
      if (current != nullptr && !(confirmed && panel_.failing_over()))
        later = later && forks_from(each, *current);
      return each.leads() && later && each.promoted_at && now - *each.promoted_at < kPatience;
    });
    if (promoted != nullptr) return promoted;
  }
  if (current != nullptr) {
    if (confirmed) {
      last_.named = verdict->primary.address;
      return current;
    }
    const bool ahead = last_.named == verdict->primary.address || forks_from(*current, *named);
    if (ahead && now - unsettled_at_ < kPatience) return current;
  }
  if (is_replaced(*named) && !panel_.confirmed()) return nullptr;
  // Do not choose the primary that the Sentinels name while they are failing it over. That server
  // may have restarted empty, and is about to be replaced.
  return named->leads() && !panel_.failing_over() ? named : nullptr;
}

const FollowedServer* Follower::choose_among_nodes(Instant now) const {
  if (any([](const FollowedServer& each) { return each.contact == Contact::kUnasked; })) {
    return nullptr;
  }
  const auto eligible = [this](const FollowedServer& each) {
    return each.leads() && !is_superseded(each) && !has_promoted_sibling(each);
  };
  const FollowedServer* current = incumbent();
  if (current != nullptr && (is_superseded(*current) || long_refusing(*current, now))) {
    current = nullptr;
  }
  // If there has long been no primary, accept even a server that was replaced earlier. The
  // exception is when the most recent primary (`last`) answers in the primary role, even while
  // loading.
  const FollowedServer* const last = find(last_.address);
  const bool last_resort = current == nullptr && long_vacant(now) &&
                           (last == nullptr || !last->answers() ||
                            last->state.role != RedisRole::kMaster || is_superseded(*last));
  const auto credible = [&](const FollowedServer& each) {
    const bool excused = last_resort || (&each == last && long_vacant(now));
    return eligible(each) && (!is_replaced(each) || has_won_over(each) || excused);
  };
  // Replication ids may not show which primary is newer, as after two failovers between two polls.
  // Then choose the primary that the replicas follow.
  const bool present = current != nullptr && current->contact != Contact::kSilent;
  const FollowedServer* const followed = only([&](const FollowedServer& each) {
    return credible(each) && (present ? has_won_over(each) : has_replica(each));
  });
  if (current != nullptr) {
    const bool attended =
        has_replica(*current) || (current->answers() && !current->acknowledged.empty());
    return attended || followed == nullptr || lineage_.is_past(followed->state.replid) ? current
                                                                                       : followed;
  }
  const FollowedServer* const promoted =
      only([&](const FollowedServer& each) { return credible(each) && succeeds(each); });
  if (promoted != nullptr) return promoted;
  if (followed != nullptr) return followed;

  const FollowedServer* const lone = only(eligible);
  if (lone == nullptr || !credible(*lone)) return nullptr;
  // Wait before choosing the only primary if another server holds a known history that differs from
  // that primary's. The other server may be a replica that is about to be promoted.
  const bool rivals = any([&](const FollowedServer& each) {
    return each.answers() && each.state.replid != lone->state.replid &&
           lineage_.knows(each.state.replid);
  });
  return rivals && !long_vacant(now) ? nullptr : lone;
}

// Returns the primary of the current history, or null. A primary that does not answer is kept,
// because it may only be running a slow command. Once dropped, a primary must answer to be chosen
// again.
const FollowedServer* Follower::incumbent() const {
  const FollowedServer* const last = primary();
  if (last != nullptr && last->contact != Contact::kDown &&
      last->state.role == RedisRole::kMaster && continues(*last)) {
    return last;
  }
  return only([this](const FollowedServer& each) { return each.leads() && continues(each); });
}

// Returns the server that the Sentinels name as the primary. The address that they give may be
// unreachable, so a configured address with the same run id is also considered.
const FollowedServer* Follower::named_server() const {
  const std::optional<SentinelReport>& verdict = panel_.verdict();
  if (!verdict) return nullptr;
  const SentinelReport::Server& named = verdict->primary;
  const FollowedServer* const by_id = only([&](const FollowedServer& each) {
    return each.listed && !named.run_id.empty() && each.state.run_id == named.run_id;
  });
  const FollowedServer* const by_address = find(named.address);
  const bool reached = by_address != nullptr && by_address->answers();
  return by_id != nullptr && (by_id->answers() || !reached) ? by_id : by_address;
}

// Whether the server is the last primary's process, with the same history. Its replication id may
// differ: Redis takes a new one, without setting `master_replid2`, when it creates or frees its
// backlog.
bool Follower::continues(const FollowedServer& server) const {
  const RedisState& state = server.state;
  if (lineage_.starts().empty() || state.run_id != last_.run_id) return false;
  if (state.replid == lineage_.replid()) return true;
  return !state.run_id.empty() && state.replid2.empty() && !lineage_.knows(state.replid);
}

// Whether the server is a promoted replica, or the last primary restarted from its snapshot.
bool Follower::succeeds(const FollowedServer& server) const {
  if (server.never_replicated && server.address != last_.address) return false;
  return lineage_.knows(server.state.replid2) && !lineage_.knows(server.state.replid);
}

// Whether a primary was promoted from this server's history. If azimuth cannot see that primary,
// the replication ids of its replicas show the promotion.
bool Follower::is_superseded(const FollowedServer& server) const {
  const auto follows_unseen = [this](const FollowedServer& replica) {
    return replica.replicates(replica.state.replid) && !any([&](const FollowedServer& each) {
             return each.leads() && each.state.replid == replica.state.replid;
           });
  };
  return any([&](const FollowedServer& each) {
    return forks_from(each, server) && (each.leads() || follows_unseen(each));
  });
}

// Whether the server has restarted from a snapshot, while a replica of the same history was
// promoted. Even an azimuth node that started after the promotion can detect this.
bool Follower::has_promoted_sibling(const FollowedServer& server) const {
  return server.never_replicated && !server.state.replid2.empty() &&
         any([&](const FollowedServer& each) {
           return each.leads() && !each.never_replicated && !each.passed_over &&
                  each.state.replid2 == server.state.replid2;
         });
}

// Whether the server's data is older than the current history, or unrelated to it.
bool Follower::is_replaced(const FollowedServer& server) const {
  const bool descends = succeeds(server) && server.state.replid2 == lineage_.replid();
  return lineage_.is_past(server.state.replid) || (server.passed_over && !descends);
}

// Whether the last primary, or one of its replicas, was reconfigured to replicate from this server.
// Merely having a replica proves less, because a replaced primary keeps the replicas that nobody
// has reconfigured.
bool Follower::has_won_over(const FollowedServer& server) const {
  return any([&](const FollowedServer& each) {
    return each.replicates(server.state.replid) &&
           (each.address == last_.address ||
            (each.fed_by && each.fed_by != replicaof_address(each)));
  });
}

bool Follower::has_replica(const FollowedServer& server) const {
  return any([&](const FollowedServer& each) { return each.replicates(server.state.replid); });
}

bool Follower::long_vacant(Instant now) const {
  return vacant_since_ && now - *vacant_since_ >= kPatience;
}

std::string Follower::why_vacant() const {
  if (!panel_.seats().empty()) {
    const FollowedServer* const named = named_server();
    if (named == nullptr) return panel_.why_no_verdict();
    if (panel_.failing_over()) return "Sentinel is replacing " + to_string(named->address);
    return "the Sentinels' primary " + condition_of(*named);
  }
  return joined(servers_, "; ", [this](const FollowedServer& each) {
    const bool replaced = each.leads() && (is_superseded(each) || is_replaced(each));
    return condition_of(each) + (replaced ? ", but has been replaced" : "");
  });
}

}  // namespace azimuth
