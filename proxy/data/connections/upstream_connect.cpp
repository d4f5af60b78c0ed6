// How an upstream connects and logs in, follows the primary, and ends.
#include <algorithm>
#include <optional>
#include <utility>

#include "conf/defects.h"
#include "health/base/numbers.h"
#include "proxy/base/log.h"
#include "proxy/data/connections/upstream.h"
#include "proxy/data/worker.h"
#include "session/reply_writer.h"
#include "session/words.h"

namespace azimuth {
namespace {

bool shows_primary(Backend& backend, const RedisProof& proof) {
  const Topology& topology = backend.topology();
  return proof.shows(topology.followed ? process_of(topology.lineage.replid())
                                       : backend.worker().process().lease.process());
}

bool is_login_error(std::string_view why) {
  return why.starts_with("WRONGPASS") || why.starts_with("NOAUTH");
}

// A client that reads this error must not think that its own password is meant.
std::string blame_own_login(std::string_view why) {
  const char* const blame = "azimuth's own login (redis.username, redis.password) is refused: ";
  return (is_login_error(why) ? blame : "") + std::string(why);
}

}  // namespace

// --- dialing -----------------------------------------------------------------------------------

// Without a primary, connections that need no lease go to this node's own Redis, if that may judge.
bool Upstream::has_destination() const {
  return backend_.target().kind != TargetKind::kNone ||
         (!traits_.leased && backend_.judge().own_redis());
}

bool Upstream::asks_own_redis() const {
  const bool judges = role_ == Role::kReplicaSession || role_ == Role::kReplicaAuth;
  return io_.stream() == nullptr &&
         (traits_.at_replica ? judges : backend_.target().kind == TargetKind::kNone);
}

void Upstream::dial() {
  if (!has_destination()) return lost(kLostForNoPrimary, true);
  const Target& target = backend_.target();
  if (target.kind != TargetKind::kFar) return dial_near();
  dial_far(target.address, target.node, StreamKind::kCommands, target.epoch);
}

void Upstream::dial_near() { dial_server(backend_.redis_address(), backend_.redis_endpoint()); }

// Clients can make any number of identities. The connections of the default identity and the first
// one for logins are few, and the node's readiness depends on them.
FileUse Upstream::file_use() const {
  if (!traits_.essential) return FileUse::kDedicated;
  const bool is_basic = identity_ == nullptr || identity_ == &backend_.pool().default_identity();
  return is_basic ? FileUse::kNode : FileUse::kShared;
}

void Upstream::dial_far(const SocketAddress& address, const std::string& node, StreamKind kind,
                        uint64_t epoch) {
  start_deadline();
  io_.open(worker_.peers().links()->open(address, node, kind, epoch, *this, traits_.essential));
  if (is_bulk() && kind == StreamKind::kCommands) io_.stream()->note(kBulkNote);
}

void Upstream::schedule_connect() {
  connector_.set_refusal({});
  if (!connector_.down()) {
    if (traits_.essential) backend_.note_redis_away();
    connector_.count_outage_from(backend_.away_since_ms());
  }
  uint64_t delay_ms = connector_.back_off(worker_.now_ms(), worker_.random());
  // Only the next attempt shows that a switchover still lasts, so it must precede the timeout.
  if (backend_.succession().far_hold_is_recent()) {
    const uint64_t timeout_ms = worker_.settings().hold.timeout_ms;
    delay_ms = std::min(delay_ms, std::max<uint64_t>(timeout_ms / 4, kReconnectDelayLeastMs));
    connector_.retry_at(worker_.now_ms() + delay_ms);
  }
  backend_.retry_in(delay_ms);
}

// With a password that has expired only one connection keeps trying, which shows a deleted user.
bool Upstream::wanted() const {
  if (is_bulk()) return false;
  return identity_->clients != 0 && (role() == Role::kReads || identity_->lone ||
                                     greeting_of(connector_.refusal()) != Greeting::kWrongPassword);
}

void Upstream::reconnect() {
  if (ready() || connector_.opening()) {
    disconnect();
    requeue_outstanding();
    connector_.retry_at(0);
  }
  connect();
}

void Upstream::on_redis_back() {
  if (traits_.shares_primary() && connector_.idle() && !retired_ && !is_bulk()) {
    connector_.end_outage();
    connect();
  } else if (role_ == Role::kAuth && wanted()) {
    connect();
  }
}

// --- bulk connections --------------------------------------------------------------------------

void Upstream::open_as_bulk() {
  bulk_since_ms_ = worker_.now_ms();
  traits_.essential = false;
  connect();
}

bool Upstream::opens_soon() const {
  const uint64_t patience_ms = traits_.at_replica ? kReplicaSilenceMsMax : kStuckMsMax;
  return connector_.opening() && worker_.now_ms() - bulk_since_ms_ < patience_ms;
}

// A failed connection is kept for a while, because the pool dials no other as long as it exists.
void Upstream::tend_bulk() {
  if (ready() && !traits_.at_replica && !backend_.pool().keeps_bulk(*this)) return retire();
  if (!queue_.empty() || opens_soon()) return;
  if (!waiting_.empty()) resume_waiting();
  if (connector_.idle() && worker_.now_ms() - bulk_since_ms_ > kSurplusIdleMsMax) close();
}

// --- events of the socket or stream ------------------------------------------------------------

void Upstream::fail(std::string_view why) {
  socket_.failed = true;
  if (!ready()) worker_.metrics().upstream_connect_failures.add();
  if (!ready() || positions_.release(true)) lost(why, false);
}

void Upstream::on_machine_gone() {
  // A connection that is not ready yet has its own deadline.
  if (io_.wire() != nullptr && ready()) lost("its machine does not answer any more", false);
  // It may have noticed the silence by itself, and its requests have waited since that began.
  if (!traits_.at_replica) connector_.backdate_outage(backend_.away_since_ms());
}

void Upstream::on_stream_open() {
  if (connector_.state() == Connector::State::kConnecting) start_handshake();
}

void Upstream::on_stream_writable() {
  connector_.state() == Connector::State::kConnecting ? start_handshake() : on_writable();
}

void Upstream::on_stream_note(std::string_view payload) {
  if (positions_.takes_note(payload)) return;
  if (payload == kSuccessorNote && !backend_.holding()) release();  // the switchover is given up
  if (payload == kSwitchoverNote) backend_.succession().on_far_hold();
  if (payload == kMayWindDownNote) socket_.wind_down_offered = true;
  if (payload == kMayReadAheadNote && !reads_ahead()) socket_.read_ahead = ReadAhead::kOffered;
  if (payload == kHasReadNote && awaits_read_ahead()) return on_read_ahead_done();
  if (payload == kFewConnectionsNote && is_bulk())
    return ready() ? retire() : lost("the primary's redis has few connections left", true);
  if (payload.starts_with(kStoppedNote))
    socket_.stopped_at = io_.place_after(leading_number(payload.substr(kStoppedNote.size())));
  if (payload == kLeaseBackNote && first_abandoned(socket_.stopped_at) != queue_.size()) {
    // What waits at the relay can only be taken back as a whole. The replies that it has kept back
    // are right behind this note.
    socket_.ends_at_ms = worker_.now_ms() + kStragglersMsMax;
    backend_.retry_in(kStragglersMsMax);
  } else if (payload == kLeaseBackNote) {
    socket_.stopped_at = RequestQueue::kNoFence;
    io_.stream()->note(kAwaitsLeaseNote);
    mark_dirty();
  }
  socket_.limit_noted = payload == kTooManyNote;
  if (!payload.starts_with(kRedisSaysNote)) return;
  connector_.set_refusal(error_line("-" + blame_own_login(payload.substr(kRedisSaysNote.size()))));
}

void Upstream::on_stream_end(StreamEnd end, uint64_t delivered) {
  // The far node knows how much Redis was given. The rest cannot have run.
  if (end != StreamEnd::kLost) queue_.sent_only_to(io_.place_after(delivered));
  if (defective(Defect::kLostLinkRepeats)) queue_.sent_only_to(io_.place_after(0));
  if (ready() && !positions_.release(true)) return;
  const bool refused = end == StreamEnd::kRefused;
  connector_.set_over_limit(socket_.limit_noted && refused);
  io_.on_stream_end();
  std::string_view why = kClosedByRedis;
  if (end == StreamEnd::kLost) {
    why = kLinkLost;
  } else if (connector_.over_limit()) {
    why = "the primary's node has no connection left for this one's (limits.peer_connections_max)";
  } else if (refused) {
    why = "the node is no longer the primary, or its redis is away";
  }
  // A refusal of a new stream usually means an election, which is logged where it is held.
  const bool turned_away = refused && !ready();
  // Redis's NOAUTH to an earlier attempt is not why this one has failed.
  const bool has_reason = turned_away && connector_.refusal() != kNoAuthReply;
  std::string refusal = has_reason ? connector_.refusal() : std::string();
  lost(why, turned_away);
  connector_.set_refusal(std::move(refusal));
}

// --- the handshake -----------------------------------------------------------------------------

void Upstream::start_handshake() {
  std::optional<Handshake::Terms> terms = handshake_terms();
  if (!terms) return;
  if (role_ == Role::kAuth) terms->db = 0;
  // A far node asks for the proof itself, and a replica proves itself in front of each batch.
  const bool near_primary =
      io_.stream() == nullptr && !traits_.at_replica && backend_.target().kind == TargetKind::kNear;
  std::optional<RedisProof> proof;
  const Lease& lease = worker_.process().lease;
  if (near_primary ? backend_.topology().provable || !lease.any_process()
                   : asks_own_redis() && lease.users_process != Lease::kAnyProcess) {
    proof.emplace(worker_.settings().redis->username, worker_.settings().redis->password,
                  queue_.followed() ? RedisProof::Subject::kReplid : RedisProof::Subject::kRunId);
  }
  Handshake handshake(*terms, std::move(proof));
  positions_.want_stamps();
  const size_t size = handshake.request().size();
  Stream* const stream = io_.stream();
  if (stream != nullptr && stream->room() < size) return stream->await_room();
  io_.begin_requests(size + handshake.after_proof().size(), queue_.sent());
  shake_hands(std::move(handshake));
}

// Only the redis-server that was promoted, or was given the users, will do: not another one that
// listens in its place.
void Upstream::check_proof(const RedisProof& proof) {
  if (proof.state() == RedisProof::State::kRefused) {
    if (is_login_error(proof.why()) && !connector_.down()) {
      log_warning("redis_login_refused", {{"reason", proof.why()}});
    }
    const std::string why = blame_own_login(proof.why());
    lost(why, false);
    connector_.set_refusal(error_line("-" + why));
  } else if (asks_own_redis() && !proof.shows(worker_.process().lease.users_process)) {
    lost("it has restarted, and lacks the cluster's users", true);
  } else if (!asks_own_redis() && !shows_primary(backend_, proof)) {
    lost("it is another redis-server than the primary", false);
  } else if (const std::string& rest = connector_.handshake().after_proof(); !rest.empty()) {
    send_handshake(rest);
  }
}

// The requests are held as in an outage, but of this connection alone: Redis is there.
void Upstream::await_secret(const std::string& why) {
  if (traits_.at_replica) return lost(why, true);
  worker_.metrics().upstream_connect_failures.add();
  disconnect();
  if (!connector_.down()) connector_.count_outage_from(worker_.now_ms());
  connector_.set_refusal("-ERR the listener's login has failed: " + why + "\r\n");
  connector_.retry_at(worker_.now_ms() + ListenerLogin::kPauseMs);
}

// Ends the attempt, and keeps Redis's reason for the clients. kUnavailable is tried again.
void Upstream::fail_greeting(Greeting greeting, const std::string& reply) {
  worker_.metrics().upstream_connect_failures.add();
  const bool needs_login = greeting == Greeting::kNeedsLogin;
  if (greeting == Greeting::kUnavailable) {
    lost(error_text(reply), false);
  } else {
    log_event(needs_login ? LogLevel::kDebug : LogLevel::kWarn, "upstream_refused",
              {{"reason", error_text(reply)}});
    disconnect();
  }
  connector_.set_refusal(needs_login ? std::string(kNoAuthReply) : reply);
}

void Upstream::on_greeting(Greeting greeting, const std::string& reply) {
  if (greeting == Greeting::kAccepted) return become_ready();
  fail_greeting(greeting, reply);
  if (greeting == Greeting::kUnavailable) return;
  connector_.on_refused();
  const bool busy = greeting == Greeting::kBusy;
  connector_.retry_at(worker_.now_ms() + (busy ? kReconnectDelayLeastMs : kReconnectDelayMostMs));
  answer_all(Canned::kHandshake);
  const bool needs_login = greeting == Greeting::kNeedsLogin;
  if (needs_login || greeting == Greeting::kWrongPassword) {
    backend_.pool().on_identity_refused(*identity_, needs_login);
  }
}

void Upstream::become_ready() {
  heard_ms_ = worker_.now_ms();
  if (connector_.down() && loss_logged_) {
    log_info("upstream_back", {{"after_ms", worker_.now_ms() - connector_.down_since_ms()}});
  }
  load_queued_scripts();
  connector_.on_ready();
  if (traits_.leased && io_.stream() != nullptr) io_.stream()->note(kAwaitsLeaseNote);
  worker_.metrics().upstream_connects.add();
  socket_.may_load = !traits_.at_replica;  // the primary answers for a replica that is loading
  positions_.tags().set_epoch(backend_.target().epoch);
  // The time spent waiting for a connection is not Redis's latency.
  for (size_t i = 0; i < queue_.size(); ++i) queue_[i].start_us = worker_.now_us();
  // Requests that an earlier connection has announced may have stayed in the queue.
  async_queued_ = {};
  for (size_t i = 0; i < queue_.size(); ++i) {
    if (is_async_write(queue_[i])) on_async_queued(queue_[i].client);
  }
  mark_dirty();
  backend_.on_upstream_ready(*this);
}

// --- a listener's login ------------------------------------------------------------------------

void Upstream::tend_login(uint64_t now_ms) {
  const ListenerLogin* const login = listener_login();
  if (login == nullptr) return;
  if (connector_.idle() && login_.refused && login->may_connect(login_, now_ms)) {
    login_.refused = false;
    connector_.retry_at(now_ms);
  }
  if (!ready() || hand_over_.held() || role_ == Role::kAuth) return;
  // A read at a replica can be sent again, so that connection may stay until the service ends it.
  if (is_old()) {
    if (traits_.shares_primary() && !retired_) retire();
    const auto& idle = identity_->idle;
    if (queue_.empty() && std::find(idle.begin(), idle.end(), this) != idle.end()) return close();
  }
  if (login_is_due()) renew_login();
}

void Upstream::renew_login() {
  const auto [auth, hello] = login_renewal();
  send(own_entry(Topic::kLogin, worker_.now_us()), {}, auth);
  send(own_entry(Topic::kNone, worker_.now_us()), {}, hello);
}

// --- a primary that moves ----------------------------------------------------------------------

void Upstream::hold() {
  if (hand_over_.held() || traits_.at_replica) return;
  hand_over_.hold(worker_.now_ms());
  // A question that is due must stand in front of the fence, and flush() asks it first.
  if (!quorum_.due() || !ready()) hand_over_.find_fence(quorum_, unfinished().any());
  mark_dirty();
}

void Upstream::release() {
  if (!hand_over_.held() || socket_.awaits_end || winds_down()) return;
  socket_.wind_down_offered = false;
  socket_.read_ahead = ReadAhead::kNone;
  // The time for a quorum begins only now if the hold has kept the question back.
  const auto [index, place] = quorum_.last_question();
  if (index != queue_.size() && place >= queue_.fence() && !quorum_.awaited())
    queue_[index].start_us = worker_.now_us();
  hand_over_.release();
  mark_dirty();
}

void Upstream::on_stream_hold() {
  if (traits_.at_replica) return lost("its node has left the epoch", false);
  hold();
  worker_.peers().prepare_for_successor();
}

// Works towards quiet(), and tells a far node how that stands. It may end the connection.
void Upstream::tend_hold() {
  // Most replies end within moments, which saves repeating the reads behind them.
  if (hand_over_.held_for_ms(worker_.now_ms()) >= kStragglersMsMax) try_wind_down();
  if (reads_ahead()) end_if_wound_down();
  if (closed() || !hand_over_.held() || (winds_down() && !awaits_read_ahead())) return;
  if (hand_over_.still_for_ms(worker_.now_ms()) >= kStragglersMsMax && waits_for_sender())
    hand_over_.stop();
  if (quiet()) return io_.stream() != nullptr ? leave_far_node() : void();
  backend_.retry_in(kStragglersMsMax);
  // A slow reader's replies cannot stay in this Redis, so they are buffered as a pipeline's are.
  Client* const front = queue_.empty() ? nullptr : worker_.client(queue_.front().client);
  if (Client* const reader = front != nullptr ? front : owner(); reader != nullptr && paused()) {
    OutputBufferLimit& limit = worker_.clients().output_limit();
    limit.on_released(*reader);
    traits_.shared ? check_front_reads() : pause_reading(!limit.keeps_more(*reader));
  }
  if (io_.stream() == nullptr) return;
  const Entry* const request = awaited_request();
  if (!hand_over_.is_news(request != nullptr ? request->client : ClientRef(), worker_.now_ms()))
    return;
  const OpenWork work = open_work();
  io_.stream()->note(std::string(kBusyNote) + std::to_string(work.age_ms) + " " + work.client);
}

// Nothing will happen on this connection unless its client sends more.
bool Upstream::waits_for_sender() {
  if (quiet() || io_.full() || quorum_.awaited() || hand_over_.is_owed_reply(unfinished().request))
    return false;
  const Client* const client = owner();
  if (client == nullptr || client->wait != Wait::kNone) return true;
  // One lost packet pauses an upload for 200 ms, and a request that streams may have no copy.
  if (client->stream && worker_.now_ms() - client->stream->heard_ms < kDrainStallMsMax)
    return false;
  return !client->wire.has_input();
}

// Null if the wait may never end: a client does not read, or an unknown command blocks.
const Entry* Upstream::awaited_request() {
  if (quiet() || paused()) return nullptr;
  if (!quorum_.empty()) return &quorum_.replies().front().entry;
  const auto first = queue_.find(
      [this](const Entry& entry, uint64_t) { return worker_.client(entry.client) != nullptr; });
  if (first.index == queue_.size() || first.place >= queue_.fence()) return nullptr;
  const Entry& entry = queue_[first.index];
  return traits_.shared || entry.row() != nullptr ? &entry : nullptr;
}

OpenWork Upstream::open_work() {
  const Entry* const request = awaited_request();
  const Client* const client = request != nullptr ? worker_.client(request->client) : nullptr;
  if (client == nullptr) return {};
  const std::string name(client->session.name().substr(0, kNameBytesMax));
  return {"client " + std::to_string(client->id) + " (" + (name.empty() ? "" : name + ", ") +
              client->wire.peer_text() + ") at " + worker_.settings().node.id,
          (worker_.now_us() - request->start_us) / 1000};
}

void Upstream::break_off(bool fences) {
  if (!fences || !traits_.leased) return hand_over_.break_off();
  hand_over_.stop();
  if (may_wind_down()) wind_down();
  if (!quiet()) lost("the switchover cannot wait any longer", true);
}

void Upstream::leave_far_node() {
  backend_.succession().on_far_hold();
  hand_over_.release();
  lost("its node begins a switchover", true);
}

// Only present clients may use it: a login without a primary must not count there (I12).
void Upstream::on_lapse() {
  if (!ready() || !traits_.leased || hand_over_.held()) return;
  Client* const client = owner();
  socket_.waits_for_lease =
      client != nullptr || has_uncertain() || !quorum_.empty() || intake_.partly_delivered();
  if (socket_.waits_for_lease) client != nullptr ? client->dedicated->await_lease() : retire();
}

void Upstream::on_lease_back() {
  if (!stop_waiting()) return;
  io_.await_lease(false);
  mark_dirty();
}

void Upstream::on_primary_leaves() {
  if (socket_.waits_for_lease) return;
  if (reads_ahead()) return positions_.report_unplaced(hand_over_.stopped_sending());
  // Messages that wait for a stamp would be dropped with the connection.
  if (positions_.stamps().wanted_for_messages() && !positions_.release(true)) return;
  if (!traits_.at_replica) positions_.on_primary_leaves(may_stay(), hand_over_.stopped_sending());
}

bool Upstream::has_uncertain() {
  const auto uncertain = [this](const Entry& entry, uint64_t place) {
    return place < queue_.sent() && !entry.injected && !(entry.repeatable && entry.retained) &&
           !entry.answered();
  };
  return queue_.find(uncertain).index != queue_.size();
}

void Upstream::retarget() {
  if (traits().at_replica) return;
  if ((retired() || is_bulk()) && queue_.empty()) return close();
  follow_primary(false, !retired());
}

void Upstream::follow_primary(bool has_state, bool eager) {
  // Gossip may bring the news of a hand-over before the stream brings its END, which alone says
  // what has not run. The link's timeouts bound the wait, as does that of the hold in on_tick().
  const bool held_far = traits_.shared && io_.stream() != nullptr && ready() && hand_over_.held();
  socket_.awaits_end = held_far && quorum_.empty() && has_uncertain();
  if (socket_.awaits_end) return;
  hand_over_.release();
  const bool was_ready = ready();
  if (!connector_.idle()) lost("the primary has moved", true);
  if (!connector_.idle() || !has_destination()) return;
  if (!was_ready) has_state ? recheck_in_place() : requeue_outstanding();
  connector_.end_outage();
  connector_.reset_backoff();
  if (eager || !queue_.empty()) connect();
}

// --- time --------------------------------------------------------------------------------------

void Upstream::tend_shared(uint64_t now_ms) {
  const bool has_reads = role() == Role::kReads || role() == Role::kScripts;
  const bool stranded = has_reads && !ready() && !queue_.empty();
  if (stranded && backend_.topology().cut_off()) return_to_replica();
  const bool spares = !queue_.empty() && connector_.failing_fast();
  if (!spares || spared_since_ms_ == 0) spared_since_ms_ = spares ? now_ms : 0;
  if (spared_since_ms_ != 0 && now_ms - spared_since_ms_ > worker_.settings().hold.timeout_ms)
    answer_all(Canned::kClusterDown);
  // While the user reads at a replica, only this connection shows when the primary deletes it.
  const bool watches_user = (role() == Role::kReads || identity_->lone) && identity_->logged_in &&
                            identity_->reads_at_replica();
  if ((is_bulk() || !watches_user) && long_unused()) return close();
  tend_slow_reader(now_ms);
}

void Upstream::tend_slow_reader(uint64_t now_ms) {
  if (stuck_since_ms_ != 0 && paused()) check_front_reads();  // other clients may have made room
  // The clock is not reset: if the next client at the front is slow too, it is cut at once.
  const bool overdue = stuck_since_ms_ != 0 && now_ms - stuck_since_ms_ > kHeldUpMsMax;
  if (overdue && paused() && !queue_.empty()) {
    worker_.clients().cut(queue_.front().client, CutReason::kOutputLimit);
  }
}

// The time for which another node holds requests for a switchover does not count as an outage. An
// unused connection makes no attempts and would miss that the hold goes on, so its outage ends.
void Upstream::discount_far_hold() {
  const Succession& succession = backend_.succession();
  if (!connector_.down() || traits_.at_replica || !succession.far_hold_is_recent()) return;
  const bool unused = traits_.shares_primary() && queue_.empty() && !wanted();
  unused ? connector_.end_outage() : connector_.count_outage_from(succession.far_hold_ms());
}

// Whether this attempt to connect is overdue only because the cluster's primary has not answered
// yet. Its machine has accepted the connection, or its node is alive and waits for the same answer.
bool Upstream::awaits_busy_primary(uint64_t now_ms) const {
  if (!connector_.due(now_ms) || !backend_.clustered() || queue_.followed() ||
      backend_.target().kind == TargetKind::kNone) {
    return false;
  }
  if (io_.stream() != nullptr) return io_.stream()->has_heartbeat();
  const TlsSession* const tls = io_.wire() != nullptr ? io_.wire()->tls() : nullptr;
  return connector_.state() == Connector::State::kHandshake || (tls != nullptr && tls->begun());
}

// A slow command is no outage. Requests wait for its end, as they do at Redis itself, unless the
// cluster replaces the primary first. So do the connections that wait for their turn to dial.
void Upstream::outwait_primary(uint64_t now_ms) {
  connector_.end_outage();
  backend_.pool().connects().served_ms = now_ms;
}

void Upstream::on_tick(uint64_t now_ms) {
  if (now_ms >= socket_.ends_at_ms && (reads_ahead() || !winds_down()))
    lost("writes were abandoned", true);
  if (closed()) return;
  if (winds_down()) return tend_wind_down(now_ms);
  if (traits_.shares_primary()) tend_shared(now_ms);
  if (io_.awaits_lease() && backend_.leads()) {
    io_.await_lease(false);
    mark_dirty();
  }
  drop_abandoned();
  if (closed()) return;
  if (socket_.inherited_noted) end_inherited_async();
  if (quorum_.stalled() && quorum_.due()) mark_dirty();
  check_voters();
  if (hand_over_.held()) tend_hold();
  if (closed() || winds_down()) return;
  if (hand_over_.held()) {
    const uint64_t held_ms = hand_over_.held_for_ms(now_ms);
    // The far node must have given its hand-over up, or the epoch would be over by now.
    if (io_.stream() != nullptr && !blocks() &&
        held_ms > io_.deadline_ms(kOpenWorkMsMax + kHandOverMsMax)) {
      release();
      return lost("its node did not complete a switchover", false);
    }
  }
  if (retired_ && forsaken()) return close();
  awaits_busy_primary(now_ms) ? outwait_primary(now_ms) : check_deadline(now_ms, true);
  discount_far_hold();
  if (connector_.gives_up(now_ms, worker_.settings().hold.timeout_ms)) {
    answer_all(Canned::kClusterDown);
    on_given_up();
  }
  if (connector_.may_retry(now_ms) && (!queue_.empty() || wanted())) connect();
}

bool Upstream::blocks() {
  return ready() && queue_.front_is(Topic::kBlocking) &&
         queue_.place_of(1) <= std::min(queue_.sent(), socket_.stopped_at) && !io_.backlogged();
}

// --- ending ------------------------------------------------------------------------------------

bool Upstream::serves_nobody() {
  const auto of_client = [](const Entry& entry, uint64_t) { return !entry.injected; };
  return !quorum_.asking() && quorum_.empty() && queue_.find(of_client).index == queue_.size();
}

bool Upstream::unused_for(uint64_t ms) const {
  return !worker_.draining() && ready() && queue_.empty() && !hand_over_.held() &&
         worker_.now_ms() - heard_ms_ > ms;
}

bool Upstream::long_unused() const {
  return (backend_.sparing() || is_bulk() || (traits_.at_replica && identity_->lone)) &&
         unused_for(kSparingIdleMsMax);
}

bool Upstream::forsaken() {
  const auto matters = [this](const Entry& entry, uint64_t) {
    return entry.injected || !entry.repeatable || worker_.client(entry.client) != nullptr;
  };
  return queue_.find(matters).index == queue_.size();
}

void Upstream::retire() {
  retired_ = true;
  resume_waiting();  // they will find the connection that takes over
}

void Upstream::disconnect() {
  end_turn();
  if (paused()) heard_ms_ = worker_.now_ms();  // Redis was not silent: nobody read its replies
  io_.close();
  queue_.sent_only_to(socket_.stopped_at);
  connector_.on_disconnected();
  positions_.end_stamps();
  socket_ = {};
  if (is_bulk()) resume_waiting();  // these clients can use another connection
}

void Upstream::close() {
  if (closed()) return;
  positions_.drop_tags(hand_over_.stopped_sending());
  disconnect();
  connector_.close();
  resume_waiting();
  backend_.pool().bury(*this);
}

}  // namespace azimuth
