// Implements a worker's pool of connections to Redis. An "identity" is a login with a protocol
// version and a database; only clients of one identity share a connection. A "retired" connection
// takes no new requests, and closes once the outstanding ones are answered.
#include "proxy/data/connections/pool.h"

#include <algorithm>
#include <set>

#include "proxy/base/log.h"
#include "proxy/data/connections/change_upstream.h"
#include "proxy/data/replicas/judge.h"
#include "proxy/data/worker.h"
#include "session/reply_writer.h"

namespace azimuth {
namespace {

// Above this many users, an identity with a single client is "lone" and keeps no spare connections.
// With fewer users the spares cost little, and let clients go on after a password has changed.
constexpr size_t kFewUsersOfWorker = 5, kFewUsersOfNode = 16;
// The most connections that one worker opens to Redis to check clients' passwords side by side.
constexpr size_t kLoginConnectionsMax = 32;
// To check passwords, all workers together use at most an eighth of the connections that Redis's
// maxclients still allows.
constexpr size_t kLoginShareOfFree = 8;
// How long azimuth sends no TOUCH for a user after Redis has denied that user the command.
constexpr uint64_t kTouchDeniedMs = 60'000;

// A connection that carries nothing but logins and permission checks. It works without the
// primary's lease. If there is no primary, the connection leads to this node's own Redis, once that
// Redis is allowed to check logins (judge.h).
//
// Connections without an identity check the clients' AUTH. A connection with an identity checks
// that user's rights, and disconnects between checks. The handshake of the default user's
// connection shows whether clients may come in without AUTH (login_rule.h).
class LoginUpstream : public Upstream {
 public:
  LoginUpstream(Backend& backend, Identity* identity) : Upstream(backend, identity, Role::kAuth) {}

  void retarget() override { follow_primary(true, !asleep_); }
  void on_tick(uint64_t now_ms) override {
    Upstream::on_tick(now_ms);
    const bool answered = identity_ != nullptr && ready() && queue_.empty() && !hand_over_.held();
    if (!answered && !long_unused()) return;
    disconnect();
    asleep_ = true;
  }

 private:
  void dial() override {
    asleep_ = false;
    dialed_ms_ = worker_.now_ms();
    if (asks_login_rule()) backend_.login().on_asked();
    Upstream::dial();
  }

  void on_greeting(Greeting greeting, const std::string& reply) override {
    const bool accepted = greeting == Greeting::kAccepted;
    const bool needs_login = greeting == Greeting::kNeedsLogin;
    const bool shows_rule = asks_login_rule() && (accepted || needs_login);
    if (shows_rule) backend_.login().heard(accepted);
    if (identity_ != nullptr && greeting != Greeting::kUnavailable) {
      identity_->accepted = accepted;
      identity_->judged_ms = dialed_ms_;
    }
    // The connection that checks clients' logins need not be logged in itself.
    if (accepted || (needs_login && identity_ == nullptr)) return become_ready();
    const bool at_primary = backend_.target().kind != TargetKind::kNone;
    if (shows_rule) {
      // -NOAUTH is expected if Redis has a password, so it does not count as a failure.
      disconnect();
      connector_.set_refusal(std::string(kNoAuthReply));
    } else {
      fail_greeting(greeting, reply);
      if (greeting == Greeting::kUnavailable) return;
    }
    connector_.on_refused();
    asleep_ = true;
    answer_all(Canned::kHandshake);
    if (asks_login_rule()) backend_.login().on_answered();
    if (at_primary) backend_.note_redis_back();
  }

  void on_given_up() override {
    if (asks_login_rule()) backend_.login().give_up();
  }

  bool wanted() const override { return !asleep_; }
  bool asks_login_rule() const { return identity_ == &backend_.pool().default_identity(); }

  bool asleep_ = false;  // disconnected on purpose until it is needed again
  uint64_t dialed_ms_ = 0;
};

// An additional connection that checks logins while the first LoginUpstream is busy. It closes when
// it is not needed, and when Redis runs out of connections: its pending logins then go to the first
// LoginUpstream.
class ExtraLoginUpstream final : public LoginUpstream {
 public:
  explicit ExtraLoginUpstream(Backend& backend) : LoginUpstream(backend, nullptr) {
    traits_.essential = false;
  }

