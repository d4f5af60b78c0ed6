#include "proxy/shards/read_router.h"

#include <algorithm>
#include <array>
#include <utility>

#include "proxy/shards/shards.h"

namespace azimuth::shards {
namespace {

// By all workers, to each primary: 200 commands a second, a thousandth of its time.
constexpr uint32_t kTouchesPerTickMax = 20;

// A replica that was lost or silent is not read for so long.
constexpr uint64_t kReplicaRestMs = 1000;

uint64_t minus(uint64_t ns, uint64_t ms) { return ns - std::min(ns, ms * kNsPerMs); }

}  // namespace

Nearby::Nearby(Shards& shards, std::shared_ptr<Shown> shown)
    : shards_(shards), shown_(std::move(shown)), underway_(on() ? kUnderwayEntries : 0) {}

bool Nearby::allows(const Guest& guest, const CommandRow& row) {
  const Session& session = guest.client.session;
  if (row.place != Place::kAnywhere || !repeatable(row)) return false;
  if (session.consistency == Consistency::kStrong || session.bound_in_writes) return false;
  // A REST client's token may stand for anything up to now.
  if (guest.client.stateless && minds_floor(session.consistency)) return false;
  return guest.pipeline.shares_lanes() && !(guest.transaction && guest.transaction->watching());
}

// --- the three checks --------------------------------------------------------------------------

// A read that has waited need not see what was shown after it came.
uint64_t Nearby::floor_of(const Guest& guest, uint16_t slot) const {
  const Told& told = shards_.worker().process().scopes.told;
  const uint64_t floor_ns =
      std::max(shown_->last(slot).ns, told.last(guest.pipeline.account().user) * kNsPerMs);
  return guest.read_came_ns != 0 ? std::min(floor_ns, guest.read_came_ns) : floor_ns;
}

Nearby::Verdict Nearby::judge(Guest& guest, uint16_t slot) {
  Server* const primary = shards_.servers().owner(slot);
  if (primary == nullptr || primary->nearby == nullptr) return {};
  Worker& worker = shards_.worker();
  Account& account = guest.pipeline.account();
  if (worker.now_ms() < account.at(*primary->nearby).failed_ms + kReplicaRestMs) return {};
  Copies& copies = shards_.copies().of(account, *primary);
  if (copies.denied()) return {nullptr, Reason::kNoPermission};
  Lane* const lane = copies.lane_to(*primary->nearby);
  if (lane == nullptr) return {};
  const Lane::Replica& replica = *lane->replica;
  if (replica.denied) return {lane, Reason::kNoPermission};
  if (!replica.readable) return {lane};
  const bool in_flight =
      !guest.pipeline.empty() && (underway(guest.client, slot).at_primary != 0 ||
                                  underway(guest.client, kSlotCount).at_primary != 0);
  if (in_flight) return {lane, Reason::kWriteInFlight};

  const Session& session = guest.client.session;
  // It asks for no proof, so none is renewed for it.
  if (session.consistency == Consistency::kEventual) return {lane, Reason::kReadRegion};
  const uint64_t now_ns = worker.now_ms() * kNsPerMs;
  const uint64_t proved_ns = replica.proof.proved_ns();
  const bool bounded = session.consistency == Consistency::kBoundedStaleness;
  const uint64_t age_ms = bounded ? session.staleness_bound : worker.settings().reads.lag_ms_max;
  const uint64_t renewal_ns = minus(now_ns, age_ms / 2);
  const uint64_t young_ns = std::max(minus(now_ns, age_ms), replica.since_ns);
  const uint64_t floor_ns = minds_floor(session.consistency) ? floor_of(guest, slot) : 0;
  if (const auto failed =
          read_gate(session.consistency, {proved_ns, young_ns, young_ns, floor_ns})) {
    return {lane, *failed, failed == Reason::kBehindFloor ? floor_ns : renewal_ns};
  }
  return {lane, Reason::kReadRegion, proved_ns < renewal_ns ? renewal_ns : 0};
}

ShardPath::NearbyRoute Nearby::foresee(Guest& guest, uint16_t slot) {
  const Verdict verdict = judge(guest, slot);
  if (verdict.passes()) return {to_string(verdict.lane->server().endpoint), verdict.reason};
  if (verdict.reason == Reason::kNoPermission) return {{}, verdict.reason};
  return {};
}

// Each read at the primary raises the floor again, so a slot that is read without pause would never
// return to the replica. So if a read raised the floor last, the next one waits for a proof.
bool Nearby::proved_or_wait(Guest& guest, std::span<const std::string_view> keys) {
  if (!guest.pipeline.empty()) return true;
  uint64_t until_ns = 0;
  for (const std::string_view key : keys) {
    const uint16_t slot = slot_of(key);
    if (!shown_->last(slot).by_read) continue;
    const Verdict verdict = judge(guest, slot);
    if (verdict.reason != Reason::kBehindFloor || !verdict.lane->replica->proof.prompt()) continue;
    const uint64_t now_ns = uv_hrtime();
    if (guest.read_came_ns == 0) guest.read_came_ns = now_ns;
    Copies& copies = shards_.copies().of(guest.pipeline.account(), *shards_.servers().owner(slot));
    // The primary may have to answer an earlier question first.
    const uint64_t trip_ns = copies.latest().answered_ns - copies.latest().asked_ns;
    const uint64_t limit_ns =
        guest.read_came_ns + 2 * trip_ns + shards_.worker().settings().reads.wait_ms * kNsPerMs;
    if (now_ns >= limit_ns) continue;
    copies.await(verdict.needs_ns, guest.client.self);
    until_ns = std::max(until_ns, limit_ns);
  }
  if (until_ns == 0) return true;
  guest.client.wait = Wait::kApplied;
  const uint64_t until_ms =
      std::min(until_ns / kNsPerMs + 1, shards_.worker().now_ms() + kAlarmAheadMs);
  shards_.wake_at(until_ms, guest.client, [](Guest& waiting) { waiting.on_copies(); });
  return false;
}

void Nearby::route(Guest& guest, Call& call, std::string_view key) {
  call.nearby = true;
  Server* const primary = shards_.servers().owner(call.slot);
  const Verdict verdict = judge(guest, call.slot);
  if (verdict.needs_ns != 0) {
    shards_.copies().of(guest.pipeline.account(), *primary).want_soon(verdict.needs_ns);
  }
  if (verdict.passes()) {
    count_at_primary(guest, *primary, key);
  } else if (verdict.lane != nullptr && guest.pipeline.reads_at_replica(call.slot)) {
    underway(guest.client, call.slot).spoiled = true;  // it must not overtake those reads
  } else {
    return shards_.worker().metrics().count_read(verdict.reason);
  }
  call.via = Via::kReplica;
  call.server = &verdict.lane->server();
}

// --- the primary evicts ------------------------------------------------------------------------

// Keys that are only read at a replica would look unused to the primary's LRU and LFU. So a random
// sample of those reads goes there as TOUCH.
void Nearby::count_at_primary(Guest& guest, Server& primary, std::string_view key) {
  Server::Sample& sample = primary.sample;
  Account& account = guest.pipeline.account();
  Worker& worker = shards_.worker();
  ++sample.reads;
  if (sample.left == 0 || worker.random() % sample.every != 0) return;
  if (worker.now_ms() < account.touch_denied_until_ms) return;
  Lane* const lane = shards_.lanes().shared(account, primary, Via::kQuestions);
  if (lane == nullptr || lane->is_late(worker.now_ms())) return;
  --sample.left;
  const auto on_reply = [&account, &worker](std::string_view reply) {
    if (!reply.starts_with("-NOPERM")) return;
    note_touch_denied(account.user, account.touch_denied_until_ms, worker.now_ms());
  };
  lane->say(own_request(std::array<std::string_view, 2>{"TOUCH", key}), on_reply);
}

void Nearby::on_tick() {
  if (!on()) return;
  const uint32_t share =
      std::max(kTouchesPerTickMax / shards_.worker().settings().node.workers, 1U);
  for (auto& [id, server] : shards_.servers().all()) {
    server.sample = {.every = server.sample.reads / share + 1, .left = share};
  }
}

void Nearby::note_all_shown() {
  if (on()) note_shown(kSlotCount, {uv_hrtime()});
}

}  // namespace azimuth::shards
