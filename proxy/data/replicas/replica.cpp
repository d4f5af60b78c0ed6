#include "proxy/data/replicas/replica.h"

#include <random>

#include "conf/defects.h"
#include "proxy/base/clock.h"
#include "proxy/data/worker.h"
#include "router/route.h"

namespace azimuth {
namespace {

// The timer's period, and how long it keeps running after the last read.
constexpr uint64_t kTendMs = 5;
constexpr uint64_t kIdleAfterMs = 2000;
// How long a remote replica is avoided after it failed to answer.
constexpr uint64_t kAvoidMs = 1000;
// A primary that has owed a reply for this long is busy, and is sent no TOUCH.
constexpr uint32_t kBusyUs = 20'000;

// How long a token waits for this node to learn of its epoch.
constexpr uint64_t kEpochWaitMs = 1000;
// How long a read waits for a replica's first answer if the primary is in another region.
constexpr uint64_t kFarPatienceMs = 500;
// How long a read waits for its floor at least, if the primary is in another region.
constexpr uint64_t kFarWaitMs = 50;

// Whether a read may go to the primary just because batches keep the replica's known offset about
// 15 ms behind. A read waits for its floor, but not for a limit on staleness.
bool is_hurt_by_batches(const Session& session, const ReadSettings& reads) {
  constexpr uint32_t kTightBoundMs = 100;
  if (session.consistency == Consistency::kBoundedStaleness)
    return !session.bound_in_writes && session.staleness_bound < kTightBoundMs;
  return reads.wait_ms == 0 || reads.lag_bytes_max < kMiB;
}

}  // namespace

Replica::Replica(Backend& backend)
    : worker_(backend.worker()),
      backend_(backend),
      proofs_{worker_.process().proofs},
      sample_(std::random_device()()) {
  timer_.open(worker_.loop(), [this] { on_timer(); });
  started_ms_ = monotonic_next_ms();
}

std::vector<Replica::Place> Replica::places_of(const Topology& topology) const {
  const NodeSettings& self = worker_.settings().node;
  // All workers choose alike, so a session that spans them need not wait for one replica to catch
  // up with another.
  const size_t salt = std::hash<std::string>{}(self.id);
  std::vector<Place> places;
  for (const int index : replicas_for(topology, self.zone, self.region, salt, avoided_.member)) {
    const Member& member = topology.members[static_cast<size_t>(index)];
    Place place;
    place.member = index;
    place.epoch = topology.epoch;
    place.near = index == topology.local;
    place.in_zone = place.near || (!self.zone.empty() && member.zone == self.zone);
    place.port = member.replica_port;
    place.key = std::hash<std::string>{}(member.id + ' ' + std::to_string(place.port) + ' ' +
                                         std::to_string(place.epoch));
    if (!place.near) {
      place.node = member.id;
      place.server = member.redis;
      place.replid = topology.lineage.replid();
      place.address = peer_address(member.peer);
      if (place.address.size == 0) continue;
    }
    places.push_back(std::move(place));
  }
  return places;
}

// A replica that is still wanted keeps its seat.
void Replica::set_topology(const Topology& topology) {
  epoch_ = topology.epoch;
  const auto workers = static_cast<uint32_t>(worker_.settings().node.workers);
  sample_.set_share((topology.counted_reads + workers - 1) / workers);
  std::vector<Place> wanted = places_of(topology);
  const Place first = wanted.empty() ? Place() : wanted.front();
  std::array<bool, kReplicasReadMax> kept{};
  for (uint8_t seat = 0; seat < places_.size(); ++seat) {
    kept[seat] = std::erase(wanted, places_[seat]) != 0;
  }
  for (uint8_t seat = 0; seat < places_.size(); ++seat) {
    if (kept[seat] || (!there(seat) && wanted.empty())) continue;
    Place next;
    if (!wanted.empty()) {
      next = std::move(wanted.front());
      wanted.erase(wanted.begin());
    }
    move(seat, std::move(next));
  }
  home_ = static_cast<uint8_t>(std::find(places_.begin(), places_.end(), first) - places_.begin());
  on_news();
}

void Replica::move(uint8_t seat, Place place) {
  places_[seat] = std::move(place);
  reported_offsets_[seat] = 0;
  leases_.forget(seat);
  ++generation_;
  generation_ms_ = monotonic_next_ms();
  const std::vector<ReplicaUpstream*> all = connections_;  // some may close
  for (ReplicaUpstream* each : all) {
    if (each->seat() == seat) each->leave();
  }
}

void Replica::fetch_proof() const {
  const auto [number, asked, position] = proofs_.board.get();
  proofs_.fetched = number;
  const auto age_ms = static_cast<uint64_t>((clock_now() - asked).ms) + 1;
  if (age_ms < worker_.now_ms()) proofs_.known.add(worker_.now_ms() - age_ms, position);
}

void Replica::on_lost(uint8_t seat, bool failed, uint64_t read_by_ms) {
  ++generation_;
  on_earlier_read(read_by_ms);
  on_news();
  if (!failed || places_[seat].near || !there(seat) || backend_.topology().cut_off()) return;
  avoided_.member = places_[seat].member;
  avoided_.until_ms = worker_.now_ms() + kAvoidMs;
  choose_anew_ = true;  // on the timer: the caller is still closing a connection
  start_timer(true);
}

void Replica::on_offset(uint8_t seat, uint64_t offset) {
  if (places_[seat].near || offset <= reported_offsets_[seat]) return;
  reported_offsets_[seat] = offset;
  on_applied();
}

uint64_t Replica::applied(uint8_t seat) const {
  return places_[seat].near ? worker_.process().applied.of(epoch_) : reported_offsets_[seat];
}

ReplicaUpstream* Replica::connection(const Client& client, uint8_t seat) const {
  Upstream* const current = client.owed.upstream();
  if (current != nullptr && current->is_bulk() && current->role() == Role::kReplica &&
      current->seat() == seat) {
    return static_cast<ReplicaUpstream*>(current);
  }
  return static_cast<ReplicaUpstream*>(client.identity->slot(Role::kReplica, seat));
}

ReplicaSight Replica::sight(const Client& client, uint8_t seat, const Scope::Sight& shared,
                            size_t bytes) const {
  const ReplicaUpstream* const upstream = connection(client, seat);
  const Settings& settings = worker_.settings();
  const uint64_t now = worker_.now_ms();
  ReplicaSight sight;
  sight.member = places_[seat].member;
  sight.denied = client.identity->denies_role(now) || (upstream != nullptr && upstream->denied());
  sight.reachable = there(seat) && upstream != nullptr && upstream->ready() &&
                    !upstream->retired() && !sight.denied;
  if (places_[seat].near && now >= worker_.process().lease.reads_until_ms) [[unlikely]]
    sight.reachable = sight.reachable && backend_.judge().own_redis();
  // A read must be retained, to be repeated at the primary if the replica fails.
  sight.too_long = bytes > kReplicaReadBytesMax;
  if (!sight.too_long && sight.reachable) sight.reachable = worker_.can_keep(client.self, bytes);
  // The lease comes first, so that its offset is not newer than `applied`.
  if (leases_.applies(client)) [[unlikely]]
    sight.lease = places_[seat].near ? leases_.own(epoch_) : leases_.expected(seat);
  sight.applied = applied(seat);
  if (shared.replica == places_[seat].key) sight.applied = std::max(sight.applied, shared.applied);
  if (upstream != nullptr && !upstream->vouched() && !backend_.topology().cut_off()) {
    if (!upstream->stamped_offset()) return sight;
    sight.applied = *upstream->stamped_offset();
  }
  sight.current =
      freshness().current(epoch_, now, settings.reads.lag_ms_max, settings.reads.lag_bytes_max);
  // A busy primary gives no proofs. A read lease stands in for them, since its floor covers the
  // primary's replication stream.
  if (!sight.current && sight.lease.standing != LeaseStanding::kExempt) sight.current = 0;
  // A bound in writes cannot be checked here: only the primary knows its current count.
  if (client.session.consistency == Consistency::kBoundedStaleness &&
      !client.session.bound_in_writes) {
    sight.bound = freshness().needed(epoch_, now, client.session.staleness_bound);
  }
  return sight;
}

Replica::Pick Replica::look(const Client& client, uint8_t seat, const CommandRow* row,
                            const SessionView& view, const Scope::Sight& shared, bool blocks,
                            size_t bytes) const {
  Pick pick{seat, {}, sight(client, seat, shared, bytes)};
  pick.route = decide(backend_.topology(), view, row, pick.seen, blocks);
  return pick;
}

Replica::Pick Replica::pick(const Client& client, const CommandRow* row, const SessionView& view,
                            const Scope::Sight& shared, bool blocks, size_t bytes) const {
  const Upstream* const current = client.owed.upstream();
  const bool roams = client.scope != nullptr || !minds_floor(view.consistency);
  uint8_t bound = roams ? kNoSeat : client.seat;
  if (current != nullptr && current->role() == Role::kReplica) bound = current->seat();  // I7
  if (bound == kNoSeat && !several()) bound = home_;
  if (bound != kNoSeat) return look(client, bound, row, view, shared, blocks, bytes);
  // Clients that will be bound to their first seat are spread by id, since they cannot move later.
  const size_t home = roams ? home_ : client.id % kReplicasReadMax;
  std::array<Equal, kReplicasReadMax> equals{};
  for (uint8_t seat = 0; seat < places_.size(); ++seat) {
    const ReplicaUpstream* const upstream = connection(client, seat);
    if (upstream == nullptr) continue;
    equals[seat] = {there(seat), upstream->gates().batch_open(), upstream->gates().owed(),
                    upstream->outstanding()};
  }
  std::optional<Pick> fallback;  // if no replica qualifies; preferably one that is only behind
  for (;;) {
    const int seat = least_outstanding(equals, home);
    if (seat < 0) break;
    const Pick each = look(client, static_cast<uint8_t>(seat), row, view, shared, blocks, bytes);
    if (goes_to_replica(each)) return each;
    if (!fallback || each.route.reason == Reason::kBehindFloor) fallback = each;
    equals[static_cast<size_t>(seat)].may = false;
  }
  return fallback ? *fallback : look(client, home_, row, view, shared, blocks, bytes);
}

Upstream* Replica::choose(Client& client, const CommandRow& row, size_t bytes) {
  const Upstream* const current = client.owed.upstream();
  const bool in_flight = client.owed.any();
  // Replies are outstanding elsewhere (I7), perhaps on a connection retired for a slow reader.
  if (in_flight && current != connection(client, current->seat())) return nullptr;
  Scope::Sight shared = there() ? Floors::shared_sight(client) : Scope::Sight();
  SessionView view = backend_.floors().view_of(client, shared);
  if (view.untagged && !in_flight && complete_floor(client)) [[unlikely]] {
    shared = Floors::shared_sight(client);
    view = backend_.floors().view_of(client, shared);
  }
  const Pick pick = this->pick(client, &row, view, shared, false, bytes);
  const Reason reason = pick.route.reason;
  if (there() && row.place == azimuth::Place::kAnywhere) {
    if (client.session.consistency == Consistency::kBoundedStaleness &&
        !client.session.bound_in_writes) {
      tightest_bound_ms_ = tightest_bound_ms_ == 0
                               ? client.session.staleness_bound
                               : std::min(tightest_bound_ms_, client.session.staleness_bound);
    }
    note_reader(client);
    if (leases_.applies(client) && !in_flight && wait_for_lease(client, pick)) [[unlikely]] {
      client.extra().awaited_lease = true;
      return nullptr;
    }
    if (!goes_to_replica(pick) && !in_flight && wait_for_replica(client, pick)) return nullptr;
  }
  if (client.extra_) client.extra_->stranded_ms = 0;
  if (defective(Defect::kBystanderTold) && !view.untagged) client.session.floor = view.floor;
  if (in_flight && !goes_to_replica(pick)) return nullptr;  // it comes again after those replies
  if (reason == Reason::kBehindFloor && !client.waited && worker_.settings().reads.wait_ms != 0) {
    wait(client, view.floor);
    return nullptr;
  }
  ReplicaUpstream* chosen = connection(client, pick.seat);
  if (client.load.heavy() && goes_to_replica(pick)) [[unlikely]] {
    Upstream* const bulk = backend_.pool().bulk_or_wait(client, *chosen);
    if (bulk == nullptr) return nullptr;
    chosen = static_cast<ReplicaUpstream*>(bulk);
  }
  client.waited = false;
  worker_.metrics().count_read(reason);
  if (reason == Reason::kNoLease || client.extra_) [[unlikely]] {
    ClientExtra& extra = client.extra();
    const bool lacked = extra.awaited_lease || reason == Reason::kNoLease;
    if (lacked) worker_.metrics().unleased_reads.add();
    extra.awaited_lease = lacked && !goes_to_replica(pick);  // Upstream::forward takes this over
    extra.lacks_lease = false;
  }
  if (!goes_to_replica(pick)) {
    if (row.place == azimuth::Place::kAnywhere && reason != Reason::kPrimaryOnly) {
      last_detour_ = reason;
      client.deferral.divert(worker_.now_ms());
    }
    return nullptr;
  }
  ReplicaUpstream& upstream = *chosen;
  if (!client.owed.allows(&upstream)) return nullptr;  // a retired connection still owes it replies
  require(client, upstream, pick, view.floor);
  const bool nearer = places_[pick.seat].in_zone || backend_.distant();
  nearer ? client.deferral.on_local_read() : client.deferral.divert(worker_.now_ms());
  return &upstream;
}

bool Replica::may_defer(const Client& client) const {
  const Upstream* const current = client.owed.upstream();
  if (current == nullptr || !current->traits().shares_primary()) return false;
  const bool awaits_writes =
      minds_floor(client.session.consistency) && worker_.settings().reads.wait_ms != 0;
  return client.deferral.pays(client.owed.count(), awaits_writes, worker_.now_ms()) &&
         may_take(client, command_row(CommandId::kGet), 0);
}

bool Replica::takes_back(Client& client) {
  note_reader(client);
  const Scope::Sight shared = Floors::shared_sight(client);
  SessionView view = backend_.floors().view_of(client, shared);
  view.untagged = false;  // the missing positions come with the replies
  const Pick pick = this->pick(client, &command_row(CommandId::kGet), view, shared);
  // While others write, even a healthy replica is often just behind the floor.
  const bool diverted = client.deferral.diverted();
  const bool likely =
      goes_to_replica(pick) || (pick.route.reason == Reason::kBehindFloor && !diverted);
  // A diverted connection does not wait for the hint, so batches could keep it away for good.
  if (diverted && !likely && next_door()) worker_.peers().pause_batches();
  if (diverted || !likely) client.deferral.divert(worker_.now_ms());
  return likely;
}

void Replica::require(Client& client, ReplicaUpstream& upstream, const Pick& pick,
                      const Position& floor) {
  const Consistency level = client.session.consistency;
  // No floor records this read. Mark the floor incomplete, in case the client changes its level.
  if (several() && !minds_floor(level)) client.sightings = 0;
  client.seat = pick.seat;
  const bool any = level == Consistency::kEventual;
  uint64_t offset = 0;
  if (level == Consistency::kBoundedStaleness) {
    offset = *pick.seen.bound;
  } else if (!any) {
    offset = std::max(minds_floor(level) ? floor.offset : 0, *pick.seen.current);
  }
  upstream.require(std::max(offset, pick.seen.lease.offset), any, backend_.topology().cut_off());
  if (leases_.applies(client) && !places_[pick.seat].near) upstream.require_lease();
}

// A proof that was asked for after something was shown lies beyond it, as the primary's next
// answer would. That covers the reads of earlier generations, and what this node had shown before
// it was started anew. True: it has covered one of them.
bool Replica::complete_floor(Client& client) {
  if (!client.tagged || !there() || !minds_floor(client.session.consistency)) return false;
  bool covered = false;
  if (client.scope != nullptr && spans_node(client.session.scope) && !client.scope->sight().whole &&
      client.scope->last() == 1) {
    const std::optional<uint64_t> offset = freshness().needed(epoch_, started_ms_, 0);
    if (offset) client.scope->place({epoch_, *offset}, 0, 1);
    covered = offset.has_value();
  }
  Position& floor = client.session.floor;
  if (client.sightings == generation_ || client.sightings == 0) return covered;
  const std::optional<uint64_t> offset = freshness().needed(epoch_, generation_ms_, 0);
  if (!offset || (floor != Position{} && floor.epoch != epoch_)) return covered;
  floor = std::max(floor, Position{epoch_, *offset});
  client.sightings = generation_;
  return true;
}

bool Replica::may_take(const Client& client, const CommandRow& row, uint64_t bytes) const {
  return row.place == azimuth::Place::kAnywhere && bytes <= kReplicaReadBytesMax && there() &&
         !client.pinned() && !backend_.is_strong(client);
}

ReplicaUpstream* Replica::substitute(Client& client, size_t bytes) {
  if (!there() || !needs_no_primary(client.session.consistency)) return nullptr;
  note_reader(client);
  const SessionView view = backend_.floors().view_of(client, {});
  const Pick pick = this->pick(client, &command_row(CommandId::kGet), view, {}, false, bytes);
  if (!goes_to_replica(pick)) return nullptr;
  require(client, *connection(client, pick.seat), pick, {});
  return connection(client, pick.seat);
}

bool Replica::prepare_or_wait(Client& client) {
  if (!there() || client.pinned() || backend_.topology().cut_off()) return false;
  note_reader(client);
  complete_floor(client);
  const SessionView view = backend_.floors().view_of(client, {});
  const Pick pick = this->pick(client, &command_row(CommandId::kGet), view, {});
  if (leases_.applies(client) && wait_for_lease(client, pick)) return true;
  return pick.route.reason == Reason::kNotReady && wait_for_replica(client, pick);
}

// The connections to replicas are made and tended only while somebody reads.
void Replica::note_reader(const Client& client) {
  last_read_ms_ = worker_.now_ms();
  last_reader_ = client.identity;
  start_timer();
  if (next_door() && !client.waited) {
    const bool hurt = is_hurt_by_batches(client.session, worker_.settings().reads);
    hurt ? worker_.peers().pause_batches() : worker_.peers().before_read();
  }
  if (leases_.applies(client)) want_lease(client);
}

void Replica::want_lease(const Client& client) {
  if (next_door()) return leases_.want_own();
  for (uint8_t seat = 0; seat < kReplicasReadMax; ++seat) {
    ReplicaUpstream* const upstream = there(seat) ? connection(client, seat) : nullptr;
    if (upstream != nullptr) leases_.poll(*upstream);
  }
}

void Replica::count_followers(const Client& client, const Upstream& primary, uint32_t reads) {
  const Topology& topology = backend_.topology();
  Reason reason = primary.role() == Role::kReads ? last_detour_ : Reason::kWriteInFlight;
  const bool leads = topology.local == topology.primary;
  if (leads || reason == Reason::kReadLocal)
    reason = leads ? Reason::kReadLocal : Reason::kNotReady;
  if (backend_.is_strong(client)) reason = Reason::kPrimaryOnly;
  if (topology.members.size() == 1) reason = Reason::kOnlyNode;
  if (topology.vacant()) reason = Reason::kVacant;
  if (reason == Reason::kNoLease && !leases_.applies(client)) reason = Reason::kNotReady;
  if (reason == Reason::kNoLease) worker_.metrics().unleased_reads.add(reads);
  worker_.metrics().count_read(reason, reads);
}

void Replica::start_timer(bool anew) {
  if (awake() && !anew) return;
  ticked_ms_ = worker_.now_ms();
  timer_.start(0, kTendMs);
}

void Replica::on_timer() {
  const uint64_t now = worker_.now_ms();
  if (avoided_.member >= 0 && now >= avoided_.until_ms) {
    avoided_.member = -1;
    choose_anew_ = true;
  }
  if (std::exchange(choose_anew_, false)) set_topology(backend_.topology());
  if (!waiters_.empty()) on_applied();
  // After this worker has stalled, a replica may only seem silent: its replies may be unread.
  const bool stood_still = now - std::exchange(ticked_ms_, now) > 5 * kTendMs;
  if (!stood_still) {
    const std::vector<ReplicaUpstream*> all = connections_;  // some may close
    for (ReplicaUpstream* each : all) each->tend();
  }
  if (now - last_read_ms_ > kIdleAfterMs && waiters_.empty() && avoided_.member < 0) {
    tightest_bound_ms_ = 0;
    timer_.stop();
    return;
  }
  count_reads();
  if (there()) ask_for_proof();
}

void Replica::count_reads() {
  const uint64_t now = worker_.now_ms();
  for (const ReadSample::Touch& each : sample_.take(now)) {
    Identity* const reader = backend_.pool().known(static_cast<const Identity*>(each.reader.get()));
    if (reader == nullptr || now < reader->touch_denied_until_ms) continue;
    Upstream& primary = backend_.pool().for_questions(*reader);
    if (!primary.ready() || primary.front_age_us() > kBusyUs) continue;
    primary.send(own_entry(Topic::kTouch, worker_.now_us()), {}, each.command());
  }
}

void Replica::ask_for_proof() {
  const uint64_t now = worker_.now_ms();
  // If the identity is gone, the next read names another.
  Identity* const reader = backend_.pool().known(last_reader_);
  if (reader == nullptr) return;
  uint64_t every = kProofEveryMs;
  if (tightest_bound_ms_ != 0)
    every = std::clamp<uint64_t>(tightest_bound_ms_ / 2, kProofEveryMsLeast, every);
  const bool due = !reader->denies_role(now) && now - asked_ms_ >= every;
  for (uint8_t seat = 0; seat < places_.size(); ++seat) {
    if (!there(seat)) continue;
    ReplicaUpstream& replica = backend_.pool().at_replica(*reader, seat);
    if (!replica.ready()) replica.tend();
    // A remote replica's offset is not pushed, so poll it.
    if (due && !places_[seat].near && replica.ready()) replica.ask_state();
  }
  // The reader's connection to the primary is made at once and stays in use: once its password has
  // changed, no new one can be made.
  const bool followed = backend_.topology().followed;
  Upstream& primary = backend_.pool().for_questions(*reader);
  if (!followed && primary.connector().may_retry(now)) primary.connect();
  if (!due) return;
  asked_ms_ = now;
  // The members' proofs will do if one of them lasts until the next has come.
  uint32_t bound_ms = worker_.settings().reads.lag_ms_max;
  if (tightest_bound_ms_ != 0) bound_ms = std::min(bound_ms, tightest_bound_ms_);
  const bool proved =
      !followed && every == kProofEveryMs && freshness().needed(epoch_, now + 2 * every, bound_ms);
  if (proved && now - polled_ms_ < kSparingIdleMsMax / 4) return;
  if (primary.ready()) primary.ask_offset();
  polled_ms_ = now;
}

// --- reads that wait: for a connection, for a floor, or for an epoch ---------------------------

// A connection to the replica, and its first answer, are nearer than the primary. Without a
// primary they are all there is to wait for. True: the client waits.
bool Replica::wait_for_replica(Client& client, const Pick& pick) {
  const Topology& topology = backend_.topology();
  const Consistency level = client.session.consistency;
  if (!there(pick.seat) || pick.seen.too_long || pick.seen.denied || topology.followed ||
      level == Consistency::kStrong || (minds_floor(level) && !client.tagged) ||
      (topology.cut_off() && !needs_no_primary(level))) {
    return false;
  }
  ReplicaUpstream& upstream = backend_.pool().at_replica(*client.identity, pick.seat);
  const std::optional<uint64_t> since_ms = upstream.prepare(topology.cut_off());
  if (!since_ms) return false;
  uint64_t until_ms = *since_ms + (backend_.distant() ? kFarPatienceMs : kReplicaSilenceMsMax);
  if (topology.cut_off()) {
    // One hold timeout covers all of a read's attempts, though each has its own `since_ms`.
    uint64_t& stranded_ms = client.extra().stranded_ms;
    if (stranded_ms == 0) stranded_ms = worker_.now_ms();
    until_ms = std::min(*since_ms, stranded_ms) + worker_.settings().hold.timeout_ms;
  }
  if (worker_.now_ms() >= until_ms) return false;
  waiters_.push_back({park(client, Wait::kReplica), {}, until_ms, pick.seat, true});
  return true;
}

// A primary that is not heard would not answer either, and after a short stall the read can stay
// in its zone. True: the client waits.
bool Replica::wait_for_lease(Client& client, const Pick& pick) {
  if (pick.route.reason != Reason::kNoLease && !goes_to_replica(pick)) return false;
  const auto until_ms = leases_.wait_until_ms(pick.seat, pick.seen.lease.standing);
  if (until_ms) waiters_.push_back({park(client, Wait::kReplica), {}, *until_ms, pick.seat, true});
  return until_ms.has_value();
}

// Makes the client wait until a replica has reached its floor, or its time is up.
void Replica::wait(Client& client, const Position& floor) {
  const uint8_t bound = client.scope != nullptr ? kNoSeat : client.seat;
  const uint64_t wait_ms =
      std::max<uint64_t>(worker_.settings().reads.wait_ms, backend_.distant() ? kFarWaitMs : 0);
  client.waited = true;
  client.awaited = floor.offset;  // shared floors may rise meanwhile, but not its goal
  waiters_.push_back({park(client, Wait::kReplica), floor, worker_.now_ms() + wait_ms, bound});
  if (next_door()) waiters_.back().batch_hold = worker_.peers().hold_batches();
  watch(client, waiters_.back(), true);
}

// The tap pushes the offset of the replica next door. Another is asked: at `first`, and again when
// its offset has moved or the timer has fired.
void Replica::watch(const Client& client, const Waiter& waiter, bool first) {
  if (waiter.for_news && leases_.applies(client)) want_lease(client);
  if (waiter.floor.epoch != epoch_) return;
  for (uint8_t seat = 0; seat < kReplicasReadMax; ++seat) {
    if (!there(seat) || (waiter.seat != kNoSeat && seat != waiter.seat)) continue;
    ReplicaUpstream* const upstream = connection(client, seat);
    if (places_[seat].near) {
      worker_.process().applied.want(worker_.index(), waiter.floor.offset);
      // If the offset was applied just before want(), nobody else would wake this worker.
      if (applied(seat) >= waiter.floor.offset) worker_.wake();
    } else if (upstream != nullptr && upstream->ready() && !upstream->retired() &&
               (first || upstream->gates().owed() == 0)) {
      upstream->require(0, true);
    }
  }
}

void Replica::wait_for_epoch(Client& client, uint64_t epoch) {
  waiters_.push_back(
      {park(client, Wait::kEpoch), {epoch, 0}, worker_.now_ms() + kEpochWaitMs, kNoSeat});
  start_timer();
}

// False for a floor of another epoch: that is carried over, or the read goes to the primary.
bool Replica::has_reached(uint8_t seat, const Position& floor) const {
  if (seat != kNoSeat) return floor.epoch == epoch_ && floor.offset <= applied(seat);
  for (uint8_t each = 0; each < kReplicasReadMax; ++each) {
    if ((each == 0 || there(each)) && has_reached(each, floor)) return true;
  }
  return false;
}

void Replica::on_applied() {
  const uint64_t now = worker_.now_ms();
  std::erase_if(waiters_, [&](const Waiter& each) {
    if (worker_.parking().find(each.ticket) == nullptr) return true;
    const bool may_go_on = each.floor.epoch < epoch_ || has_reached(each.seat, each.floor);
    if (now < each.until_ms && (each.for_news || !may_go_on)) return false;
    worker_.parking().wake(each.ticket);
    return true;
  });
  for (const Waiter& each : waiters_) watch(*worker_.client(each.ticket.client), each, false);
}

void Replica::on_news() {
  for (Waiter& each : waiters_) {
    if (each.for_news) each.until_ms = 0;
  }
  on_applied();
}

}  // namespace azimuth
