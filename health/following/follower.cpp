// What is known of a followed group's servers, and the topology that results from a choice.
#include "health/following/follower.h"

#include <algorithm>

#include "conf/letters.h"
#include "health/base/lookup.h"
#include "router/read_sample.h"
#include "session/replication_info.h"
#include "session/reply_framer.h"

namespace azimuth {
namespace {

constexpr std::size_t kFollowedTextBytesMax = 200;
// Followers do not know of each other, so each takes this part of what reads may cost the primary.
constexpr std::uint32_t kFollowersAssumed = 16;

}  // namespace

Follower::Follower(const FollowSettings& settings) : panel_(settings.sentinels) {
  for (const FollowedNode& each : settings.nodes) {
    servers_.push_back({.address = each.address, .listed = true, .zone = each.zone});
  }
}

// --- news --------------------------------------------------------------------------------------

bool lacks_command(std::string_view reply) {
  // Any other -ERR may pass, like a gateway's that has lost its server.
  constexpr std::string_view kWords[] = {"unknown",     "support",      "not available", "disabled",
                                         "not allowed", "syntax error", "wrong number"};
  const std::string text = reply.starts_with("-ERR") ? lower_case(reply) : "";
  return std::ranges::any_of(kWords,
                             [&](std::string_view word) { return text.find(word) != text.npos; });
}

// A lone address is what the operator says leads to the primary. Among several, it takes a role.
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
    if (!run_id.empty() && run_id != server.state.run_id) server.promoted_at.reset();
    if (info.thorough) {  // CONFIG RESETSTAT clears the count, so a 0 proves nothing later
      // If the primary's machine is gone, a restart is how an operator may promote.
      const bool replaces = primary() != nullptr && primary()->contact == Contact::kSilent &&
                            now - primary()->answered_at >= kPatience;
      const bool restarted = run_id != server.state.run_id && !replaces;
      server.never_replicated = (server.never_replicated || restarted) &&
                                info_value(info.reply, "total_net_repl_input_bytes") == "0";
    }
    if (server.state.role == RedisRole::kReplica) server.never_replicated = false;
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
  panel_.deliberate(long_vacant(now));
  renew_servers();
  time_refusals(now);
  const FollowedServer* const chosen =
      panel_.seats().empty() ? choose_among_nodes(now) : choose_with_sentinels(now);
  if (chosen != nullptr) {
    adopt(*chosen);
  } else {
    vacant_since_ = earlier_of(vacant_since_.value_or(now), now);
  }
  // Sentinel promotes 100 ms or more after it has begun. If nothing is written meanwhile, the
  // replica has everything by then.
  hold_until_ = panel_.failing_over() ? earlier_of(hold_until_, now + kFailoverHold) : kNever;
  const FollowedServer* const named = named_server();
  holding_ = panel_.failing_over() && now < hold_until_ && chosen != nullptr && named != nullptr &&
             chosen->is_same_process(*named);
}

void Follower::renew_servers() {
  const std::vector<Endpoint>& known = panel_.servers();
  std::erase_if(servers_, [&](const FollowedServer& each) {
    return !each.listed && each.address != last_.address && !is_in(each.address, known);
  });
  for (const Endpoint& address : known) {
    if (find(address) == nullptr) servers_.push_back({.address = address});
  }
}

// A server cannot change its role while a script keeps it busy. Behind any other refusal it can.
void Follower::time_refusals(Instant now) {
  for (FollowedServer& each : servers_) {
    if (each.answers() || each.trouble.starts_with("BUSY")) {
      each.refusing_since = kNever;
    } else if (each.contact == Contact::kRefuses) {
      each.refusing_since = earlier_of(each.refusing_since, now);
    }
  }
}

void Follower::adopt(const FollowedServer& server) {
  const RedisState& state = server.state;
  if (!continues(server)) {
    // second_repl_offset is the first byte that differs.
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

// The processes that pass the test, each under its first address.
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
  // A primary that runs a long script refuses INFO, and SCRIPT KILL must still get through.
  topology.provable =
      leader->provable && leader->contact != Contact::kRefuses && !lineage_.replid().empty();
  if (leader->state.evicts_unused) topology.counted_reads = kCountedReadsMax / kFollowersAssumed;
  return topology;
}

unsigned Follower::quorum_replicas() const {
  const FollowedServer* const leader = primary();
  return std::max(1U, leader != nullptr ? static_cast<unsigned>(leader->acknowledged.size()) : 0);
}

// Replicas tell the primary only once a second, so their own word is used where it is later.
Position Follower::safe() const {
  const FollowedServer* const leader = primary();
  if (leader == nullptr || leader->acknowledged.empty()) return {};
  std::uint64_t offset = std::ranges::min(leader->acknowledged);
  const std::vector<const FollowedServer*> replicas =
      distinct([this](const FollowedServer& each) { return each.replicates(lineage_.replid()); });
  const auto diverged =
      std::ranges::count_if(replicas, [](auto* each) { return each->divergence.found(); });
  if (diverged >= std::ssize(leader->acknowledged)) return {};
  if (replicas.size() >= leader->acknowledged.size()) {
    const auto applied = [](const FollowedServer* each) { return each->state.offset_or_zero(); };
    offset = std::max(offset, applied(std::ranges::min(replicas, {}, applied)));
  }
  return {lineage_.starts().back().epoch, offset};
}

}  // namespace azimuth
