// Group's inputs (the local Redis, workers, datagrams, gossip's events) and its part of /status.
#include <algorithm>
#include <utility>

#include "health/operations/set_aside_finding.h"
#include "health/operations/size_findings.h"
#include "health/operations/started_empty.h"
#include "proxy/base/clock.h"
#include "proxy/group/group.h"

namespace azimuth {

// --- the local Redis -----------------------------------------------------------------------------

Announcer::Hooks Group::announcer_hooks(const Settings& settings) {
  const std::uint64_t tick_ms = Announcer::tick_ms(settings.peer->compression_delay_ms);
  return {[this](const std::string& node, const auto& message) { messenger_.send(node, message); },
          [this, tick_ms] { announcer_timer_.start(tick_ms); }, hooks_.on_announced};
}

ReadLeaseKeeper::Hooks Group::read_lease_hooks() {
  const auto on_limit = [this] {
    if (!has_left()) copies_.publish();
  };
  const auto is_avoided = [this](const std::string& node) {
    const auto member = std::ranges::find(topology_->members, node, &Member::id);
    return member != topology_->members.end() && member->impaired;
  };
  return {on_limit, hooks_.on_read_lease, is_avoided};
}

void Group::start_redis(const TlsContexts& tls) {
  announcer_timer_.open(turns_.loop(), [this] { announce(); });
  RedisControl::Hooks hooks;
  // A busy primary's offset grows thousands of times a second, and only a hand-over waits for it
  // in a turn. A `quorum` write learns of it through on_applied().
  // A replica in sync needs no turn for its offset: on_message() and on_tick() fetch it.
  hooks.on_facts = [this](bool only_offset) {
    if (only_offset && leads_steadily()) {
      if (!announcer_.ticking()) turns_.run_soon();  // otherwise announce() runs the turn
      return;
    }
    const bool in_sync = !published_.leading && published_.leader_ready && gossip_.self().readable;
    if (only_offset && in_sync) return;
    turns_.run();
  };
  hooks.on_woken = [this] {
    if (!turns_.closing() && leadership_.next_wakeup() <= clock_now()) on_tick();
  };
  hooks.on_applied = std::bind_front(&Group::on_applied, this);
  hooks.may_batch = [this] {
    return published_.leading || hooks_.lets_tap_batch(uv_now(turns_.loop()));
  };
  hooks.on_want_tunnel = hooks_.want_tunnel;
  hooks.forks = [this] { return std::span<const Fork>(state().forks); };
  hooks.before_commands = [this] { leave_.found().add(redis_.control().pilot().found()); };
  redis_.start(turns_.loop(), membership_.clients, *membership_.file, tls, std::move(hooks));
  if (!redis_.started()) return;
  redis_.control().pilot().set_found(leave_.found().values());
  redis_.control().pilot().set_usable_memory(membership_.redis_memory_bytes);
}

// An offset means something in this epoch only if Redis follows this epoch's primary. Before it is
// reported for a quorum, the tap's own `replid` must match too, because the pilot's facts may still
// describe a previous Redis process.
void Group::on_applied(std::string_view replid, std::uint64_t offset, std::string_view bytes) {
  if (has_left()) return;
  merges_.on_written(offset, bytes);
  if (published_.leading) {
    if (replid == published_.replid) checkpoints_.on_stream(offset, bytes);
    lease_.tunnels.set_written(offset);
    history_.on_stream(replid, offset, bytes);
    if (replid == published_.replid) quorum_only_.on_stream(uv_now(turns_.loop()), offset, bytes);
    announcer_.on_written(replid, offset);
    return copies_.on_written(offset);
  }
  const LocalRedis& facts = redis_.control().pilot().facts();
  if (!is_readable(facts, published_)) return;
  const Position applied{published_.epoch, offset};
  applied_.set(applied);
  if (replid != published_.replid) return;
  read_leases_.on_applied(applied);
  if (!published_.leader.empty() && has_say() && facts.counts_as_copy()) {
    copies_.on_applied(clock_now(), published_.leader, applied);
  }
}

void Group::announce() {
  catch_up();
  // Writes for which the tap's socket had no room are given a moment to make this tick. Otherwise
  // they would be announced a whole tick late.
  announces_late_ = !announces_late_ && redis_.control().tap_may_lag();
  if (announces_late_) return announcer_timer_.start(1);
  announcer_.on_tick(*topology_, lease_.holds(published_.epoch));
  // While writes keep coming, only back-pressure needs turns. The turn after the last write brings
  // the final offset into gossip and status.
  const Instant now = clock_now();
  !announcer_.ticking() || back_pressure_.due(now) ? turns_.run() : decide_batches(now);
}

void Group::catch_up() {
  if (redis_.started()) redis_.control().catch_up();
}

// Whether anything must hear of each write at once. Whatever needs the offset only now and
// then calls catch_up() instead, and readers pause the batches by themselves.
bool Group::is_offset_awaited(Instant now) const {
  if (!published_.leading) return !published_.leader_ready || copies_.asked(now);
  return !leads_steadily() || !announcer_.ticking() || merges_.times_writes() ||
         checkpoints_.hurries(now) || published_.quorum_copies <= 1;
}

void Group::decide_batches(Instant now) {
  if (!redis_.started()) return;
  const bool allowed = !is_offset_awaited(now);
  redis_.control().allow_tap_batches(allowed);
  hooks_.allow_batches(allowed && !published_.leading);
}

void Group::end_tap_batch() {
  if (redis_.started()) redis_.control().end_tap_batch();
}

void Group::on_tunnel_port(std::uint64_t epoch, std::uint16_t port) {
  if (!redis_.started() || turns_.closing()) return;
  topology_stale_ = true;
  redis_.on_tunnel_port(epoch, port);
  route_tunnel();
  turns_.run();
}

void Group::on_tunnel_source(std::uint64_t epoch, const std::string& node) {
  if (turns_.closing() || !redis_.tunnel_leads_to(epoch, node)) return;
  leadership_.on_source(clock_now(), epoch, node);
  turns_.run();
}

void Group::await_copies() {
  if (turns_.closing() || has_left() || !leadership_.view().leading) return;
  read_leases_.grantor().on_writes_waiting(clock_now());
  checkpoints_.on_awaited();
  decide_batches(clock_now());
  const std::vector<std::string> silent = copies_.await();
  for (const std::string& voter : silent) leadership_.ask_again(clock_now(), voter);
  on_quorum_awaited(clock_now());
  if (!silent.empty() || !published_.allows_quorum) turns_.run();
}

void Group::on_async_wanted(std::uint64_t epoch, const std::string& node) {
  if (turns_.closing() || has_left()) return;
  quorum_only_.on_async(clock_now(), epoch,
                        node + " has a client with `async` durability, or runs an older release");
  turns_.run();
}

void Group::on_quorum_awaited(Instant now) {
  quorum_use_.on_request(now);
  leadership_.on_quorum_awaited(now);
}

void Group::on_drained() {
  leadership_.on_drained(clock_now());
  takeover_.on_drained();
  turns_.run();
}

void Group::set_waits(bool waits) {
  if (redis_.set_waits(waits)) turns_.run();
}

void Group::on_copy(CopyStep step) {
  if (redis_.started()) redis_.control().pilot().on_copy(step);
}

void Group::on_copy_wanted(const std::string& node) {
  const RedisPilot* const redis = pilot();
  leadership_.on_copy_wanted(clock_now(), node,
                             redis != nullptr ? redis->numbers().dataset_bytes : 0);
  turns_.run();
}

std::set<std::string> Group::readers() const {
  std::set<std::string> nodes;
  for (const NodeRecord* each : gossip_.nodes()) {
    if (each->member && !each->wants_vote && !published_.electorate.has(each->id))
      nodes.insert(each->id);
  }
  return nodes;
}

CopyPartners Group::copy_partners() const {
  CopyPartners partners;
  if (pilot() == nullptr) return partners;
  partners.dataset_bytes = pilot()->numbers().dataset_bytes;
  // A member that has no vote yet must not slow a copy for which `quorum` writes wait (I14).
  const bool is_urgent = is_short_of_replicas();
  for (const NodeRecord* each : gossip_.nodes()) {
    const bool votes = published_.electorate.has(each->id) || (each->wants_vote && !is_urgent);
    const bool is_healthy = each->status == NodeStatus::kAlive && !each->impairment;
    if (!each->member || !votes || !is_healthy || each->region != gossip_.self().region) continue;
    if (published_.electorate.removes(each->id)) continue;
    partners.voters.insert(each->id);
    // Every replica asks the primary first.
    const bool may_ask = !each->readable && (each->redis_ready || each->redis_loading);
    if (published_.leading && may_ask) partners.behind.insert(each->id);
  }
  return partners;
}

void Group::delay_fork(bool wanted) {
  if (redis_.started()) redis_.control().pilot().delay_fork(wanted);
}

// GroupView::counted leaves out the voters that are silent or out of sync, but not the witnesses.
bool Group::is_short_of_replicas() const {
  const auto others = std::ranges::count_if(published_.counted, [&](const std::string& node) {
    const NodeRecord* const record = gossip_.find(node);
    return record != nullptr && record->member;
  });
  return published_.leading && std::cmp_less(others + 1, published_.quorum_copies);
}

std::string Group::announced() const {
  return membership_.clients.host + " " + std::to_string(membership_.clients.port);
}

// --- datagrams -----------------------------------------------------------------------------------

void Group::on_envelope(Instant now, std::string_view from, const Envelope& envelope) {
  switch (envelope.kind) {
    case DatagramKind::kGossip:
      gossip_.set_day(clock_day());
      gossip_.on_packet(now, from, envelope.body, random());
      break;
    case DatagramKind::kLeadership:
      catch_up();  // this may run a turn, which outdates `now`
      if (!on_message(clock_now(), from, envelope)) return decide_batches(now);
      break;
    case DatagramKind::kMerge:
      merges_.on_message(now, envelope.body);
      break;
    case DatagramKind::kTakeover:
      takeover_.on_datagram(envelope);
      break;
    case DatagramKind::kKeys:
      return keys_.on_notice(now, from, envelope);
    case DatagramKind::kConfig:
      return config_.on_datagram(now, envelope);
    case DatagramKind::kProbe:
      return probes_.on_datagram(now, envelope);
    case DatagramKind::kHistory:
      return history_.on_datagram(now, envelope);
    case DatagramKind::kSetup:
      for (const std::string& answer : setups_.on_message(now, envelope.sender, envelope.body))
        messenger_.send(DatagramKind::kSetup, from, answer);
      return;
    case DatagramKind::kJournal:
      return;
  }
  turns_.run();
}

// The pilot's facts, less the reasons to hand over that must wait.
LocalRedis Group::facts_to_share(Instant now) {
  LocalRedis facts = redis_.current_facts();
  facts.last_checkpoint = checkpoints_.last();
  facts.stored_checkpoint = checkpoints_.stored();
  facts.confirmed_checkpoint = checkpoints_.confirmed();
  facts.last_write = checkpoints_.last_write();
  facts.files_changed = redis_.watch_files(leadership_.state(), facts);
  facts.refuses_users = config_.standing().reluctant;
  if (!facts.disk_trouble.empty() && !may_leave_bad_disk(now)) facts.disk_trouble.clear();
  // While an application moves in, its clients could not follow the first primary to another.
  const bool is_first_primary = facts.master && leadership_.state().forks.size() <= 1;
  if (is_first_primary && !redis_.bypass().found().clients.empty()) facts.priority_zero = false;
  return facts;
}

// A primary whose disk fails gives up its role, and without a primary most reads stop as well. So
// it first has each voter try its disk. One that cannot save does not answer (on_message()).
bool Group::may_leave_bad_disk(Instant now) {
  constexpr Duration kTryDisksEvery = seconds(1);
  const GroupView& view = leadership_.view();
  if (!view.leading || view.handing_over) return true;
  if (now >= savers_.ask_at) {
    savers_ = {now + kTryDisksEvery, {}};
    for (const std::string& voter : view.electorate.voters) {
      if (voter != gossip_.self().id) {
        messenger_.send(voter, Probe{view.epoch, 0});
      } else if (participation_.can_save(now)) {
        savers_.voters.insert(voter);
      }
    }
  }
  return savers_.voters.size() >= view.electorate.majority();
}

bool Group::on_message(Instant now, std::string_view from, const Envelope& envelope) {
  const std::optional<GroupMessage> message = messenger_.accept(from, envelope);
  if (!message) return true;
  const std::string sender(envelope.sender);
  gossip_.on_heard(now, envelope.sender);
  if (has_left()) return false;
  // A coordinator of a release before 0.5.0 would misjudge this node's promise. So wait until
  // gossip knows the coordinator, which repeats its Prepare.
  if (std::holds_alternative<Prepare>(*message) && gossip_.find(sender) == nullptr) {
    gossip_.ask_for_record(from, sender);
    return true;
  }
  const GroupState& state = leadership_.state();
  if (const auto* reply = std::get_if<ProbeReply>(&*message)) {
    if (is_sidecar()) {
      sidecar_.on_probe_reply(sender, *reply);
      return true;
    }
    if (reply->accepted == state.accepted && !reply->forgetful && state.electorate.has(sender))
      savers_.voters.insert(sender);
  }
  // A primary that has not released its lease asks whether an election could be saved.
  const auto* const probe = std::get_if<Probe>(&*message);
  const bool tries_disk = probe != nullptr && probe->released == 0 && sender == state.leader;
  if (tries_disk && !participation_.can_save(now)) return true;
  if (std::holds_alternative<TellApplied>(*message)) on_quorum_awaited(now);
  if (read_leases_.on_message(now, sender, *message)) return false;
  if (copies_.on_message(now, sender, *message)) return false;
  if (announcer_.on_message(sender, *message)) return false;
  if (proofs_.on_message(now, sender, *message)) {
    if (std::holds_alternative<AskOffset>(*message)) poll_in_beat(now);
    return false;
  }
  share_facts(now);  // so that a reply carries Redis's latest offset
  leadership_.on_message(now, envelope.sender, *message, random());
  return true;
}

// --- gossip's news -------------------------------------------------------------------------------

void Group::on_gossip_event(Instant now, const GossipOutbox::Event& event) {
  gossip_log_.on_event(now, event);
  if (event.news == GossipOutbox::News::kRefused || event.news == GossipOutbox::News::kRefusalEnded)
    return pass_refused(now);
  if (event.news == GossipOutbox::News::kIdTaken) {
    participation_.set_id_taken_by(event.text);
    reach_.on_namesake(event.address);
  }
  const NodeRecord* record = gossip_.find(event.id);
  if (has_left()) record = nullptr;  // leadership rests
  if (record != nullptr && !is_sidecar()) ports_.on_node(*record);
  if (record != nullptr && stateful_set_) {
    stateful_set_->machine().on_node(now, record->id, record->boot, record->lives());
  }
  if (record != nullptr && record->member && event.news == GossipOutbox::News::kLeft)
    redis_.on_member_stopped(now, event.id);
  watch_ports(now);  // first, since the news may start an election
  if (record != nullptr && (record->takes_part() || leadership_.knows(event.id))) {
    leadership_.on_peer(now, event.id, peer_facts(*record));
  } else if (record != nullptr && !is_sidecar()) {
    // Before the first election there is no group yet, so any sidecar's epoch counts.
    const std::uint32_t founding = leadership_.state().founding;
    if (founding == 0 || record->founding == founding) leadership_.on_followed(now, record->epoch);
  }
  topology_stale_ = peers_changed_ = true;
  turns_.request_round();
}

void Group::pass_refused(Instant now) {
  std::set<std::uint64_t> boots;
  nodes_.refused.clear();
  for (const auto& [id, node] : gossip_.refused()) {
    boots.insert(node.record.boot);
    if (node.record.takes_part() && nodes_.refused.size() < kVotersMax)
      nodes_.refused.push_back(id);
  }
  hooks_.on_refused(boots);
  if (!has_left()) leadership_.on_refused(now, nodes_.refused);
  turns_.request_round();
}

void Group::set_further_seeds(std::vector<std::string> addresses) {
  if (addresses == further_seeds_) return;
  further_seeds_ = std::move(addresses);
  pass_seeds();
}

void Group::pass_seeds() {
  std::vector<std::string> all = seeds_.addresses();
  for (const std::string& each : further_seeds_) {
    if (std::ranges::count(all, each) == 0) all.push_back(each);
  }
  gossip_.set_seeds(std::move(all));
}

void Group::ping(const std::string& node) {
  if (turns_.closing()) return;
  gossip_.ping(clock_now(), node);
  turns_.run();
}

void Group::watch_ports(Instant now) {
  if (turns_.closing() || has_left()) return ports_.close();
  if (!ports_.on_round(turns_.loop(), now, gossip_)) return;
  leadership_.on_reach(now, ports_.unreached(), ports_.all_tried());
}

// --- what is shown -------------------------------------------------------------------------------

void Group::on_direct_clients(DirectClients found) {
  if (turns_.closing() || has_left()) return;
  if (redis_.bypass().set(gossip_.self().id, std::move(found))) turns_.run();
}

std::vector<DirectoryEntry> Group::exchange_listings(const DirectoryEntry& own) {
  NodeRecord record = gossip_.self();
  record.listing = encode_listing(own, kGossipAddressBytesMax - record.address.size());
  if (record.listing != gossip_.self().listing) gossip_.update_self(record);
  return listed_peers(sight());
}

void Group::share_setup(NodeSetup own) {
  if (gossip_.id_taken()) return;
  if (published_.removed) own.role = NodeSetup::Role::kRemoved;
  std::vector<const NodeRecord*> nodes = gossip_.nodes();
  std::erase_if(nodes, [this](const NodeRecord* each) {
    return has_left() || !each->lives() || published_.electorate.removes(each->id) ||
           (is_sidecar() && !each->takes_part());
  });
  for (const auto& [to, bytes] :
       setups_.on_tick(clock_now(), std::move(own), config_.values(), nodes))
    messenger_.send(DatagramKind::kSetup, messenger_.address_of(to), bytes);
}

void Group::try_nodes(const std::shared_ptr<const LinkCertificates>& certificates) {
  const auto seeds = is_only_pod() ? std::vector<std::string>() : seeds_.addresses();
  reach_.on_tick(clock_now(), published_, seeds, certificates);
}

Findings Group::findings() const {
  if (has_left()) return reach_.findings(published_, {}, {});  // leadership rests
  Findings all = stateful_set_ ? stateful_set_->machine().findings(clock_now()) : Findings{};
  for (Finding& each : reach_.findings(published_, leadership_.unreached_by(gossip_.self().id),
                                       non_voters(sight()))) {
    all.push_back(std::move(each));
  }
  for (Finding& each : health_findings(sight())) all.push_back(std::move(each));
  merges_.add_findings(all);
  for (const auto& [member, held] : history_.report()->unresolved)
    all.push_back(writes_set_aside(member, held));
  if (auto emptied = started_empty(*history_.report(), history_unix_ms(clock_now())))
    all.push_back(std::move(*emptied));
  if (const unsigned copies = pilot() != nullptr ? pilot()->repeated_copies() : 0; copies != 0)
    all.push_back(copies_repeat(gossip_.self().id, copies));
  if (const std::string trouble = checkpoints_.trouble(); !trouble.empty()) {
    // A snapshot of Redis 7 has its own position, and loses it only at a second restart.
    const bool is_needed = pilot() != nullptr && pilot()->facts().forgets_offset;
    all.push_back(problem_of(
        "no_checkpoints", gossip_.self().id,
        std::string("the primary cannot store its position in Redis, so a crash of all members ") +
            (is_needed ? "will" : "may") + " need an operator: " + trouble,
        "if azimuth's user lacks a right, add `~azimuth:* +select +get +set +del +persist +eval`, "
        "and from Redis 7 on `+function|list +function|load +function|delete`; none of these may "
        "be renamed"));
    if (!is_needed) all.back().level = Finding::Level::kWarning;
  }
  std::vector<const NodeRecord*> nodes = gossip_.nodes();
  nodes.push_back(&gossip_.self());
  const auto leader = std::ranges::find(nodes, published_.leader, &NodeRecord::id);
  for (const NodeRecord* each : nodes) {
    if (!each->diverged || !each->lives()) continue;
    all.push_back(replica_diverged(
        each->id, leader != nodes.end() ? why_no_copy((*leader)->needs, each->needs) : ""));
  }
  all.insert(all.end(), setups_.findings().begin(), setups_.findings().end());
  return all;
}

void Group::describe(NodeReport& report) const {
  azimuth::describe(sight(), report);
  if (!has_say() && !participation_.stopping()) report.why = participation_.why_no_say();
  report.cluster->switchover = last_switchover_;
  report.cluster->placing = leadership_.placing();
  if (!has_left()) report.cluster->power_cut = power_cut_outlook(sight(), leadership_.core());
  report.cluster->change = last_change_;
  report.cluster->history = history_.report();
  report.cluster->setups = setups_.setups();
  report.cluster->config = config_.notes();
  if (!after_leave()) redis_.bypass().describe(clock_now(), gossip_, *report.cluster);
  report.cluster->write_delay_us = back_pressure_.delay_us();
  report.cluster->workers_are_limit = back_pressure_.workers_are_limit();
  if (const auto clock = gossip_.clock_of(published_.leader); clock && redis_.started()) {
    report.cluster->clock_ahead_ms = -clock->by.ms;
  }
  if (const auto lag = proofs_.lag(clock_now())) report.cluster->lag_ms = lag->ms;
  report.cluster->read_lease_wait_ms = read_leases_.grantor().waited().ms;
  // A member that is avoided, or does not count yet, gets no lease, and is reported as such.
  if (!gossip_.self().impairment.avoided && config_.standing().caught_up)
    report.cluster->lease_lack = read_leases_.lack(clock_now());
  report.cluster->sources = leadership_.sources();
  const GroupView& view = leadership_.view();
  if (redis_.started() && !view.leading && !redis_.source().empty() &&
      redis_.control().pilot().facts().link_up) {
    report.cluster->sources.emplace_back(gossip_.self().id, redis_.source());
  }
  report.cluster->source_changes = leadership_.source_changes();
  if (redis_.started()) report.cluster->merges = merges_.report();
  const auto round_trip_ms = [this](const std::string& node) {
    const PingRecord pings = gossip_.pings_of(node);
    return pings.answers != 0 ? std::optional(pings.round_trip.smoothed().ms) : std::nullopt;
  };
  for (WitnessStatus& each : report.cluster->witnesses) each.round_trip_ms = round_trip_ms(each.id);
  for (MemberStatus& member : report.members) {
    member.round_trip_ms = round_trip_ms(member.id);
    if (member.id == gossip_.self().id) member.not_counted = why_not_counted();
    const auto known = back_pressure_.replicas().find(member.id);
    if (known == back_pressure_.replicas().end()) continue;
    const BackPressure::Replica& replica = known->second;
    member.pressure = MemberPressure{std::string(to_string(replica.standing)),
                                     replica.lag_bytes,
                                     replica.behind.ms,
                                     replica.position,
                                     replica.weight,
                                     replica.age.ms};
  }
  messenger_.describe(*report.cluster);
  takeover_.describe(report);
  keys_.describe(report);
  describe_leaving(report);
}

Reasons Group::why_not_ready() const {
  if (topology_->source && has_say()) return {};
  if (takeover_.abstains() && has_say() && !topology_->why.empty())
    return coded(WhyCode::kTakeover, topology_->why);
  // A primary that serves is ready, whatever else there is to say of it.
  const bool serves = published_.leader_ready && !published_.leader.empty() && has_say();
  if (after_leave() || (published_.removed && has_say())) return published_.why;
  // The primary's lease messages may arrive while gossip lacks the address that the workers need.
  if (serves && topology_->vacant()) return Why{WhyCode::kNoAddress, {published_.leader}};
  if (serves) return published_.leading ? Reasons() : published_.why;
  if (!has_say() && !participation_.stopping()) return participation_.why_no_say();
  return published_.why.empty() ? coded(WhyCode::kNoPrimary, "the cluster has no primary")
                                : published_.why;
}

}  // namespace azimuth
