#include "proxy/data/replica_upstream.h"

#include "proxy/base/log.h"
#include "proxy/data/worker.h"

namespace azimuth {

void ReplicaUpstream::dial() {
  place_ = backend_.replica().place(seat_);
  if (place_.near) return dial_near();
  if (queue_.followed()) return dial_server(place_.address, place_.server);
  dial_far(place_.address, place_.node, StreamKind::kReads, place_.epoch);
}

// A replica has its own ACL. A user whom it refuses reads at the primary.
void ReplicaUpstream::on_greeting(Greeting greeting, const std::string& reply) {
  greeting == Greeting::kAccepted ? become_ready() : lost(error_text(reply), false);
}

// --- gates and positions -----------------------------------------------------------------------

void ReplicaUpstream::require(uint64_t offset, bool any) {
  gates_.require(offset, any, worker_.now_us());
  mark_dirty();
}

void ReplicaUpstream::note_sent(const Entry& entry) {
  backend_.floors().on_sent_to_replica(tags_, entry);
}

void ReplicaUpstream::flush() {
  gates_.end_batch();
  SharedUpstream::flush();
}

void ReplicaUpstream::take_answer(const Entry& question, const std::string& text) {
  question.topic == Topic::kGate ? check_gate(text) : place_reads(text);
}

void ReplicaUpstream::check_gate(std::string_view role) {
  const GateVerdict verdict =
      queue_.followed() ? gates_.check(role, place_.replid) : gates_.check(role, place_.port);
  if (verdict.applied && !retired()) backend_.replica().on_offset(seat_, *verdict.applied);
  if (verdict.open) return sample_reads();
  const bool denied = role.starts_with("-NOPERM");  // not the replica's fault
  if (denied) identity_->deny_role(worker_.now_ms());
  worker_.metrics().gates_closed.add();
  lost("its gate is closed", denied);
}

// The ROLE behind a batch says how much its readers can have seen at most.
void ReplicaUpstream::place_reads(std::string_view role) {
  std::optional<BatchTag> tag = tags_.take();
  if (!tag) return;
  const GateVerdict verdict = queue_.followed() ? judge(role, ReadGate(), place_.replid)
                                                : judge(role, ReadGate(), place_.port);
  if (!verdict.applied || retired()) return tag->lose();
  backend_.replica().on_offset(seat_, *verdict.applied);
  backend_.floors().on_read_tag(*tag, {place_.epoch, *verdict.applied});
  for (const ScopePart& part : tag->parts) {
    part.scope->place_read({place_.epoch, *verdict.applied}, part.number, place_.key);
  }
}

// Draws from the batch whose gate has just opened the reads that are to count at the primary.
// A monitor is shown all of them.
void ReplicaUpstream::sample_reads() {
  ReadSample& sample = backend_.replica().sample();
  const bool monitored = worker_.monitors().recording();
  if (!sample.counts() && !monitored) return;
  bool next_batch = false;
  queue_.for_each([&](const Entry& entry, std::string_view request) {
    next_batch = next_batch || entry.topic == Topic::kGate;
    if (next_batch || entry.injected) return;
    if (monitored) worker_.monitors().record(entry.client, request);
    if (sample.counts() && sample.draws()) sample.add(identity_, request);
  });
}

// --- falling back on the primary ---------------------------------------------------------------

// The error may be the replica's own: a narrower ACL, an older release, data that is still loading.
// Only WRONGTYPE follows from the data alone.
void ReplicaUpstream::judge_error(const std::string& error) {
  Client* const client = worker_.client(queue_.front().client);
  if (client == nullptr) return;
  if (!error.starts_with("-WRONGTYPE ")) return move_to_primary(*client);
  if (!queue_.front().silent) worker_.clients().reply(*client, error);
}

void ReplicaUpstream::move_to_primary(Client& client) {
  Upstream& primary = backend_.pool().shared(*identity_, Role::kReads);
  client.upstream = &primary;
  queue_.for_each([&](Entry& entry, std::string_view request) {
    if (entry.client != client.self) return;
    const Salvaged moved{entry, std::string(request)};
    entry.client = ClientRef();  // the reply that comes here is dropped
    primary.take_over(moved);
  });
}

// A fresh connection to the replica would have to prove itself first.
void ReplicaUpstream::move_others(const Client& staying) {
  for (size_t i = 0; i < queue_.size(); ++i) {
    Client* const other = worker_.client(queue_[i].client);
    if (other != nullptr && other != &staying) move_to_primary(*other);
  }
}

void ReplicaUpstream::leave() {
  Client* const front = ready() && in_reply() ? worker_.client(queue_.front().client) : nullptr;
  if (front == nullptr) return lost("another one is read", true);
  if (!retired()) retire();
  move_others(*front);
}

void ReplicaUpstream::lost(std::string_view why, bool planned) {
  if (closed()) return;
  const bool was_ready = ready();
  if (was_ready) log_info("replica_given_up", {{"reason", why}, {"outstanding", queue_.size()}});
  disconnect();
  connector_.back_off(worker_.now_ms(), worker_.random());
  gates_.clear();
  backend_.replica().on_lost(seat_, was_ready && !planned);
  Upstream& primary = backend_.pool().shared(*identity_, Role::kReads);
  for (const Salvaged& each : salvage_outstanding(false)) {
    Client* const client = worker_.client(each.entry.client);
    if (client == nullptr) continue;
    client->upstream = &primary;
    primary.take_over(each);
  }
  primary.deliver_canned();
  resume_waiting();
  if (retired()) close();
}

// --- time --------------------------------------------------------------------------------------

void ReplicaUpstream::tend() {
  const uint64_t now_ms = worker_.now_ms();
  if (connector_.timed_out(now_ms)) return lost("connect timed out", false);
  if (connector_.may_retry(now_ms) && backend_.replica().there(seat_) && wanted()) return connect();
  // Leaving in the middle of a reply would cut its client, so that gets more time.
  const uint64_t silence_ms = in_reply() ? kLinkSilentMsMax : kReplicaSilenceMsMax;
  const bool owes = !paused() && front_age_us() > silence_ms * 1000;
  if (owes && now_ms - heard_ms_ > silence_ms) lost("it is silent", false);
}

void ReplicaUpstream::on_tick(uint64_t now_ms) {
  if (retired() && forsaken()) return close();
  // While reads come, Replica's own timer does this, and knows whether the worker itself was late.
  if (!backend_.replica().awake()) tend();
  if (!long_unused(now_ms)) return;
  backend_.replica().on_lost(seat_, false);  // the next connection may reach another process
  close();
}

}  // namespace azimuth
