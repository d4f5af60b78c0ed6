// The part of Pool that gives heavy clients bulk connections (load.h), while Redis can spare them.
#include <atomic>

#include "proxy/data/connections/pool.h"
#include "proxy/data/worker.h"

namespace azimuth {
namespace {

// The most bulk connections beside one shared connection. Further heavy clients share them.
constexpr size_t kBulkConnectionsMax = 4;
// A bulk connection opens only while Redis's maxclients allows so many more. They close below half
// of that, so that other programs can still connect to Redis.
constexpr uint32_t kBulkFreeConnectionsMin = 32;
constexpr uint32_t kBulkKeptFreeMin = kBulkFreeConnectionsMin / 2;

// Whether the offsets by which reads are routed hold for the process behind this connection.
bool is_vouched_for(const Upstream& upstream) {
  return upstream.role() != Role::kReplica ||
         static_cast<const ReplicaUpstream&>(upstream).vouched();
}

}  // namespace

// No request is queued on a bulk connection before it is ready. So a heavy client goes on working
// if Redis refuses new connections, as at `maxclients` or after a change of password.
Upstream* Pool::bulk_or_wait(Client& client, Upstream& usual) {
  const bool stays = usual.is_bulk() || usual.identity()->lone || usual.connector().down() ||
                     !is_vouched_for(usual);
  Upstream* const bulk = stays ? nullptr : choose_bulk(usual);
  if (bulk == nullptr) return &usual;
  if (bulk->ready() && !client.owed.any()) return bulk;
  client.owed.any() ? void(park(client, Wait::kDrain)) : bulk->wait_for_room(client);
  return nullptr;
}

// Returns the least used bulk connection that is ready or opens soon, or null if there is none.
// Opens another one if all are in use.
Upstream* Pool::choose_bulk(const Upstream& usual) {
  Identity& identity = *usual.identity();
  Upstream* best = nullptr;
  size_t count = 0;
  bool may_open =
      has_free(usual, kBulkFreeConnectionsMin) && !backend_.holding() && !worker_.draining();
  for (Upstream* each : identity.bulk) {
    if (each->role() != usual.role() || each->seat() != usual.seat() || each->retired()) continue;
    ++count;
    if (each->ready() ? !is_vouched_for(*each) : !each->opens_soon()) {
      may_open = false;
    } else if (best == nullptr || each->demand() < best->demand()) {
      best = each;
    }
  }
  if (!may_open || count >= kBulkConnectionsMax || (best != nullptr && best->demand() == 0))
    return best;
  Upstream& fresh = *identity.bulk.emplace_back(&fill(identity, usual.role(), usual.seat()));
  fresh.open_as_bulk();
  return fresh.opens_soon() ? &fresh : best;
}

bool Pool::keeps_bulk(const Upstream& bulk) const { return has_free(bulk, kBulkKeptFreeMin); }

// Many nodes may ask between two INFOs, so each connection is taken off the count at once.
bool Pool::admits_far_bulk() {
  std::atomic<uint32_t>& free = worker_.process().free_connections;
  uint32_t seen = free;
  while (seen >= kBulkFreeConnectionsMin) {
    if (free.compare_exchange_weak(seen, seen - 1)) return true;
  }
  return false;
}

bool Pool::keeps_far_bulk() const { return worker_.process().free_connections >= kBulkKeptFreeMin; }

// Only the primary's node knows the count of a remote primary, and that node decides (kBulkNote).
bool Pool::has_free(const Upstream& like, uint32_t connections) const {
  const bool far = !like.traits().at_replica && backend_.target().kind == TargetKind::kFar;
  return !redis_full() && (far || worker_.process().free_connections >= connections);
}

}  // namespace azimuth
