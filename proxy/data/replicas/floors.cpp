// A "position" is an epoch (one primary's term) and a replication offset. A session's "floor" is
// the position that a replica must reach to serve the session's reads. A "tag" is the position that
// a ROLE reports for a batch of requests. A "scope" is a group of connections that share a floor. A
// "notice" tells a session that a failover has lost data it has seen. "Followed" servers are run by
// Sentinel or a managed service. A "token" is a floor that a client carries between nodes.
#include "proxy/data/replicas/floors.h"

#include <algorithm>
#include <string>
#include <utility>

#include "conf/defects.h"
#include "proxy/base/log.h"
#include "proxy/data/worker.h"

namespace azimuth {
namespace {

// Whether the client's reads need a position, as writes do. A stateless (REST) client's reads do,
// because its next read may go to any other node.
bool exports_reads(const Client& client) {
  return client.stateless && minds_floor(client.session.consistency);
}

// Returns the session that the client shares with other connections, if the client may be told of
// that session's lost writes. Otherwise returns null.
Scope* told_session(const Client& client) {
  return client.joint && !client.stateless ? client.scope.get() : nullptr;
}

void reach(SessionView& view, Position floor) {
  if (floor == Position{}) return;
  if (view.floor != Position{} && view.floor.epoch != floor.epoch) view.untagged = true;
  view.floor = std::max(view.floor, floor);
}

}  // namespace

Floors::Floors(Backend& backend) : worker_(backend.worker()), backend_(backend) {}

// --- requests and their positions --------------------------------------------------------------

void Floors::on_sent(PositionTags& tags, const Entry& entry) {
  // Reads need a position only at a remote primary, which can fail while this node and its clients
  // survive.
  const bool needs_tag =
      entry.changes_data() ||
      (backend_.target().kind != TargetKind::kNear && !defective(Defect::kFarReadUntagged)) ||
      backend_.topology().followed;
  if (!needs_tag && joint_clients_ == 0 && !any_stateless_) return;
  Client* const client = worker_.client(entry.client);
  if (client == nullptr) return;
  if (!needs_tag && !exports_reads(*client)) {
    if (client->joint) client->unplaced = true;
    return;
  }
  if (client->scope != nullptr) tags.add_scope(client->scope, true);
  join_batch(tags.open(), *client);
}

void Floors::join_batch(BatchTag& tag, Client& client) {
  if (tag.batch == 0) tag.batch = ++batches_;
  if (std::exchange(client.batch, tag.batch) == tag.batch) return;
  client.tagged = defective(Defect::kReadBeforeTag);
  tag.clients.push_back(client.self);
}

// A read needs no position if the session's next read goes to the same replica. That holds in two
// cases: a session of one connection stays with its replica, and a node that reads its own replica
// reads no other. In a followed group the read still gets a position, because a replica that is
// further behind may be promoted.
void Floors::on_sent_to_replica(PositionTags& tags, const Entry& entry) {
  const bool own = backend_.replica().next_door();
  if (own && joint_clients_ == 0 && !any_stateless_) return;
  Client* const client = worker_.client(entry.client);
  if (client == nullptr || !minds_floor(client->session.consistency)) return;
  const bool shared = client->joint || (client->scope != nullptr && !own);
  if (shared) tags.add_scope(client->scope, false);
  if (exports_reads(*client)) return join_batch(tags.open(), *client);
  if (!backend_.topology().followed && (!shared || client->joint)) return;
  std::vector<ClientRef>& readers = tags.open().clients;
  if (readers.empty() || readers.back() != client->self) readers.push_back(client->self);
}

void Floors::on_read_tag(const BatchTag& tag, Position position) {
  for (const ClientRef ref : tag.clients) {
    Client* const client = worker_.client(ref);
    if (client == nullptr || (client->stateless && client->batch != tag.batch)) continue;
    client->session.floor = std::max(client->session.floor, position);
    if (client->stateless) client->tagged = true;
  }
}

void Floors::on_tag(const BatchTag& tag, uint64_t offset) {
  const Position position{tag.epoch, offset};
  backend_.replica().freshness().add(tag.asked_ms, position);
  for (const ScopePart& part : tag.parts) part.scope->place(position, part.number, part.asked);
  for (const ClientRef ref : tag.clients) {
    Client* const client = worker_.client(ref);
    if (client == nullptr) continue;
    Position& floor = client->session.floor;
    if (floor.epoch < position.epoch) carry(*client);
    // The floor came from a token of an epoch that this node does not know yet.
    if (floor.epoch > position.epoch) continue;
    const bool covers_all = client->batch == tag.batch;
    if (floor < position || (floor.offset == kUnplaced && (covers_all || tag.again)))
      floor = position;
    if (!covers_all) continue;
    if (defective(Defect::kTagIgnored)) floor.offset = 0;
    client->tagged = true;
    client->sightings = backend_.replica().generation();
    client->seat = kNoSeat;
  }
}

void Floors::on_untagged(const BatchTag& tag) {
  for (const ClientRef ref : tag.clients) {
    if (Client* const client = worker_.client(ref)) client->unplaced = client->scope != nullptr;
  }
}

void Floors::on_untaggable(Client& client) {
  client.batch = ++batches_;  // a number that no tag has
  client.tagged = false;
  client.unplaced = client.scope != nullptr;
}

void Floors::on_tag_lost(const BatchTag& tag) {
  for (const ClientRef ref : tag.clients) {
    Client* const client = worker_.client(ref);
    // If the client is `tagged`, the offset of a later batch already covers the lost batch.
    if (client == nullptr || client->tagged) continue;
    client->session.floor = std::max(client->session.floor, Position{tag.epoch, kUnplaced});
  }
}

void Floors::tag_again(const BatchTag& tag, PositionTags& tags) {
  for (const ScopePart& part : tag.parts) tags.add_scope(part.scope, true);
  // Clients with a later batch are included too. The later batch's offset would cover `tag`, but
  // may be delayed by a blocking command.
  BatchTag& again = tags.open();
  again.again = true;
  for (const ClientRef ref : tag.clients) {
    Client* const client = worker_.client(ref);
    if (client == nullptr) continue;
    client->batch == tag.batch ? join_batch(again, *client) : again.clients.push_back(ref);
  }
}

void Floors::tag_later(Client& client) {
  if (backend_.topology().vacant() && !backend_.target().lapsed()) return;
  Upstream& shared = backend_.pool().shared(*client.identity, Role::kReads);
  PositionTags& tags = shared.positions().tags();
  // End the open batch first. Its clients have seen no replies, so that batch must not count as
  // `shown`.
  if (tags.due()) shared.ask_offset();
  BatchTag& tag = tags.open();
  tag.shown = tag.wrote = true;
  join_batch(tag, client);
  shared.ask_offset();
}

void Floors::on_tag_denied(const BatchTag& tag) {
  for (const ClientRef ref : tag.clients) {
    Client* const client = worker_.client(ref);
    if (client == nullptr || client->session.floor.offset != kUnplaced) continue;
    client->session.floor.offset = 0;
  }
}

// --- reads -------------------------------------------------------------------------------------

Scope::Sight Floors::shared_sight(const Client& client) {
  // A read that has waited for a replica keeps the floor that applied when the read arrived.
  const bool alone =
      client.scope == nullptr || client.waited || !minds_floor(client.session.consistency);
  return alone ? Scope::Sight() : client.scope->sight();
}

SessionView Floors::view_of(const Client& client, const Scope::Sight& shared) const {
  SessionView view;
  view.in_multi = client.transaction.open();
  view.watching = client.transaction.watching();
  view.consistency = client.session.consistency;
  view.floor = client.session.floor;
  view.untagged =
      !client.tagged || !shared.whole || client.sightings != backend_.replica().generation();
  if (!minds_floor(view.consistency)) return view;
  if (!defective(Defect::kFloorNotShared)) reach(view, shared.floor);
  client.waited ? reach(view, {backend_.topology().epoch, client.awaited}) : reach_node_floor(view);
  return view;
}

// A floor of an earlier epoch is ignored, because a replica of the current epoch has all data that
// survived the failover.
void Floors::reach_node_floor(SessionView& view) const {
  const NodeFloor& node = worker_.process().floor;
  const uint64_t epoch = backend_.topology().epoch;
  const Position floor = node.get();
  if (floor.epoch >= epoch && !defective(Defect::kNodeFloorIgnored)) reach(view, floor);
  const uint64_t time_ms = node.time_ms();
  // A replica that serves reads has all writes that are older than reads.lag_ms_max.
  if (time_ms == 0 || time_ms + worker_.settings().reads.lag_ms_max < worker_.now_ms()) return;
  const std::optional<uint64_t> offset = backend_.replica().freshness().needed(epoch, time_ms, 0);
  if (offset) return reach(view, {epoch, *offset});
  view.untagged = true;
}

// --- failovers ---------------------------------------------------------------------------------

void Floors::carry(Client& client) {
  const Topology& topology = backend_.topology();
  Position& floor = client.session.floor;
  if (floor.epoch == topology.epoch || floor == Position{}) [[likely]]
    return;
  floor = across_switchovers(floor, topology.starts, topology.lossless_from);
  const Position before = floor;
  if (azimuth::carry(floor, topology.starts) != FloorFate::kLost) return;
  if (recover(client, before) || defective(Defect::kLossNotTold)) return;
  // Connections that share a session get only one notice for each user. In a followed group each
  // connection is told, as the failover itself would have disconnected them all.
  if (client.joint && !topology.followed && !client.scope->loses(client.identity->user, before))
    return;
  worker_.metrics().floors_lost.add();
  const std::string offset = before.offset != kUnplaced ? std::to_string(before.offset) : "unknown";
  log_warning("floor_lost", {{"client", client.id},
                             {"epoch", before.epoch},
                             {"offset", offset},
                             {"kept", floor.offset},
                             {"now", floor.epoch}});
  client.lost_floor =
      !client.stateless && worker_.settings().reads.on_lost_write != OnLostWrite::kContinue;
}

bool Floors::owes_notice(Client& client) {
  if (!backend_.clustered()) return false;
  carry(client);
  Scope* const session = told_session(client);
  return client.lost_floor || (session != nullptr && session->owes_word(client.identity->user));
}

bool Floors::take_notice(Client& client) {
  if (!owes_notice(client)) return false;
  // A connection on another worker may have claimed the scope's notice just now.
  const bool of_scope = client.joint && client.scope->take_word(client.identity->user);
  if (!client.lost_floor && !of_scope) return false;
  client.lost_floor = client.waited = false;
  return true;
}

// The source (an existing Redis that the cluster takes over) gives no positions. The cluster's
// first epoch begins with all of the source's data, so the start of that epoch becomes the floor of
// each client that is connected then.
void Floors::on_topology() {
  const Topology& topology = backend_.topology();
  used_source_ |= topology.source;
  if (!topology.starts.empty() && std::exchange(used_source_, false)) {
    worker_.clients().for_each([&](Client& client) {
      client.session.floor = std::max(client.session.floor, topology.starts.front());
    });
  }
  // Update the floors of idle clients now, while the topology still has the entries that prove
  // their data survived. A loss is decided only at the client's next request, since the merge after
  // a network split may restore the data by then.
  if (!topology.starts.empty() &&
      (topology.starts != starts_ || topology.lossless_from != lossless_from_)) {
    worker_.clients().for_each([&](Client& client) {
      Position& floor = client.session.floor;
      floor = across_switchovers(floor, topology.starts, topology.lossless_from);
      floor = within_table(floor, starts_, topology.starts);
    });
    starts_ = topology.starts;
    lossless_from_ = topology.lossless_from;
  }
  // The floors that connections share are brought into the new epoch at once.
  worker_.process().scopes.carry(topology.starts, [&](Scope& scope) {
    worker_.metrics().floors_lost.add();
    log_warning("floor_lost", {{"scope", scope.name()}, {"now", topology.epoch}});
    if (worker_.settings().reads.on_lost_write != OnLostWrite::kContinue) scope.owe_word();
  });
  any_superseded_ = false;
  if (!topology.merged) return;
  worker_.process().scopes.recover(*topology.merged, topology.starts);
  for (const MergedTail& tail : *topology.merged) any_superseded_ |= !tail.superseded.bits.empty();
}

// --- merges ------------------------------------------------------------------------------------

bool Floors::recover(Client& client, Position lost) {
  const Topology& topology = backend_.topology();
  Position floor = lost;
  const MergedTail* const tail =
      topology.merged ? azimuth::recover(floor, *topology.merged, topology.starts) : nullptr;
  if (tail == nullptr) return false;
  client.session.floor = floor;
  const bool is_told = !client.stateless && !tail->superseded.bits.empty() &&
                       worker_.settings().reads.on_lost_write != OnLostWrite::kContinue;
  if (is_told && (!client.joint || client.scope->loses(client.identity->user, lost))) {
    client.superseded = true;
  }
  return true;
}

bool Floors::was_merged(const Client& client) {
  Scope* const session = told_session(client);
  return client.superseded ||
         (session != nullptr && session->maybe_superseded(client.identity->user));
}

bool Floors::names_superseded(std::span<const std::string_view> args) const {
  for (const MergedTail& tail : *backend_.topology().merged) {
    for (size_t i = 1; i < args.size(); ++i) {
      if (tail.superseded.may_have(args[i])) return true;
    }
  }
  return false;
}

void Floors::stop_watching(Client& client) {
  client.superseded = client.waited = false;
  if (client.joint) client.scope->forget_superseded(client.identity->user);
}

// --- sessions of several connections -----------------------------------------------------------

void Floors::enter_scope(Client& client) {
  const Session& session = client.session;
  std::shared_ptr<Scope> scope;
  // A single Redis needs no scopes, and a client that is not logged in must not use any up.
  const bool replicated = worker_.process().link || backend_.topology().followed;
  if (replicated && (session.authenticated || backend_.login().seemed_open())) {
    scope = worker_.process().scopes.of(session.scope, client.identity->user, session.name());
  }
  const bool joint = scope != nullptr && session.scope != SessionScope::kNodeReads;
  if (scope == client.scope && joint == client.joint) return;
  // The client may now read at another replica, which may lack data that the client has seen at its
  // current replica.
  if (client.seat != kNoSeat && backend_.replica().several()) client.sightings = 0;
  leave_scope(client);
  joint_clients_ += joint;
  client.joint = joint;
  client.scope = std::move(scope);
}

void Floors::leave_scope(Client& client) {
  joint_clients_ -= client.joint;
  client.joint = false;
  client.scope.reset();
}

// --- stateless clients -------------------------------------------------------------------------

void Floors::begin_request(Client& client, std::optional<Position> floor, bool continues) {
  const bool kept = continues && client.stateless;
  if (kept && !client.tagged) floor.reset();
  const Position before = kept ? client.session.floor : Position{};
  client.stateless = any_stateless_ = true;
  client.session.floor = {};
  client.tagged = false;
  const Topology& topology = backend_.topology();
  if (floor && (floor->offset == kUnplaced || before.offset == kUnplaced)) floor.reset();
  if (floor && topology.followed) floor = topology.lineage.from_token(*floor);
  const bool both = floor && *floor != Position{} && before != Position{};
  if (both && floor->epoch != before.epoch) floor.reset();
  if (floor && floor->epoch <= topology.epoch) {
    client.session.floor = std::max(*floor, before);
    client.tagged = true;
  }
  client.batch = 0;  // the tags of earlier requests do not cover this one
  client.sightings = backend_.replica().generation();
  client.seat = kNoSeat;
  client.waited = false;
}

Position Floors::end_request(const Client& client, bool more_to_run) const {
  const Topology& topology = backend_.topology();
  const Position floor = client.session.floor;
  const Position unplaced{topology.epoch, kUnplaced};
  if (!backend_.clustered() || !client.tagged || more_to_run) return unplaced;
  if (!topology.followed || floor == Position{}) return floor;
  // Each node numbers the epochs of followed servers by itself, so the token names the replication
  // id instead.
  const bool named = floor.epoch == topology.epoch && !topology.lineage.replid().empty();
  return named ? topology.lineage.to_token(floor.offset) : unplaced;
}

}  // namespace azimuth
