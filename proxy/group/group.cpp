#include "proxy/group/group.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "conf/defects.h"
#include "conf/pod_name.h"
#include "proxy/base/clock.h"
#include "proxy/base/log.h"

namespace azimuth {
namespace {

NodeRecord first_record(const Settings& settings, const Membership& membership) {
  NodeRecord self;
  self.id = settings.node.id;
  self.zone = settings.node.zone;
  self.region = settings.node.region;
  self.address = membership.address;
  self.boot = membership.boot;
  self.member = settings.redis.has_value();
  self.wants_vote = votes(settings);
  if (self.member) self.lease_ms = settings.cluster->lease_ms;
  self.leases_reads = self.tells_disk = self.takes_values = true;
  self.keeps_history = self.takes_part();
  self.has_state = membership.saved && membership.saved->electorate.version > 0;
  self.founding = membership.saved ? membership.saved->founding : 0;
  self.bootstrap_expect = TakeoverDriver::founding_members(settings, *membership.file);
  return self;
}

GossipTimes gossip_times(const ClusterSettings& cluster) {
  return {.probe_interval = milliseconds(cluster.probe_interval_ms),
          .probe_timeout = milliseconds(std::max<std::uint32_t>(cluster.probe_interval_ms / 2, 1)),
          .suspicion = milliseconds(cluster.suspicion_ms)};
}

bool splits(const Settings& settings) { return settings.cluster->partition == Partition::kMerge; }

bool expects_quorum(const Settings& settings) {
  return std::ranges::any_of(settings.listen, [](const auto& listener) {
    return listener.protocol != Protocol::kSentinel &&
           (listener.durability == Durability::kQuorum ||
            listener.consistency == Consistency::kStrong);
  });
}

// A side of a split goes on from its epoch's last writes, and its own need no quorum.
bool expects_only_quorum(const Settings& settings) {
  return has_only_quorum_listeners(settings) && !splits(settings);
}

LeadershipSettings leadership_settings(const Settings& settings, const NodeRecord& self) {
  LeadershipSettings wanted;
  wanted.cluster = settings.cluster->name;
  wanted.node = settings.node.id;
  wanted.zone = settings.node.zone;
  wanted.region = settings.node.region;
  wanted.tunnel_tree = settings.cluster->tunnel_tree;
  wanted.has_redis = settings.redis.has_value();
  wanted.wants_vote = votes(settings);
  wanted.bootstrap_expect = self.bootstrap_expect;
  wanted.lease = milliseconds(settings.cluster->lease_ms);
  wanted.hold = milliseconds(settings.hold.timeout_ms);
  if (const auto ms = settings.cluster->force_after_ms) wanted.force_after = milliseconds(*ms);
  wanted.splits = splits(settings);
  wanted.prefer = {settings.cluster->prefer, milliseconds(settings.cluster->prefer_after_ms)};
  const std::string& set = settings.cluster->stateful_set;
  if (self.member && pod_ordinal(set, self.id)) wanted.stateful_set = set;
  wanted.expects_quorum = expects_quorum(settings);
  wanted.expects_only_quorum = expects_only_quorum(settings);
  return wanted;
}

bool is_beat(const LeadershipOutbox::Send& sent) {
  return std::holds_alternative<Renew>(sent.message) || std::holds_alternative<Grant>(sent.message);
}

// A deliberate bug for the simulator to catch. It counts voters by gossip, not by the electorate.
GroupView by_gossip(GroupView view, const Gossip& gossip) {
  const auto others = std::ranges::count_if(
      gossip.nodes(), [](const NodeRecord* each) { return each->member && each->wants_vote; });
  view.quorum_copies = static_cast<std::size_t>(others + 1) / 2 + 1;
  return view;
}

}  // namespace

Group::Group(uv_loop_t* loop, const Settings& settings, Membership membership, Lease& lease,
             Applied& applied, Hooks hooks, Instant now)
    : membership_(std::move(membership)),
      lease_(lease),
      applied_(applied),
      hooks_(std::move(hooks)),
      random_(membership_.boot),
      turns_(loop),
      gossip_(first_record(settings, membership_), gossip_times(*settings.cluster), now),
      leadership_(leadership_settings(settings, gossip_.self()), membership_.saved,
                  membership_.boot, now),
      barrier_(membership_.saved.value_or(GroupState{})),
      back_pressure_(settings.back_pressure),
      participation_(*membership_.file, barrier_),
      stale_mark_(*membership_.file, barrier_.state().founding),
      messenger_(
          settings.cluster->name, settings.peer->address,
          KeyRing(std::move(membership_.keys), std::exchange(membership_.former_keys, {}), now),
          gossip_),
      keys_(messenger_, *membership_.file, leadership_.state().electorate),
      gossip_log_(gossip_, messenger_, now),
      probes_(loop, messenger_, settings.cluster->avoid_impaired, [this] { turns_.run(); }),
      reach_(loop, settings, membership_.address, messenger_, ports_),
      redis_(settings.redis, *settings.cluster, lease),
      sidecar_(gossip_),
      seeds_(settings.cluster->seeds, membership_.address),
      checkpoints_(loop, redis_, lease, {[this] { copies_.publish(); }, [this] { turns_.run(); }}),
      copies_(
          lease.safe,
          [this](const std::string& node, const GroupMessage& message) {
            messenger_.send(node, message);
          },
          [this](Position copied) { return read_leases_.limit(checkpoints_.covered(copied)); }),
      proofs_(published_, lease, applied, redis_, messenger_, hooks_.on_proof),
      read_leases_(loop, published_, gossip_, messenger_, proofs_, lease.reads, read_lease_hooks()),
      announcer_(published_, announcer_hooks(settings)),
      merges_(loop, settings, membership_, hooks_.pipe_to_primary),
      history_(*membership_.file, messenger_, barrier_.state()),
      quorum_only_(*membership_.file, leadership_, lease),
      config_(loop, settings, *membership_.file, keys_, messenger_, redis_, lease,
              [this] {
                hooks_.config.on_news = [this] { turns_.run(); };
                hooks_.config.on_values_set = [this](const config::ValuesChange& change) {
                  history_.state(clock_now(), published_.epoch, change);
                };
                return hooks_.config;
              }()),
      leave_(settings, membership_, messenger_, keys_, hooks_.config.ask),
      takeover_(loop, settings, *membership_.file, messenger_, redis_, config_),
      stateful_set_(StatefulSet::of(loop, settings, now, [this] { turns_.run(); })) {
  leadership_.raise_stale_below(stale_mark_.below());
  leadership_.recall(stale_mark_.record());
  topology_ = std::make_shared<const Topology>(topology_of(sight()));
}

Outcome Group::open() {
  if (Outcome read = config_.open(); !read.ok()) return read;
  return messenger_.open(turns_.loop());
}

void Group::start(const TlsContexts& tls) {
  turns_.start({.round = [this](Instant now) { run_round(now); },
                .next_wakeup = [this](Instant now) { return next_wakeup(now); },
                .on_timer = [this] { on_tick(); }});
  messenger_.start(std::bind_front(&Group::on_envelope, this));
  leave_.set_tls(tls);
  follow_leave();
  if (!has_left()) {
    takeover_.start(turns_.loop(), tls, clock_now(), [this] { turns_.run(); });
    start_redis(tls);
  }
  config_.start();
  pass_seeds();
  turns_.run();
}

GroupSight Group::sight() const {
  GroupSight seen{gossip_.self(), gossip_.nodes(), published_, redis_.address(),
                  is_sidecar() ? sidecar_.history() : barrier_.state().forks};
  if (has_left()) return seen;
  seen.remembered = leadership_.state().members.with_redis;
  std::erase_if(seen.others, [this](const NodeRecord* each) {
    return each->takes_part() && leadership_.core().is_forgotten(each->id);
  });
  return seen;
}

// --- the turn ------------------------------------------------------------------------------------

void Group::run_round(Instant now) {
  operations_.ask_due(now, published_);
  count_pods(now);  // the takeover must see a new size before leadership does
  topology_stale_ |= takeover_.on_round(now, barrier_.state(), published_);
  share_facts(now);
  take_gossip(now);
  watch_ports(now);
  if (!has_left()) leadership_.on_other_key(now, messenger_.hears_other_key());
  participation_.watch_id(now, gossip_.self().id, gossip_.id_taken());
  scale(now);
  if (!has_left()) take_leadership(now);
  take_leave(now);
  if (has_left()) checkpoints_.close();
  messenger_.send_merge_news(merges_.news().on_tick(now));
  messenger_.send_merge_news(merges_.origin_to_tell(now));
  for (const auto& each : merges_.forks().take_messages(now)) messenger_.send_merge_news(each);
  if (redis_.started()) messenger_.send_merge_news(merges_.set_aside().on_tick(now));
  topology_stale_ |= merges_.news().tails() != topology_->merged;
  publish(now);
  apply_back_pressure(now);
  decide_batches(now);
  if (!has_left()) keep_history(now);
}

// Passes the state of the local Redis to leadership, and updates this node's gossip record.
void Group::share_facts(Instant now) {
  NodeRecord record = gossip_.self();
  record.replica_port = 0;
  if (redis_.started() && !has_left()) {
    if (const NodeRecord* leader = gossip_.find(published_.leader)) {
      redis_.control().pilot().on_primary(leader->replid, leader->offset, leader->needs);
    }
    redis_.await_members(now, gossip_, published_.electorate);
    const LocalRedis facts = facts_to_share(now);
    const MemberRedis::Changes changed = redis_.refresh_facts(facts);
    copies_.on_redis(facts);
    if (changed.release) hooks_.on_release(facts.release);
    if (changed.followed_epoch) topology_stale_ = true;
    // Until a takeover the copy of a source is not whole, and no ballot may count on it.
    const bool abstains = takeover_.delays_ballot();
    if (std::exchange(abstained_, abstains) != abstains || changed.any) {
      LocalRedis told = facts;
      told.loading = told.loading || abstains;
      leadership_.on_redis(now, told);
    }
    record.forwards = takeover_.forwards();
    record.redis_ready = facts.alive && !facts.loading;
    record.redis_empty = facts.empty;
    record.redis_loading = facts.is_reading_data();
    record.replid = facts.replid;
    record.offset = facts.offset;
    record.release = release_number(facts.release);
    record.counts_reads = facts.counts_reads;
    record.diverged = facts.diverged;
    record.aof_pending = facts.aof_pending;
    record.was_busy = facts.was_busy;
    record.needs_checkpoints = facts.persists;
    record.keeps_nothing = facts.keeps_nothing;
    record.has_aof = facts.forgets_offset && (facts.release.major > 6 || facts.has_appended);
    record.syncs_each_write = facts.syncs_each_write;
    const bool few_databases =
        facts.needs.databases != 0 && facts.needs.databases <= kCheckpointDatabaseMax;
    record.needs =
        facts.diverged || published_.leading || few_databases ? facts.needs : CopyNeeds{};
    record.outdated = config_.standing().outdated;
    record.users_alike = config_.standing().users_alike;
    record.direct_clients = !redis_.bypass().found().clients.empty();
    record.sentinels = !redis_.bypass().found().sentinels.empty();
    record.members_differ = config_.standing().members_differ;
    // Only a Redis whose data is complete enough for it to be elected may be read.
    const bool intact = barrier_.state().intact_run_id == facts.run_id;
    record.readable = intact && is_readable(facts, published_);
    if (will_stop_ && !published_.leading) {
      record.readable = record.redis_ready = false;
    } else if (intact && !published_.leading) {
      record.replica_port = record.readable ? redis_.tunnel_port(published_.epoch) : held_port();
    }
  }
  record.begin = record.after = record.lossless_from = 0;
  const std::vector<Fork>& forks = barrier_.state().forks;
  if (published_.leading && !forks.empty() && forks.back().epoch == published_.epoch) {
    record.begin = forks.back().begin;
    record.lossless_from = published_.lossless_from;
    record.after = forks.size() > 1 ? forks[forks.size() - 2].epoch : 0;
  }
  record.epoch = published_.epoch;
  record.leader = published_.leader;
  record.wants_vote = leadership_.wants_vote();
  record.needs_quorum = leadership_.core().settings.expects_quorum || quorum_use_.is_regular(now);
  record.splits = leadership_.core().settings.splits;
  record.has_unmerged = merges_.pending();
  record.values_stamp = config_.standing().values_stamp;
  share_condition(now, record);
  record.has_state = barrier_.state().electorate.version > 0;
  if (!is_sidecar()) {
    record.founding = barrier_.state().founding;
  } else {
    sidecar_.choose_group(published_, record);
  }
  if (has_left()) share_leaving(record);
  const NodeRecord& known = gossip_.self();
  topology_stale_ |= record.readable != known.readable || record.epoch != known.epoch ||
                     record.replica_port != known.replica_port || record.release != known.release ||
                     record.counts_reads != known.counts_reads || record.outdated != known.outdated;
  topology_stale_ |= record.users_alike != known.users_alike || record.diverged != known.diverged ||
                     record.aof_pending != known.aof_pending;
  if (record != known) gossip_.update_self(record);
}

void Group::share_condition(Instant now, NodeRecord& record) {
  const Duration slow_save = has_left() ? Duration{} : participation_.slow_save(now);
  record.slow_save_tenths =
      static_cast<std::uint8_t>(std::min<std::int64_t>(slow_save.ms / 100, UINT8_MAX));
  topology_stale_ |= std::exchange(record.impairment, probes_.impairment()) != probes_.impairment();
  if (!has_left()) leadership_.set_condition(now, record.impairment.avoided, slow_save);
}

// The port under which a replica without its link may still be read, or 0. An election changes
// nothing of what it holds, until it follows the winner or is promoted.
std::uint16_t Group::held_port() const {
  const GroupState& state = barrier_.state();
  if (state.forks.empty() || state.restoring || published_.removed) return 0;
  if (state.leader == state.node) return redis_.held_port(state.forks.back().epoch);
  const bool stays = state.promised > state.accepted || redis_.follows(published_.epoch);
  return stays ? redis_.held_port(published_.epoch) : std::uint16_t{0};
}

void Group::take_gossip(Instant now) {
  GossipOutbox outbox = gossip_.take_outbox();
  for (const GossipOutbox::Packet& packet : outbox.packets) {
    messenger_.send(packet);
  }
  for (const std::string& node : outbox.pinged) hooks_.on_pinged(node, gossip_.pings_of(node));
  for (const GossipOutbox::Event& event : outbox.events) on_gossip_event(now, event);
}

void Group::take_leadership(Instant now) {
  barrier_.add(leadership_.take_outbox(), leadership_.view());
  const Instant other_save = earlier_of(config_.saving_since(), merges_.saving_since());
  participation_.save(now, other_save);
  if (participation_.stopping()) stale_mark_.hurry();
  stale_mark_.follow(now, barrier_.state().founding, leadership_.stale_below(),
                     leadership_.stale_record());
  const LeadershipOutbox outbox = barrier_.take();
  // A promotion waits for the other saves too (order()).
  const bool waits =
      participation_.is_saving() || (other_save != kNever && !barrier_.view().leader_ready);
  if (leadership_.set_saving(now, waits, barrier_.state().promised)) turns_.request_round();
  // A lease that was given up must be dropped before other nodes hear of that.
  set_lease();
  for (const Event& event : outbox.events) {
    log_event(event.level, event.name, {{"epoch", leadership_.view().epoch}, {"text", event.text}});
  }
  for (const WishResult& result : outbox.results) {
    if (has_say()) operations_.on_reply(now, result);
  }
  for (const LeadershipOutbox::Send& each : outbox.sends) {
    if (has_say() || defective(Defect::kSentUnsaved)) {
      messenger_.send(each.to, each.message);
    } else {
      messenger_.count_unsent();
    }
  }
  share_view();
  if (redis_.started()) order(now, outbox.order);
  std::set<std::string> elsewhere = leadership_.copied_elsewhere();
  if (elsewhere != nodes_.elsewhere) hooks_.on_elsewhere(nodes_.elsewhere = std::move(elsewhere));
  std::set<std::string> too_old = leadership_.too_old();
  if (too_old != nodes_.too_old) hooks_.on_too_old(nodes_.too_old = std::move(too_old));
  if (outbox.view_changed) turns_.request_round();
  if (std::ranges::any_of(outbox.sends, is_beat)) beat(now);
}

// Starts the periodic work that is nearly due (health/base/beat.h). Only the leader probes for
// impairment here: a probe that is prompted by a Renew would always find the leader running.
void Group::beat(Instant now) {
  gossip_.on_beat(now);
  take_gossip(now);
  proofs_.on_beat(now);
  published_.leading ? probes_.on_beat(now) : poll_in_beat(now);
}

// The primary's node polls a moment later, when a replica's request for a proof wakes Redis anyway.
// The check of users and settings goes with the pilot's poll, so that one wake-up serves both.
void Group::poll_in_beat(Instant now) {
  if (!redis_.started() || redis_.control().on_beat(now)) config_.on_beat(now);
  hooks_.on_beat(now);
}

// Passes leadership's order on to Redis. A node without a say orders a fence instead, and so does
// one that has a tail to merge, or is elected and lacks the cluster's users and settings (I12) or
// the subscribers that are moving to it.
void Group::order(Instant now, const RedisOrder& wanted) {
  if (participation_.stopping()) return;
  if (std::optional<RedisOrder> copy = takeover_.order()) {
    redis_.order(std::move(*copy));
    return;
  }
  const auto may_lead = [&] {
    if (defective(Defect::kFenceLiftedEarly)) return true;
    return (config_.standing().may_lead || defective(Defect::kLeadsWithoutUsers)) &&
           (defective(Defect::kStandbysNotAwaited) || !lease_.standbys.delay(wanted.epoch, now));
  };
  const bool waits = !has_say() || (wanted.kind == OrderKind::kLead && !may_lead());
  RedisOrder now_wanted =
      merges_.on_round(waits ? wanted.withheld() : wanted,
                       {now, redis_.control(), barrier_.view(), barrier_.state().forks, *topology_,
                        gossip_, barrier_.state(), redis_.reported_facts().files_changed});
  if (defective(Defect::kTailOverwritten)) now_wanted = wanted;
  if (redis_.order(std::move(now_wanted))) topology_stale_ = true;
  route_tunnel();
}

// A node without a say reports to no leader, and is none.
void Group::share_view() {
  const GroupView& view = is_sidecar() ? published_ : barrier_.view();
  const bool peers_changed = std::exchange(peers_changed_, false);
  if (has_say()) return config_.on_group(view, barrier_.state(), peers_changed);
  GroupView vacant = view;
  vacant.leader.clear();
  config_.on_group(vacant, barrier_.state(), peers_changed);
}

void Group::route_tunnel() {
  redis_.route_tunnel(barrier_.view(), leadership_.offset_to_keep(), messenger_,
                      hooks_.set_tunnel_source);
}

void Group::set_lease() {
  const GroupView& view = barrier_.view();
  if (!takeover_.forwards() && lease_.holds(0)) lease_.set_process(Lease::kNoProcess);
  checkpoints_.on_round(view, barrier_.state(), leadership_.state(), gossip_);
  if (will_stop_) checkpoints_.hurry();
  // A Redis that has not answered yet may have restarted, so neither client nor replica reaches it.
  if (view.leading && has_say() && !redis_.reported_facts().busy_at_start) {
    lease_.quorum.set(view.epoch, std::max<std::size_t>(view.quorum_copies, 1) - 1, view.counted);
    read_leases_.grantor().lead(clock_now(), view.epoch);
    copies_.lead(defective(Defect::kQuorumByOwnView) ? by_gossip(view, gossip_) : view,
                 gossip_.self().id, redis_.reported_facts().offset);
    copies_.on_grants(leadership_.replicas());
    quorum_only_.lead(view);
    lease_.set(view.epoch, view.lease_until);
  } else if (takeover_.forwards() && has_say()) {
    // No cluster can be founded without this member, so nobody has to grant this one.
    lease_.set_process(Lease::kAnyProcess);
    lease_.set(0, clock_now() + seconds(3600));
  } else if (!defective(Defect::kLeaseNotDropped)) {
    lease_.drop();
  }
}

void Group::publish(Instant now) {
  GroupView fresh = is_sidecar()
                        ? view_by_gossip(gossip_.nodes(), published_.epoch, gossip_.self().founding)
                        : barrier_.view();
  if (has_left() || (is_pledged() && !fresh.leader_ready)) fresh = view_after_leaving();
  if (is_sidecar()) {
    const NodeRecord* voter = sidecar_.explain_vacancy(now, fresh, has_say(), random_);
    if (voter != nullptr) messenger_.send(voter->id, Probe{fresh.epoch, 0});
    if (fresh.leader.empty() && !nodes_.refused.empty())
      fresh.why.add({WhyCode::kReleaseRefused, nodes_.refused});
  }
  if (!has_say() && !has_left() && fresh.leader == gossip_.self().id) {
    fresh.leading = fresh.leader_ready = false;
    fresh.why = participation_.why_no_say();
  }
  operations_.on_view(now, fresh);
  // The lease is renewed constantly, so a new expiry does not count as a change.
  published_.lease_until = fresh.lease_until;
  const bool news = fresh != published_;
  if (news) {
    if (fresh.epoch != published_.epoch || fresh.leader != published_.leader ||
        fresh.leader_ready != published_.leader_ready) {
      turns_.request_round();
    }
    published_ = std::move(fresh);
  }
  if (!std::exchange(topology_stale_, false) && !news) return;
  if (is_sidecar()) sidecar_.follow(published_);
  if (!is_sidecar()) probes_.set_voters(has_left() ? Electorate{} : published_.electorate);
  read_leases_.on_view();
  Topology topology = topology_of(sight());
  // Other replicas may replicate from this Redis only while it follows the current primary.
  const bool feeds = has_say() && redis_.follows(published_.epoch) && !gossip_.self().diverged;
  topology.fed_epoch = feeds ? published_.epoch : 0;
  topology.merged = merges_.news().tails();
  // Without a primary, `eventual` reads would go to a Redis that may hold an untaken backup.
  if (barrier_.state().restoring && topology.vacant() && topology.local >= 0) {
    topology.members[static_cast<std::size_t>(topology.local)].answers_alike = false;
  }
  takeover_.route(topology);
  if (topology != *topology_) {
    topology_ = std::make_shared<const Topology>(std::move(topology));
    hooks_.on_topology(topology_);
  }
  hooks_.on_news();
}

// Turns the lag that replicas report in their grants into a delay for writes. There is no delay
// during a hand-over, which holds writes anyway and should finish quickly.
void Group::apply_back_pressure(Instant now) {
  const bool leads = leads_steadily();
  if (leads && !back_pressure_.due(now)) return;
  if (leads) {
    back_pressure_.set_workers_backlog(lease_.tunnels.workers_backlog(uv_now(turns_.loop())));
    back_pressure_.set_needed(published_.quorum_copies - 1);
    back_pressure_.set_awaits_successor(now, leadership_.awaits_successor());
    back_pressure_.on_progress(now, redis_.control().pilot().facts().offset,
                               leadership_.replicas());
    for (const std::string& id : back_pressure_.to_ask(now)) {
      leadership_.ask_again(now, id);
      turns_.request_round();
    }
  } else {
    back_pressure_.on_rest(now);
  }
  for (const Event& event : back_pressure_.take_events()) {
    log_event(event.level, event.name, {{"node", event.node}, {"text", event.text}});
  }
  const std::uint32_t delay_us = back_pressure_.delay_us();
  if (std::exchange(write_delay_us_, delay_us) != delay_us) hooks_.on_write_delay(delay_us);
}

void Group::on_tick() {
  catch_up();
  const Instant now = clock_now();
  if (gossip_.next_wakeup() <= now) gossip_.on_tick(now, random());
  if (!has_left() && leadership_.next_wakeup() <= now) {
    // A renewal or a candidacy must carry Redis's latest offset, for which no turn may have run.
    if (leads_steadily() || !published_.leading) share_facts(now);
    leadership_.on_tick(now, random());
  }
  if (seeds_.on_tick(now, gossip_.nodes().empty())) pass_seeds();
  if (!is_only_pod()) gossip_log_.warn_if_alone(now, seeds_);
  if (!has_left()) proofs_.on_tick(now);
  takeover_.on_tick();
  turns_.run();
}

Instant Group::next_wakeup(Instant now) const {
  constexpr Duration kSleepMax = seconds(1);
  const Instant next =
      std::min({now + kSleepMax, gossip_.next_wakeup(), leave_.machine().next_wakeup(),
                seeds_.next_wakeup(), operations_.next_wakeup()});
  const Instant leases_end = read_leases_.grantor().all_ended();  // follow_leave() waits for that
  if (has_left()) return leases_end >= now ? earlier_of(next, leases_end + milliseconds(1)) : next;
  return std::min({next, leadership_.next_wakeup(), participation_.next_wakeup(now),
                   ports_.next_wakeup(), proofs_.next_wakeup(), takeover_.next_wakeup(),
                   lease_.standbys.next_wakeup(now), merges_.next_wakeup(now),
                   quorum_only_.next_wakeup(now), back_pressure_.next_wakeup()});
}

// --- from outside --------------------------------------------------------------------------------

void Group::apply(const Settings& settings) {
  const ClusterSettings& cluster = *settings.cluster;
  if (settings.redis) leave_.set_redis_settings(*settings.redis);
  if (redis_.started()) redis_.control().set_settings(*settings.redis);
  back_pressure_.set_ramp(settings.back_pressure);
  probes_.set_avoided(cluster.avoid_impaired);
  leadership_.set_splits(splits(settings));
  leadership_.set_expects_quorum(expects_quorum(settings), expects_only_quorum(settings));
  if (splits(settings)) quorum_only_.on_splits_allowed(clock_now());
  leadership_.set_tunnel_tree(clock_now(), cluster.tunnel_tree);
  leadership_.set_preference(clock_now(), {cluster.prefer, milliseconds(cluster.prefer_after_ms)});
  takeover_.set_settings(settings);
  merges_.apply(settings);
  config_.set_settings(settings);
}

bool Group::would_found_otherwise(const Settings& wanted) const {
  const NodeRecord& self = gossip_.self();
  if (self.has_state) return false;
  // A pod's record holds the StatefulSet's size, not the setting.
  return stateful_set_ ||
         TakeoverDriver::founding_members(wanted, *membership_.file) != self.bootstrap_expect;
}

void Group::prepare_to_stop() {
  will_stop_ = true;
  leadership_.on_leaving(clock_now());
  turns_.run();
}

void Group::stop() {
  if (participation_.stopping() || !turns_.started()) return;
  share_facts(clock_now());  // on_rest() must know the very last checkpoint
  participation_.stop();
  lease_.drop();
  gossip_.leave(clock_now(), random());
  operations_.end("the node is leaving");
  leadership_.on_rest(clock_now());
  turns_.run();  // sends the goodbyes at once
  if (redis_.started()) redis_.control().leave();
}

const RedisPilot* Group::pilot() const {
  return redis_.started() && !has_left() ? &redis_.control().pilot() : nullptr;
}

bool Group::has_stopped() const { return !redis_.started() || redis_.control().pilot().left(); }

void Group::close() {
  if (turns_.closing()) return;
  turns_.close();
  announcer_timer_.close();
  read_leases_.close();
  participation_.stop();
  lease_.drop();
  operations_.end("the node stops");
  leave_.close();
  checkpoints_.close();
  merges_.close();
  ports_.close();
  probes_.close();
  takeover_.close();
  if (stateful_set_) stateful_set_->close();
  config_.close();
  reach_.close();
  messenger_.close();
  if (redis_.started()) redis_.close();
}

}  // namespace azimuth
