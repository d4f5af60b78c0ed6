// Reads that wait: for a connection to a replica, for a floor, or for an epoch.
#include <algorithm>

#include "proxy/data/replica.h"
#include "proxy/data/worker.h"

namespace azimuth {
namespace {

// How long a token waits for this node to learn of its epoch.
constexpr uint64_t kEpochWaitMs = 1000;
// How long a read waits for a replica's first answer if the primary is in another region.
constexpr uint64_t kFarPatienceMs = 500;
// How long a read waits for its floor at least, if the primary is in another region.
constexpr uint64_t kFarWaitMs = 50;

}  // namespace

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

// Makes the client wait until a replica has reached its floor, or its time is up.
void Replica::wait(Client& client, const Position& floor) {
  const uint8_t bound = client.scope != nullptr ? kNoSeat : client.seat;
  const uint64_t wait_ms =
      std::max<uint64_t>(worker_.settings().reads.wait_ms, backend_.distant() ? kFarWaitMs : 0);
  client.waited = true;
  client.awaited = floor.offset;  // shared floors may rise meanwhile, but not its goal
  waiters_.push_back({park(client, Wait::kReplica), floor, worker_.now_ms() + wait_ms, bound});
  watch(client, waiters_.back(), true);
}

// The tap pushes the offset of the replica next door. Another is asked: at `first`, and again when
// its offset has moved or the timer has fired.
void Replica::watch(const Client& client, const Waiter& waiter, bool first) {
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
