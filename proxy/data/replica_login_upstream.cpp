#include "proxy/data/replica_login_upstream.h"

#include "proxy/data/replies.h"
#include "proxy/data/worker.h"

namespace azimuth {
namespace {

// How long a replica may owe an answer while the primary could give it.
constexpr uint64_t kLoginSilenceMsMax = 200;
// How long the primary is asked after a connection has failed. A Redis that has restarted with
// older users is noticed meanwhile.
constexpr uint64_t kLoginPauseMs = 1000;

// PING fails where the session's reads would.
bool ping_stays_near(Backend& backend, const Client& client) {
  const Session& session = client.session;
  if (!backend.topology().cut_off()) return session.consistency != Consistency::kStrong;
  if (session.consistency == Consistency::kEventual) return true;
  return session.consistency == Consistency::kBoundedStaleness && !session.bound_in_writes &&
         backend.replica().freshness().needed(backend.topology().epoch, backend.worker().now_ms(),
                                              session.staleness_bound);
}

// INFO describes the primary. After a mere failover the next one answers it, unless the session
// reads without a primary.
bool info_stays_near(Backend& backend, const Client& client) {
  Worker& worker = backend.worker();
  return backend.topology().cut_off() &&
         (needs_no_primary(client.session.consistency) ||
          worker.now_ms() - backend.away_since_ms() >= worker.settings().hold.timeout_ms / 2);
}

bool stays_near(Backend& backend, const Client& client, const CommandRow& row) {
  switch (static_cast<CommandId>(row.id)) {
    case CommandId::kPing:
      return ping_stays_near(backend, client);
    case CommandId::kInfo:
      return info_stays_near(backend, client);
    case CommandId::kCommand:
    case CommandId::kCommandCount:
    case CommandId::kCommandDocs:
    case CommandId::kCommandInfo:
    case CommandId::kReadonly:
      return backend.topology().cut_off();
    case CommandId::kEcho:
    case CommandId::kSelect:
    case CommandId::kClientCapa:
    case CommandId::kClientGetname:
    case CommandId::kClientId:
    case CommandId::kClientSetinfo:
    case CommandId::kClientSetname:
      return true;
    default:
      return false;
  }
}

// An error that follows from the request and the release, which is the primary's.
bool is_said_everywhere(std::string_view error) {
  return error.starts_with("-ERR ") && !error.starts_with("-ERR unknown command") &&
         !error.starts_with("-ERR DB index");
}

}  // namespace

ReplicaLoginUpstream* ReplicaLoginUpstream::find(Backend& backend, Identity& identity, Role role) {
  const Replica::Place* const place = backend.judge().replica();
  if (place == nullptr) return nullptr;
  auto& upstream = static_cast<ReplicaLoginUpstream&>(backend.pool().shared(identity, role));
  const uint64_t now_ms = backend.worker().now_ms();
  const bool cut_off = backend.topology().cut_off();
  if (cut_off) upstream.connector_.retry_at(0);
  const bool owes = upstream.outstanding() != 0 || upstream.connector_.opening();
  upstream.outdated_ = cut_off || (upstream.outdated_ && owes);
  if (upstream.connector_.idle())
    return upstream.connector_.may_retry(now_ms) ? &upstream : nullptr;
  if (upstream.place_ != *place) upstream.reconnect();
  return &upstream;
}

ReplicaLoginUpstream* ReplicaLoginUpstream::find(Backend& backend, const Client& client,
                                                 const CommandRow& row) {
  return stays_near(backend, client, row) ? find(backend, *client.identity) : nullptr;
}

Upstream& ReplicaLoginUpstream::for_login(Backend& backend) {
  Upstream* const near = find(backend, backend.pool().default_identity(), Role::kReplicaAuth);
  return near != nullptr ? *near : backend.pool().login_judge();
}

Upstream& ReplicaLoginUpstream::for_session(Backend& backend, Identity& identity) {
  Upstream* const near = find(backend, identity);
  return near != nullptr ? *near : backend.pool().shared(identity, Role::kReads);
}

void ReplicaLoginUpstream::take_stranded(Backend& backend) {
  if (!backend.topology().cut_off() || backend.judge().replica() == nullptr) return;
  backend.login().ask_replica();
  backend.pool().for_each([&](Upstream& from) {
    const bool logins = from.identity() == nullptr;
    if (from.ready() || (!logins && from.role() != Role::kReads)) return;
    const auto moves = [&](const Client& client, const Entry& entry) {
      if (client.owed.count() != 1 || !entry.retained || entry.moves != 0) return false;
      if (logins) return true;
      const CommandRow* const row = entry.row();  // null for azimuth's HELLO
      return row ? stays_near(backend, client, *row) : entry.topic == Topic::kSessionChange;
    };
    from.give_away(Cause::kLoginStranded, moves);
  });
}

// --- the connection ----------------------------------------------------------------------------

void ReplicaLoginUpstream::dial() {
  const Replica::Place* const place = backend_.judge().replica();
  if (place == nullptr) return lost("no replica may judge users", true);
  place_ = *place;
  changes_ = LoginRule::changes();
  heard_ms_ = worker_.now_ms();
  if (place_.near) return dial_near();
  dial_far(place_.address, place_.node, StreamKind::kReads, place_.epoch);
}

void ReplicaLoginUpstream::on_greeting(Greeting greeting, const std::string& reply) {
  const bool accepted = greeting == Greeting::kAccepted;
  if (judges_logins() && (accepted || greeting == Greeting::kNeedsLogin)) {
    become_ready();
    if (accepted && outdated_) backend_.pool().log_in_anew();
    return backend_.login().heard_replica(accepted, changes_);
  }
  if (accepted) return become_ready();
  if (judges_logins() || greeting == Greeting::kUnavailable || !backend_.topology().cut_off())
    return lost(reply, false);
  fail_greeting(greeting, reply);
  connector_.on_refused();
  answer_all(Canned::kHandshake);
}

void ReplicaLoginUpstream::pass_on(const Reply& reply) {
  if (judges_logins() && outdated_ && !reply.text.starts_with('-')) backend_.pool().log_in_anew();
  Upstream::pass_on(reply);
}

void ReplicaLoginUpstream::on_tick(uint64_t now_ms) {
  if ((retired() && forsaken()) || long_unused()) return close();
  const bool patient = backend_.topology().cut_off() || intake_.partly_delivered();
  const uint64_t silent_ms = patient ? kLinkSilentMsMax : kLoginSilenceMsMax;
  const bool owes = connector_.opening() || (!paused() && front_age_us() > silent_ms * 1000);
  if (owes && now_ms - heard_ms_ > silent_ms) lost("it is silent", false);
}

// --- falling back on the primary ---------------------------------------------------------------

void ReplicaLoginUpstream::judge_error(const std::string& error) {
  const Entry front = queue_.front();
  Client* const client = worker_.client(front.client);
  if (client == nullptr) return;
  if (judges_logins() || !is_said_everywhere(error)) return fall_back(*client);
  queue_.front().client = ClientRef();
  on_whole_reply(worker_, front, error);
}

void ReplicaLoginUpstream::lost(std::string_view, bool) {
  if (closed()) return;
  disconnect();
  connector_.retry_at(worker_.now_ms() + kLoginPauseMs);
  fall_back_after_loss();
  if (judges_logins()) backend_.login().on_replica_lost();
}

}  // namespace azimuth
