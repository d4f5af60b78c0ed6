// Implements a connection to Redis that is lent to one client, its "owner". A connection is
// "parked" while it stays at a former primary to await a last reply. Azimuth sends ROLE after the
// owner's requests to learn their replication offset.
#include "proxy/data/connections/dedicated_upstream.h"

#include <sys/random.h>

#include "conf/defects.h"
#include "proxy/data/worker.h"
#include "proxy/redis/refused_multi.h"
#include "session/pubsub.h"
#include "session/replication_info.h"

namespace azimuth {
namespace {

constexpr size_t kIdleBytesMax = 4 * kKiB;

// Whether this is a client's SUBSCRIBE, PSUBSCRIBE or SSUBSCRIBE.
bool is_subscribe(const Entry& entry) {
  return entry.topic == Topic::kSubscribe && !entry.injected && entry.row() != nullptr &&
         entry.row()->handling == Handling::kSubscribe;
}

}  // namespace

DedicatedUpstream::DedicatedUpstream(Backend& backend, Identity& identity)
    : Upstream(backend, &identity, Role::kDedicated),
      idle_since_ms_(worker_.now_ms()),
      transaction_log_(worker_.copy_budget()) {}

// --- the loan ----------------------------------------------------------------------------------

Client* DedicatedUpstream::owner() { return worker_.client(owner_); }

void DedicatedUpstream::lend_to(Client& client) {
  owner_ = client.self;
  client.dedicated = this;
  wear_name();
}

void DedicatedUpstream::bind_to_owner() { owner()->keep_dedicated = tainted_ = true; }

void DedicatedUpstream::end_loan() {
  if (Client* const client = owner()) {
    client->dedicated = nullptr;
    client->owed.forget(this);
  }
  owner_ = ClientRef();
  while (!unanswered_subscribes_.empty()) end_subscribe();
  bound_epoch_ = 0;
}

bool DedicatedUpstream::take_back() {
  Client* const client = owner();
  if (std::exchange(wrote_untagged_, false) && ready() && client != nullptr)
    backend_.floors().tag_later(*client);
  end_loan();
  pause_reading(false);
  idle_since_ms_ = worker_.now_ms();
  const bool done = ready() && serves_nobody();
  // An idle connection's memory is charged to no client, so it must stay small.
  if (done && transaction_log_.bytes_held() > kIdleBytesMax)
    TransactionLog(worker_.copy_budget()).swap(transaction_log_);
  const bool long_name = name_ && name_->capacity() > kIdleBytesMax;
  if (done && !tainted_ && !long_name && !is_old()) return true;
  // Stay open for azimuth's own pending requests, which may bring the offset of the last write.
  done && !queue_.empty() ? retire() : close();
  return false;
}

size_t DedicatedUpstream::bytes_held() const {
  return sizeof *this + queue_.bytes_held() + (name_ ? name_->capacity() : 0) +
         transaction_log_.bytes_held() + positions_.stamps().kept_bytes();
}

// --- connecting and closing --------------------------------------------------------------------

void DedicatedUpstream::dial() {
  if (move_.standby) {
    mark_dirty();
  } else {
    move_ = {};
    if (take_turn(backend_.pool().connects())) return Upstream::dial();
  }
  if (!connector_.down()) connector_.count_outage_from(backend_.away_since_ms());
}

void DedicatedUpstream::on_greeting(Greeting greeting, const std::string& reply) {
  Upstream::on_greeting(greeting, reply);
  if (!ready()) return greeting != Greeting::kUnavailable ? on_given_up() : void();
  ++greetings_;
  const bool same_primary =
      std::exchange(epoch_, backend_.target().epoch) == backend_.target().epoch;
  if (Client* const client = std::exchange(restoring_, false) ? owner() : nullptr) {
    // Disconnect the target of a tracking REDIRECT that has reconnected to the same primary. The
    // tracking clients may still be connected there, and their invalidations would go to the
    // target's old client id.
    if (client->redirected_to && same_primary) return backend_.losses().end(*client);
    if (client->session.tracking) track_again();
  }
  if (subscribed_) announce_pubsub();
  const std::string& successor = backend_.succession().successor();
  if (!successor.empty()) on_own_successor(successor);
  tell_ids();
}

void DedicatedUpstream::when_ready(uint64_t epoch, TellId tell) {
  awaiting_id_.emplace_back(epoch, std::move(tell));
  ready() ? tell_ids() : connect();
}

void DedicatedUpstream::tell_ids() {
  for (auto& [epoch, tell] : std::exchange(awaiting_id_, {})) {
    const bool due = ready() && !parked() && backend_.target().epoch >= epoch;
    due ? tell(std::to_string(connector_.client_id()))
        : void(awaiting_id_.emplace_back(epoch, tell));
  }
}

void DedicatedUpstream::disconnect() {
  Upstream::disconnect();
  // A HELLO SETNAME may still be queued, so the next connection's name is unknown.
  if (name_ != "") name_.reset();
}

void DedicatedUpstream::close() {
  // A parked connection is at a former primary. At the new primary, the connection's client id
  // would mean another client.
  if (blocks() && !parked()) unblock();
  end_loan();
  move_ = {};
  Upstream::close();
  for (const auto& [epoch, tell] : std::exchange(awaiting_id_, {})) tell({});
}

// Redis forgets a closed connection only at the end of its loop's turn, and would still pop an
// element for the blocked command if one is pushed in that turn. So CLIENT UNBLOCK goes in front of
// this worker's next writes.
void DedicatedUpstream::unblock() {
  if (connector_.client_id() == 0) return;
  Upstream* const next = identity_->lone ? identity_->any_shared() : identity_->slot(Role::kWrites);
  if (next != nullptr && next->ready()) next->send(own_entry(), {}, unblock_request());
  for (Upstream* each : identity_->bulk) {
    if (each->role() == Role::kWrites && each->ready() && !each->retired())
      each->send(own_entry(), {}, unblock_request());
  }
}

WaitFound DedicatedUpstream::end_wait(EndWait how) {
  constexpr uint64_t kLagMsMax = 100;
  if (!ready() || (waits_for_lease() && how == EndWait::kHangUp)) return WaitFound::kNowhere;
  // A parked connection needs no CLIENT UNBLOCK, because the former primary ends the command.
  if (amid_frame() || parked()) return WaitFound::kSlow;
  if (!blocks()) return how == EndWait::kHangUp ? WaitFound::kSlow : WaitFound::kBlocked;
  Upstream& asker = backend_.pool().for_questions(*identity_);
  if (asker.connector().opening() || asker.is_stuck(kLagMsMax)) return WaitFound::kSlow;
  tainted_ = true;
  if (how == EndWait::kHangUp) hang_up();
  if (how == EndWait::kLook) return WaitFound::kBlocked;
  // At another server the client id would mean another client.
  const bool same_server = asker.ready() && !asker.leads_past(io_.server.address);
  same_server ? asker.send(own_entry(Topic::kNone, worker_.now_us()), {}, unblock_request())
              : asker.connect();
  return WaitFound::kBlocked;
}

void DedicatedUpstream::on_tick(uint64_t now_ms) {
  if (parked() && now_ms - socket_.parked_since_ms > io_.deadline_ms(kHandOverMsMax)) {
    return lost("its redis is no longer the primary, and is silent", false);
  }
  if (ready() && owner() != nullptr) owner()->identity->watched = true;
  if (move_.standby) move_.standby->on_tick(now_ms);
  tell_ids();
  // As long as other connections get through, time in the ConnectQueue does not count as an outage.
  if (turn_ == Turn::kWaits) connector_.count_outage_from(backend_.pool().connects().served_ms);
  if (queue_.empty() && queue_.unsent_bytes() == 0) queue_.free_buffers();
  Upstream::on_tick(now_ms);
}

// --- requests ----------------------------------------------------------------------------------

Upstream::Unfinished DedicatedUpstream::unfinished() {
  const Client* const client = owner();
  if (client == nullptr) return {};
  return {.request = client->stream != nullptr,
          .transaction = client->transaction.open(),
          .portable = queue_.empty() && transaction_log_.complete() &&
                      !client->transaction.watched() && !client->keep_dedicated};
}

bool DedicatedUpstream::stops_exec() {
  Client* const client = owner();
  return client != nullptr && (client->behind_loss || backend_.floors().owes_notice(*client));
}

uint64_t DedicatedUpstream::multi_limit() {
  return guard_multi(queue_, [this] { return stops_exec(); });
}

void DedicatedUpstream::note_sent(const Entry& entry) {
  // Nothing of a transaction happens before its EXEC.
  if (opaque_ || (entry.bound && entry.topic != Topic::kExec)) return;
  // A RESP2 subscriber cannot ask ROLE, yet a write may follow its UNSUBSCRIBE.
  const bool cannot_ask = subscribed_ && protocol_ == 2;
  wrote_untagged_ |= entry.changes_data() && (cannot_ask || distrusted());
  if (entry.topic == Topic::kSubscribe || (subscribed_ && entry.is(CommandId::kPing))) return;
  if (!cannot_ask) return Upstream::note_sent(entry);
  if (Client* const client = worker_.client(entry.client)) backend_.floors().on_untaggable(*client);
}

void DedicatedUpstream::begin_login() {
  one_at_a_time_ = !defective(Defect::kLoginBehindOthers);
  tainted_ = true;
}

void DedicatedUpstream::wear_name() {
  const Session& session = owner()->session;
  if (name_ == session.name() || owner()->transaction.open()) return;
  name_ = session.name();
  // An ACL may forbid CLIENT SETNAME, but not HELLO.
  send(own_entry(), {}, own_request({"HELLO", protocol_ == 3 ? "3" : "2", "SETNAME", *name_}));
}

// Logs in again after the secret that azimuth uses for the listener's clients has changed. This is
// postponed whenever the AUTH could undo the owner's own login, or come between commands that
// belong together.
void DedicatedUpstream::renew_login() {
  Client* const client = owner();
  if (client == nullptr) return Upstream::renew_login();
  const bool may_change_user =
      client->wait == Wait::kAnswer ||
      ((client->keep_dedicated || client->redirected_to) && client->owed.any());
  const bool other_user = client->identity->listener_login != listener_login() || client->nameless;
  const bool midway = client->transaction.open() || client->transaction.ending() ||
                      client->refused || client->stream ||
                      client->last_was(CommandId::kClientCaching);
  if (may_change_user || other_user || midway || opaque_ || distrusted() || parked()) return;
  if (!subscribed_ || protocol_ == 3) return Upstream::renew_login();
  // A RESP2 subscriber may not send AUTH, so unsubscribe, log in and subscribe again. Redis runs
  // the commands of one packet without a break, so no message is missed.
  if (client->owed.any() || !client->extra().subscriptions.complete()) return;
  repeat_subscriptions(false);
  Upstream::renew_login();
  repeat_subscriptions(true);
}

// Replies can no longer be trusted, because MONITOR lines come even inside EXEC's reply, and a
// script's reply may look like such a line.
void DedicatedUpstream::begin_monitor() {
  monitor_.emplace();
  distrust();
}

void DedicatedUpstream::send_preamble(const Entry& entry, std::string_view request) {
  if (entry.topic == Topic::kSessionChange && bound_epoch_ == 0) hold_change();
  if (entry.topic != Topic::kBlocking) return Upstream::send_preamble(entry, request);
  if (entry.repeatable) return ask_last_entries(request);
  if (!entry.is(CommandId::kWait) && !entry.is(CommandId::kWaitaof)) return;
  wait_.prepare(args_of(request), protocol_, worker_.now_ms(),
                backend_.clustered() && !queue_.followed(), owner()->wrote);
}

void DedicatedUpstream::begin_blocking() { blocked_.begin(worker_.now_ms()); }

// Sends an XREVRANGE for each `$` in `xread`, to learn which entry id the `$` stands for. This is
// skipped with OPTIN or OPTOUT tracking, because the XREVRANGE could come between CLIENT CACHING
// and the XREAD.
void DedicatedUpstream::ask_last_entries(std::string_view xread) {
  const Session& session = owner()->session;
  const bool opts =
      session.tracking && (session.extra_->tracking.optin || session.extra_->tracking.optout);
  const bool may = !identity_->denies_xrevrange && !opts && worker_.can_keep(owner_, xread.size());
  for (const std::string& question : BlockedCommand::questions(xread)) {
    may ? send(own_entry(Topic::kLastEntry, worker_.now_us()), {}, question)
        : blocked_.on_answer({});
  }
}

void DedicatedUpstream::requeue(Salvaged request) {
  const Entry& entry = request.entry;
  if (defective(Defect::kTimeoutAnew) && entry.write) begin_blocking();
  if (entry.topic == Topic::kBlocking && !entry.answered() && BlockedCommand::can_go_on(entry))
    request.bytes = blocked_.rest_of(entry, request.bytes, worker_.now_ms());
  if (!request.unfinished) return Upstream::requeue(std::move(request));
  // Queued as a whole request, the part would be followed by azimuth's ROLE, inside its value.
  Upstream::requeue({entry, {}});
  if (!closed() && !queue_.empty() && !queue_.back().answered()) send_more({}, request.bytes);
}

// Sends a random word as a command. Redis echoes the name of an unknown command in its error,
// whatever the user's rights are, and the owner cannot guess the word to forge that reply.
void DedicatedUpstream::prove_in_step() {
  if (!distrusted()) return;
  uint64_t secret = 0;
  AZIMUTH_CHECK(::getrandom(&secret, sizeof secret, 0) == sizeof secret);
  secret_word_ = "azimuth-" + std::to_string(secret);
  send(own_entry(Topic::kInStep), {}, encode_request(std::vector<std::string_view>{secret_word_}));
}

void DedicatedUpstream::send_more(const BlockRef& block, std::string_view bytes) {
  if (queue_.keeps_unfinished()) {
    const uint64_t left = owner()->stream->cursor.body_left();
    const Entry& entry = queue_.back();
    // Redis may have loaded by the time that a script's last byte arrives. A -LOADING could then be
    // the script's own reply (I6).
    const bool may_pass_for_refused = entry.write && entry.runs_script() && seems_loading();
    const bool wanted = !may_pass_for_refused && wants_copy(entry, backend_.clustered());
    if (!wanted || !worker_.can_keep(owner_, bytes.size() + left)) queue_.drop_copy_of_last();
  }
  queue_.add_to_last(block, bytes);
  const Client* const client = opaque_ ? owner() : nullptr;
  if (client != nullptr && !backend_.wants_quorum(*client)) on_async_queued(client->self);
  mark_dirty();
}

// Whether the rest of the streaming request, of at least `left` bytes, is read so that its copy is
// complete. Outside a cluster, reading would be most of the cost of a very large write, and gains
// little unless Redis may be loading or is far away.
bool DedicatedUpstream::reads_for_copy(size_t left) {
  if (!queue_.keeps_unfinished()) return false;
  const Entry& entry = queue_.back();
  return worker_.process().link || !entry.write || entry.size + left <= kReceiveBlockBytes ||
         socket_.may_load || backend_.distant();
}

// Splicing bypasses the request queue, so it is allowed only if the queue has no unsent bytes and
// nothing would hold new ones back.
size_t DedicatedUpstream::splice_request(const Wire& from, size_t most) {
  const bool clear = ready() && !io_.full() && !hand_over_.held() && !parked() &&
                     !quorum_.asking() && queue_.unsent_bytes() == 0;
  if (from.splice_fd() < 0 || io_.splice_fd() < 0 || !clear || !may_use_redis()) return 0;
  if (reads_for_copy(most)) return 0;
  if (yields_to_tunnels(most)) return 0;
  const SplicePipe::Moved moved = worker_.splice().move(from.splice_fd(), io_.splice_fd(), most);
  if (moved.taken == 0) return 0;
  worker_.metrics().upstream_bytes_out.add(moved.sent);
  queue_.add_to_last(moved.rest, moved.rest_bytes(), moved.sent);
  if (moved.rest) mark_dirty();
  return moved.taken;
}

void DedicatedUpstream::end_stream(bool well_formed) {
  if (!well_formed) queue_.drop_copy_of_last();
  queue_.set_unfinished(false);
  ask_tag();
  mark_dirty();
}

void DedicatedUpstream::flush() {
  if (!move_.successor.empty()) [[unlikely]] {
    tend_standby();
    if (move_.standby && connector_.idle()) return carries_later_ ? void() : take_standby();
  }
  if (parked() && !blocks()) return moves() ? void() : lost("the primary has moved", true);
  if (bound_epoch_ != 0 && ready() && bound_epoch_ != backend_.target().epoch && !parked())
    return backend_.losses().end(*owner());
  if (!socket_.awaits_target) Upstream::flush();
  if (unsent_subscribes_.empty() || !ready() || has_unsent()) return;
  for (const uint64_t number : std::exchange(unsent_subscribes_, {}))
    backend_.subscriptions().pass(number, PendingSubscriptions::Step::kSent);
}

// --- replies -----------------------------------------------------------------------------------

const char* DedicatedUpstream::consume_next(const BlockRef& block, const char* p, const char* end) {
  if (intake_.frame() == ReplyIntake::Frame::kNone) {
    // A MONITOR line starts with '+' and a timestamp. After a lone '+', the filter waits for more
    // input.
    const bool line = *p == '+' && (p + 1 == end || (p[1] >= '0' && p[1] <= '9'));
    if ((opaque_ && queue_.empty()) || (monitor_ && (line || amid_line()))) {
      return consume_opaque(block, p, end);
    }
    // No request is outstanding, so this must be the reply to the QUIT that azimuth sends for a
    // subscriber in a switchover. The reply shows that the former primary has sent its last
    // message.
    if (*p == '+' && queue_.begin() >= queue_.sent() && !winds_down()) [[unlikely]] {
      move_.heard_all = true;
      lost("the primary has moved", true);
      return end;
    }
  }
  return subscribed_ || monitor_ ? consume_frame(block, p, end, subscribed_)
                                 : Upstream::consume_next(block, p, end);
}

const char* DedicatedUpstream::consume_opaque(const BlockRef& block, const char* p,
                                              const char* end) {
  // First deliver the pending MONITOR lines for reads that replicas have answered.
  if (monitor_ && !amid_line()) worker_.monitors().deliver();
  const std::string_view bytes(p, static_cast<size_t>(end - p));
  const MonitorFilter::Piece piece =
      monitor_ ? monitor_->next(bytes) : MonitorFilter::Piece{bytes.size(), true};
  if (piece.size == 0) {
    intake_.put_back(p, end);
    return end;
  }
  Client* const client = owner();
  if (opaque_ && opaque_frames_.feed({p, piece.size})) positions_.on_messages();
  if (client != nullptr && piece.shown) worker_.clients().deliver(*client, block, {p, piece.size});
  if (client != nullptr && !client->owed.any() && !amid_line()) {
    worker_.parking().wake(*client, Wait::kDrain);
  }
  return p + piece.size;
}

void DedicatedUpstream::begin_reply(char type) {
  // SUBSCRIBE is answered only by confirmations or an error. Any other reply belongs to a later
  // request, so the SUBSCRIBE is complete.
  while (queue_.front_is(Topic::kSubscribe) && (type != '-' || queue_.front().confirmed)) {
    finish_subscribe();
  }
  const bool execs = queue_.front_is(Topic::kExec);
  // A tainted connection may have changed its user, so its EXEC proves nothing about `identity_`.
  if (execs && type == '*' && !tainted_)
    identity_->share_transactions(connector_.aborts_refused_exec());
  if (execs && std::exchange(confirmations_due_, false)) intake_.count_pushes();
  const bool inspected = !wait_.trusted() || (type == '-' && worker_.drain().begun());
  plan_front(type, inspected && queue_.front_is(Topic::kBlocking));
}

// Redis has refused the MULTI at the queue's front, and so runs the following commands one by one.
// Each command now needs the replication offset (I4) and the quorum (I3) that were meant for EXEC.
// The owner is disconnected if the commands must not run, or were sent without a quorum check after
// them.
void DedicatedUpstream::on_multi_refused() {
  Client& client = *owner();
  judge_multi(queue_, 0, [this] { return stops_exec(); });
  if (queue_.front().must_pass) {
    // Clear any pending notice of a lost write, because the disconnect reports that too.
    backend_.floors().take_notice(client);
    return backend_.losses().end(client);
  }
  const size_t end = dissolve_transaction(queue_);
  const bool has_exec = queue_[end - 1].topic == Topic::kExec;
  if (!queue_[end - 1].ends_transaction()) client.transaction.on_not_opened();
  for (size_t i = 1; i < end; ++i) {
    Entry& each = queue_[i];
    if (each.injected) continue;
    if (backend_.wants_quorum(client) && (each.write || each.strong)) {
      if (!quorum_.asking()) return backend_.losses().end(client);
      each.quorum = true;
    }
    if (!has_exec && backend_.may_be_clustered()) note_sent(each);
  }
  if (!client.stream) ask_tag();
}

// Redis has refused the DISCARD that replaces an EXEC, so it would only queue further commands.
// The owner is disconnected, unless its loan ends with this reply.
void DedicatedUpstream::on_abort_refused() {
  Client& client = *owner();
  tainted_ = true;
  if (client.owed.count() > 1 || client.holds_state()) backend_.losses().end(client);
}

void DedicatedUpstream::finish_reply() {
  if (const bool opens = queue_.front().opens_transaction();
      opens || queue_.front().is_aborted_exec()) {
    if (intake_.type() == '-' && owner() != nullptr)
      opens ? on_multi_refused() : on_abort_refused();
    if (closed()) return;
    if (has_unsent()) mark_dirty();
  }
  const Entry& entry = queue_.front();
  if (entry.topic == Topic::kBlocking && intake_.kept().starts_with(kUnblockedReply))
    return on_unblocked();
  if (entry.topic == Topic::kBlocking && owner() != nullptr &&
      worker_.drain().takes_reply(*owner(), intake_.kept()))
    return;
  if (!entry.injected && !is_kept(intake_.fate())) transaction_log_.note(queue_, intake_.type());
  if (entry.topic == Topic::kSubscribe) {
    // If a restored subscription is refused, the client would wait for messages that never come.
    if (entry.injected && intake_.type() == '-')
      worker_.clients().cut(owner_, CutReason::kUpstream);
    if (is_subscribe(entry)) end_subscribe();
    end_pubsub(1);
  }
  Upstream::finish_reply();
  if (parked()) mark_dirty();
}

void DedicatedUpstream::pass_on(const Reply& reply) {
  transaction_log_.clear();
  if (reply.entry.topic == Topic::kSessionChange) bound_epoch_ = 0;
  if (reply.entry.topic == Topic::kSessionChange && std::exchange(one_at_a_time_, false))
    mark_dirty();
  Client* const client = worker_.client(reply.entry.client);
  const bool blocking = reply.entry.topic == Topic::kBlocking;
  if (blocking && reply.entry.answered()) {
    wait_.drop();  // Otherwise the next blocking command would be mistaken for this WAIT.
  } else if (blocking && client != nullptr) {
    if (!wait_.trusted()) return pass_on_count(wait_.on_untrusted(reply));
  }
  Upstream::pass_on(reply);
}

void DedicatedUpstream::pass_on_count(const std::optional<Reply>& reply) {
  reply ? Upstream::pass_on(*reply) : mark_dirty();
}

void DedicatedUpstream::take_answer(const Entry& question, const std::string& text) {
  switch (question.topic) {
    case Topic::kInStep:
      if (text.starts_with('-') && text.find(secret_word_) != std::string::npos) return;
      return worker_.clients().cut(owner_, CutReason::kUpstream);
    case Topic::kLastEntry:
      if (!defective(Defect::kDollarAnew)) blocked_.on_answer(text);
      // Remember the denial only if the ACL forbids XREVRANGE itself. If the ACL forbids the key,
      // the XREAD fails too.
      if (text.starts_with("-NOPERM") && text.find("xrevrange'") != text.npos)
        identity_->denies_xrevrange = true;
      return;
    case Topic::kTracking:
      return on_tracking(text);
    case Topic::kVersion:
      return wait_.on_version(text);
    case Topic::kWaitPublish:
      return wait_.on_wait_publish(text);
    case Topic::kCopies:
      return pass_on_count(wait_.on_copies(text, worker_.now_ms()));
    default:
      return Upstream::take_answer(question, text);
  }
}

// --- pub/sub -----------------------------------------------------------------------------------

void DedicatedUpstream::begin_pubsub() {
  tainted_ = true;
  if (!std::exchange(subscribed_, true) && ready()) announce_pubsub();
  hold_change();
}

void DedicatedUpstream::begin_subscribe() {
  const uint64_t number = backend_.subscriptions().add(*owner());
  unanswered_subscribes_.push_back(number);
  unsent_subscribes_.push_back(number);
}

void DedicatedUpstream::end_subscribe() {
  if (unanswered_subscribes_.empty()) return;  // the loan has ended
  backend_.subscriptions().pass(unanswered_subscribes_.front(),
                                PendingSubscriptions::Step::kConfirmed);
  unanswered_subscribes_.pop_front();
}

void DedicatedUpstream::announce_pubsub() {
  positions_.want_message_stamps();
  if (io_.stream() != nullptr) io_.stream()->note(kSubscribesNote);
  move_.reported = false;
}

// Makes later reads at least as new as a push, because the owner may react to it by reading on
// another connection. Tracking without BCAST is exempt, since it reports only keys read on this
// connection.
void DedicatedUpstream::raise_floor(const Session& session) {
  const bool own_keys = session.tracking && session.extra_ && !session.extra_->tracking.bcast;
  if ((subscribed_ || !own_keys) && !std::exchange(floor_raised_, true)) positions_.on_messages();
}

void DedicatedUpstream::flush_replies() {
  floor_raised_ = false;
  if (drop_due_) drop_cache();
  // The standby (the subscriber's connection to the next primary) is not opened while a change of
  // subscriptions or session is pending. These replies may have completed that change, so have
  // flush() try to open the standby.
  if (!move_.successor.empty() && !move_.standby) mark_dirty();
  Upstream::flush_replies();
}

void DedicatedUpstream::on_push(const BlockRef& block, std::string_view bytes, bool last) {
  const bool confirms = intake_.frame() == ReplyIntake::Frame::kConfirmation;
  const bool restored = confirms && own_confirmations_ != 0;
  Client* const client = restored ? nullptr : owner();
  if (client != nullptr && !confirms) raise_floor(client->session);
  // A subscriber gets no message from before its confirmation, so it must be able to read that
  // data.
  const bool subscribes = confirms && last && !queue_.empty() && is_subscribe(queue_.front());
  if (subscribes && !defective(Defect::kConfirmationIgnored)) positions_.on_confirmation();
  // A followed primary that has been demoted may lack messages. Its subscribers are disconnected
  // when azimuth finds the new primary, which would miss one that has unsubscribed by then (I16).
  if (confirms && last && !subscribes && client != nullptr && queue_.followed() &&
      needs_every_message() && !backend_.losses().hears_errors(*client) &&
      info_value(positions_.stamps().of_confirmation(), "role") == "slave") {
    return backend_.losses().end(*client);
  }
  if (client != nullptr) worker_.clients().deliver(*client, block, bytes);
  amid_push_ = client != nullptr && !last;
  if (!last) return;
  if (client != nullptr && holds_reply())
    worker_.clients().write(*client, std::exchange(held_reply_, {}));
  if (client != nullptr && !client->owed.any()) worker_.parking().wake(*client, Wait::kDrain);
  const std::string frame = intake_.finish().text;
  if (!confirms) return;
  if (restored) --own_confirmations_;
  if (client != nullptr) client->extra().subscriptions.apply(classify_pubsub(frame, protocol_));
  if (queue_.front_is(Topic::kSubscribe)) {
    queue_.front().confirmed = true;
    if (--queue_.front().replies == 0) finish_subscribe();
  }
  end_pubsub(0);
}

// Ends the SUBSCRIBE at the queue's front as if it had an empty reply.
void DedicatedUpstream::finish_subscribe() {
  plan_front(0, false);
  finish_reply();
}

// Leaves pub/sub mode if the owner has no subscription left, and no SUBSCRIBE is queued at or after
// `from_index`.
void DedicatedUpstream::end_pubsub(size_t from_index) {
  Client* const client = owner();
  if (client == nullptr || client->extra().subscriptions.any()) return;
  for (size_t i = from_index; i < queue_.size(); ++i) {
    if (queue_[i].topic == Topic::kSubscribe) return;
  }
  subscribed_ = client->session.subscribed = false;
}

}  // namespace azimuth
