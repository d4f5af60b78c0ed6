// An upstream's connection: made, greeted, closed, tried again.
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "proxy/base/log.h"
#include "proxy/data/identity.h"
#include "proxy/data/upstream.h"
#include "proxy/data/worker.h"
#include "proxy/net/socket.h"
#include "session/own_command.h"
#include "session/reply_writer.h"
#include "session/words.h"

namespace azimuth {
namespace {

// Deadlines are looked at ten times a second; later than this, the loop had too much to do.
constexpr uint64_t kLateMs = 200;

// Who may log in, and who may do what: without a primary this node's own Redis says so, which should
// have the same users. Nothing but such questions goes there.
bool asks_own_redis(const Upstream& upstream, const Worker& worker) {
  return upstream.role() == Role::kAuth && worker.target().kind == TargetKind::kNone &&
         worker.settings().redis.has_value();
}

// That it is taken shows that clients may come in without AUTH.
bool asks_rule(const Upstream& upstream, Worker& worker) {
  return upstream.role() == Role::kAuth && upstream.identity() == &worker.default_identity();
}

// The client that is told so has logged in with quite another password.
std::string name_login(const std::string& why) {
  const bool login = why.starts_with("WRONGPASS") || why.starts_with("NOAUTH");
  return login ? "azimuth's own login (redis.username, redis.password) is refused: " + why : why;
}

}  // namespace

void Upstream::connect() {
  if (state_ != State::kIdle) return;
  if (role_ == Role::kDedicated && !worker_.connects().enter(*this)) {
    if (down_since_ms_ == 0) down_since_ms_ = worker_.note_redis_away(false);
    return;
  }
  asleep_ = looked_late_ = false;
  const Target& target = worker_.target();
  if (asks_rule(*this, worker_)) worker_.login().on_asked();
  if (role_ == Role::kReplica) {
    place_ = worker_.replica().place(seat_);
    if (!place_.near)
      return connect_far(place_.address, place_.node, StreamKind::kReads, place_.epoch);
  } else {
    if (target.kind == TargetKind::kNone && !asks_own_redis(*this, worker_)) {
      return lost("there is no primary", true);
    }
    if (target.kind == TargetKind::kFar) {
      return connect_far(target.address, target.node, StreamKind::kCommands, target.epoch);
    }
  }
  one_too_many_ = false;
  const SocketAddress& address = worker_.redis_address();
  const int fd = address.size == 0 ? -EHOSTUNREACH : connect_to(address);
  if (fd < 0) {
    worker_.metrics().upstream_connect_failures.add();
    return lost(std::strerror(-fd));
  }
  fd_ = fd;
  tune(fd_, worker_.settings().limits.tcp_keepalive_s);
  poll_ = new uv_poll_t;
  poll_->data = this;
  uv_poll_init(worker_.loop(), poll_, fd_);
  state_ = State::kConnecting;
  connect_deadline_ms_ = worker_.now_ms() + worker_.connect_timeout_ms();
  want_write_ = true;
  update_poll();
}

void Upstream::connect_far(const SocketAddress& address, const std::string& node, StreamKind kind,
                           uint64_t epoch) {
  state_ = State::kConnecting;
  connect_deadline_ms_ = worker_.now_ms() + worker_.connect_timeout_ms();
  const bool shared = role_ != Role::kDedicated;
  stream_ = worker_.links()->open(address, node, kind, epoch, *this, shared);
}

void Upstream::on_stream_open() {
  if (state_ == State::kConnecting) start_handshake();
}

void Upstream::on_stream_writable() {
  if (state_ == State::kConnecting) return start_handshake();  // there was no room for it
  on_writable();
}

void Upstream::on_stream_hold() {
  hold();
  worker_.retry_in(kStragglersMsMax);
}

void Upstream::on_stream_note(std::string_view payload) {
  told_why_ = payload == kTooManyNote;
  if (!payload.starts_with(kRedisSaysNote)) return;
  handshake_error_ = error_line("-" + name_login(std::string(payload.substr(kRedisSaysNote.size()))));
}

void Upstream::on_stream_end(StreamEnd end, uint64_t delivered) {
  stream_ = nullptr;
  one_too_many_ = std::exchange(told_why_, false) && end == StreamEnd::kRefused;
  // The far node knows how much of it Redis was given; the rest can be sent elsewhere.
  if (end != StreamEnd::kLost) {
    const uint64_t requests = delivered - std::min(delivered, handshake_bytes_);
    queue_.sent_only_to(requests_before_ + requests);
  }
  // It was refused before it stood: an election is under way, and whoever holds it tells.
  const bool turned_away = end == StreamEnd::kRefused && state_ != State::kReady;
  const std::string said = turned_away ? handshake_error_ : std::string();
  lost(end == StreamEnd::kLost      ? "the link to the primary's node is lost"
       : one_too_many_              ? "the primary's node has no connection left for this one's "
                                      "(limits.peer_connections_max)"
       : end == StreamEnd::kRefused ? "the node leads no longer, or its redis is away"
                                    : "closed by redis",
       turned_away);
  handshake_error_ = said;
}

void Upstream::start_handshake() {
  std::vector<std::string_view> args = {"HELLO", "2"};
  if (protocol == 3) args[1] = "3";
  if (identity_ != nullptr && identity_->logged_in) {
    args.insert(args.end(), {"AUTH", identity_->user, identity_->secret});
  }
  std::string request;
  // (What a replica is, ROLE says in front of each batch of reads.)
  const bool near_primary =
      stream_ == nullptr && role_ != Role::kReplica && worker_.target().kind == TargetKind::kNear;
  if (near_primary && !worker_.process().lease.any_process()) {
    const RedisSettings& own = *worker_.settings().redis;
    proof_ = std::make_unique<RedisProof>(own.username, own.password);
    request = proof_->request();
  }
  append_own_request(request, args);
  const int32_t own_db = identity_ != nullptr && role_ != Role::kAuth ? identity_->db : 0;
  if (own_db != 0) {
    const std::string number = std::to_string(own_db);
    append_own_request(request, std::vector<std::string_view>{"SELECT", number});
  }
  // A stream shares its link with others.
  if (stream_ != nullptr && stream_->room() < request.size()) return stream_->await_room();
  handshake_replies_ = own_db != 0 ? 2 : 1;
  state_ = State::kHandshake;
  // A fresh socket takes a few hundred bytes at once; if it does not, the connection is no use.
  iovec piece{request.data(), request.size()};
  const ssize_t sent = write(&piece, 1);
  if (sent < 0) return;
  if (sent != static_cast<ssize_t>(request.size())) return lost("handshake not sent");
  handshake_bytes_ = request.size();
  requests_before_ = queue_.sent();
  want_write_ = false;
  update_poll();
}

// Whether this is the redis-server that was promoted, and no other that listens in its place.
// True: so it is, and there may be more to read.
bool Upstream::prove(const char*& p, const char* end) {
  p += proof_->feed(p, static_cast<size_t>(end - p));
  if (proof_->state() == RedisProof::State::kAsked) return false;
  const std::unique_ptr<RedisProof> proof = std::move(proof_);
  if (proof->state() == RedisProof::State::kRefused) {
    const std::string why = name_login(proof->why());
    if (why != proof->why() && down_since_ms_ == 0) {
      log_warning("redis_login_refused", {{"reason", proof->why()}});
    }
    lost(why);
    handshake_error_ = error_line("-" + why);
  } else if (!worker_.process().lease.is_promoted(proof->process())) {
    lost("it is another redis-server than the one that leads");
  } else {
    return p != end;
  }
  return false;
}

void Upstream::finish_handshake(std::string_view reply) {
  const bool refused = !reply.empty() && reply.front() == '-';
  const bool needs_login = refused && reply.starts_with("-NOAUTH");
  const bool busy = reply.starts_with("-BUSY");  // a script runs: that is the answer, for now
  // A replica's users are its own affair: who is refused there reads at the primary.
  if (refused && role_ == Role::kReplica) return lost(reply.substr(1, reply.find('\r') - 1));
  const bool rules = asks_rule(*this, worker_);
  if (rules && (!refused || needs_login)) worker_.login().heard(!refused);
  // (The one that judges logins need not be logged in itself.)
  if (refused && !(role_ == Role::kAuth && identity_ == nullptr && needs_login)) {
    handshake_error_.assign(needs_login ? std::string_view(kNoAuthReply) : reply);
    if (!rules || !needs_login) worker_.metrics().upstream_connect_failures.add();
    const std::string_view text = reply.substr(1, reply.find('\r') - 1);
    // Redis has an opinion on who asks; anything else (too many clients) may pass with time.
    if (!needs_login && !reply.starts_with("-WRONGPASS") && !reply.starts_with("-DENIED") &&
        !reply.starts_with("-NOPERM") && !reply.starts_with("-ERR DB index") && !busy) {
      const std::string words(reply);
      lost(text);
      handshake_error_ = words;
      return;
    }
    if (!rules || !needs_login) {
      log_event(needs_login ? LogLevel::kDebug : LogLevel::kWarn, "upstream_refused",
                {{"reason", text}});
    }
    close_socket();
    state_ = State::kIdle;
    if (role_ == Role::kAuth) {
      // It takes no questions from this user, and that is the answer to all of them.
      asleep_ = true;
      answer_all(Canned::kHandshake);
      if (rules) worker_.login().on_answered();
      return;
    }
    retry_at_ms_ = worker_.now_ms() + (busy ? kReconnectDelayLeastMs : kReconnectDelayMostMs);
    answer_all(Canned::kHandshake);
    // (NOPERM is about SELECT: the user may stay, on a connection that was on that database
    // before.)
    const bool about_user = needs_login || reply.starts_with("-WRONGPASS");
    if (about_user && identity_ != nullptr) worker_.on_identity_refused(*identity_, needs_login);
    if (role_ == Role::kDedicated) worker_.on_dedicated_refused(*this);
    return;
  }
  state_ = State::kReady;
  worker_.connects().leave(*this, true);
  handshake_error_.clear();
  may_load_ = role_ != Role::kReplica;  // (what a replica answers then is the primary's to answer)
  one_too_many_ = false;
  heard_ms_ = worker_.now_ms();
  // What has waited for the connection has not waited for Redis.
  for (size_t i = 0; i < queue_.size(); ++i) queue_[i].start_us = worker_.now_us();
  if (down_since_ms_ != 0 && told_lost_)
    log_info("upstream_back", {{"after_ms", worker_.now_ms() - down_since_ms_}});
  down_since_ms_ = 0;
  failing_fast_ = false;
  backoff_.reset();
  worker_.metrics().upstream_connects.add();
  worker_.mark_dirty(*this);
  tell_ready(std::to_string(redis_client_id_));
  worker_.on_upstream_ready(*this);
}

void Upstream::when_ready(TellId tell) {
  if (state_ == State::kReady) return tell(std::to_string(redis_client_id_));
  told_ready_.push_back(std::move(tell));
  if (state_ == State::kIdle) connect();
}

void Upstream::tell_ready(std::string_view id) {
  std::vector<TellId> told;
  told.swap(told_ready_);
  for (const TellId& tell : told) tell(id);
}

void Upstream::schedule_connect() {
  handshake_error_.clear();
  // One connection of one client tells little of Redis; the shared ones, which always come back,
  // do.
  if (down_since_ms_ == 0) down_since_ms_ = worker_.note_redis_away(role_ != Role::kDedicated);
  const auto delay = static_cast<uint64_t>(backoff_.next(worker_.random()).ms);
  retry_at_ms_ = worker_.now_ms() + delay;
  worker_.retry_in(delay);
}

void Upstream::retry_soon() {
  retry_at_ms_ = worker_.now_ms();
  worker_.mark_dirty(*this);
}

void Upstream::retry_now() {
  if (state_ != State::kIdle || role_ >= Role::kReplica || retired_) return;
  failing_fast_ = false;
  down_since_ms_ = 0;
  connect();
}

void Upstream::on_machine_gone() {
  // (What does not stand yet has a deadline of its own.)
  if (fd_ >= 0 && state_ == State::kReady) lost("its machine does not answer any more");
}

bool Upstream::reconnect() {
  if (asleep_) {
    connect();
    return state_ != State::kIdle;
  }
  if (state_ == State::kIdle || state_ == State::kClosed) return false;
  close_socket();
  state_ = State::kIdle;
  rebuild_after_loss();
  retry_at_ms_ = 0;
  connect();
  return true;
}

// What was sent to the old primary has its answer, is sent again, or is uncertain: as after a loss.
void Upstream::retarget() {
  if (state_ == State::kClosed || role_ == Role::kReplica) return;  // (its own way: Replica)
  const bool lend = role_ == Role::kDedicated && worker_.client(owner) == nullptr;
  if (lend || (role_ < Role::kDedicated && queue_.empty() && retired_)) return begin_close();
  if (blocks()) {
    // Its Redis becomes a replica, and says itself that it blocks no longer.
    parked_ = tainted = true;
    parked_ms_ = worker_.now_ms();
    awaits_lease_ = false;
    return update_poll();
  }
  held_ = false;  // what was held goes to the new one
  send_until_ = UINT64_MAX;
  const bool looked_at = state_ == State::kReady;
  if (state_ != State::kIdle) lost("the primary has moved", true);
  if (state_ != State::kIdle) return;
  if (worker_.target().kind == TargetKind::kNone && !asks_own_redis(*this, worker_)) return;
  // What has waited for this primary came in another epoch.
  const Client* const lent_to = worker_.client(owner);
  const bool plain = lent_to != nullptr && !lent_to->pinned() && !lent_to->stream;
  if (!looked_at && (role_ < Role::kDedicated || plain)) rebuild_after_loss();
  failing_fast_ = false;
  down_since_ms_ = 0;
  backoff_.reset();
  if (!queue_.empty() || (role_ != Role::kDedicated && !retired_ && !asleep_)) connect();
}

void Upstream::hold() {
  if (held_ || role_ == Role::kReplica) return;
  held_ = true;
  held_since_ms_ = worker_.now_ms();
  send_until_ = end_of_begun();
  worker_.mark_dirty(*this);
}

// Where sending may stop: nothing that has left in part is cut there, no transaction that has
// begun, and no write from the WAIT that its reply waits for. UINT64_MAX: its end is still to
// come from the client.
uint64_t Upstream::end_of_begun() {
  const auto end = queue_.find([&](const Entry& entry, uint64_t place) {
    const bool goes_on =
        entry.topic == Topic::kQuorum || (entry.bound && entry.topic != Topic::kBegin);
    return place >= queue_.sent() && !goes_on;
  });
  const Client* client = worker_.client(owner);
  const bool open = client != nullptr && (client->session.in_multi || client->stream);
  return open && end.index == queue_.size() ? UINT64_MAX : end.place;
}

// The client waits for what only its Redis can end.
bool Upstream::blocks() {
  return role_ == Role::kDedicated && state_ == State::kReady && !queue_.empty() &&
         queue_.front().topic == Topic::kUnblocked &&
         queue_.begin() + queue_.front().size <= queue_.sent();
}

// The far node hands over: all that it was sent is answered, and the rest goes to its successor.
// What blocks, or hears messages, stays for as long as there is something to hear.
void Upstream::leave_far() {
  if (role_ == Role::kDedicated && worker_.client(owner) != nullptr) {
    if (!std::exchange(told_parked_, true)) stream_->hold();
    return;
  }
  held_ = false;
  send_until_ = UINT64_MAX;
  lost("its node hands over", true);
}

void Upstream::break_off() {
  if (!held_ || send_until_ != UINT64_MAX) return;
  send_until_ = queue_.sent();  // what has left in part is cut there: it did not run
}

void Upstream::release() {
  if (!std::exchange(held_, false)) return;
  send_until_ = UINT64_MAX;
  worker_.mark_dirty(*this);
}

bool Upstream::quiet() {
  if (state_ != State::kReady) return true;
  if (held_ && send_until_ == UINT64_MAX) return false;
  if (queue_.empty()) return true;
  if (awaited_ != Position{}) return false;
  // What is withheld waits for an answer that has not even been asked for again.
  const bool asks = queue_.front().topic == Topic::kQuorum && !withheld_.empty();
  if (asks && queue_.begin() < send_until_) return false;
  if (queue_.begin() >= std::min(queue_.sent(), send_until_)) return true;
  return queue_.front().topic == Topic::kUnblocked || queue_.front().topic == Topic::kSubscribe;
}

void Upstream::on_tick(uint64_t now_ms) {
  if (state_ == State::kClosed) return;
  if (role_ == Role::kReplica) {
    if (retired_ && forsaken()) return begin_close();
    // (Where the timer runs, it does, and knows whether the worker itself stood still.)
    if (!worker_.replica().awake()) tend_replica();
    return;
  }
  if (awaits_lease_ && worker_.leads()) {
    awaits_lease_ = false;
    update_poll();
    worker_.mark_dirty(*this);
  }
  drop_abandoned();
  if (state_ == State::kClosed) return;
  if (uncounted_since_ms_ != 0 && quorum_due_) worker_.mark_dirty(*this);
  look_at_safe();
  if (held_ && now_ms - held_since_ms_ >= kStragglersMsMax) break_off();
  // The hand-over that it waits for has been given up, or its epoch would be over by now.
  if (held_ && stream_ != nullptr && !blocks() && now_ms - held_since_ms_ > kHandOverMsMax) {
    release();
    return lost("its node did not hand over");
  }
  // A Redis that leads no longer ends what blocks there; but it may stand still for good.
  if (parked_ && now_ms - parked_ms_ > kHandOverMsMax) {
    return lost("its redis leads no longer, and is silent");
  }
  if (retired_ && forsaken()) return begin_close();
  // (As long as others get through, it is not Redis that those in the queue wait for.)
  if (turn == ConnectQueue::Turn::kWaits) {
    down_since_ms_ = std::max(down_since_ms_, worker_.connects().served_ms());
  }
  if ((state_ == State::kConnecting || state_ == State::kHandshake) &&
      now_ms >= connect_deadline_ms_) {
    if (now_ms - connect_deadline_ms_ > kLateMs && !std::exchange(looked_late_, true)) {
      connect_deadline_ms_ = now_ms + 1;  // it is this loop that is late: the answer may be there
    } else {
      worker_.metrics().upstream_connect_failures.add();
      lost("connect timed out");
    }
  }
  if (down_since_ms_ != 0 && !failing_fast_ &&
      now_ms - down_since_ms_ >= worker_.settings().hold.timeout_ms) {
    failing_fast_ = true;
    answer_all(Canned::kClusterDown);
    if (asks_rule(*this, worker_)) worker_.login().give_up();
    if (role_ == Role::kDedicated) return worker_.on_dedicated_refused(*this);
  }
  if (role_ == Role::kAuth && identity_ != nullptr && state_ == State::kReady && queue_.empty()) {
    return rest_if_unused(UINT64_MAX);  // questions are rare
  }
  if (state_ == State::kIdle && now_ms >= retry_at_ms_ &&
      (!queue_.empty() || turn == ConnectQueue::Turn::kMakes || (role_ == Role::kAuth && !asleep_) ||
       (role_ < Role::kDedicated && identity_->clients != 0))) {
    connect();
  }
}

void Upstream::rest_if_unused(uint64_t now_ms) {
  const bool unused = state_ == State::kReady && queue_.empty() && waiting.empty() && !held_ &&
                      role_ != Role::kDedicated && now_ms - heard_ms_ > kSparingIdleMsMax;
  if (!unused) return;
  if (role_ != Role::kAuth) {
    // (Its next connection may be to another process.)
    if (role_ == Role::kReplica) worker_.replica().on_lost(seat_, false);
    return begin_close();
  }
  close_socket();
  state_ = State::kIdle;
  asleep_ = true;
}

// Redis forgets a connection that is closed at the end of its loop's turn, and would give it what is
// pushed in that very turn. So it is told in front of what this worker sends from now on. (A user who
// may not unblock clients is left to the close.)
void Upstream::unblock() {
  Upstream* const writes = identity_->shared[static_cast<size_t>(Role::kWrites)];
  if (redis_client_id_ == 0 || writes == nullptr || !writes->ready()) return;
  const std::string id = std::to_string(redis_client_id_);
  writes->send(own_entry(), {},
               own_request(std::vector<std::string_view>{"CLIENT", "UNBLOCK", id}));
}

void Upstream::begin_close() {
  if (state_ == State::kClosed) return;
  if (blocks() && !parked_) unblock();  // (Elsewhere its id is somebody else's.)
  drop_tags();
  close_socket();
  state_ = State::kClosed;
  tell_ready({});
  worker_.resume_all(waiting);
  worker_.bury(*this);
}

void Upstream::close_socket() {
  worker_.connects().leave(*this, false);
  if (poll_ != nullptr) {
    uv_close(reinterpret_cast<uv_handle_t*>(std::exchange(poll_, nullptr)),
             [](uv_handle_t* handle) { delete reinterpret_cast<uv_poll_t*>(handle); });
  }
  if (fd_ >= 0) ::close(std::exchange(fd_, -1));
  if (stream_ != nullptr) std::exchange(stream_, nullptr)->close();
  want_write_ = paused_ = awaits_lease_ = parked_ = told_parked_ = false;
  may_load_ = true;
  poll_events_ = 0;
  proof_.reset();
  cursor_ = ReplyCursor();
  redis_client_id_ = 0;
  name.clear();
}

void Upstream::pause_reading(bool paused) {
  if (paused_ == paused || (poll_ == nullptr && stream_ == nullptr)) return;
  paused_ = paused;
  if (stream_ != nullptr) return stream_->pause_reading(paused);
  update_poll();
}

void Upstream::update_poll() {
  const bool reads = !paused_ && !awaits_lease_;
  const int events = (reads ? UV_READABLE : 0) | (want_write_ ? UV_WRITABLE : 0);
  if (poll_ == nullptr || events == poll_events_) return;
  poll_events_ = events;
  if (events == 0) {
    uv_poll_stop(poll_);
  } else {
    uv_poll_start(poll_, events, on_poll);
  }
}

}  // namespace azimuth
