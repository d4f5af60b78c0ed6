#include "proxy/group/follow/following.h"

#include <algorithm>
#include <utility>

#include "conf/limits.h"
#include "conf/text.h"
#include "proxy/base/log.h"
#include "proxy/redis/entry.h"
#include "session/own_command.h"

namespace azimuth {
namespace {

constexpr Duration kScoutEvery = seconds(2);
// An estimate of how long Sentinel's failover takes once down-after-milliseconds has passed.
constexpr std::uint64_t kSentinelFailoverMs = 2000;
// A Sentinel describes each former replica in about 700 bytes. So it may list over 20,000, and its
// lists are read less than once a second from about 400 on.
constexpr std::size_t kSentinelReplyBytesMax = 16 * kMiB;
constexpr std::size_t kSentinelListBytesPerS = 256 * kKiB;

std::string trouble_of(const SentinelPanel& panel, const SentinelPanel::Seat& seat) {
  if (!panel.is_foreign(seat)) return seat.trouble;
  return "it watches another group of this name, at " + to_string(seat.word.primary.address);
}

std::string trouble_of(const Follower& follower, const FollowedServer& server) {
  const FollowedServer* const primary = follower.primary();
  const bool rival = primary != nullptr && server.leads() && !server.is_same_process(*primary);
  if (server.answers() && server.divergence.found()) return "it " + std::string(kDivergedText);
  return rival ? "it says that it is a primary, too" : server.trouble;
}

// Returns a warning if several servers may be the primary, and only an operator can choose. A
// second primary within the Sentinels' own group needs no warning, because the Sentinels will
// demote that server.
std::optional<Finding> doubt_about_primary(const Follower& follower) {
  const SentinelPanel& panel = follower.sentinels();
  const std::optional<SentinelReport>& verdict = panel.verdict();
  for (const SentinelPanel::Seat& each : panel.seats()) {
    if (!verdict || !each.listed || !panel.is_foreign(each)) continue;
    return warning_of(
        "two_primaries", "follow.sentinels",
        "azimuth follows " + to_string(verdict->primary.address) + ", but Sentinel " +
            to_string(each.address) + " names " + to_string(each.word.primary.address),
        "list only the right group's Sentinels in follow.sentinels, and restart azimuth");
  }
  if (!panel.seats().empty()) return std::nullopt;
  std::vector<const FollowedServer*> candidates = follower.claimants();
  const FollowedServer* const primary = follower.primary();
  if (primary != nullptr && !primary->answers()) candidates.push_back(primary);
  if (candidates.size() < 2) return std::nullopt;
  const auto name = [](const FollowedServer* each) { return to_string(each->address); };
  return warning_of("two_primaries", "follow.nodes",
                    "the primary may be " + joined(candidates, " or ", name) +
                        ", and azimuth follows " +
                        (primary != nullptr ? name(primary) : "none of them"),
                    "choose the server with the right data, and point all others at it with "
                    "REPLICAOF. Or remove the wrong server from follow.nodes, and restart azimuth");
}

void log_follow_change(const Topology& before, const Topology& now) {
  const Member* const old = before.primary_member();
  const Member* const primary = now.primary_member();
  if (primary == nullptr) {
    // Warn only if there has been a primary. `now.starts` is empty until the first one is seen.
    const LogLevel level = now.starts.empty() ? LogLevel::kInfo : LogLevel::kWarn;
    if (now.why != before.why) log_event(level, "follow_vacant", {{"reason", now.why}});
    return;
  }
  if (old == nullptr || old->peer != primary->peer || before.epoch != now.epoch) {
    log_info("follow_primary", {{"primary", primary->id},
                                {"addr", primary->peer},
                                {"epoch", now.epoch},
                                {"replid", now.lineage.replid()},
                                {"kept_offset", now.starts.back().offset}});
  }
  if (now.holding && !before.holding) log_info("follow_holding", {{"primary", primary->id}});
}

}  // namespace

Following::Following(uv_loop_t* loop, const FollowSettings& follow, Lease& lease,
                     OnTopology on_topology)
    : Followed(loop, std::move(on_topology)), lease_(lease), name_(follow.name), follower_(follow) {
  topology_ = std::make_shared<const Topology>(follower_.topology());
}

void Following::set_settings(const Settings& settings) {
  if (!settings.redis || !settings.follow) return;
  const RedisSettings& redis = *settings.redis;
  const FollowSettings& follow = *settings.follow;
  const Duration timeout = milliseconds(redis.connect_timeout_ms);
  server_access_ = {redis.username, redis.password,
                    [this](const Endpoint& each) { return tls_.target(each); }, timeout};
  server_access_.is_answer = lacks_command;
  sentinel_access_ = {follow.sentinel_username, follow.sentinel_password,
                      [this](const Endpoint& each) { return tls_.sentinel_target(each); }, timeout};
  sentinel_access_.reply_bytes_max = kSentinelReplyBytesMax;
  sentinel_access_.thorough_bytes_per_s = kSentinelListBytesPerS;
  users_.set_settings(redis, server_access_);
  interval_ = milliseconds(follow.poll_interval_ms);
  hold_timeout_ms_ = settings.hold.timeout_ms;
  hold_suits_sentinels_ = settings.hold_suits_sentinels;
}

void Following::start(const TlsContexts& tls) {
  tls_ = tls;
  timer_.start(0);
}

void Following::close() {
  scout_.reset();
  servers_.clear();
  sentinels_.clear();
  users_.close();
  Followed::close();
}

// --- polling -----------------------------------------------------------------------------------

void Following::await_copies() {
  hurry_until_ = now() + milliseconds(kTellCopiesMs);
  timer_.start(1);
}

void Following::on_timer() {
  if (now() >= poll_at_) {
    poll_at_ = now() + interval_;
    poll_all();
  } else {
    for (PolledServer& each : servers_) {
      const FollowedServer* const server = follower_.find(each.endpoint());
      if (server != nullptr && server->replicates(topology_->lineage.replid())) each.poll();
    }
  }
  timer_.start(now() < hurry_until_ ? 1 : ms_until(poll_at_, now()));
}

void Following::poll_all() {
  match(sentinels_, follower_.sentinels().seats(), sentinel_access_, sentinel_hooks());
  match(servers_, follower_.servers(), server_access_, server_hooks());
  for (PolledServer& each : sentinels_) each.poll();
  const bool opaque = !servers_.empty() && follower_.servers().front().opaque;
  if (sentinels_.empty() && servers_.size() == 1 && !opaque) scout(servers_.front());
  for (PolledServer& each : servers_) {
    const FollowedServer* const server = follower_.find(each.endpoint());
    if (server != nullptr && server->state.loading) each.look_closer();
    if (topology_->vacant() && sentinels_.empty()) each.look_elsewhere();
    opaque ? each.poll_thoroughly() : each.poll();
  }
  users_.poll();
  decide_soon();
}

// A load balancer sends only new connections to a new primary, so redial the address regularly. The
// redials use a second connection (`scout_`), so that a failed connect or login does not break
// `lone`, the regular polling connection to the only known server.
void Following::scout(PolledServer& lone) {
  if (std::exchange(address_moved_, false)) lone.look_elsewhere();
  if (now() < scout_at_) return;
  scout_at_ = now() + kScoutEvery;
  if (!scout_) {
    PolledServer::Hooks hooks = server_hooks();
    hooks.on_round = [this](const PolledServer& from, const PolledServer::Round& round) {
      address_moved_ = from.address() == servers_.front().address() &&
                       follower_.shows_new_primary(round.replies.front());
    };
    hooks.on_trouble = nullptr;
    scout_.emplace(loop_, lone.endpoint(), server_access_, std::move(hooks));
  }
  if (topology_->vacant()) return;  // Without a primary, poll_all() already redials `lone`.
  scout_->look_elsewhere();
  scout_->poll();
}

// Opens and closes connections until there is one for each of `wanted`.
template <typename Wanted>
void Following::match(Polls& polls, const std::vector<Wanted>& wanted,
                      const PolledServer::Access& access, const PolledServer::Hooks& hooks) {
  Polls unwanted = std::exchange(polls, {});
  for (const Wanted& each : wanted) {
    const auto is_it = [&](const PolledServer& poll) { return poll.endpoint() == each.address; };
    const auto open = std::find_if(unwanted.begin(), unwanted.end(), is_it);
    if (open == unwanted.end()) {
      polls.emplace_back(loop_, each.address, access, hooks);
    } else {
      if (each.contact == Contact::kUnasked) open->look_closer();
      polls.splice(polls.end(), unwanted, open);
    }
  }
}

PolledServer::Hooks Following::server_hooks() {
  PolledServer::Hooks hooks;
  hooks.questions = [this](const Endpoint& asked, bool thorough) {
    const FollowedServer* const server = follower_.find(asked);
    if (!thorough) return std::vector{std::string(kAskReplication)};
    return std::vector{
        own_request((server != nullptr ? server->divergence : Divergence()).question())};
  };
  hooks.on_round = [this](const PolledServer& from, const PolledServer::Round& round) {
    const Follower::Info info{address_text(from.address(), false), round.replies.front(),
                              round.thorough, from.can_log_out()};
    follower_.on_info(from.endpoint(), info, now());
    observer_.on_poll(to_string(from.endpoint()),
                      {info.reply, round.thorough, now() - round.took, now()});
    if (round.thorough) note_usage(from.endpoint(), round.replies.front());
    roster_is_stale_ = roster_is_stale_ || round.thorough;  // only such a poll shows a divergence
    decide_soon();
  };
  hooks.on_trouble = [this](const PolledServer& from, Contact contact, const std::string& why) {
    follower_.on_trouble(from.endpoint(), contact, why);
    observer_.on_failed_poll(to_string(from.endpoint()), server_access_.timeout, now());
    decide_soon();
  };
  return hooks;
}

PolledServer::Hooks Following::sentinel_hooks() {
  PolledServer::Hooks hooks;
  hooks.questions = [this](const Endpoint&, bool thorough) {
    return sentinel_questions(name_, thorough);
  };
  hooks.on_round = [this](const PolledServer& from, const PolledServer::Round& round) {
    follower_.sentinels().on_replies(from.endpoint(), address_text(from.address(), false),
                                     round.replies, now());
    decide_soon();
  };
  hooks.on_trouble = [this](const PolledServer& from, Contact contact, const std::string& why) {
    follower_.sentinels().on_trouble(from.endpoint(), contact, why);
    decide_soon();
  };
  return hooks;
}

// --- publishing --------------------------------------------------------------------------------

void Following::decide() {
  follower_.decide(now());
  Topology topology = follower_.topology();
  lease_.quorum.set(topology.epoch, follower_.quorum_replicas(), {});
  lease_.safe.set(follower_.safe());
  const bool has_changed = topology != *topology_;
  roster_is_stale_ = roster_is_stale_ || has_changed;
  keep_history();
  log_troubles();
  if (!has_changed) return;
  log_follow_change(*topology_, topology);
  publish(std::move(topology));
}

void Following::keep_history() {
  if (std::exchange(roster_is_stale_, false)) {
    history::PrimaryObserver::Roster roster;
    for (const FollowedServer& each : follower_.servers()) {
      const std::string address = to_string(each.address);
      roster.servers.push_back({address, address, each.divergence.found()});
      if (&each == follower_.primary()) roster.primary = address;
    }
    observer_.set_roster(roster, now());
  }
  observer_.decide(now(), SeenHistory::unix_ms(), history_.records());
  history_.log_ended();
}

// Logs each problem of a server or a Sentinel when the problem first appears.
void Following::log_troubles() {
  const auto logged = std::exchange(troubles_, {});
  const auto note = [&](const char* kind, const Endpoint& endpoint, const std::string& why) {
    if (why.empty()) return;
    const auto& trouble = *troubles_.emplace(to_string(endpoint), why).first;
    if (logged.contains(trouble)) return;
    log_warning("follow_trouble", {{kind, trouble.first}, {"reason", why}});
  };
  const SentinelPanel& panel = follower_.sentinels();
  for (const auto& each : panel.seats()) note("sentinel", each.address, trouble_of(panel, each));
  for (const auto& each : follower_.servers()) {
    note("server", each.address, trouble_of(follower_, each));
  }

  const std::optional<SentinelReport>& verdict = panel.verdict();
  if (!verdict || hold_suits_sentinels_) return;
  if (verdict->down_after_ms + kSentinelFailoverMs <= hold_timeout_ms_) return;
  if (std::exchange(warned_of_hold_, true)) return;
  log_warning(
      "follow_hold_short",
      {{"hold_timeout_ms", hold_timeout_ms_},
       {"down_after_ms", verdict->down_after_ms},
       {"effect", "clients are disconnected before Sentinel replaces a dead primary"},
       {"advice", "remove or raise cluster.hold_timeout_ms, or lower down-after-milliseconds"}});
}

void Following::describe(NodeReport& node) const {
  const Topology& topology = *topology_;
  node.usage = usage_;
  history_.describe(node);
  node.role = NodeRole::kFollower;
  node.why = coded(WhyCode::kNoPrimary, topology.why);
  if (const Member* const primary = topology.primary_member()) node.primary = primary->id;
  const auto offset_of = [](const FollowedServer* server) {
    return server != nullptr ? server->state.offset_or_zero() : 0;
  };
  const uint64_t written = offset_of(follower_.primary());
  for (const Member& member : topology.members) {
    const bool leads = &member == topology.primary_member();
    MemberStatus& status = node.members.emplace_back();
    status.id = member.id;
    status.zone = member.zone;
    status.role = leads ? NodeRole::kPrimary : NodeRole::kReplica;
    status.alive = member.alive;
    status.ready = leads ? member.alive : member.readiness == Readiness::kReady;
    status.position = {status.ready ? topology.epoch : 0, offset_of(follower_.find(member.redis))};
    status.lag_bytes = written - std::min(written, status.position.offset);
  }
  if (const auto doubt = doubt_about_primary(follower_)) node.findings.push_back(*doubt);
  users_.describe(node.findings);
  FollowReport& report = node.follow.emplace();
  report.name = name_;
  report.replid = topology.lineage.replid();
  report.holding = topology.holding;
  report.quorum_replicas = follower_.quorum_replicas();
  for (const FollowedServer& each : follower_.servers()) {
    report.servers.push_back(
        {to_string(each.address), each.answers(), trouble_of(follower_, each)});
    if (each.divergence.found()) node.findings.push_back(replica_diverged(to_string(each.address)));
  }
  for (const SentinelPanel::Seat& each : follower_.sentinels().seats()) {
    report.sentinels.push_back({to_string(each.address), each.contact == Contact::kAnswers,
                                trouble_of(follower_.sentinels(), each)});
  }
}

}  // namespace azimuth
