#include "proxy/shards/connection_pool.h"

#include <utility>

#include "proxy/shards/shards.h"

namespace azimuth::shards {
namespace {

// Where its account keeps the lane for new calls; null for one that is lent or has been replaced.
Lane** sharing(const Lane& lane) {
  if (lane.via() == Via::kOwn) return nullptr;
  Lane*& place = lane.account().at(lane.server()).shared[static_cast<size_t>(lane.via())];
  return place == &lane ? &place : nullptr;
}

}  // namespace

const std::shared_ptr<Account>& Account::of(Identity& identity) {
  if (!identity.account) identity.account = std::make_shared<Account>(identity);
  return identity.account;
}

Account& Account::own(Worker& worker) {
  const auto& redis = *worker.settings().redis;
  const bool logs_in = !redis.password.empty();
  const std::string name = logs_in && !redis.username.empty() ? redis.username : "default";
  Identity& identity = worker.backend().pool().identity(logs_in, name, redis.password, 2, 0);
  identity.unused_since_ms = 0;
  return *of(identity);
}

Lane* Lanes::make(Account& account, Server& server, Via via) {
  if (shards_.worker().now_ms() < server.retry_at_ms) return nullptr;
  // No client waits for a connection that is unlikely to come. LostShards finds out if it does.
  if (via != Via::kQuestions && server.unreachable() && shards_.lost().past_hold(server)) {
    return nullptr;
  }
  if (const ListenerLogin* const login = account.identity->listener_login) {
    if (!login->may_connect(account.at(server).login, shards_.worker().now_ms())) return nullptr;
  }
  auto fresh = std::make_unique<Lane>(shards_, account.shared_from_this(), server, via);
  Lane* const lane = fresh.get();
  open_.emplace(lane, std::move(fresh));
  if (via == Via::kBell) shards_.bells().attach(*lane);
  return lane;
}

Lane* Lanes::lend(Account& account, Server& server, Pipeline& borrower) {
  std::vector<Lane*>& idle = account.at(server).idle;
  Lane* const lane = idle.empty() ? make(account, server, Via::kOwn) : idle.back();
  if (!idle.empty()) idle.pop_back();
  if (lane != nullptr) lane->borrower = &borrower;
  return lane;
}

Lane* Lanes::open_feed(Account& account, Server& server, LaneListener& listener) {
  Lane* const lane = make(account, server, Via::kOwn);
  if (lane != nullptr) lane->listener = &listener;
  return lane;
}

void Lanes::take_back(Lane& lane) {
  lane.borrower = nullptr;
  if (lane.single_use || lane.is_old()) return lane.close();
  std::vector<Lane*>& idle = lane.account().at(lane.server()).idle;
  const bool tls = shards_.worker().settings().redis->tls;
  idle.size() < (tls ? kTlsDedicatedIdleMax : kDedicatedIdleMax) ? idle.push_back(&lane)
                                                                 : lane.close();
}

void Lanes::on_paused(Lane& lane) {
  std::erase(paused_, &lane);
  paused_.push_back(&lane);
  stop_sharing(lane);
}

void Lanes::stop_sharing(Lane& lane) {
  if (Lane** const place = sharing(lane)) {
    *place = nullptr;
    shards_.servers().note_new_route();
  }
}

void Lanes::bury(Lane& lane) {
  if (Lane** const place = sharing(lane)) *place = nullptr;
  std::erase(lane.account().at(lane.server()).idle, &lane);
  std::erase(dirty_, &lane);
  std::erase(paused_, &lane);
  closed_.push_back(std::move(open_.extract(&lane).mapped()));
}

void Lanes::flush() {
  while (!dirty_.empty()) {
    Lane& lane = *dirty_.back();
    dirty_.pop_back();
    lane.flush();
    lane.dirty = false;
  }
  for (Lane* each : std::exchange(paused_, {})) each->check_pause();
}

// A shared lane stays as long as its identity: after a change of password no new one could be made.
bool Lanes::is_needless(Lane& lane, uint64_t now_ms) const {
  if (lane.outstanding() != 0 || lane.borrower != nullptr || lane.is_feed()) return false;
  if (lane.via() == Via::kOwn && lane.is_old()) return true;
  if (lane.via() == Via::kOwn) return now_ms - lane.heard_ms() > kDedicatedIdleMsMax;
  return sharing(lane) == nullptr || !lane.account().identity->account;
}

void Lanes::on_tick(uint64_t now_ms) {
  std::vector<Lane*> all;
  all.reserve(open_.size());
  for (const auto& each : open_) all.push_back(each.first);
  for (Lane* each : all) {
    // The other kinds carry only what can be sent again.
    const bool writes = each->via() == Via::kShared || each->via() == Via::kPublish;
    if (writes && each->is_old()) stop_sharing(*each);
    if (!each->closed()) is_needless(*each, now_ms) ? each->close() : each->on_tick(now_ms);
  }
  // The pool has just set these to the home server's figures.
  WorkerMetrics& metrics = shards_.worker().metrics();
  metrics.upstream_connections.add(static_cast<int64_t>(open_.size()));
  for (const auto& [each, owned] : open_) {
    Gauge& calls = each->ready() ? metrics.upstream_in_flight : metrics.upstream_queued;
    calls.add(static_cast<int64_t>(each->outstanding()));
    if (each->via() != Via::kOwn) continue;
    const bool used = each->borrower != nullptr || each->is_feed();
    (used ? metrics.dedicated_in_use : metrics.dedicated_idle).add(1);
  }
}

void Lanes::close() {
  while (!open_.empty()) open_.begin()->first->close();
}

}  // namespace azimuth::shards
