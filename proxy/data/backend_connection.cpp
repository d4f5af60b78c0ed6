#include "proxy/data/backend_connection.h"

#include <utility>

#include "proxy/base/log.h"
#include "proxy/data/worker.h"
#include "session/reply_writer.h"
#include "session/words.h"

namespace azimuth {
namespace {

bool shows_primary(Backend& backend, const RedisProof& proof) {
  const Topology& topology = backend.topology();
  return topology.followed ? proof.process() == process_of(topology.lineage.replid())
                           : backend.worker().process().lease.is_promoted(proof.process());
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

BackendConnection::BackendConnection(Backend& backend, Identity* identity, Role role)
    : ServerConnection(backend.worker()),
      backend_(backend),
      identity_(identity),
      role_(role),
      traits_(traits_of(role)),
      followed_(backend.topology().followed),
      protocol_(identity != nullptr ? identity->protocol : 2),
      needs_lease_(traits_.leased) {}

// At the far end of a stream, that node's relay checks its own lease.
bool BackendConnection::may_use_redis() {
  if (io_.stream() != nullptr || !needs_lease_ || backend_.leads()) return true;
  io_.await_lease(true);
  return false;
}

// --- dialing ------------------------------------------------------------------------------------

// Without a primary, connections that need no lease go to this node's own Redis, if that may judge.
bool BackendConnection::has_destination() const {
  return backend_.target().kind != TargetKind::kNone ||
         (!traits_.leased && backend_.judge().own_redis());
}

bool BackendConnection::asks_own_redis() const {
  return io_.stream() == nullptr && role_ != Role::kReplica &&
         (traits_.at_replica || backend_.target().kind == TargetKind::kNone);
}

void BackendConnection::dial_primary() {
  const Target& target = backend_.target();
  if (target.kind != TargetKind::kFar) return dial_near();
  dial_far(target.address, target.node, StreamKind::kCommands, target.epoch);
}

void BackendConnection::dial_near() {
  dial_server(backend_.redis_address(), backend_.redis_endpoint());
}

void BackendConnection::dial_far(const SocketAddress& address, const std::string& node,
                                 StreamKind kind, uint64_t epoch) {
  start_deadline();
  const bool serves_many = role_ != Role::kDedicated;
  io_.open(worker_.peers().links()->open(address, node, kind, epoch, *this, serves_many));
}

void BackendConnection::on_stream_open() {
  if (connector_.state() == Connector::State::kConnecting) start_handshake();
}

void BackendConnection::on_stream_writable() {
  connector_.state() == Connector::State::kConnecting ? start_handshake() : on_writable();
}

void BackendConnection::on_stream_note(std::string_view payload) {
  limit_noted_ = payload == kTooManyNote;
  if (!payload.starts_with(kRedisSaysNote)) return;
  connector_.set_refusal(error_line("-" + blame_own_login(payload.substr(kRedisSaysNote.size()))));
}

// --- the handshake ------------------------------------------------------------------------------

std::optional<Handshake> BackendConnection::make_handshake() {
  Handshake::Terms terms = identity_ != nullptr ? identity_->terms() : Handshake::Terms();
  terms.protocol = protocol_;
  if (role_ == Role::kAuth) terms.db = 0;
  if (!find_secret(terms)) return std::nullopt;
  // A far node asks for the proof itself, and a replica proves itself in front of each batch.
  const bool near_primary =
      io_.stream() == nullptr && !traits_.at_replica && backend_.target().kind == TargetKind::kNear;
  std::optional<RedisProof> proof;
  const Lease& lease = worker_.process().lease;
  if (near_primary ? backend_.topology().provable || !lease.any_process()
                   : asks_own_redis() && lease.users_process != Lease::kAnyProcess) {
    proof.emplace(worker_.settings().redis->username, worker_.settings().redis->password,
                  followed_ ? RedisProof::Subject::kReplid : RedisProof::Subject::kRunId);
  }
  return Handshake(terms, std::move(proof));
}

void BackendConnection::greet(Handshake handshake, uint64_t first_place) {
  const size_t size = handshake.request().size();
  Stream* const stream = io_.stream();
  if (stream != nullptr && stream->room() < size) return stream->await_room();
  io_.begin_requests(size + handshake.after_proof().size(), first_place);
  shake_hands(std::move(handshake));
}

// Only the redis-server that was promoted, or was given the users, will do: not another one that
// listens in its place.
void BackendConnection::check_proof(const RedisProof& proof) {
  if (proof.state() == RedisProof::State::kRefused) {
    if (is_login_error(proof.why()) && !connector_.down()) {
      log_warning("redis_login_refused", {{"reason", proof.why()}});
    }
    const std::string why = blame_own_login(proof.why());
    lost(why, false);
    connector_.set_refusal(error_line("-" + why));
  } else if (asks_own_redis() && proof.process() != worker_.process().lease.users_process) {
    lost("it has restarted, and lacks the cluster's users", true);
  } else if (!asks_own_redis() && !shows_primary(backend_, proof)) {
    lost("it is another redis-server than the one that leads", false);
  } else if (const std::string& rest = connector_.handshake().after_proof(); !rest.empty()) {
    send_handshake(rest);
  }
}

ListenerLogin* BackendConnection::listener_login() const {
  return identity_ != nullptr ? identity_->listener_login : nullptr;
}

// The requests are held as in an outage, but of this connection alone: Redis is there.
void BackendConnection::await_secret(const std::string& why) {
  if (traits_.at_replica) return lost(why, true);
  worker_.metrics().upstream_connect_failures.add();
  disconnect();
  if (!connector_.down()) connector_.count_outage_from(worker_.now_ms());
  connector_.set_refusal("-ERR the listener's login has failed: " + why + "\r\n");
  connector_.retry_at(worker_.now_ms() + ListenerLogin::kPauseMs);
}

// Ends the attempt, and keeps Redis's reason for the clients. kUnavailable is tried again.
void BackendConnection::fail_greeting(Greeting greeting, const std::string& reply) {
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

void BackendConnection::note_ready() {
  if (connector_.down() && loss_logged_) {
    log_info("upstream_back", {{"after_ms", worker_.now_ms() - connector_.down_since_ms()}});
  }
  connector_.on_ready();
  worker_.metrics().upstream_connects.add();
}

// --- a loss -------------------------------------------------------------------------------------

void BackendConnection::on_machine_gone() {
  // A connection that is not ready yet has its own deadline.
  if (io_.wire() != nullptr && ready()) lost("its machine does not answer any more", false);
  // It may have noticed the silence by itself, and its requests have waited since that began.
  if (!traits_.at_replica) connector_.backdate_outage(backend_.away_since_ms());
}

void BackendConnection::lose_stream(StreamEnd end) {
  const bool refused = end == StreamEnd::kRefused;
  connector_.set_over_limit(limit_noted_ && refused);
  io_.on_stream_end();
  std::string_view why = "closed by redis";
  if (end == StreamEnd::kLost) {
    why = "the link to the primary's node is lost";
  } else if (connector_.over_limit()) {
    why = "the primary's node has no connection left for this one's (limits.peer_connections_max)";
  } else if (refused) {
    why = "the node leads no longer, or its redis is away";
  }
  // A refusal of a new stream usually means an election, which is logged where it is held.
  const bool turned_away = refused && !ready();
  // Redis's NOAUTH to an earlier attempt is not why this one has failed.
  const bool has_reason = turned_away && connector_.refusal() != kNoAuthReply;
  std::string refusal = has_reason ? connector_.refusal() : std::string();
  lost(why, turned_away);
  connector_.set_refusal(std::move(refusal));
}

void BackendConnection::log_loss(std::string_view why, bool planned, size_t outstanding) {
  if (!ready() && connector_.down()) return;
  // Silent connections die together, and the log has named the cause for all of them.
  const bool known = outstanding == 0 && io_.wire() != nullptr && io_.wire()->given_up();
  loss_logged_ = !planned && !known;
  if (planned) {
    backend_.log_planned_loss(why);
  } else if (!known) {
    log_warning("upstream_lost", {{"reason", why}, {"outstanding", outstanding}});
  }
}

void BackendConnection::disconnect() {
  end_turn();
  io_.close();
  limit_noted_ = false;
  connector_.on_disconnected();
}

void BackendConnection::schedule_connect() {
  connector_.set_refusal({});
  if (!connector_.down()) {
    // The loss of one client's connection is no evidence that Redis is away.
    if (role_ != Role::kDedicated) backend_.note_redis_away();
    connector_.count_outage_from(backend_.away_since_ms());
  }
  backend_.retry_in(connector_.back_off(worker_.now_ms(), worker_.random()));
}

}  // namespace azimuth
