#include "proxy/data/shared_upstream.h"

#include <map>
#include <set>
#include <unordered_set>

#include "proxy/data/worker.h"

namespace azimuth {
namespace {

// Of Entry::returns. A replica that keeps turning a read away will not answer it.
constexpr uint8_t kReturnsMax = 3;

bool may_return(const Client& client, const Entry& entry) {
  return needs_no_primary(client.session.consistency) && entry.kind == EntryKind::kReply &&
         entry.anywhere && !entry.answered() && entry.returns < kReturnsMax;
}

}  // namespace

void SharedUpstream::take_from_replica(const Salvaged& read) {
  const Client* const client = worker_.client(read.entry.client);
  if (client == nullptr || !may_return(*client, read.entry) || !connector_.failing_fast())
    return take_over(read);
  if (spared_since_ms_ == 0) spared_since_ms_ = worker_.now_ms();
  requeue(read);
}

// Reads that wait here for a primary which is not there go to a replica that may answer them. A
// client's reads move all or not at all, to keep their order (I7).
void SharedUpstream::return_to_replica() {
  struct Owed {
    bool may = true;
    size_t bytes = 0;
    Upstream* replica = nullptr;
  };
  std::map<ClientRef, Owed> clients;
  for (size_t i = 0; i < queue_.size(); ++i) {
    Client* const client = worker_.client(queue_[i].client);
    if (client == nullptr) continue;
    Owed& owed = clients[client->self];
    owed.may = owed.may && client->identity == identity_ && may_return(*client, queue_[i]) &&
               !backend_.refusals().holds(client->self);
    owed.bytes += queue_[i].size;
  }
  std::array<size_t, kReplicasReadMax> taken{};  // by seat, and not queued yet
  bool any = false;
  for (auto& [ref, owed] : clients) {
    if (!owed.may) continue;
    ReplicaUpstream* const replica =
        backend_.replica().substitute(*worker_.client(ref), owed.bytes);
    if (replica == nullptr || !replica->can_retain(taken[replica->seat()] + owed.bytes)) continue;
    taken[replica->seat()] += owed.bytes;
    owed.replica = replica;
    any = true;
  }
  if (!any) return;
  const auto destination = [&](Client& client) -> Upstream& {
    return clients[client.self].replica != nullptr ? *clients[client.self].replica : *this;
  };
  move_requests(salvage_outstanding(false), destination, [this](Upstream& to, Salvaged& each) {
    if (&to == this) return requeue(each);
    ++each.entry.returns;
    each.entry.start_us = worker_.now_us();
    to.take_over(each);
  });
  deliver_canned();
  resume_waiting();
}

// A script keeps off the connection for reads, where other clients and SCRIPT KILL would wait.
Upstream& SharedUpstream::primary(bool for_script) {
  if (!traits().shared) return backend_.pool().login_judge();
  return backend_.pool().shared(*identity_, for_script ? Role::kScripts : Role::kReads);
}

void SharedUpstream::fall_back(std::vector<Salvaged> requests) {
  std::set<ClientRef> with_script;
  for (const Salvaged& each : requests) {
    if (each.entry.runs_script()) with_script.insert(each.entry.client);
  }
  const auto destination = [&](Client& client) -> Upstream& {
    return primary(with_script.contains(client.self));
  };
  move_requests(std::move(requests), destination, [](Upstream& to, Salvaged& each) {
    to.traits().shared ? static_cast<SharedUpstream&>(to).take_from_replica(each)
                       : to.take_over(each);
  });
}

void SharedUpstream::fall_back(const Client& client) {
  fall_back(withdraw([&](const Client& each, const Entry&) { return &each == &client; }));
}

void SharedUpstream::fall_back_after_loss() {
  fall_back(salvage_outstanding(false));
  primary(false).deliver_canned();
  resume_waiting();
  if (retired()) close();
}

void SharedUpstream::check_front_reads() {
  // An AUTH must never move to a connection that is lent to others afterwards.
  if (!ready() || !traits().shared) return;
  Client* const client = queue_.empty() ? nullptr : worker_.client(queue_.front().client);
  const OutputBufferLimit& limit = worker_.clients().output_limit();
  if (paused()) {
    const bool still_slow =
        client != nullptr && client->unread >= kClientOutputLowBytes && !limit.keeps_more(*client);
    if (still_slow) return;
    stuck_since_ms_ = 0;
    return pause_reading(false);
  }
  if (client == nullptr || limit.keeps_for_others(*client)) return;
  const bool keeps_more = limit.keeps_more(*client);
  if (retired() && keeps_more) return;
  retire();
  move_others(*client);
  pause_reading(!keeps_more);
}

// A client's requests move all or not at all, to keep their order. A client that pipelines, or that
// was moved before, gets a connection of its own: no read is then sent more than three times,
// however many clients are slow.
void SharedUpstream::move_others(const Client& staying) {
  if (role() == Role::kReplica) {  // a fresh connection there would have to prove itself first
    return fall_back(withdraw([&](const Client& each, const Entry&) { return &each != &staying; }));
  }
  std::unordered_set<uint32_t> immovable, seen, apart;
  for (const Reply& each : quorum_.replies()) immovable.insert(each.entry.client.index);
  for (size_t i = 0; i < queue_.size(); ++i) {
    const Entry& entry = queue_[i];
    if (!entry.retained || !entry.repeatable) immovable.insert(entry.client.index);
    if (!seen.insert(entry.client.index).second || entry.moved) apart.insert(entry.client.index);
  }
  Pool& pool = backend_.pool();
  Upstream& fresh = pool.shared(*identity_, role());
  bool stuck = false;
  const auto moves = [&](const Client& client, const Entry&) {
    if (&client == &staying) return false;
    stuck = stuck || immovable.contains(client.self.index);
    return !immovable.contains(client.self.index);
  };
  worker_.metrics().commands_resent.add(give_away(moves, [&](Client& client) -> Upstream& {
    const bool alone = apart.contains(client.self.index) && client.dedicated == nullptr &&
                       client.identity == identity_;
    return alone ? pool.lend(client) : fresh;
  }));
  if (!stuck || stuck_since_ms_ == 0) stuck_since_ms_ = stuck ? worker_.now_ms() : 0;
}

// With a password that has expired only one connection keeps trying, which shows a deleted user.
bool SharedUpstream::wanted() const {
  return identity_->clients != 0 && (role() == Role::kReads || identity_->lone ||
                                     greeting_of(connector_.refusal()) != Greeting::kWrongPassword);
}

void SharedUpstream::retarget() {
  if (traits().at_replica) return;
  if (retired() && queue_.empty()) return close();
  follow_primary(false, !retired());
}

void SharedUpstream::on_tick(uint64_t now_ms) {
  const bool has_reads = role() == Role::kReads || role() == Role::kScripts;
  const bool stranded = has_reads && !ready() && !queue_.empty();
  if (stranded && backend_.topology().cut_off()) return_to_replica();
  if (queue_.empty() || !connector_.failing_fast()) spared_since_ms_ = 0;
  if (spared_since_ms_ != 0 && now_ms - spared_since_ms_ > worker_.settings().hold.timeout_ms)
    answer_all(Canned::kClusterDown);
  Upstream::on_tick(now_ms);
  // While the user reads at a replica, only this connection shows when the primary deletes it.
  const bool watches_user = (role() == Role::kReads || identity_->lone) && identity_->logged_in &&
                            identity_->reads_at_replica();
  if ((bulk || !watches_user) && long_unused()) return close();
  // The clock is not reset: if the next client at the front is slow too, it is cut at once.
  const bool overdue = stuck_since_ms_ != 0 && now_ms - stuck_since_ms_ > kHeldUpMsMax;
  if (overdue && paused() && !queue_.empty()) {
    worker_.clients().cut(queue_.front().client, CutReason::kOutputLimit);
  }
}

}  // namespace azimuth
