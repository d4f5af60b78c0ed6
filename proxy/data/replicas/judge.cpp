// Decides when a replica may check logins and permissions in the primary's place. A node is "cut
// off" while it can reach no primary. A "sidecar" is a node without a Redis. "Followed" servers are
// run by Sentinel or a managed service.
#include "proxy/data/replicas/judge.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "health/following/follower.h"
#include "proxy/base/log.h"
#include "proxy/data/clients/replies.h"
#include "proxy/data/worker.h"
#include "proxy/redis/rights.h"
#include "session/own_command.h"
#include "session/reply_writer.h"
#include "session/words.h"

namespace azimuth {
namespace {

// A node that has started or been frozen may have missed changes of users. It looks for the primary
// this long before it counts as cut off.
constexpr uint64_t kSeekPrimaryMs = 2000;
// How long the primary counts as reachable after it has answered. A sidecar whose region is cut off
// tries the primary every second, so this time spans several attempts.
constexpr uint64_t kPrimaryHeardMs = 3000;
constexpr uint64_t kComparisonLoggedEveryMs = 600'000;

// Whether to ask a replica instead of the primary. A reachable primary in this region is always
// preferred. If there is no primary and the cluster has only one region, clients wait for the next
// primary, unless some listener's consistency level allows reads without a primary.
bool is_worth_asking(const Backend& backend, const Settings& settings) {
  const Topology& topology = backend.topology();
  if (!topology.cut_off()) return backend.distant();
  const auto is_far = [&](const Member& each) { return each.region != settings.node.region; };
  const auto reads_alone = [](const ListenSettings& each) {
    return needs_no_primary(each.consistency);
  };
  return std::ranges::any_of(topology.members, is_far) ||
         std::ranges::any_of(settings.listen, reads_alone);
}

// Whether this node has lost contact with every other region, or with half of the members. Only
// then may another node's replica check logins without a primary. A mere failover is not enough,
// because that replica may lack an acknowledged change of users (I12).
bool is_left_alone(const Topology& topology, const std::string& region) {
  size_t alive = 0, far = 0, far_alive = 0;
  for (const Member& each : topology.members) {
    if (each.alive) ++alive;
    if (each.region != region) ++far;
    if (each.region != region && each.alive) ++far_alive;
  }
  return topology.region_cut_off || (far != 0 && far_alive == 0) ||
         alive * 2 <= topology.members.size();
}

bool may_read(Worker& worker) { return worker.now_ms() < worker.process().lease.reads_until_ms; }

// How long a replica may be silent before its pending requests go to the primary instead. A longer
// limit applies while the primary is unreachable.
constexpr uint64_t kLoginSilenceMsMax = 200;
// How long logins go to the primary after a connection to the replica has failed. That leaves time
// to notice a replica that has restarted with older users.
constexpr uint64_t kLoginPauseMs = 1000;

// Whether a replica may answer PING. PING should fail whenever the session's reads would fail.
bool ping_stays_near(Backend& backend, const Client& client) {
  const Session& session = client.session;
  if (!backend.topology().cut_off()) return session.consistency != Consistency::kStrong;
  if (session.consistency == Consistency::kEventual) return true;
  return session.consistency == Consistency::kBoundedStaleness && !session.bound_in_writes &&
         backend.replica().freshness().needed(backend.topology().epoch, backend.worker().now_ms(),
                                              session.staleness_bound);
}

// Whether a replica may answer INFO, which normally describes the primary. During a short failover
// INFO waits for the next primary, unless the session may read without a primary.
bool info_stays_near(Backend& backend, const Client& client) {
  Worker& worker = backend.worker();
  return backend.topology().cut_off() &&
         (needs_no_primary(client.session.consistency) ||
          worker.now_ms() - backend.away_since_ms() >= worker.settings().hold.timeout_ms / 2);
}

bool stays_near(Backend& backend, const Client& client, const CommandRow& row) {
  switch (static_cast<CommandId>(row.id)) {
    case CommandId::kPing:
      return ping_stays_near(backend, client);
    case CommandId::kInfo:
      return info_stays_near(backend, client);
    case CommandId::kCommand:
    case CommandId::kCommandCount:
    case CommandId::kCommandDocs:
    case CommandId::kCommandInfo:
    case CommandId::kReadonly:
      return backend.topology().cut_off();
    case CommandId::kEcho:
    case CommandId::kSelect:
    case CommandId::kClientCapa:
    case CommandId::kClientGetname:
    case CommandId::kClientId:
    case CommandId::kClientSetinfo:
    case CommandId::kClientSetname:
      return true;
    default:
      return false;
  }
}

// Whether a Redis Cluster's near primary answers the request. Libraries send these commands when
// they connect. INFO ALL and the sections with statistics stay at the home server, so that a
// monitor behind a load balancer keeps seeing one server's counters.
bool suits_near_primary(Backend& backend, const Client& client, const CommandRow& row,
                        std::string_view request) {
  using enum CommandId;
  if (!is(row, kInfo)) {
    return is_any(row, kPing, kCommand, kCommandCount, kCommandDocs, kCommandInfo, kReadonly,
                  kClusterInfo, kClusterNodes, kClusterShards, kClusterSlots) ||
           stays_near(backend, client, row);
  }
  const std::vector<std::string_view> args = args_of(request);
  return std::all_of(args.begin() + 1, args.end(), [](std::string_view section) {
    return is_any_word(section, {"server", "replication", "cluster"});
  });
}

// Whether the primary would give the same error, because the error depends only on the request and
// on the Redis version.
bool is_said_everywhere(std::string_view error) {
  return error.starts_with("-ERR ") && !error.starts_with("-ERR unknown command") &&
         !error.starts_with("-ERR DB index");
}

}  // namespace

const Replica::Place* Judge::replica() const {
  const Topology& topology = backend_.topology();
  if (near_primary_) return &*near_primary_;
  if (topology.followed) return nullptr;  // Nothing keeps the users of followed servers in sync.
  Worker& worker = backend_.worker();
  if (!is_worth_asking(backend_, worker.settings())) return nullptr;
  for (uint8_t seat = 0; seat < kReplicasReadMax; ++seat) {
    if (!backend_.replica().there(seat)) continue;
    const Replica::Place& place = backend_.replica().place(seat);
    if (topology.cut_off()) {
      const std::string& region = worker.settings().node.region;
      if (place.near ? own_redis() : cut_off() && is_left_alone(topology, region)) return &place;
      continue;
    }
    // Whether a remote replica may serve reads is checked by that replica's node. Only sidecars
    // send logins to a remote replica, because a change of the default user waits out only the
    // login results that sidecars have cached.
    const bool permitted = place.near ? may_read(worker) : topology.local < 0;
    const auto member = static_cast<size_t>(place.member);
    const bool alike = member < topology.members.size() && topology.members[member].users_alike;
    if (permitted && alike) return &place;
  }
  return nullptr;
}

bool Judge::own_redis() const {
  Worker& worker = backend_.worker();
  return backend_.topology().vacant() && !backend_.topology().followed && worker.settings().redis &&
         worker.now_ms() >= own_from_ms_ &&
         worker.process().lease.users_process != Lease::kNoProcess;
}

bool Judge::cut_off() const {
  const bool heard =
      primary_heard_ms_ != 0 && backend_.worker().now_ms() - primary_heard_ms_ < kPrimaryHeardMs;
  return backend_.topology().vacant() || (backend_.topology().region_cut_off && !heard);
}

// The leader waits for a member to confirm a change of users only while that member may serve
// reads.
bool Judge::hears_of_changes() const {
  return !backend_.sparing() && (may_read(backend_.worker()) || backend_.leads());
}

void Judge::on_topology() {
  near_primary_.reset();
  const std::optional<ShardServer>& server = backend_.topology().near_primary;
  if (!server) return;
  Replica::Place& place = near_primary_.emplace();
  place.node = server->id;
  place.address = peer_address(server->address);
  place.server = server->endpoint;
}

void Judge::on_vacant() {
  const uint64_t now_ms = backend_.worker().now_ms();
  const bool was_current = current_ms_ != 0 && now_ms - current_ms_ <= kAnswerMsMax;
  own_from_ms_ = was_current ? 0 : now_ms + kSeekPrimaryMs;
}

void Judge::on_primary_heard() {
  primary_heard_ms_ = backend_.topology().region_cut_off ? backend_.worker().now_ms() : 0;
}

void Judge::on_tick() {
  Worker& worker = backend_.worker();
  if (backend_.topology().vacant() ? own_redis() : may_read(worker) || backend_.leads())
    current_ms_ = worker.now_ms();
}

std::shared_ptr<void> Judge::compare_rights(const std::string& user, const Ask& primary,
                                            const Ask& replica,
                                            std::function<void(bool alike)> then) {
  const auto first = std::make_shared<std::optional<std::string>>();
  const OnReply take = [this, user, then = std::move(then),
                        weak = std::weak_ptr(first)](std::string_view reply) {
    const auto other = weak.lock();
    if (other) *other ? then(are_alike(user, **other, reply)) : void(other->emplace(reply));
  };
  const std::string request = own_request({"ACL", "GETUSER", user});
  primary(request, take);
  replica(request, take);
  return first;
}

// If azimuth may not run ACL GETUSER, the rights count as equal. The operator then has to keep the
// users in sync.
bool Judge::are_alike(const std::string& user, std::string_view one, std::string_view other) {
  if (lacks_command(one) && lacks_command(other)) return true;
  const bool denied = one.starts_with("-NOPERM") && other.starts_with("-NOPERM");
  if (one.empty() || other.empty()) return false;
  if (allow_same_reads(one, other)) return true;
  const uint64_t now_ms = backend_.worker().now_ms();
  if (logged_ms_ != 0 && now_ms - logged_ms_ < kComparisonLoggedEveryMs) return denied;
  logged_ms_ = now_ms;
  const std::string_view effect = denied
                                      ? "a replica with older users serves what the primary denies"
                                      : "its reads go to the primary";
  if (const std::string_view error = one.starts_with('-') ? one : other; error.starts_with('-')) {
    log_warning("rights_not_compared",
                {{"user", user},
                 {"error", error_text(error)},
                 {"effect", effect},
                 {"advice", "give azimuth's own login +acl|getuser at each server"}});
  } else {
    log_warning(
        "rights_differ",
        {{"user", user}, {"effect", effect}, {"advice", "give each replica the primary's users"}});
  }
  return denied;
}

// --- asking the replica that judges ------------------------------------------------------------

ReplicaLoginUpstream* ReplicaLoginUpstream::find(Backend& backend, Identity& identity, Role role) {
  const Replica::Place* const place = backend.judge().replica();
  if (place == nullptr) return nullptr;
  auto& upstream = static_cast<ReplicaLoginUpstream&>(backend.pool().shared(identity, role));
  const uint64_t now_ms = backend.worker().now_ms();
  const bool cut_off = backend.topology().cut_off();
  if (cut_off) upstream.connector_.retry_at(0);
  const bool owes = upstream.outstanding() != 0 || upstream.connector_.opening();
  upstream.outdated_ = cut_off || (upstream.outdated_ && owes);
  if (upstream.connector_.idle())
    return upstream.connector_.may_retry(now_ms) ? &upstream : nullptr;
  if (upstream.place_ != *place) upstream.reconnect();
  return &upstream;
}

ReplicaLoginUpstream* ReplicaLoginUpstream::find(Backend& backend, const Client& client,
                                                 const CommandRow& row, std::string_view request) {
  const bool suits = backend.topology().shards ? suits_near_primary(backend, client, row, request)
                                               : stays_near(backend, client, row);
  return suits ? find(backend, *client.identity) : nullptr;
}

Upstream& ReplicaLoginUpstream::for_login(Backend& backend) {
  Upstream* const near = find(backend, backend.pool().default_identity(), Role::kReplicaAuth);
  return near != nullptr ? *near : backend.pool().login_judge();
}

Upstream& ReplicaLoginUpstream::for_session(Backend& backend, Identity& identity) {
  Upstream* const near = find(backend, identity);
  return near != nullptr ? *near : backend.pool().shared(identity, Role::kReads);
}

void ReplicaLoginUpstream::take_stranded(Backend& backend) {
  if (!backend.topology().cut_off() || backend.judge().replica() == nullptr) return;
  backend.login().ask_replica();
  backend.pool().for_each([&](Upstream& from) {
    const bool logins = from.identity() == nullptr;
    if (from.ready() || (!logins && from.role() != Role::kReads)) return;
    const auto moves = [&](const Client& client, const Entry& entry) {
      if (client.owed.count() != 1 || !entry.retained || entry.moves != 0) return false;
      if (logins) return true;
      const CommandRow* const row = entry.row();  // null for azimuth's HELLO
      return row ? stays_near(backend, client, *row) : entry.topic == Topic::kSessionChange;
    };
    from.give_away(Cause::kLoginStranded, moves);
  });
}

// --- the connection ----------------------------------------------------------------------------

void ReplicaLoginUpstream::dial() {
  const Replica::Place* const place = backend_.judge().replica();
  if (place == nullptr) return lost("no replica may judge users", true);
  place_ = *place;
  changes_ = LoginRule::changes();
  heard_ms_ = worker_.now_ms();
  if (place_.near) return dial_near();
  if (backend_.topology().shards) return dial_server(place_.address, place_.server);
  dial_far(place_.address, place_.node, StreamKind::kReads, place_.epoch);
}

void ReplicaLoginUpstream::on_greeting(Greeting greeting, const std::string& reply) {
  const bool accepted = greeting == Greeting::kAccepted;
  if (judges_logins() && (accepted || greeting == Greeting::kNeedsLogin)) {
    become_ready();
    if (accepted && outdated_) backend_.pool().log_in_anew();
    return backend_.login().heard_replica(accepted, changes_);
  }
  if (accepted) return become_ready();
  if (judges_logins() || greeting == Greeting::kUnavailable || !backend_.topology().cut_off())
    return lost(reply, false);
  fail_greeting(greeting, reply);
  connector_.on_refused();
  answer_all(Canned::kHandshake);
}

void ReplicaLoginUpstream::pass_on(const Reply& reply) {
  if (judges_logins() && outdated_ && !reply.text.starts_with('-')) backend_.pool().log_in_anew();
  Upstream::pass_on(reply);
}

void ReplicaLoginUpstream::on_tick(uint64_t now_ms) {
  if ((retired() && forsaken()) || long_unused()) return close();
  const bool patient = backend_.topology().cut_off() || intake_.partly_delivered();
  // A near primary may stall in a fork or a slow command, and INFO should not change its server
  // then.
  const uint64_t usual_ms = backend_.topology().shards ? kStuckMsMax : kLoginSilenceMsMax;
  const uint64_t silent_ms = patient ? kLinkSilentMsMax : usual_ms;
  const bool owes = connector_.opening() || (!paused() && front_age_us() > silent_ms * 1000);
  if (owes && now_ms - heard_ms_ > silent_ms) lost("it is silent", false);
}

// --- falling back on the primary ---------------------------------------------------------------

void ReplicaLoginUpstream::judge_error(const std::string& error) {
  const Entry front = queue_.front();
  Client* const client = worker_.client(front.client);
  if (client == nullptr) return;
  if (judges_logins() || !is_said_everywhere(error)) return fall_back(*client);
  queue_.front().disown();
  on_whole_reply(worker_, front, error);
}

void ReplicaLoginUpstream::lost(std::string_view, bool) {
  if (closed()) return;
  disconnect();
  connector_.retry_at(worker_.now_ms() + kLoginPauseMs);
  fall_back_after_loss();
  if (judges_logins()) backend_.login().on_replica_lost();
}

}  // namespace azimuth
