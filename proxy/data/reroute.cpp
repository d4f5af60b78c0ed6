#include "proxy/data/reroute.h"

#include <algorithm>
#include <span>
#include <utility>

#include "proxy/data/judge.h"
#include "proxy/data/worker.h"

namespace azimuth {
namespace {

// The limit of Entry::moves. A replica that has rejected a read this often will not answer it.
constexpr uint8_t kMovesMax = 3;

// Returns the connection to a replica that may answer all of `reads`, or null if there is none.
Upstream* substitute(Backend& backend, Client& client, std::span<const Salvaged> reads) {
  size_t bytes = 0;
  for (const Salvaged& each : reads) {
    if (!may_return_to_replica(client, each.entry)) return nullptr;
    bytes += each.bytes.size();
  }
  if (reads.size() != client.owed.count()) return nullptr;
  ReplicaUpstream* const replica = backend.replica().substitute(client, bytes);
  return replica != nullptr && replica->can_retain(bytes) ? replica : nullptr;
}

Upstream& destination(Backend& backend, Cause cause, Upstream& from, Client& client,
                      std::span<const Salvaged> requests) {
  Pool& pool = backend.pool();
  Identity* const identity = from.identity();
  const bool as_client = identity == client.identity;
  switch (cause) {
    case Cause::kLost:
    case Cause::kRefused:
      break;
    case Cause::kReplicaFailed: {
      if (!from.traits().shared) return pool.login_judge();
      // On the connection for reads, other clients and SCRIPT KILL would wait behind a script.
      const bool script = std::ranges::any_of(requests, &Entry::runs_script, &Salvaged::entry);
      return pool.shared(*identity, script ? Role::kScripts : Role::kReads);
    }
    case Cause::kSlowReader: {
      // A client that pipelines, or that was moved before, gets a connection of its own. No read
      // is then sent more than three times, however many clients are slow.
      const bool apart = requests.size() > 1 || requests[0].entry.moves != 0;
      if (apart && as_client && client.dedicated == nullptr) return pool.lend(client);
      return pool.shared(*identity, from.role());
    }
    case Cause::kReadStranded: {
      Upstream* const replica = as_client ? substitute(backend, client, requests) : nullptr;
      return replica != nullptr ? *replica : from;
    }
    case Cause::kRedisFull:
      return pool.login_judge();
    case Cause::kLoginStranded:
      return identity == nullptr ? ReplicaLoginUpstream::for_login(backend)
                                 : ReplicaLoginUpstream::for_session(backend, *identity);
  }
  return from;
}

// Records the move in the entry, so that a request is not rerouted for ever.
void note_move(Entry& entry, Cause cause, uint32_t now_us) {
  if (cause == Cause::kRefused) {
    entry.refused = true;
  } else if (cause != Cause::kReplicaFailed && cause != Cause::kRedisFull &&
             entry.moves < kMovesMax) {
    ++entry.moves;
  }
  if (cause == Cause::kReadStranded || cause == Cause::kRefused) entry.start_us = now_us;
}

void reroute_client(Backend& backend, Cause cause, Upstream& from, Client& client,
                    std::span<Salvaged> requests) {
  Upstream& to = destination(backend, cause, from, client, requests);
  const bool stays = &to == &from && (cause == Cause::kLost || cause == Cause::kReadStranded);
  client.owed.move_to(&to);
  for (const Salvaged& each : requests) {
    if (each.entry.queues_evalsha()) to.load_lost_script(each.bytes);
  }
  for (Salvaged& each : requests) {
    Entry& entry = each.entry;
    if (!stays) note_move(entry, cause, backend.worker().now_us());
    // A read need not fail although the primary has long been away, since a replica may yet answer
    // it.
    const bool waits = stays || !to.connector().failing_fast() ||
                       (cause == Cause::kReplicaFailed && may_return_to_replica(client, entry));
    if (!waits && !entry.answered()) entry.answer_with(Canned::kClusterDown);
    to.requeue(std::move(each));
  }
  if (!stays) to.deliver_canned();
}

}  // namespace

bool may_return_to_replica(const Client& client, const Entry& entry) {
  return needs_no_primary(client.session.consistency) && entry.kind == EntryKind::kReply &&
         entry.anywhere && !entry.answered() && entry.moves < kMovesMax;
}

void reroute(Backend& backend, Cause cause, Upstream& from, std::vector<Salvaged> requests) {
  // Group the requests by client. After kLost all requests stay on their connection, so their order
  // is kept.
  if (cause != Cause::kLost) {
    std::ranges::stable_sort(requests, {}, [](const Salvaged& each) { return each.entry.client; });
  }
  for (auto begin = requests.begin(), end = begin; begin != requests.end(); begin = end) {
    const ClientRef ref = begin->entry.client;
    while (end != requests.end() && end->entry.client == ref) ++end;
    if (Client* const client = backend.worker().client(ref))
      reroute_client(backend, cause, from, *client, {begin, end});
  }
}

}  // namespace azimuth
