// Handles the loss of a Redis connection that is lent to one client, its "owner", and of the state
// that Redis kept for the client. In a cluster, subscriptions, transactions and tracking are
// carried over to the next primary where that is safe. Otherwise the client is disconnected, as by
// a Redis that restarts.
#include <algorithm>

#include "conf/defects.h"
#include "proxy/base/clock.h"
#include "proxy/data/connections/dedicated_upstream.h"
#include "proxy/data/worker.h"

namespace azimuth {
namespace {

constexpr std::string_view kCachingRequest = "*3\r\n$6\r\nclienT\r\n$7\r\nCACHING\r\n$3\r\nYES\r\n";

// Recognizes a Celery worker by its control channel, so that its subscription is not restored. A
// worker ignores a failed acknowledgement, and keeps the job's prefetch slot until it reconnects.
// With all slots taken, the worker reads only the control channel, and takes no more jobs until
// that subscription ends. The failed acknowledgement cannot identify the worker, because it may
// have gone through another node. All this matters only with `on_loss = "error"`.
bool is_celery_worker(const Subscriptions& subscriptions) {
  return std::ranges::any_of(subscriptions.names(PubsubFamily::kPattern), is_celery_pattern);
}

// Whether the client's only outstanding request is a WATCH. Libraries retry a transaction after a
// disconnect, but not if WATCH itself fails: the job queue RQ then records a finished job as
// failed. So the WATCH is resent even without a cluster.
bool awaits_only_watch(const Client& client, RequestQueue& queue) {
  return client.owed.count() == 1 && !queue.empty() && queue.back().is(CommandId::kWatch) &&
         !client.transaction.open() && !client.session.subscribed;
}

// Whether the client's state can be restored on a new connection. A Celery worker qualifies only
// after a planned change of primary (`handed_over`), in which no acknowledgement of a job fails. A
// needless reconnect could make the worker drop a job.
bool can_carry_over(const Client& client, bool handed_over) {
  const Session& session = client.session;
  if (!client.pinned() || client.keep_dedicated) return false;
  if (!session.subscribed || !client.extra_) return true;
  const Subscriptions& subscriptions = client.extra_->subscriptions;
  return subscriptions.complete() && (handed_over || !is_celery_worker(subscriptions));
}

// Whether Redis's next bytes are kUnblockedReply. The bytes are consumed either way.
bool is_unblocked(Wire& wire) {
  std::string head(kUnblockedReply.size(), ' ');
  return wire.read(head.data(), head.size()) > 0 && head == kUnblockedReply;
}

constexpr std::string_view kDropAllPush = ">2\r\n$10\r\ninvalidate\r\n_\r\n";
constexpr std::string_view kDropAllMessage =
    "*3\r\n$7\r\nmessage\r\n$20\r\n__redis__:invalidate\r\n$-1\r\n";

// Returns the dedicated connection of client `id`, the target of a tracking REDIRECT. Returns null
// if this worker has no such client.
DedicatedUpstream* redirect_target(Worker& worker, uint64_t id) {
  const Client* const target = worker.clients().find_by_id(id);
  return target != nullptr && target->redirected_to ? target->dedicated : nullptr;
}

}  // namespace

void DedicatedUpstream::retarget() {
  Client* const client = owner();
  if (client == nullptr) return close();
  // Never keep the connection open at a former primary that azimuth does not control: a server run
  // by Sentinel or a managed service, or the existing Redis that the cluster takes over. Such a
  // server may keep serving after it is replaced, and a pop that runs there is lost.
  const Stream* const stream = io_.stream();
  const bool at_source = stream != nullptr ? stream->epoch() == 0 : !backend_.clustered();
  if (ready() && !queue_.followed() && !at_source) {
    const Target& target = backend_.target();
    // The same primary has become usable again.
    if (target.kind != TargetKind::kNone && target.epoch == epoch_) return unpark();
    if (may_stay()) return park();
  }
  // This worker may learn of the new primary before it has read the old primary's -UNBLOCKED reply.
  if (blocks() && io_.wire() != nullptr && !amid_frame() && is_unblocked(*io_.wire()))
    on_unblocked();
  connector_.retry_at(0);
  if (owner() != nullptr) follow_primary(client->pinned() || client->stream, restoring_);
}

void DedicatedUpstream::park() {
  socket_.parked_since_ms = worker_.now_ms();
  tainted_ = true;
  io_.await_lease(false);
}

void DedicatedUpstream::unpark() {
  socket_.parked_since_ms = 0;
  positions_.on_primary_stays();
  mark_dirty();
}

// Handles the -UNBLOCKED reply of a Redis that has become a replica. The blocked command has popped
// nothing. Redis closes the connection after this reply, so no pub/sub message follows.
void DedicatedUpstream::on_unblocked() {
  const bool goes_on =
      backend_.clustered() && BlockedCommand::can_go_on(queue_.front()) && blocked_.knows_start();
  if (goes_on) queue_.sent_only_to(queue_.begin());
  move_.heard_all = true;
  lost("it has become a replica", true);
  // Delay the reconnect until there is a new primary. Thousands of clients that reconnect to the
  // old one would only lengthen the change of primary.
  const Target& target = backend_.target();
  if (target.kind == TargetKind::kNone || target.epoch == epoch_)
    connector_.retry_at(worker_.now_ms() + kReconnectDelayMostMs);
}

void DedicatedUpstream::end_replies() {
  // Disconnect a client that has received only part of a pub/sub message, because no other
  // connection can supply the rest.
  const ReplyIntake::Frame frame = intake_.frame();
  const bool torn = frame == ReplyIntake::Frame::kMessage ||
                    (frame == ReplyIntake::Frame::kConfirmation && own_confirmations_ == 0);
  if (torn) worker_.clients().cut(owner_, CutReason::kUpstream);
  transaction_log_.clear();
  for (size_t i = 0; i < queue_.size() && !blocked_.knows_start(); ++i) {
    if (queue_[i].topic == Topic::kBlocking) queue_[i].repeatable = false;
  }
  Upstream::end_replies();
  if (Client* const client = owner()) client->transaction.on_lost();
  if (const auto counting = wait_.drop()) worker_.clients().cut(*counting, CutReason::kUpstream);
  own_confirmations_ = 0;
}

void DedicatedUpstream::recover(bool was_ready) {
  // The connection never became ready, so nothing was sent and Redis had no state to lose.
  if (!was_ready && (!queue_.empty() || restoring_)) return Upstream::recover(false);
  // The connection was opened only to get an id for another client's tracking REDIRECT.
  if (!was_ready && !awaiting_id_.empty()) return on_given_up();
  Client* const client = owner();
  if (client == nullptr) return close();
  if (client->opaque || client->session.monitoring)
    return worker_.clients().cut(*client, CutReason::kUpstream);
  if (client->pinned() && backend_.refusals().holds(owner_)) {
    // Complete transactions that Redis has temporarily refused will be sent again on another
    // connection.
    if (client->refused->due_ms != 0 && !client->holds_state()) return close();
    if (!backend_.losses().hears_errors(*client)) return backend_.losses().end(*client);
    backend_.refusals().let_go(*this, *client);
    if (closed()) return;
  }
  // Only a disconnect tells a subscriber that it may have missed a message (I16). A subscriber that
  // has asked for errors instead of disconnects accepts missed messages, except in a switchover.
  const bool moved =
      move_.heard_all && move_.standby && move_.standby->identity() == client->identity;
  if (!moves()) move_ = {};
  const bool accepts_gap = !moves() && backend_.losses().hears_errors(*client);
  if (needs_every_message() && !moved && !accepts_gap) return end_with_owner();
  identity_ = client->identity;  // the client may have logged in anew on this connection
  // A subscriber that azimuth logs in with its listener's secret is restored too, because a managed
  // service with short-lived tokens closes even healthy connections.
  const bool restores = worker_.process().link || queue_.followed() || backend_.moving() ||
                        awaits_only_watch(*client, queue_) ||
                        (listener_login() != nullptr && client->session.subscribed);
  const bool handed_over = hand_over_.stopped_sending();
  const bool carries = restores && can_carry_over(*client, handed_over);
  // A request that is still arriving can go on at the next primary if its part is kept, or if a
  // switchover has held back all of it. An EVALSHA cannot, as its script may be missing there.
  const bool held_back = handed_over && !queue_.empty() && queue_.taken() == queue_.begin();
  const bool resumes = (queue_.keeps_unfinished() || held_back) && !queue_.back().is_evalsha();
  if ((client->holds_state() && !carries) || (client->stream && !resumes)) return end_with_owner();
  const ClientRef sender = owner_;
  if (carries) {
    carry_over(*client);
  } else {
    requeue_outstanding();
    if (!closed()) queue_.empty() ? close() : schedule_connect();
  }
  if (worker_.client(sender) == nullptr || !client->stream) return;
  // If the unfinished request was not queued again, disconnect the client. The bytes that it has
  // yet to send would otherwise be read as new requests.
  if (closed() || queue_.empty() || queue_.back().injected || queue_.back().answered())
    backend_.losses().end(*client);
}

bool DedicatedUpstream::abandon_whole() {
  if (owner() == nullptr) return false;
  disconnect();
  end_with_owner();
  return true;
}

// The owner learns what became of each request, and is then disconnected.
void DedicatedUpstream::end_with_owner() {
  owner()->close_after_flush = true;
  requeue_outstanding();
  answer_all(Canned::kNotSent);
  // Cancel the retry of requests that Redis has temporarily refused, because the client will stop
  // expecting their replies below.
  if (backend_.refusals().holds(owner_)) backend_.refusals().let_go(*this, *owner());
  Client* const client = owner();
  if (client == nullptr) return;
  client->stream.reset();
  client->transaction.write_off();
  // The target of a REDIRECT may be owed replies by another connection.
  if (client->owed.upstream() == this) client->owed.write_off();
  worker_.clients().close_when_flushed(*client);
  worker_.metrics().count_cut(CutReason::kUpstream);
  close();
}

// Called when the connection could not be opened and its requests have been answered with errors. A
// client with state is disconnected, because commands that follow a failed MULTI or WATCH must not
// run on their own.
void DedicatedUpstream::on_given_up() {
  Client* const client = owner();
  close();
  if (client == nullptr) return;
  Clients& clients = worker_.clients();
  if (client->session.subscribed && client->extra().subscriptions.any()) {
    return clients.cut(*client, CutReason::kUpstream);
  }
  // An EXEC that Redis has temporarily refused is still to be answered on another connection.
  if (!backend_.refusals().holds(client->self)) client->transaction.write_off();
  if (client->holds_state() || client->stream) {
    client->stream.reset();
    clients.close_when_flushed(*client);
  } else {
    worker_.parking().wake(*client, Wait::kDrain);
  }
}

// --- carrying state over to the next primary ---------------------------------------------------

void DedicatedUpstream::carry_over(Client& client) {
  // An EVALSHA may be waiting for a SCRIPT LOAD on another connection, whose reply comes first.
  const bool loads = client.last_was(CommandId::kEvalsha) || client.last_was(CommandId::kEvalshaRo);
  if (loads && transaction_log_.complete() && !client.owed.allows(this) && !client.redirected_to) {
    TransactionLog log(worker_.copy_budget());
    log.swap(transaction_log_);
    salvage_outstanding(true);
    log.swap(transaction_log_);
    carries_later_ = true;
    return;
  }
  std::vector<Reply> begun = transaction_log_.take();
  std::vector<Salvaged> rest = salvage_outstanding(true);
  const auto unanswered = std::ranges::find_if_not(rest, &Entry::answered, &Salvaged::entry);
  if (std::any_of(rest.begin(), unanswered, is_gap) || !client.owed.allows(this)) begun.clear();
  reroute(backend_, Cause::kLost, *this, {rest.begin(), unanswered});
  rest.erase(rest.begin(), unanswered);
  deliver_canned();
  if (owner() == nullptr) return;
  Losses& losses = backend_.losses();
  std::optional<TransactionState::Recovery> recovery =
      client.transaction.recover(client.self, begun, std::move(rest), losses.hears_errors(client));
  if (!recovery) return losses.end(client);
  if (recovery->replayed != 0) client.owed.add(this, recovery->replayed);
  const Session& session = client.session;
  restoring_ = move_.standby || session.tracking || client.redirected_to;
  drop_cache();
  if (move_.standby) name_ = session.name();
  wear_name();
  if (session.subscribed && !move_.standby) repeat_subscriptions(true);
  // The client's own CLIENT CACHING may have been lost with the connection. A needless CLIENT
  // CACHING only makes Redis track one more key.
  if (session.tracking && client.session.extra().tracking.optin)
    send(own_entry(), {}, kCachingRequest);
  reroute(backend_, Cause::kLost, *this, std::move(recovery->requests));
  if (closed()) return;  // the client has lost a write, and was disconnected
  // With nothing to send or restore, reconnecting waits for the next request.
  if (queue_.empty() && !restoring_) return resume_waiting();
  schedule_connect();
  connector_.retry_at(worker_.now_ms());
  backend_.retry_in(0);
  mark_dirty();
}

std::vector<std::pair<std::string, uint32_t>> DedicatedUpstream::subscription_requests(
    bool subscribes) {
  std::vector<std::pair<std::string, uint32_t>> requests;
  for (const auto& [family, letter] :
       {std::pair(PubsubFamily::kChannel, ""), std::pair(PubsubFamily::kPattern, "P"),
        std::pair(PubsubFamily::kShard, "S")}) {
    const auto& names = owner()->extra().subscriptions.names(family);
    if (names.empty()) continue;
    const std::string command = letter + std::string(subscribes ? "SUBSCRIBE" : "UNSUBSCRIBE");
    std::vector<std::string_view> args = {command};
    args.insert(args.end(), names.begin(), names.end());
    requests.emplace_back(encode_request(args), static_cast<uint32_t>(names.size()));
  }
  return requests;
}

void DedicatedUpstream::repeat_subscriptions(bool subscribes) {
  for (const auto& [request, names] : subscription_requests(subscribes)) {
    Entry entry = own_entry();
    entry.topic = Topic::kSubscribe;
    entry.replies = names;
    own_confirmations_ += names;
    begin_pubsub();
    send(entry, {}, request);
  }
}

// --- CLIENT TRACKING on a connection that is made anew -----------------------------------------

// The new primary knows nothing of what the client has cached, so the client is told to drop all of
// it, as after FLUSHALL: when the connection is lost, and again when tracking is back on.

// Turns CLIENT TRACKING on again, before any other request is sent. With REDIRECT, first waits
// until the target client's connection is ready, because Redis has given that connection a new
// client id.
void DedicatedUpstream::track_again() {
  const uint64_t target = owner()->session.extra().tracking.redirect;
  if (target == 0) return send_tracking({});
  socket_.awaits_target = true;
  const uint64_t epoch = backend_.target().epoch;
  const auto ask = [target, epoch](Worker& each, const Tell& tell) {
    DedicatedUpstream* const found = redirect_target(each, target);
    found != nullptr ? found->when_ready(epoch, tell) : tell({});
  };
  const auto then = [&worker = worker_, ref = owner_, number = greetings_](const std::string& id) {
    Client* const client = worker.client(ref);
    DedicatedUpstream* const own = client != nullptr ? client->dedicated : nullptr;
    if (own == nullptr || !own->socket_.awaits_target || own->greetings_ != number) return;
    id.empty() ? worker.backend().losses().end(*client) : own->send_tracking(id);
  };
  gather_from_workers(worker_, ask, then);
}

void DedicatedUpstream::send_tracking(std::string_view target_id) {
  const TrackingState& state = owner()->session.extra().tracking;
  std::vector<std::string_view> args = {"CLIENT", "TRACKING", "ON"};
  if (!target_id.empty()) args.insert(args.end(), {"REDIRECT", target_id});
  for (const auto& [on, option] :
       {std::pair(state.bcast, "BCAST"), std::pair(state.optin, "OPTIN"),
        std::pair(state.optout, "OPTOUT"), std::pair(state.noloop, "NOLOOP")}) {
    if (on) args.emplace_back(option);
  }
  for (const std::string& prefix : state.prefixes) args.insert(args.end(), {"PREFIX", prefix});
  queue_.insert(0, own_entry(Topic::kTracking, worker_.now_us()), own_request(args));
  socket_.awaits_target = false;
  mark_dirty();
}

void DedicatedUpstream::on_tracking(std::string_view reply) {
  Client* const client = owner();
  if (client == nullptr) return;
  if (reply.starts_with('-')) return backend_.losses().end(*client);
  const uint64_t target = client->session.extra().tracking.redirect;
  if (target == 0) return drop_cache();
  worker_.process().post_to_workers([target](Worker& each) {
    if (DedicatedUpstream* const found = redirect_target(each, target)) found->drop_cache();
  });
}

// The invalidation waits until restored subscriptions are confirmed, because Redis drops
// invalidations for a RESP2 REDIRECT target that has not subscribed yet.
void DedicatedUpstream::drop_cache() {
  drop_due_ = amid_frame() || own_confirmations_ != 0;
  Client* const client = owner();
  if (drop_due_ || client == nullptr || defective(Defect::kCacheKept)) return;
  const bool own = client->session.tracking && client->session.extra().tracking.redirect == 0;
  if (!own && !client->redirected_to) return;
  worker_.process().floor.raise_to_time(monotonic_next_ms());
  if (protocol_ == 3) return worker_.clients().write(*client, kDropAllPush);
  if (subscribed_ && client->redirected_to) worker_.clients().write(*client, kDropAllMessage);
}

}  // namespace azimuth
