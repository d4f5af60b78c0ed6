#include "proxy/shards/read_router.h"

#include <utility>

#include "proxy/base/clock.h"
#include "proxy/shards/shards.h"

namespace azimuth::shards {
namespace {

// The primary does not see reads at replicas, and might evict their keys as unused. So azimuth
// sends the primary TOUCH for a sample of those keys. This is the most keys per second that the
// whole node reports to each primary, which costs about a thousandth of the primary's time. Keys of
// different slots need separate TOUCH commands, but pipelining keeps those cheap.
constexpr uint32_t kCountedReadsOfShard = 1000;

// How long reads avoid a replica that was lost or silent.
constexpr uint64_t kReplicaRestMs = 1000;

uint64_t minus(uint64_t ns, uint64_t ms) { return ns - std::min(ns, ms * kNsPerMs); }

}  // namespace

ReadRouter::ReadRouter(Shards& shards, std::shared_ptr<SlotFloors> floors)
    : shards_(shards), floors_(std::move(floors)), underway_(on() ? kUnderwayEntries : 0) {}

bool ReadRouter::allows(const ClientContext& context, const CommandRow& row) {
  const Session& session = context.client.session;
  if (row.place != Place::kAnywhere || !repeatable(row)) return false;
  if (session.consistency == Consistency::kStrong || session.bound_in_writes) return false;
  // A REST client may expect to see any write made up to now, even through another node (its sync
  // token asks for that). So use the primary.
  if (context.client.stateless && minds_floor(session.consistency)) return false;
  return context.pipeline.connections().shares() && !context.watching();
}

// --- whether a replica may answer --------------------------------------------------------------

// Returns the slot's floor: a replica must have the primary's data as of this time to answer. For a
// read that is already waiting, the floor is capped at the read's arrival time, since the read need
// not see later data.
uint64_t ReadRouter::floor_of(const ClientContext& context, uint16_t slot) const {
  const uint64_t floor_ns =
      std::max(floors_->last(slot).ns, shards_.worker().process().floor.time_ms() * kNsPerMs);
  return context.read_came_ns != 0 ? std::min(floor_ns, context.read_came_ns) : floor_ns;
}

ReadRouter::Verdict ReadRouter::judge(ClientContext& context, uint16_t slot) {
  Server* const primary = shards_.servers().owner(slot);
  if (primary == nullptr || primary->read_replica == nullptr) return {};
  Worker& worker = shards_.worker();
  Account& account = context.pipeline.account();
  if (worker.now_ms() < account.at(*primary->read_replica).failed_ms + kReplicaRestMs) return {};
  ShardReplicaProgress& copies = shards_.copies().of(account, *primary);
  if (copies.denied()) return {nullptr, Reason::kNoPermission};
  ShardConnection* const connection = copies.connection_to(*primary->read_replica);
  if (connection == nullptr) return {};
  const ShardConnection::Replica& replica = *connection->replica;
  if (replica.denied) return {connection, Reason::kNoPermission};
  if (!replica.readable) return {connection};
  const bool in_flight =
      !context.pipeline.empty() && (underway(context.client, slot).at_primary != 0 ||
                                    underway(context.client, kSlotCount).at_primary != 0);
  // Avoid the replica while this client's writes wait for replication. After a replica read, a
  // write to the same slot must wait for all earlier replies. Those replies are slow now, so each
  // such write would stall the pipeline.
  if (in_flight || context.pipeline.awaits_copies()) return {connection, Reason::kWriteInFlight};

  const Session& session = context.client.session;
  // An `eventual` read accepts any lag, so it triggers no check of the replica's progress.
  if (session.consistency == Consistency::kEventual) return {connection, Reason::kReadRegion};
  // Other nodes acknowledge `quorum` writes without waiting for an unfed replica.
  if (session.durability == Durability::kQuorum && replica.proof.unfed_ns() != 0)
    return {connection};
  const uint64_t now_ns = worker.now_ms() * kNsPerMs;
  const uint64_t proved_ns = replica.proof.proved_ns();
  const bool bounded = session.consistency == Consistency::kBoundedStaleness;
  const uint64_t age_ms = bounded ? session.staleness_bound : worker.settings().reads.lag_ms_max;
  const uint64_t renewal_ns = minus(now_ns, age_ms / 2);
  const uint64_t young_ns = std::max(minus(now_ns, age_ms), replica.since_ns);
  const uint64_t floor_ns = minds_floor(session.consistency) ? floor_of(context, slot) : 0;
  if (const auto failed =
          read_gate(session.consistency, {proved_ns, young_ns, young_ns, floor_ns})) {
    return {connection, *failed, failed == Reason::kBehindFloor ? floor_ns : renewal_ns};
  }
  return {connection, Reason::kReadRegion, proved_ns < renewal_ns ? renewal_ns : 0};
}

ShardPath::ReadRoute ReadRouter::foresee(ClientContext& context, uint16_t slot) {
  const Verdict verdict = judge(context, slot);
  if (verdict.passes()) return {to_string(verdict.connection->server().endpoint), verdict.reason};
  if (verdict.reason == Reason::kNoPermission) return {{}, verdict.reason};
  return {};
}

// A replica may serve a slot only after catching up with the slot's floor, the time of the
// primary's last reply for it. Each read at the primary raises that floor, so a slot that is read
// constantly would never return to the replica. To break the cycle, a read waits briefly for the
// replica if the floor was last raised by another read.
bool ReadRouter::proved_or_wait(ClientContext& context, std::span<const std::string_view> keys) {
  if (!context.pipeline.empty()) return true;
  uint64_t until_ns = 0;
  for (const std::string_view key : keys) {
    const uint16_t slot = slot_of(key);
    if (!floors_->last(slot).by_read) continue;
    const Verdict verdict = judge(context, slot);
    if (verdict.reason != Reason::kBehindFloor || !verdict.connection->replica->proof.prompt())
      continue;
    const uint64_t now_ns = monotonic_ns();
    if (context.read_came_ns == 0) context.read_came_ns = now_ns;
    ShardReplicaProgress& copies =
        shards_.copies().of(context.pipeline.account(), *shards_.servers().owner(slot));
    // Allow two round trips, because the primary may have to answer an earlier INFO first.
    const uint64_t trip_ns = copies.latest().answered_ns - copies.latest().asked_ns;
    const uint64_t limit_ns =
        context.read_came_ns + 2 * trip_ns + shards_.worker().settings().reads.wait_ms * kNsPerMs;
    if (now_ns >= limit_ns) continue;
    copies.await(verdict.needs_ns, context.client.self);
    until_ns = std::max(until_ns, limit_ns);
  }
  if (until_ns == 0) return true;
  const uint64_t until_ms =
      std::min(until_ns / kNsPerMs + 1, shards_.worker().now_ms() + kAlarmAheadMs);
  shards_.worker().parking().wake_at(until_ms, park(context.client, Wait::kReplica));
  return false;
}

void ReadRouter::route(ClientContext& context, Call& call) {
  call.replica_may_answer = true;
  Server* const primary = shards_.servers().owner(call.slot);
  const Verdict verdict = judge(context, call.slot);
  if (verdict.needs_ns != 0) {
    shards_.copies().of(context.pipeline.account(), *primary).want_soon(verdict.needs_ns);
  }
  if (verdict.passes()) {
    if (primary->sample.draws())
      primary->sample.add(context.client.identity->shared_from_this(), call.request);
  } else if (verdict.connection != nullptr &&
             context.pipeline.fences().reads_at_replica(call.slot)) {
    // This read needs the primary, but must not overtake earlier reads at the replica. So it is
    // sent to the replica too, and then all these reads are repeated at the primary.
    context.pipeline.fences().spoil(call.slot);
  } else {
    return shards_.worker().metrics().count_read(verdict.reason);
  }
  call.via = Via::kReplica;
  call.server = &verdict.connection->server();
}

// --- reporting replica reads to the primary, for eviction --------------------------------------

void ReadRouter::count_at_primary(Server& primary, const ReadSample::Touch& touch) {
  Worker& worker = shards_.worker();
  auto* const reader =
      worker.backend().pool().known(static_cast<const Identity*>(touch.reader.get()));
  if (reader == nullptr || !primary.has_slots) return;
  Account& account = *Account::of(*reader);
  if (worker.now_ms() < reader->touch_denied_until_ms) return;
  ShardConnection* const connection =
      shards_.connections().shared(account, primary, Via::kQuestions);
  if (connection == nullptr || connection->is_late(worker.now_ms())) return;
  const auto on_reply = [&account, &worker](std::string_view reply) {
    if (reply.starts_with("-NOPERM")) note_touch_denied(*account.identity, worker.now_ms());
  };
  for (const std::string& key : touch.keys) connection->say(own_request({"TOUCH", key}), on_reply);
}

void ReadRouter::on_tick() {
  if (!on()) return;
  const Worker& worker = shards_.worker();
  for (auto& [id, server] : shards_.servers().all()) {
    server.sample.set_share(kCountedReadsOfShard / worker.settings().node.workers);
    for (const auto& touch : server.sample.take(worker.now_ms())) count_at_primary(server, touch);
  }
}

void ReadRouter::raise_floor(const Call& call) {
  if (call.via == Via::kReplica || call.via == Via::kNotifying || !on()) return;
  if (call.slot == Call::kNoSlot && !call.changes_data() && !call.shows_data()) return;
  const bool by_read = call.replica_may_answer && shows_a_key(call.reply);
  floors_->note(call.keyless ? Call::kNoSlot : call.slot, {shards_.heard_ns(), by_read});
}

void ReadRouter::raise_all_floors() {
  if (on()) floors_->note(kSlotCount, {monotonic_ns()});
}

}  // namespace azimuth::shards
