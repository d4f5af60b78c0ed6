// The part of Upstream that deals with `async` writes before they leave. The primary's node must
// know of them: for its history (health/history/quorum_only.md), and because an "inherited" `async`
// (clients/levels.h) may be outdated (proxy/peer/quorum_guard.h).
#include "conf/defects.h"
#include "proxy/data/connections/upstream.h"
#include "proxy/data/worker.h"

namespace azimuth {

// The writes of a `quorum` transaction leave the waiting to its EXEC.
bool Upstream::is_async_write(const Entry& entry) {
  if (!entry.changes_data() || entry.quorum || entry.injected || entry.answered()) return false;
  if (!entry.bound || entry.topic == Topic::kExec) return true;
  const Client* const client = worker_.client(entry.client);
  return client != nullptr && !backend_.wants_quorum(*client);
}

bool Upstream::inherits_durability(ClientRef writer) {
  const Client* const client = worker_.client(writer);
  return client != nullptr && worker_.clients().levels().inherits_durability(*client);
}

void Upstream::on_async_queued(ClientRef writer) {
  (inherits_durability(writer) ? async_queued_.inherited : async_queued_.chosen) = true;
}

// Writes may have waited here while this node learned of `quorum`: at its start, or in a failover.
// If it has become the primary meanwhile, no relay guards them.
void Upstream::raise_unsent_to_quorum() {
  if (worker_.clients().levels().any_inherits_async() || defective(Defect::kMissedQuorumIgnored))
    return;
  // A question cannot be put in front of a hand-over's fence, or among replies that pass unread.
  if (hand_over_.held() || (owner() != nullptr && owner()->opaque)) return;
  async_queued_.inherited = false;
  uint64_t place = queue_.begin();
  for (size_t i = 0; i < queue_.size(); place += queue_[i++].size) {
    Entry& entry = queue_[i];
    if (place < queue_.taken() || !is_async_write(entry)) continue;
    const Client* const client = worker_.client(entry.client);
    if (client == nullptr || !backend_.wants_quorum(*client)) {
      async_queued_.chosen = true;
      continue;
    }
    entry.quorum = true;
    entry.plain = false;
    quorum_.on_queued(entry);
  }
}

bool Upstream::announce_async() {
  if (traits_.leased && io_.stream() != nullptr) {
    if (async_queued_.chosen && !std::exchange(socket_.async_noted, true))
      io_.stream()->note(kAsyncNote);
    if (async_queued_.inherited && !std::exchange(socket_.inherited_noted, true)) {
      io_.stream()->note(kInheritsAsyncNote);
      io_.stream()->note(kAsyncNote);  // for a node that knows only this one
    }
  } else if (traits_.leased) {
    const AsyncGate& gate = worker_.process().lease.async;
    if (!gate.admits(backend_.target().epoch, worker_.settings().node.id)) return false;
    if (Relays* const relays = worker_.peers().relays())
      socket_.first = &relays->replication_first();
  }
  // The writes that a hand-over holds back may still be raised to `quorum`.
  async_queued_ = {.inherited = async_queued_.inherited && hand_over_.held()};
  return true;
}

bool Upstream::begins_wait_for_tunnels() {
  const auto writes = [this](const Entry& entry, uint64_t) { return is_async_write(entry); };
  if (queue_.find(writes).index == queue_.size() || !waits_for_tunnels()) return false;
  io_.await_tunnels(true);
  return true;
}

void Upstream::on_tunnels_drained() {
  if (socket_.first == nullptr) return;  // the socket that waited is gone
  io_.await_tunnels(false);
  mark_dirty();
  if (io_.reads()) read_replies();
}

// Where replies pass unread, it is never known that all writes are answered.
void Upstream::end_inherited_async() {
  if (worker_.clients().levels().any_inherits_async() || io_.stream() == nullptr) return;
  if (owner() != nullptr && owner()->opaque) return;
  const auto is_inherited = [this](const Entry& entry, uint64_t) {
    return is_async_write(entry) && inherits_durability(entry.client);
  };
  if (queue_.find(is_inherited).index != queue_.size()) return;
  socket_.inherited_noted = false;
  io_.stream()->note(kInheritsNoAsyncNote);
}

}  // namespace azimuth
