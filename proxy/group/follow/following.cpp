#include "proxy/group/follow/following.h"

#include <algorithm>
#include <utility>

#include "conf/limits.h"
#include "proxy/redis/entry.h"
#include "session/own_command.h"

namespace azimuth {
namespace {

constexpr Duration kScoutEvery = seconds(2);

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
  interval_ = milliseconds(follow.poll_interval_ms);
  log_.set_hold_timeout(settings.hold.timeout_ms);
}

void Following::start(const TlsContexts& tls) {
  tls_ = tls;
  timer_.start(0);
}

void Following::close() {
  scout_.reset();
  servers_.clear();
  sentinels_.clear();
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
  decide_soon();
}

// A load balancer sends only new connections to a new primary. A second connection finds that out,
// so that a failed connect or login does not cost the poll that works.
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
    hooks.on_trouble = [](const PolledServer&, Contact, const std::string&) {};
    scout_.emplace(loop_, lone.endpoint(), server_access_, std::move(hooks));
  }
  if (topology_->vacant()) return;  // the poll itself is dialing again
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
    if (round.thorough) note_usage(usage_, to_string(from.endpoint()), round.replies.front());
    decide_soon();
  };
  hooks.on_trouble = [this](const PolledServer& from, Contact contact, const std::string& why) {
    follower_.on_trouble(from.endpoint(), contact, why);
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
                                     round.replies);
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
  log_.note_troubles(follower_);
  if (topology == *topology_) return;
  log_.note_change(*topology_, topology);
  topology_ = std::make_shared<const Topology>(std::move(topology));
  on_topology_(topology_);
}

}  // namespace azimuth
