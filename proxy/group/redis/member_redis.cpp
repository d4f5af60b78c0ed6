#include "proxy/group/redis/member_redis.h"

#include <algorithm>

#include "proxy/base/clock.h"
#include "proxy/base/log.h"
#include "proxy/redis/handshake.h"

namespace azimuth {

bool Bypass::set(const std::string& node, DirectClients found) {
  if (found_.sentinels.empty() && !found.sentinels.empty()) {
    log_warning("sentinels_watch",
                {{"text", warn_of_sentinels(node, hosts_text(found.sentinels))}});
  }
  return std::exchange(found_, std::move(found)) != found_;
}

void Bypass::on_repointed(Instant now, std::string text) {
  repointed_ = std::move(text);
  repointed_until_ = now + seconds(600);
}

void Bypass::describe(Instant now, const Gossip& gossip, ClusterReport& report) const {
  report.direct = found_;
  const auto warn = [&](const NodeRecord& node, const DirectClients& hosts) {
    if (node.direct_clients)
      report.bypass.push_back(warn_of_clients(node.id, hosts_text(hosts.clients)));
    if (node.sentinels)
      report.bypass.push_back(warn_of_sentinels(node.id, hosts_text(hosts.sentinels)));
  };
  warn(gossip.self(), found_);
  for (const NodeRecord* node : gossip.nodes()) {
    if (node->status == NodeStatus::kAlive) warn(*node, {});
  }
  if (now < repointed_until_) report.bypass.push_back(repointed_);
}

MemberRedis::MemberRedis(std::optional<RedisSettings> settings, const ClusterSettings& cluster,
                         Lease& lease)
    : settings_(std::move(settings)),
      silence_ms_(cluster.redis_silence_ms),
      backlog_{milliseconds(cluster.backlog_outage_ms), cluster.backlog_bytes_min,
               cluster.backlog_bytes_max},
      lease_(lease) {}

void MemberRedis::start(uv_loop_t* loop, const Endpoint& announced, const StateFile& state,
                        const TlsContexts& tls, RedisControl::Hooks hooks) {
  if (!settings_) return;
  hooks.on_event = [](const Event& event) {
    log_event(event.level, event.name, {{"text", event.text}});
  };
  hooks.on_repointed = [this](const std::string& text) { bypass_.on_repointed(clock_now(), text); };
  hooks.on_want_tunnel = [this,
                          want_tunnel = std::move(hooks.on_want_tunnel)](std::uint64_t epoch) {
    tunnel_epoch_ = 0;
    want_tunnel(epoch == kSourceEpoch ? 0 : epoch);
  };
  // This is a dead man's switch. Once a primary's lease has expired, the tap (azimuth's own
  // replication connection) stops sending ACKs. min-replicas-to-write then makes Redis refuse
  // writes.
  hooks.may_ack = [this] {
    return ordered_.kind != OrderKind::kLead || lease_.holds(ordered_.epoch);
  };
  control_ = std::make_unique<RedisControl>(loop, *settings_, announced.host, announced.port,
                                            std::move(hooks));
  control_->set_silence(silence_ms_ ? std::optional(milliseconds(*silence_ms_)) : std::nullopt);
  control_->pilot().set_backlog(backlog_);
  if (expects_aof_) control_->pilot().expect_aof();
  constexpr const char* kNotSavedEvent = "divergence_not_saved";
  divergence_file_ = std::make_unique<BackgroundFile>(state, saved::kDivergence, kNotSavedEvent);
  divergence_ = state.read(saved::kDivergence);
  control_->pilot().set_divergence(divergence_);
  seen_file_ = std::make_unique<BackgroundFile>(state, saved::kLastSeen, "merge_state_not_saved");
  seen_ = state.read(saved::kLastSeen);
  if (!files_.changed()) files_ = merge::ChangedFiles(seen_);
  control_->start(tls);
  if (!is_loopback(settings_->address)) {
    log_warning("redis_not_local",
                {{"addr", to_string(settings_->address)},
                 {"advice",
                  "the Redis of a cluster's node is to listen on this machine's loopback "
                  "or a UNIX socket alone: it replicates from a port on 127.0.0.1, and "
                  "a client that reaches it directly bypasses azimuth's checks"}});
  }
}

LocalRedis MemberRedis::current_facts() const {
  LocalRedis facts = control_->pilot().facts();
  facts.waits = waits_;
  return facts;
}

bool MemberRedis::watch_files(const GroupState& state, const LocalRedis& facts) {
  files_.on_redis(state, facts, control_->pilot().last_info());
  store_seen();
  return files_.changed();
}

void MemberRedis::store_seen() {
  seen_file_->poll();
  if (const std::string was = std::exchange(seen_, files_.record()); was != seen_)
    seen_file_->replace(seen_);
}

void MemberRedis::close() {
  files_.on_stop(reported_, control_->pilot().last_info());
  store_seen();
  control_->close();
}

MemberRedis::Changes MemberRedis::refresh_facts(const LocalRedis& facts) {
  divergence_file_->poll();
  if (facts == reported_ && facts.asked.at == reported_.asked.at) return {};
  Changes changed{.any = true, .release = facts.release != reported_.release};
  reported_ = facts;
  if (divergence_ != control_->pilot().divergence()) {
    divergence_ = control_->pilot().divergence();
    divergence_file_->replace(divergence_);
  }
  if (facts.done == OrderKind::kLead) {
    const bool logs_in = !control_->settings().password.empty();
    const bool can_prove = !logs_in || has_reset(facts.release);
    lease_.set_process(can_prove ? process_of(facts.run_id) : Lease::kAnyProcess);
  }
  if (facts.done == OrderKind::kFollow) {
    changed.followed_epoch = std::exchange(followed_epoch_, facts.done_epoch) != facts.done_epoch;
    followed_replid_ = facts.replid;
    followed_port_ = tunnel_port(facts.done_epoch);
  }
  return changed;
}

bool MemberRedis::order(RedisOrder wanted) {
  if (wanted == ordered_ && ordered_once_) return false;
  ordered_ = std::move(wanted);
  ordered_once_ = true;
  log_debug("order", {{"kind", to_string(ordered_.kind)},
                      {"epoch", ordered_.epoch},
                      {"leader", ordered_.leader},
                      {"replid", ordered_.replid}});
  control_->set_order(ordered_);
  return true;
}

bool MemberRedis::follows(std::uint64_t epoch) const {
  return ordered_.kind == OrderKind::kFollow && ordered_.epoch == epoch && followed_epoch_ == epoch;
}

std::uint16_t MemberRedis::held_port(std::uint64_t epoch) const {
  const bool holds = followed_epoch_ == epoch && control_->tap_attached() && reported_.alive &&
                     !reported_.loading && !reported_.master && !reported_.diverged &&
                     reported_.replid == followed_replid_;
  return holds ? followed_port_ : std::uint16_t{0};
}

void MemberRedis::await_members(Instant now, const Gossip& gossip, const Electorate& electorate) {
  const auto is_done = [&](const std::string& id) {
    const NodeRecord* const node = gossip.find(id);
    return electorate.removes(id) ||
           (node != nullptr && node->lives() && (node->readable || node->leader == id));
  };
  control_->pilot().await_member(stopped_.any(now, is_done));
  control_->pilot().set_only_member(std::ranges::none_of(gossip.nodes(), &NodeRecord::member));
  // A dead node's record never changes, so its stall would count for ever.
  const auto has_stalled = [&](const std::string& id) {
    const NodeRecord* const node = id != gossip.self().id ? gossip.find(id) : nullptr;
    return node != nullptr && node->lives() && node->was_busy;
  };
  control_->pilot().set_stalled_members(
      static_cast<unsigned>(std::ranges::count_if(electorate.voters, has_stalled)));
}

void MemberRedis::on_tunnel_port(std::uint64_t epoch, std::uint16_t port) {
  tunnel_epoch_ = epoch;
  tunnel_port_ = port;
  tunnel_source_ = {};
  control_->on_tunnel_port({epoch, port});
}

void MemberRedis::route_tunnel(const GroupView& view, std::uint64_t offset_to_keep,
                               const Messenger& messenger, const SetTunnelSource& set_source) {
  if (ordered_.kind != OrderKind::kFollow || ordered_.replid.empty()) return;
  const bool named = ordered_.epoch == view.epoch && !view.source.empty();
  const std::string& node = named ? view.source : ordered_.leader;
  TunnelSource wanted{ordered_.epoch, node, messenger.address_of(node), ordered_.replid,
                      node == ordered_.leader ? 0 : offset_to_keep};
  if (wanted == tunnel_source_ || wanted.address.empty() || wanted.epoch != tunnel_epoch_) return;
  const SocketAddress address = peer_address(wanted.address);
  if (address.size == 0) return;
  set_source(wanted.epoch, address, wanted.node, wanted.replid, wanted.offset_to_keep);
  tunnel_source_ = std::move(wanted);
}

}  // namespace azimuth
