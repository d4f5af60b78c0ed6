// Opens, lends and closes the connections to the shards.
//
// An "account" holds the connections of one login.
#include "proxy/shards/connection_pool.h"

#include <utility>

#include "proxy/shards/shards.h"

namespace azimuth::shards {
namespace {

// Returns the account's pointer to this shared connection, or null if the connection is dedicated
// or has been replaced.
ShardConnection** sharing(const ShardConnection& connection) {
  if (connection.via() == Via::kOwn) return nullptr;
  ShardConnection*& place = connection.account().shared(connection.server(), connection.via());
  return place == &connection ? &place : nullptr;
}

// Whether the connection can be closed. A shared connection lives as long as its login (Identity),
// because a new connection could not log in after a password change.
bool is_needless(ShardConnection& connection, size_t idle_max, uint64_t now_ms) {
  if (connection.outstanding() != 0 || connection.borrower != nullptr || connection.is_feed())
    return false;
  const Via via = connection.via();
  const uint64_t idle_ms = now_ms - connection.heard_ms();
  // The kNotifying connection stays, because a blocked client may be waiting for a push on it.
  if (connection.identity()->lone && via != Via::kShared && via != Via::kNotifying &&
      idle_ms > (via == Via::kReplica ? kSparingIdleMsMax : kSurplusIdleMsMax)) {
    return true;
  }
  if (is_bulk(via) && idle_ms > kDedicatedIdleMsMax) return true;
  if (via == Via::kOwn) {
    if (connection.is_old() || connection.server().full) return true;
    const bool surplus = connection.account().at(connection.server()).idle.size() > idle_max;
    return idle_ms > (surplus ? kSurplusIdleMsMax : kDedicatedIdleMsMax);
  }
  return sharing(connection) == nullptr || !connection.identity()->account;
}

}  // namespace

const std::shared_ptr<Account>& Account::of(Identity& identity) {
  if (!identity.account) identity.account = std::make_shared<Account>(identity);
  return identity.account;
}

Account& Account::own(Worker& worker) {
  Identity& identity = worker.backend().pool().own_identity();
  identity.unused_since_ms = 0;
  return *of(identity);
}

ShardConnection* ConnectionPool::make(Account& account, Server& server, Via via) {
  if (shards_.worker().now_ms() < server.retry_at_ms) return nullptr;
  // Do not make clients wait for a server that has long been unreachable. LostShards notices when
  // the server returns.
  if (via != Via::kQuestions && server.unreachable() && shards_.lost().past_hold(server)) {
    return nullptr;
  }
  if (const ListenerLogin* const login = account.identity->listener_login) {
    if (!login->may_connect(account.at(server).login, shards_.worker().now_ms())) return nullptr;
  }
  auto fresh = std::make_unique<ShardConnection>(shards_, account.shared_from_this(), server, via);
  ShardConnection* const connection = &open_.add(std::move(fresh));
  if (via == Via::kNotifying) shards_.key_notifier().attach(*connection);
  return connection;
}

ShardConnection* ConnectionPool::bulk(Account& account, Server& server, Via via,
                                      uint64_t since_ms) {
  if (ShardConnection* const known = account.shared(server, via))
    return known->opened_ms() < since_ms ? known : nullptr;
  const uint64_t now_ms = shards_.worker().now_ms();
  if (account.identity->lone || now_ms < account.at(server).bulk_due_ms) return nullptr;
  account.at(server).bulk_due_ms = now_ms + kSurplusIdleMsMax;
  if (ShardConnection* const fresh = shared(account, server, via)) mark_dirty(*fresh);
  return nullptr;
}

ShardConnection* ConnectionPool::lend(Account& account, Server& server,
                                      ClientConnections& borrower) {
  std::vector<ShardConnection*>& idle = account.at(server).idle;
  ShardConnection* const connection = idle.empty() ? make(account, server, Via::kOwn) : idle.back();
  if (!idle.empty()) idle.pop_back();
  if (connection != nullptr) connection->borrower = &borrower;
  return connection;
}

ShardConnection* ConnectionPool::open_feed(Account& account, Server& server,
                                           ConnectionListener& listener) {
  ShardConnection* const connection = make(account, server, Via::kOwn);
  if (connection != nullptr) connection->listener = &listener;
  return connection;
}

void ConnectionPool::take_back(ShardConnection& connection) {
  connection.borrower = nullptr;
  if (connection.single_use || connection.is_old()) return connection.close();
  // The idle list is not capped here, on purpose: replies come in waves, so many connections are
  // idle for only a moment. on_tick() closes those that stay idle.
  connection.account().at(connection.server()).idle.push_back(&connection);
}

void ConnectionPool::close_idle(Account& account, const Server& server) {
  for (ShardConnection* each : std::exchange(account.at(server).idle, {})) each->close();
}

bool ConnectionPool::any_to(const Server& server) const {
  return std::any_of(open_.begin(), open_.end(),
                     [&](const auto& each) { return &each->server() == &server; });
}

void ConnectionPool::on_paused(ShardConnection& connection) {
  std::erase(paused_, &connection);
  paused_.push_back(&connection);
  stop_sharing(connection);
}

void ConnectionPool::stop_sharing(ShardConnection& connection) {
  if (ShardConnection** const place = sharing(connection)) {
    *place = nullptr;
    shards_.servers().note_new_route();
  }
}

void ConnectionPool::bury(ShardConnection& connection) {
  if (ShardConnection** const place = sharing(connection)) *place = nullptr;
  std::erase(connection.account().at(connection.server()).idle, &connection);
  std::erase(dirty_, &connection);
  std::erase(paused_, &connection);
  closed_.push_back(open_.take(connection));
}

void ConnectionPool::flush() {
  while (!dirty_.empty()) {
    ShardConnection& connection = *dirty_.back();
    dirty_.pop_back();
    connection.flush();
    connection.dirty = false;
  }
  for (ShardConnection* each : std::exchange(paused_, {})) each->check_pause();
}

void ConnectionPool::on_tick(uint64_t now_ms) {
  const size_t idle_max =
      shards_.worker().settings().redis->tls ? kTlsDedicatedIdleMax : kDedicatedIdleMax;
  for (ShardConnection* each : open_.snapshot()) {
    // Only the connections that carry writes are replaced when they get old. The other shared kinds
    // carry only calls that can be resent if the connection ends.
    const bool writes =
        each->via() == Via::kShared || each->via() == Via::kBulk || each->via() == Via::kPublish;
    if ((writes && each->is_old()) || each->is_at_former_address()) stop_sharing(*each);
    if (!each->closed())
      is_needless(*each, idle_max, now_ms) ? each->close() : each->on_tick(now_ms);
  }
  // Pool has just set these gauges to the numbers for its own connections. Add the connections to
  // the shards.
  WorkerMetrics& metrics = shards_.worker().metrics();
  metrics.upstream_connections.add(static_cast<int64_t>(open_.size()));
  for (const auto& each : open_) {
    Gauge& calls = each->ready() ? metrics.upstream_in_flight : metrics.upstream_queued;
    calls.add(static_cast<int64_t>(each->outstanding()));
    if (each->ready() && &each->server() == shards_.push_clients().home())
      each->identity()->watched = true;
    if (each->via() != Via::kOwn) continue;
    const bool used = each->borrower != nullptr || each->is_feed();
    (used ? metrics.dedicated_in_use : metrics.dedicated_idle).add(1);
  }
}

void ConnectionPool::close() {
  while (open_.size() != 0) (*open_.begin())->close();
}

// --- one client's connections -------------------------------------------------------------------

size_t bytes_of(const Fieldsets& fieldsets) {
  size_t bytes = 0;
  for (const auto& [name, request] : fieldsets)
    bytes += sizeof(Call) + name.size() + request.size();
  return bytes;
}

void ClientConnections::follow_login() {
  Identity& identity = *client_.identity;
  if (account_ == Account::of(identity)) return;
  close_own();
  account_ = identity.account;
}

ShardConnection* ClientConnections::for_call(const Call& call) {
  const bool alone = alone_ || resends_alone_;
  if (call.via == Via::kOwn || (alone && call.via == Via::kShared)) return own(*call.server);
  if (heavy_since_ms_ != 0 && (call.via == Via::kShared || call.via == Via::kReplica))
      [[unlikely]] {
    const Via via = call.via == Via::kShared ? Via::kBulk : Via::kReplicaBulk;
    if (auto* bulk = shards_.connections().bulk(*account_, *call.server, via, heavy_since_ms_))
      return bulk;
  }
  Account& account = call.via == Via::kQuestions ? Account::own(shards_.worker()) : *account_;
  return shards_.connections().shared(account, *call.server, call.via);
}

void ClientConnections::on_drained() {
  suspected_ = resends_alone_ = false;
  if (apart_ && client_.translated) [[unlikely]] {
    close_own();
    alone_ = apart_ = false;
  }
  for (; !keeps_ && !apart_ && tracker_ == nullptr && !own_.empty(); own_.pop_back()) {
    shards_.connections().take_back(*own_.back());
  }
}

// Closing a blocked connection is not enough, because Redis would still hand it an element that is
// pushed in the same iteration of Redis's event loop. So CLIENT UNBLOCK is sent on the shared
// connection, ahead of this worker's next writes.
void ClientConnections::unblock() {
  for (const ShardConnection* each : own_) {
    for (const Via via : {Via::kShared, Via::kBulk}) {
      ShardConnection* const shared = account_->shared(each->server(), via);
      if (each->ready() && shared != nullptr) shared->say(each->unblock_request());
    }
  }
}

ShardConnection* ClientConnections::own(Server& server) {
  for (ShardConnection* each : own_) {
    if (&each->server() == &server) return each;
  }
  ShardConnection* const connection = shards_.connections().lend(*account_, server, *this);
  if (connection == nullptr) {
    suspected_ = false;
    return nullptr;
  }
  own_.push_back(connection);
  for (const auto& [name, request] : fieldsets_) connection->say(request);
  if (tracker_ == nullptr || tracker_->attach(*connection)) return connection;
  connection->close();
  return nullptr;
}

void ClientConnections::close_own() {
  while (!own_.empty()) own_.back()->close();
}

void ClientConnections::on_closed(ShardConnection& connection) {
  std::erase(own_, &connection);
  ++lost_;
}

void ClientConnections::go_alone() {
  if (!std::exchange(alone_, true)) shards_.servers().note_new_route();
}

void ClientConnections::set_fieldsets(const Fieldsets& fieldsets, const Server& informed) {
  if (fieldsets == fieldsets_) return;
  fieldsets_ = fieldsets;
  fieldset_bytes_ = bytes_of(fieldsets);
  for (ShardConnection* each : std::vector(own_)) {
    if (&each->server() != &informed) each->close();
  }
}

}  // namespace azimuth::shards