  void on_tick(uint64_t now_ms) override {
    const bool full = backend_.pool().redis_full();
    const bool ends =
        queue_.empty() ? full || !ready() || unused_for(kSurplusIdleMsMax) : full && !ready();
    if (!ends) return LoginUpstream::on_tick(now_ms);
    disconnect();
    requeue_outstanding(Cause::kRedisFull);
    close();
  }
};

}  // namespace

Pool::Pool(Backend& backend) : worker_(backend.worker()), backend_(backend) {
  identities_.push_back(std::make_shared<Identity>());
}

// An identity and its `account` (its connections to a Redis Cluster's shards) own each other, so
// the cycle has to be broken here.
Pool::~Pool() {
  for (const auto& each : identities_) each->account.reset();
}

// --- identities --------------------------------------------------------------------------------

Identity& Pool::identity(bool logged_in, std::string_view user, std::string_view secret,
                         uint8_t protocol, int32_t db, ListenerLogin* listener_login) {
  for (const auto& each : identities_) {
    if (each->logged_in == logged_in && each->protocol == protocol && each->db == db &&
        each->user == user && each->secret == secret && each->listener_login == listener_login) {
      return *each;
    }
  }
  Identity& fresh = *identities_.emplace_back(std::make_shared<Identity>());
  fresh.logged_in = logged_in;
  fresh.user = user;
  fresh.secret = secret;
  fresh.listener_login = listener_login;
  fresh.protocol = protocol;
  fresh.db = db;
  many_users_ = has_many_users();
  return fresh;
}

Identity& Pool::own_identity() {
  const auto& redis = worker_.settings().redis;
  if (!redis || redis->password.empty()) return default_identity();
  return identity(true, redis->username.empty() ? "default" : redis->username, redis->password, 2,
                  0);
}

Identity* Pool::known(const Identity* identity) {
  for (const auto& each : identities_) {
    if (each.get() == identity) return each.get();
  }
  return nullptr;
}

void Pool::release(Client& client) {
  // Once unused, an identity keeps this flag, which decides how soon its connections close.
  set_lone(*client.identity);
  --std::exchange(client.identity, nullptr)->clients;
}

void Pool::adopt(Client& client, Identity& identity) {
  if (client.identity != nullptr) release(client);
  client.identity = &identity;
  ++identity.clients;
  set_lone(identity);
  backend_.floors().enter_scope(client);
  // Every user keeps a connection open, so that azimuth notices when Redis disconnects that user.
  if (identity.logged_in && client.dedicated == nullptr) shared(identity, Role::kReads).connect();
}

void Pool::set_lone(Identity& identity) const {
  if (identity.clients == 0) return;
  identity.lone = identity.logged_in && identity.clients == 1 && many_users_;
}

bool Pool::has_many_users() const {
  const size_t few = std::max(
      kFewUsersOfWorker, kFewUsersOfNode / static_cast<size_t>(worker_.settings().node.workers));
  std::set<std::string_view> users;
  for (const auto& each : identities_) {
    if (each->clients != 0 && each->logged_in && users.insert(each->user).second &&
        users.size() > few)
      return true;
  }
  return false;
}

void Pool::renew_identity(Client& client) {
  adopt(client, identity_like(*client.identity, client.session.protocol, client.session.db));
}

void Pool::forget_command_names() {
  for (const auto& each : identities_) each->names.clear();
}

void note_touch_denied(Identity& reader, uint64_t now_ms) {
  if (std::exchange(reader.touch_denied_until_ms, now_ms + kTouchDeniedMs) != 0) return;
  log_warning("touch_denied", {{"user", reader.user},
                               {"effect",
                                "keys that it reads at replicas look unused to the primary, "
                                "which evicts them"},
                               {"advice", "ACL SETUSER " + reader.user + " +touch"}});
}

// --- logins that have expired ------------------------------------------------------------------

// If Redis has closed all of the user's connections (ACL DELUSER), azimuth disconnects that user's
// clients.
void Pool::on_identity_refused(Identity& identity, bool needs_login) {
  const auto serves = [&](Upstream& each) {
    return each.identity() == &identity && each.traits().leased && each.ready();
  };
  if (any_of(serves)) return;
  worker_.clients().for_each([&](Client& each) {
    if (each.identity != &identity) return;
    // Spare a waiting client, which may be in the middle of a new login. Otherwise that client is
    // disconnected when Redis next refuses the identity.
    const bool spared = each.wait == Wait::kAnswer || each.wait == Wait::kLoginRule ||
                        each.wait == Wait::kBatch || (each.translated && each.is_owed());
    if (needs_login) {
      each.session.authenticated = false;
    } else if (!spared) {
      worker_.clients().close_when_flushed(each);
    }
  });
}

// A REST client stays connected, because each of its requests brings its own token. The refused
// request gets status 401.
void Pool::on_request_refused(Client& client) {
  if (client.translated || client.close_after_flush) return;
  worker_.metrics().count_cut(CutReason::kUpstream);
  worker_.clients().close_when_flushed(client);
}

void Pool::log_in_anew() {
  // Without a primary, all connections to the former primary have already ended.
  if (backend_.target().kind == TargetKind::kNone) return;
  for_each([](Upstream& each) {
    const bool has_login = each.ready() || each.connector().state() == Connector::State::kHandshake;
    if (!has_login || each.traits().at_replica || each.identity() == nullptr) return;
    if (each.traits().shared) return each.retire();
    if (const Client* const owner = each.owner()) return owner->dedicated->taint();
    if (each.role() == Role::kDedicated) return each.close();
    // The default user's handshake is not interrupted, since its result shows that the primary can
    // check logins.
    if (each.ready() || each.identity()->logged_in) each.reconnect();
  });
  // Give each identity in use a connection to the primary. If its login is refused, even clients
  // that read only at the replica are disconnected.
  for (const auto& each : identities_) {
    if (each->clients != 0) shared(*each, Role::kReads);
  }
}

std::optional<bool> Pool::still_accepts(Identity& identity, uint64_t since_ms) {
  if (identity.judged_ms >= since_ms) return identity.accepted;
  if (known(&identity) == nullptr) return false;
  Upstream& asker = shared(identity, Role::kAuth);
  if (!asker.connector().opening() && asker.outstanding() == 0) asker.reconnect();
  return std::nullopt;
}

// --- connections -------------------------------------------------------------------------------

template <class Kind, class... Terms>
Kind& Pool::make(Terms&&... terms) {
  auto fresh = std::make_unique<Kind>(backend_, std::forward<Terms>(terms)...);
  Kind& made = *fresh;
  open_.add(std::move(fresh));
  if (backend_.holding()) made.hold();
  return made;
}

Upstream& Pool::fill(Identity& identity, Role role, uint8_t seat) {
  if (role == Role::kAuth) return make<LoginUpstream>(&identity);
  if (role == Role::kReplica)
    return *backend_.replica().connections().emplace_back(&make<ReplicaUpstream>(identity, seat));
  if (traits_of(role).at_replica) return make<ReplicaLoginUpstream>(identity, role);
  // An identity with a single client reuses an idle connection in the new role. So a connection
  // still carries one role at a time, and a second client never waits behind the first one's write
  // or script.
  for (Upstream*& other : identity.primary_slots()) {
    if (!identity.lone || other == nullptr || other->retired() || !other->serves_nobody()) continue;
    other->set_role(role);
    return *std::exchange(other, nullptr);
  }
  return make<Upstream>(&identity, role);
}

Upstream& Pool::for_questions(Identity& identity) {
  Upstream* const only = identity.lone ? identity.any_shared() : nullptr;
  return only != nullptr && !only->retired() ? *only : shared(identity, Role::kReads);
}

// Each connection checks one login per round trip. The first free connection is chosen, so that the
// later connections fall idle and expire.
Upstream& Pool::login_judge() {
  if (login_judges_.empty()) login_judges_.push_back(&make<LoginUpstream>(nullptr));
  Upstream* shortest = login_judges_.front();
  if (redis_full() || shortest->connector().failing_fast()) return *shortest;
  for (Upstream* each : login_judges_) {
    if (each->outstanding() == 0) return *each;
    if (each->outstanding() < shortest->outstanding()) shortest = each;
  }
  const Process& process = worker_.process();
  const size_t share = process.free_connections.load(std::memory_order_relaxed) /
                       kLoginShareOfFree / process.workers.size();
  if (login_judges_.size() >= std::min(share, kLoginConnectionsMax)) return *shortest;
  return *login_judges_.emplace_back(&make<ExtraLoginUpstream>());
}

bool Pool::redis_full() const { return worker_.now_ms() < full_until_ms_; }

// Whether the connection failed because Redis has no connections left. With TLS, Redis closes a new
// connection without saying why. So the limit is also assumed if an additional login connection has
// failed while the first login connection is ready.
bool Pool::is_turned_away(const Upstream& upstream) const {
  const Connector& connector = upstream.connector();
  if (upstream.traits().at_replica || !connector.down()) return false;
  const bool has_logins = upstream.identity() == nullptr && upstream.outstanding() != 0;
  return connector.turned_away() ||
         (has_logins && connector.idle() && login_judges_.front()->ready());
}

ChangeUpstream& Pool::for_changes(Identity& identity, const Member& server) {
  ChangeUpstream*& place = identity.for_changes[server.peer];
  if (!place) place = &make<ChangeUpstream>(identity, server);
  return *place;
}

DedicatedUpstream& Pool::lend(Client& client) {
  take_back(client);
  Identity& identity = *client.identity;
  // If the listener's secret has changed, log in with the new secret while the connection is idle.
  // The periodic renewal skips a connection that is inside a transaction, and a busy connection may
  // be inside one at every tick.
  if (!identity.idle.empty()) identity.idle.back()->tend_login(worker_.now_ms());
  if (identity.idle.empty()) identity.idle.push_back(&make<DedicatedUpstream>(identity));
  // Take the most recently used connection. Its buffers are warm, and the others may expire.
  DedicatedUpstream& own = *identity.idle.back();
  identity.idle.pop_back();
  own.lend_to(client);
  keep_spare(identity);
  return own;
}

void Pool::take_back(Client& client) {
  DedicatedUpstream* const own = client.dedicated;
  if (own == nullptr) return;
  auto& idle = own->identity()->idle;
  // The idle list is not capped here, on purpose: replies come in waves, so many connections are
  // idle for only a moment. expire() closes those that stay idle.
  if (own->take_back()) idle.push_back(own);
}

size_t Pool::idle_max() const {
  return worker_.process().tls.redis ? kTlsDedicatedIdleMax : kDedicatedIdleMax;
}

void Pool::keep_spare(Identity& identity) {
  if (!identity.idle.empty() || identity.lone || worker_.draining() || backend_.sparing()) return;
  identity.idle.push_back(&make<DedicatedUpstream>(identity));
  // Connecting may fail at once, which removes the connection from the pool.
  identity.idle.back()->connect();
}

void Pool::for_each(const std::function<void(Upstream&)>& visit) {
  for (Upstream* each : open_.snapshot()) {
    if (!each->closed()) visit(*each);
  }
}

bool Pool::any_of(const std::function<bool(Upstream&)>& test) const {
  return std::any_of(open_.begin(), open_.end(), [&](const auto& each) { return test(*each); });
}

void Pool::retarget() {
  for (const auto& identity : identities_) {
    for (Upstream* each : std::exchange(identity->idle, {})) each->close();
  }
  for_each([](Upstream& each) {
    if (each.winds_down()) return each.check_former_primary();
    if (!each.waits_for_lease()) each.retarget();
  });
}

// --- the turn ----------------------------------------------------------------------------------

void Pool::flush() {
  if (dirty_.empty()) return;
  flushing_.swap(dirty_);
  for (Upstream* each : flushing_) {
    each->dirty = false;
    if (!each->closed()) each->flush();
  }
  flushing_.clear();
}

void Pool::bury(Upstream& upstream) {
  std::erase(dirty_, &upstream);
  std::erase(login_judges_, &upstream);
  backend_.voters().forget(upstream);
  std::erase(backend_.replica().connections(), &upstream);
  if (Identity* const identity = upstream.identity()) {
    std::erase(identity->idle, &upstream);
    std::erase_if(identity->for_changes,
                  [&](const auto& each) { return each.second == &upstream; });
    for (Upstream*& slot : identity->slots) slot = slot == &upstream ? nullptr : slot;
    std::erase(identity->bulk, &upstream);
  }
  closed_.push_back(open_.take(upstream));
}

// --- time --------------------------------------------------------------------------------------

void Pool::on_tick(uint64_t now_ms) {
  if (any_of([this](Upstream& each) { return is_turned_away(each); }))
    full_until_ms_ = now_ms + kSurplusIdleMsMax;
  for_each([now_ms](Upstream& each) {
    each.on_tick(now_ms);
    if (each.is_bulk() && !each.closed()) each.tend_bulk();
  });
  retire_stuck();
  publish_counts();
  many_users_ = has_many_users();
  for (auto each = identities_.begin(); each != identities_.end();) {
    each = expire(**each, now_ms) ? identities_.erase(each) : each + 1;
  }
}

// A connection that makes no progress (a script, CLIENT PAUSE) is left to the clients that wait on
// it. Later clients get a fresh connection, on which Redis can answer them.
void Pool::retire_stuck() {
  size_t retired = 0;
  for (const auto& each : open_) retired += each->retired() && !each->paused();
  for (const auto& each : open_) {
    if (retired >= kRetiredConnectionsMax) return;
    if (!each->traits().shares_primary() || each->retired()) continue;
    if (!each->is_stuck(kStuckMsMax)) continue;
    each->retire();
    ++retired;
  }
}

void Pool::publish_counts() {
  int64_t awake = 0, queued = 0, in_flight = 0, lent = 0, idle = 0;
  for (const auto& each : open_) {
    awake += each->role() != Role::kAuth || each->wanted();
    (each->ready() ? in_flight : queued) += static_cast<int64_t>(each->outstanding());
    if (each->role() == Role::kDedicated) ++(each->owner() ? lent : idle);
  }
  WorkerMetrics& metrics = worker_.metrics();
  metrics.upstream_connections.set(awake);
  metrics.upstream_queued.set(queued);
  metrics.upstream_in_flight.set(in_flight);
  metrics.dedicated_in_use.set(lent);
  metrics.dedicated_idle.set(idle);
}

// A lone identity (one of many, with a single client) keeps one connection to the primary, so that
// azimuth notices when Redis disconnects the user.
void Pool::keep_one(Identity& identity) {
  const bool watched = std::exchange(identity.watched, false);
  if (!identity.lone || identity.clients == 0) return;
  bool kept = watched;
  for (Upstream* each : identity.primary_slots()) {
    if (each == nullptr || !each->ready() || each->retired()) continue;
    if (std::exchange(kept, true) && each->unused_for(kSurplusIdleMsMax)) each->close();
  }
  if (!watched && identity.any_shared() == nullptr && !backend_.sparing())
    shared(identity, Role::kReads).connect();
}

// Closes the identity's connections that have been unused for long. Returns true if the identity
// can be deleted too.
bool Pool::expire(Identity& identity, uint64_t now_ms) {
  set_lone(identity);
  keep_one(identity);
  const size_t spares = backend_.sparing() || identity.lone ? 0 : 1;
  const size_t most = identity.lone ? 0 : idle_max();
  while (identity.idle.size() > spares) {
    const uint64_t idle_ms = now_ms - identity.idle.front()->idle_since_ms();
    const uint64_t most_ms = identity.idle.size() > most ? kSurplusIdleMsMax : kDedicatedIdleMsMax;
    if (idle_ms <= most_ms && !redis_full()) break;
    identity.idle.front()->close();
  }
  if (identity.clients != 0 || &identity == &default_identity()) {
    identity.unused_since_ms = 0;
    return false;
  }
  if (identity.unused_since_ms == 0) identity.unused_since_ms = now_ms;
  const uint64_t grace_ms = identity.lone ? kSurplusIdleMsMax : kIdentityUnusedMsMax;
  const bool room = identities_.size() <= kIdentitiesUnusedMax;
  if (now_ms - identity.unused_since_ms <= (room ? grace_ms : 0)) return false;
  const auto its = [&](Upstream& each) { return each.identity() == &identity; };
  // Connections in use stay open. A client of another identity may be waiting for a SELECT on one,
  // or may have borrowed one before it logged in again.
  for_each([&](Upstream& each) {
    if (its(each) && each.outstanding() == 0 && !each.owner() && !each.retired()) each.close();
  });
  // A retired connection closes by itself, and the identity must outlive it.
  if (any_of(its)) return false;
  identity.account.reset();
  return true;
}

}  // namespace azimuth
