// The worker's connections to Redis: who has which, and what their coming and going means.
#include <algorithm>

#include "proxy/base/log.h"
#include "proxy/command/dispatch.h"
#include "proxy/data/worker.h"

namespace azimuth {

Identity& Worker::identity(bool logged_in, std::string_view user, std::string_view secret,
                           uint8_t protocol, int32_t db) {
  for (auto& each : identities_) {
    if (each->logged_in == logged_in && each->protocol == protocol && each->db == db &&
        each->user == user && each->secret == secret) {
      return *each;
    }
  }
  auto fresh = std::make_unique<Identity>();
  fresh->logged_in = logged_in;
  fresh->user = user;
  fresh->secret = secret;
  fresh->protocol = protocol;
  fresh->db = db;
  identities_.push_back(std::move(fresh));
  return *identities_.back();
}

void Worker::adopt_identity(Client& client, Identity& identity) {
  if (client.identity != nullptr) --client.identity->clients;
  client.identity = &identity;
  ++identity.clients;
  enter_scope(client);
  // Connected before it is needed, and so that we hear when Redis throws the user out.
  // (One with a connection of its own hears it there.)
  if (identity.logged_in && client.dedicated == nullptr) shared(identity, Role::kReads).connect();
}

void Worker::renew_identity(Client& client) {
  const Identity& now = *client.identity;
  adopt_identity(client, identity(now.logged_in, now.user, now.secret, client.session.protocol,
                                  client.session.db));
}

void Worker::close_identity(Identity& identity) {
  for (Upstream* upstream : identity.shared) {
    if (upstream != nullptr) upstream->begin_close();
  }
  close_idle(identity);
}

void Worker::close_idle(Identity& identity) {
  const std::vector<Upstream*> idle = std::move(identity.idle);
  identity.idle.clear();
  for (Upstream* upstream : idle) upstream->begin_close();
}

Upstream& Worker::shared(Identity& identity, Role role, uint8_t seat) {
  Upstream*& place = identity.shared[static_cast<size_t>(role) + seat];
  if (place == nullptr || place->retired() || place->closed()) {
    auto fresh = std::make_unique<Upstream>(*this, &identity, role, seat);
    place = fresh.get();
    upstreams_.emplace(place, std::move(fresh));
    if (role == Role::kReplica) replica_.connections().push_back(place);
    if (holding_) place->hold();
  }
  return *place;
}

void Worker::keep_spare(Identity& identity) {
  if (!identity.idle.empty() || draining_ || sparing()) return;
  Upstream& spare = make_dedicated(identity);
  spare.idle_since_ms = now_ms();
  identity.idle.push_back(&spare);
  spare.connect();  // may fail at once, and take itself out of the pool
}

Upstream& Worker::make_dedicated(Identity& identity) {
  auto fresh = std::make_unique<Upstream>(*this, &identity, Role::kDedicated);
  Upstream& made = *fresh;
  upstreams_.emplace(&made, std::move(fresh));
  if (holding_) made.hold();
  return made;
}

Upstream& Worker::attach_dedicated(Client& client) {
  detach_dedicated(client);
  Identity& identity = *client.identity;
  // The youngest: its buffers are warm, and the old ones may go.
  Upstream* own = nullptr;
  if (identity.idle.empty()) {
    own = &make_dedicated(identity);
  } else {
    own = identity.idle.back();
    identity.idle.pop_back();
  }
  own->owner = client.self;
  client.dedicated = own;
  keep_spare(identity);
  return *own;
}

void Worker::detach_dedicated(Client& client) {
  Upstream* own = std::exchange(client.dedicated, nullptr);
  if (client.upstream == own) client.upstream = nullptr;
  if (own != nullptr) give_back(*own);
}

void Worker::give_back(Upstream& upstream) {
  upstream.owner = ClientRef();
  upstream.pause_reading(false);
  auto& pool = upstream.identity()->idle;
  if (upstream.tainted || !upstream.ready() || upstream.owes_clients() ||
      pool.size() >= kDedicatedIdleMax) {
    // (The position of what its client has done is still to come.)
    const bool asks = upstream.ready() && upstream.outstanding() != 0 && !upstream.owes_clients();
    return asks ? upstream.retire() : upstream.begin_close();
  }
  upstream.idle_since_ms = now_ms();
  pool.push_back(&upstream);
}

// This worker's share of what all of them may have. (How other nodes' links are spread over
// workers, the kernel decides.)
size_t Worker::relays_max() const {
  const size_t workers = settings_->node.workers;
  return (settings_->limits.peer_connections_max + workers - 1) / workers;
}

// The primary is another one now, or nobody: every connection follows.
void Worker::retarget(const Target& target) {
  const Target before = std::exchange(target_, target);
  if (relays_) {
    const bool near = target_.kind == TargetKind::kNear;
    if (near) relays_->set_tunnel_epoch(target_.epoch);
    // Whoever still sends to the epoch that is over has to look for its successor.
    const uint64_t over = near ? target_.epoch - 1 : std::max(before.epoch, target_.epoch);
    relays_->refuse(StreamKind::kCommands, over);
    relays_->refuse(StreamKind::kTunnel, over);
  }
  if (target_.same_place(before)) return;
  login_.doubt();
  // As much time as when a Redis goes away, from this moment on.
  away_since_ms_ = 0;
  told_losses_.clear();
  for (const auto& identity : identities_) close_idle(*identity);
  for (Upstream* each : all_upstreams()) each->retarget();
}

void Worker::set_holding(bool holding) {
  if (holding == holding_) return;
  holding_ = holding;
  told_quiet_ = false;
  holding_since_ms_ = now_ms();
  if (holding) retry_in(kStragglersMsMax);
  if (relays_) relays_->hold(holding);
  for (Upstream* each : all_upstreams()) holding ? each->hold() : each->release();
}

void Worker::check_quiet() {
  if (told_quiet_) return;
  // What takes longer (a transaction that its client does not end) is broken off.
  if (now_ms() - holding_since_ms_ < kStragglersMsMax) {
    if (relays_ && relays_->open_commands() != 0) return;
    for (const auto& [upstream, owned] : upstreams_) {
      if (!upstream->quiet()) return;
    }
  }
  told_quiet_ = true;
  for (const auto& [upstream, owned] : upstreams_) upstream->break_off();
  if (relays_) relays_->break_off();
  process_.worker_quiet(index_, hand_over_);
}

std::vector<Upstream*> Worker::all_upstreams() const {
  std::vector<Upstream*> all;
  all.reserve(upstreams_.size());
  for (const auto& [pointer, owned] : upstreams_) all.push_back(pointer);
  return all;
}

Identity* Worker::known(const Identity* identity) {
  for (const auto& each : identities_) {
    if (each.get() == identity) return each.get();
  }
  return nullptr;
}

void Worker::bury(Upstream& upstream) {
  std::erase(dirty_upstreams_, &upstream);
  std::erase(awaiting_safe_, &upstream);
  std::erase(replica_.connections(), &upstream);
  if (Identity* identity = upstream.identity()) {
    std::erase(identity->idle, &upstream);
    std::replace(identity->shared.begin(), identity->shared.end(), &upstream,
                 static_cast<Upstream*>(nullptr));
  }
  const auto found = upstreams_.find(&upstream);
  if (found == upstreams_.end()) return;
  graveyard_.push_back(std::move(found->second));
  upstreams_.erase(found);
}

void Worker::on_upstream_ready(Upstream& upstream) {
  if (upstream.role() == Role::kReplica) return;
  const bool judges = upstream.role() == Role::kAuth;
  if (judges && upstream.identity() == default_identity_) login_.on_answered();
  if (target_.kind == TargetKind::kNone) return;  // it is no primary's
  // Redis is back: whoever still waits to try again does so now.
  if (const uint64_t since_ms = std::exchange(away_since_ms_, 0); since_ms != 0) {
    losses_.drop_gone(now_ms() - since_ms);
    login_.on_back();
    for (const auto& identity : identities_) identity->names.clear();  // who was asked was not there
    for (Upstream* each : all_upstreams()) {
      each->retry_now();
      // (New clients wait for what is answered there.)
      if (each->role() == Role::kAuth && !each->asleep()) each->connect();
    }
  }
  if (judges) return;
  if (upstream.role() == Role::kReads && upstream.identity()->idle.empty() &&
      upstream.identity()->clients != 0) {
    keep_spare(*upstream.identity());
  }
}

void Worker::on_machine_gone(uint64_t silent_ms) {
  // What waits has waited since then, whenever a connection was first found missing.
  const uint64_t since_ms = now_ms() - std::min(silent_ms, now_ms() - 1);
  const bool near = target_.kind == TargetKind::kNear;
  if (near && (away_since_ms_ == 0 || since_ms < away_since_ms_)) away_since_ms_ = since_ms;
  for (Upstream* each : all_upstreams()) each->on_machine_gone();
  if (relays_) relays_->on_machine_gone();
}

void Worker::tell_planned_loss(std::string_view why) {
  if (std::find(told_losses_.begin(), told_losses_.end(), why) != told_losses_.end()) return;
  told_losses_.emplace_back(why);
  log_info("upstream_lost", {{"reason", why}});
}

void Worker::on_upstream_lost(Upstream& upstream) {
  // (One of a user's may be lost with the user.)
  if (upstream.identity() == nullptr || upstream.identity()->logged_in) return;
  login_.doubt();
  for (const auto& identity : identities_) identity->names.clear();
}

// Redis does not take this user any more. If it has closed the user's connections (DELUSER), so do
// we; if they are open (another password by now), those who are in stay in, as in Redis. The
// default user has to log in. (A replica has users of its own, and may not know yet.)
void Worker::on_identity_refused(Identity& identity, bool needs_login) {
  for (const auto& [upstream, owned] : upstreams_) {
    const bool serves = upstream->identity() == &identity && upstream->role() != Role::kAuth &&
                        upstream->role() != Role::kReplica;
    if (serves && upstream->ready()) return;
  }
  for_each_client([&](Client& each) {
    if (each.identity != &identity) return;
    if (needs_login) {
      each.session.authenticated = false;
    } else {
      each.close_after_flush = true;
      finish_soon(each);
    }
  });
}

void Worker::on_dedicated_lost(Upstream& upstream) {
  Client* owner = client(upstream.owner);
  if (owner == nullptr) return upstream.begin_close();
  if (owner->opaque) {
    upstream.begin_close();
    owner->dedicated = nullptr;
    return cut(*owner, CutReason::kUpstream);
  }
  upstream.act_for(*owner->identity);
  if (carry_over(*owner, upstream)) return;
  // What it held in Redis is gone, and the client must know: as with a Redis that restarts.
  if (owner->holds_state() || owner->stream) return end_with(upstream);
  const ClientRef ref = upstream.owner;
  upstream.rebuild_after_loss();
  if (upstream.closed()) return;
  if (upstream.outstanding() != 0) return upstream.schedule_connect();
  if (Client* left = client(ref); left != nullptr && left->dedicated == &upstream) {
    left->dedicated = nullptr;
    if (left->upstream == &upstream) left->upstream = nullptr;
  }
  upstream.owner = ClientRef();
  upstream.begin_close();
}

// A client's own connection is gone, and the client has to go, too: when it has been told what has
// become of each request.
void Worker::end_with(Upstream& upstream) {
  if (Client* const owner = client(upstream.owner)) owner->close_after_flush = true;
  upstream.fail_outstanding();
  Client* const owner = client(upstream.owner);
  if (owner == nullptr) return;
  upstream.owner = ClientRef();
  owner->dedicated = nullptr;
  owner->stream.reset();
  owner->ending = 0;
  // (REDIRECT may have given it this connection while replies are owed to it by another one.)
  if (owner->upstream == &upstream) {
    owner->upstream = nullptr;
    owner->inflight = 0;
  }
  mark_dirty(*owner);
  metrics_.count_cut(CutReason::kUpstream);
  upstream.begin_close();
}

// It never came to be: whatever its client wanted it for has been answered with an error. What
// comes behind a MULTI or a WATCH must not run without it.
void Worker::on_dedicated_refused(Upstream& upstream) {
  if (upstream.closed()) return;
  Client* owner = client(upstream.owner);
  upstream.owner = ClientRef();
  if (owner != nullptr) {
    owner->dedicated = nullptr;
    if (owner->upstream == &upstream) owner->upstream = nullptr;
    Session& session = owner->session;
    if (session.subscribed && owner->extra().subscription_bytes != 0) {
      // It believes that it hears what is published.
      upstream.begin_close();
      return cut(*owner, CutReason::kUpstream);
    }
    owner->ending = 0;
    if (owner->holds_state() || owner->stream) {
      owner->stream.reset();
      owner->close_after_flush = true;
      finish_soon(*owner);
    } else if (owner->wait == Wait::kDrain) {
      resume(*owner);
    }
  }
  upstream.begin_close();
}

}  // namespace azimuth
