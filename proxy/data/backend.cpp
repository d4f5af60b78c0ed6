// Implements Backend, a worker's access to the primary. The primary may be used only while its
// node, the leader, holds a lease. A "sidecar" is a node without a Redis. A "stream" carries one
// connection to Redis over the link between two nodes.
#include "proxy/data/backend.h"

#include <algorithm>
#include <vector>

#include "proxy/base/log.h"
#include "proxy/data/worker.h"

namespace azimuth {
namespace {

bool is_distant(const Target& target, const Topology& topology, const NodeSettings& self) {
  return target.kind == TargetKind::kFar && topology.primary_member()->region != self.region;
}

bool reaches_primary(Upstream& upstream) {
  return upstream.ready() && !upstream.traits().at_replica && !upstream.waits_for_lease() &&
         !upstream.winds_down();
}

}  // namespace

Backend::Backend(Worker& worker, std::shared_ptr<const Topology> topology,
                 const SocketAddress& redis_address)
    : worker_(worker),
      lease_(worker.process().lease),
      topology_(std::move(topology)),
      target_(target_of(*topology_)),
      distant_(is_distant(target_, *topology_, worker.settings().node)),
      redis_address_(redis_address) {
  retry_.open(worker.loop(), [this] {
    pool_.for_each([&](Upstream& each) { each.on_tick(worker_.now_ms()); });
    refusals_.on_tick();
  });
  for (const CommandRow& row : all_commands()) plain_roles_[row.id] = role_for({}, &row);
  plain_roles_[kExtraCommandId] = Role::kWrites;
}

bool Backend::sparing() const { return worker_.process().link && !worker_.settings().redis; }

void Backend::start() {
  judge_.on_vacant();
  judge_.on_topology();
  login_.start();
  if (sparing()) return;
  pool_.shared(pool_.default_identity(), Role::kReads).connect();
  pool_.shared(pool_.default_identity(), Role::kWrites).connect();
}

void Backend::close() {
  pool_.for_each([](Upstream& each) { each.close(); });
  pace_.close();
  replica_.close();
  retry_.close();
}

void Backend::on_tick(uint64_t now_ms) {
  if (lapsed_ms_ != 0) {
    const uint64_t waited_ms = now_ms - lapsed_ms_;
    const bool hopeless = waited_ms > lapse_ms_max_ && !lease_.holds(target_.epoch);
    if (hopeless || waited_ms >= worker_.settings().hold.timeout_ms) end_lapse();
  }
  judge_.on_tick();
  login_.tend_listeners(now_ms);
  ReplicaLoginUpstream::take_stranded(*this);
  pool_.on_tick(now_ms);
  refusals_.on_tick();
  measure_outage(now_ms);
  losses_.on_tick();
  login_.on_tick(now_ms);
}

// --- where the primary is ----------------------------------------------------------------------

void Backend::set_topology(std::shared_ptr<const Topology> topology,
                           const SocketAddress& redis_address, uint64_t hand_over) {
  const bool same_epoch = worker_.process().link && topology->epoch == target_.epoch;
  if (lapsed_ms_ != 0 && !same_epoch) end_lapse();
  if (!target_of(*topology).same_place(target_)) {
    // Measure the pause in writes only if its start is known. If the primary fell silent while no
    // request was waiting for it, this worker cannot tell when the silence began.
    const uint64_t since_ms = stalled_since_ms();
    const bool stalled = holding_ || since_ms < worker_.now_ms();
    if (stalled && target_.kind != TargetKind::kNone) pause_.begin(since_ms);
    lapsed_ms_ = 0;
    if (same_epoch && clustered() && topology->vacant() && !holding_) begin_lapse();
    // Let every connection report its writes with an unknown replication offset before any
    // connection resends requests. A client may have such a write on one connection and its next
    // request on another, and must learn of a possible loss before that request runs (I4).
    pool_.for_each([](Upstream& each) { each.on_primary_leaves(); });
  }
  const bool was_heard = !topology_->region_cut_off;
  topology_ = std::move(topology);
  // According to the previous topology, this region's members could still reach the primary.
  if (was_heard) judge_.on_primary_heard();
  judge_.on_topology();
  redis_address_ = dials_source() ? target_of(*topology_).address : redis_address;
  hand_over_ = hand_over;
  if (ShardPath* const shards = worker_.shards()) shards->set_topology(*topology_);
  floors_.on_topology();
  set_holding(topology_->holding || hold_.for_name);
  succession_.on_topology(hand_over);
  const Target before = std::exchange(target_, target_of(*topology_));
  if (lapsed_ms_ != 0) target_.epoch = topology_->epoch;
  distant_ = is_distant(target_, *topology_, worker_.settings().node);
  worker_.peers().set_topology(*topology_, before, target_);
  if (!target_.same_place(before)) {
    if (target_.kind == TargetKind::kNone) judge_.on_vacant();
    login_.doubt();
    // The new primary may lack the cached scripts. The scripts are also marked as doubtful whenever
    // a connection is lost, but a sidecar may have no connection to lose.
    scripts_.doubt_all();
    away_before_ms_ += away_ms(worker_.now_ms());
    away_since_ms_ = 0;  // the new primary gets the full hold timeout
    logged_losses_.clear();
    pool_.retarget();
    if (before.lapsed()) pool_.for_each([](Upstream& each) { each.on_lease_back(); });
  }
  if (topology_->followed && !topology_->shards) losses_.follow(before, target_);
  // The measured pause normally ends when a connection to the new primary is ready. If no request
  // is waiting, a long time may pass before a connection is opened, so end the pause now.
  const auto waits = [](Upstream& each) { return !each.ready() && each.outstanding() != 0; };
  if (target_.kind != TargetKind::kNone && !pool_.any_of(waits)) end_pause();
  replica_.set_topology(*topology_);
  pace_.renew();
  voters_.count();
}

// Makes the connections wait for the leader to regain its lapsed lease. A leader gives up after one
// more lease period. A remote leader that gives up closes its streams, which ends the wait. So a
// time limit is needed here only if this node is the leader.
void Backend::begin_lapse() {
  const bool own = target_.kind == TargetKind::kNear;
  lapsed_ms_ = worker_.now_ms();
  lapse_ms_max_ = own ? worker_.settings().cluster->lease_ms : UINT64_MAX;
  pool_.for_each([](Upstream& each) { each.on_lapse(); });
}

// Stops waiting for the lease. The connections that have waited now treat the primary as lost, as
// the other connections did when the lease lapsed.
void Backend::end_lapse() {
  std::vector<Upstream*> waited;
  pool_.for_each([&](Upstream& each) {
    if (each.stop_waiting()) waited.push_back(&each);
  });
  for (Upstream* each : waited) each->on_primary_leaves();
  const Target before = std::exchange(target_, Target());
  worker_.peers().set_topology(*topology_, before, target_);
  for (Upstream* each : waited) {
    if (!each->closed()) each->retarget();
  }
  lapsed_ms_ = 0;
}

const Endpoint& Backend::redis_endpoint() const {
  const Member* const primary = topology_->primary_member();
  const bool elsewhere = primary != nullptr && (dials_source() || topology_->followed);
  return elsewhere ? primary->redis : worker_.settings().redis->address;
}

void Backend::set_holding(bool holding) {
  if (std::exchange(holding_, holding) == holding) return;
  hold_.reported_quiet = false;
  hold_.since_ms = hold_.reported_busy_ms = worker_.now_ms();
  if (holding) retry_in(kStragglersMsMax);
  if (Relays* const relays = worker_.peers().relays()) relays->hold(holding);
  pool_.for_each([holding](Upstream& each) { holding ? each.hold() : each.release(); });
}

bool Backend::awaits_work() {
  // The source (an existing Redis that the cluster takes over) cannot reject a late write. So a
  // hand-over from the source waits for every stream.
  const bool awaits_all = topology_->source || worker_.now_ms() - hold_.since_ms < kStragglersMsMax;
  if (!awaits_all && !topology_->awaits_work) return false;
  const Relays* const relays = worker_.peers().relays();
  if (relays != nullptr && (awaits_all ? relays->open_commands() != 0 : relays->any_at_work()))
    return true;
  return pool_.any_of([](Upstream& each) { return !each.quiet(); });
}

void Backend::report_busy() {
  retry_in(kStragglersMsMax);
  if (!topology_->awaits_work || worker_.now_ms() - hold_.reported_busy_ms < kStragglersMsMax / 2)
    return;
  hold_.reported_busy_ms = worker_.now_ms();
  OpenWork oldest = worker_.peers().relays()->oldest_work();
  pool_.for_each([&](Upstream& each) { oldest.keep_older(each.open_work()); });
  worker_.process().worker_busy(worker_.index(), hand_over_, oldest);
}

void Backend::check_quiet() {
  if (hold_.reported_quiet) return;
  if (awaits_work()) return report_busy();
  hold_.reported_quiet = true;
  const bool fences = clustered() && !topology_->followed;
  pool_.for_each([fences](Upstream& each) { each.break_off(fences); });
  if (Relays* const relays = worker_.peers().relays()) relays->break_off();
  retry_in(0);  // This turn of the loop has already flushed, so schedule another turn.
  hold_.for_name ? end_move() : worker_.process().worker_quiet(worker_.index(), hand_over_);
}

void Backend::follow_name() {
  hold_.for_name = true;
  set_holding(true);
}

void Backend::end_move() {
  set_holding(false);
  logged_losses_.clear();
  pool_.for_each([this](Upstream& each) {
    if (each.leads_past(redis_address_)) each.retarget();
  });
  hold_.for_name = false;
}

// --- clients -----------------------------------------------------------------------------------

void Backend::enter(Client& client) {
  client.sightings = replica_.generation();
  pool_.adopt(client, pool_.default_identity());
  // A listener that speaks Sentinel's protocol checks logins itself, and answers even while Redis
  // is unreachable.
  if (worker_.settings().listen[client.listener].protocol == Protocol::kSentinel) return;
  login_.begin(client);
}

void Backend::leave(Client& client) {
  disown_requests(worker_, client);
  pool_.release(client);
  floors_.leave_scope(client);
}

// --- outages -----------------------------------------------------------------------------------

void Backend::on_upstream_ready(Upstream& upstream) {
  pool_.connects().served_ms = worker_.now_ms();
  if (upstream.traits().at_replica) return;
  Identity* const identity = upstream.identity();
  if (upstream.role() == Role::kAuth && identity == &pool_.default_identity()) login_.on_answered();
  // Without a target, the Redis that this connection has reached is not the primary.
  if (target_.kind == TargetKind::kNone) return;
  end_pause();
  note_redis_back();
  if (upstream.role() == Role::kReads && identity->clients != 0) pool_.keep_spare(*identity);
}

void Backend::note_redis_back() {
  if (away_since_ms_ == 0) return;
  losses_.drop_gone(worker_.now_ms() - std::exchange(away_since_ms_, 0));
  login_.on_back();
  pool_.forget_command_names();
  pool_.for_each([](Upstream& each) { each.on_redis_back(); });
}

// A lost connection may mean that Redis has restarted with other login rules or command names. A
// logged-in user's connection is ignored, because it also ends when the user is deleted.
void Backend::on_upstream_lost(const Upstream& upstream) {
  if (upstream.identity() == nullptr || upstream.identity()->logged_in) return;
  login_.doubt();
  pool_.forget_command_names();
}

void Backend::on_machine_gone(uint64_t silent_ms) {
  const uint64_t now_ms = worker_.now_ms();
  const uint64_t since_ms = now_ms - std::min(silent_ms, now_ms - 1);
  if (target_.kind == TargetKind::kNear) {
    away_since_ms_ = reached_ms_ = std::min(away_since_ms(), since_ms);
  }
  pool_.for_each([](Upstream& each) { each.on_machine_gone(); });
  if (Relays* const relays = worker_.peers().relays()) relays->on_machine_gone();
}

void Backend::note_redis_away() { away_since_ms_ = away_since_ms(); }

// The outage counts from no earlier than `reached_ms_`, because Redis is not away as long as some
// connection to it is still ready.
uint64_t Backend::away_since_ms() const {
  if (lapsed_ms_ != 0) return lapsed_ms_;
  return away_since_ms_ != 0 ? std::max(away_since_ms_, reached_ms_) : worker_.now_ms();
}

// One connection may be lost long before the others, so the outage counts from the loss of the last
// connection. A primary that holds requests for a switchover is not away.
uint64_t Backend::away_ms(uint64_t now_ms) const {
  if (away_since_ms_ == 0) return 0;
  return now_ms - std::max({away_since_ms_, reached_ms_, succession_.far_hold_ms()});
}

void Backend::measure_outage(uint64_t now_ms) {
  if (away_since_ms_ == 0 || pool_.any_of(reaches_primary)) reached_ms_ = now_ms;
  worker_.metrics().upstream_away_ms.set(static_cast<int64_t>(away_ms(now_ms)));
}

// Returns the time since which the primary has served no writes, because writes are held, the
// primary is unreachable, or a client's reply is outstanding. Azimuth's own requests are ignored,
// because they may be sent long after the primary fell silent. So is a lost connection, as long as
// another connection to the primary is still open.
uint64_t Backend::stalled_since_ms() {
  const uint64_t now_ms = worker_.now_ms();
  uint64_t since_ms = holding_ ? hold_.since_ms : now_ms;
  if (away_since_ms_ != 0 && !pool_.any_of(reaches_primary)) {
    since_ms = std::min(since_ms, std::max(away_since_ms_, reached_ms_));
  }
  pool_.for_each([&](Upstream& each) {
    if (!each.traits().shared || each.traits().at_replica || each.paused()) return;
    if (each.serves_nobody()) return;
    since_ms = std::min(since_ms, now_ms - std::min<uint64_t>(now_ms, each.front_age_us() / 1000));
  });
  return since_ms;
}

void Backend::end_pause() {
  losses_.drop_gone(std::exchange(away_before_ms_, 0));
  const std::optional<uint64_t> pause_ms = pause_.end(worker_.now_ms(), target_.epoch);
  // A sidecar keeps no connections, so it cannot tell when the primary went away.
  if (!pause_ms || sparing() || worker_.shards() != nullptr) return;
  worker_.metrics().pause_ms.set(static_cast<int64_t>(*pause_ms));
  worker_.metrics().pause_epoch.set(static_cast<int64_t>(target_.epoch));
}

void Backend::log_planned_loss(std::string_view why) {
  if (logged_losses_.emplace(why).second) log_info("upstream_lost", {{"reason", why}});
}

}  // namespace azimuth
