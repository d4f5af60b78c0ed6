#include "proxy/data/shared_upstream.h"

#include <map>

#include "proxy/data/worker.h"
#include "proxy/redis/disposition.h"

namespace azimuth {

// Reads that wait here for a primary which is not there go to a replica that may answer them.
void SharedUpstream::return_to_replica() {
  const auto may_go = [this](const Entry& entry, uint64_t) {
    Client* const client = worker_.client(entry.client);
    return client != nullptr && may_return_to_replica(*client, entry) &&
           backend_.replica().substitute(*client, entry.size) != nullptr;
  };
  if (queue_.find(may_go).index == queue_.size()) return;
  requeue_outstanding(Cause::kReadStranded);
  resume_waiting();
}

void SharedUpstream::fall_back(const Client& client) {
  give_away(Cause::kReplicaFailed,
            [&](const Client& each, const Entry&) { return &each == &client; });
}

void SharedUpstream::fall_back_after_loss() {
  requeue_outstanding(Cause::kReplicaFailed);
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

// A client's requests move all or not at all, to keep their order.
void SharedUpstream::move_others(const Client& staying) {
  if (role() == Role::kReplica) {  // a fresh connection there would have to prove itself first
    return give_away(Cause::kReplicaFailed,
                     [&](const Client& each, const Entry&) { return &each != &staying; });
  }
  std::map<ClientRef, uint32_t> movable;
  queue_.for_each([&](const Entry& entry, std::string_view) {
    const Interruption request{
        .may_have_run = true, .repeatable = entry.repeatable, .has_copy = entry.retained};
    if (disposition_of(request) == Disposition::kResend) ++movable[entry.client];
  });
  bool stuck = false;
  give_away(Cause::kSlowReader, [&](const Client& client, const Entry&) {
    if (&client == &staying) return false;
    const bool moves = movable[client.self] == client.owed.count();
    stuck = stuck || !moves;
    return moves;
  });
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
  const bool spares = !queue_.empty() && connector_.failing_fast();
  if (!spares || spared_since_ms_ == 0) spared_since_ms_ = spares ? now_ms : 0;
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
