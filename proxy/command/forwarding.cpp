#include "proxy/command/forwarding.h"

#include "proxy/command/dispatch.h"
#include "proxy/command/handlers.h"
#include "proxy/data/recovery/loss.h"
#include "proxy/data/replicas/judge.h"

namespace azimuth {
namespace {

constexpr uint8_t kMixedCredit = 64;
// The largest PING or the like that goes to a replica, where it is kept whatever the budget says.
constexpr size_t kNearRequestBytesMax = 4 * kKiB;

bool in_order_or_wait(Client& client, const Upstream* upstream) {
  return client.owed.allows(upstream) || drained_or_wait(client);
}

// Returns the connection for SCRIPT KILL and similar commands. That connection always uses database
// 0, because while a script hangs, Redis accepts new connections but refuses SELECT.
Upstream& urgent_connection(Worker& worker, const Client& client) {
  Pool& pool = worker.backend().pool();
  const Identity& now = *client.identity;
  return pool.shared(pool.identity_like(now, now.protocol, 0), Role::kReads);
}

// Returns how many requests of one client may be in flight on `upstream`. A distant primary has a
// separate limit, because with a long round trip the limit caps the throughput.
uint32_t inflight_max(const Backend& backend, const Upstream& upstream) {
  const bool far = backend.distant() && upstream.traits().shares_primary();
  return far ? uint32_t{kUpstreamInflightMax / 2} : kClientInflightMax;
}

bool admitted_or_wait(const Backend& backend, Client& client, Upstream& upstream) {
  if (client.owed.any() && client.owed.count() >= inflight_max(backend, upstream))
    return drained_or_wait(client);
  return room_or_wait(client, upstream);
}

// Updates the routing metrics for a read that goes to the primary because the client's other
// requests go there.
void count_follower(Worker& worker, const Client& client, const Upstream& primary,
                    const CommandRow& row) {
  if (!worker.backend().clustered() || client.pinned()) return;
  if (row.place == Place::kAnywhere)
    return worker.backend().replica().count_followers(client, primary, 1);
  worker.metrics().count_read(has_flag(row, kReadonly) ? Reason::kNotReplicaSafe
                                                       : Reason::kPrimaryOnly);
}

// Returns the kind of connection to use for a client with `quorum` durability. Writes use the
// quorum connection, where replies wait for the replicas' confirmation. Reads that are pipelined
// behind a write use it too, but at most kMixedCredit in a row. Without that limit, a client that
// always has reads in flight would stay there, and keep waiting behind other clients' writes.
Role role_with_quorum(const Backend& backend, Client& client, Role role) {
  if (role != Role::kReads || backend.is_strong(client)) {
    client.mixed_credit = kMixedCredit;
    return Role::kQuorum;
  }
  const Upstream* const current = client.owed.upstream();
  if (current == nullptr || current->role() != Role::kQuorum || client.mixed_credit == 0)
    return role;
  --client.mixed_credit;
  return Role::kQuorum;
}

// Returns true if a request of `role` may use `current`, the connection that carries the client's
// outstanding requests. A connection for writes or scripts takes any request that needs no quorum.
// Other connections take only requests of their own role.
bool may_follow(const Upstream& current, Role role) {
  const bool takes_any = current.role() == Role::kWrites || current.role() == Role::kScripts;
  return !current.retired() && (current.role() == role || (takes_any && role != Role::kQuorum));
}

// Chooses the connection for a stateless `request`. Returns null if the client must wait.
[[gnu::always_inline]] inline Upstream* pick(Worker& worker, Client& client, const CommandRow* row,
                                             std::string_view request, bool more) {
  Backend& backend = worker.backend();
  const size_t size = request.size();
  Role role = row != nullptr ? backend.plain_role(*row) : Role::kWrites;
  const bool reads = role == Role::kReads;
  // A read-only script is counted among the reads, whether or not a replica may run it.
  const bool counts_as_read = reads || (role == Role::kScripts && has_flag(*row, kReadonly));
  const bool quorum = backend.wants_quorum(client);
  if (quorum) role = role_with_quorum(backend, client, role);
  if (reads && row->place != Place::kAnywhere &&
      (backend.clustered() || backend.topology().near_primary)) [[unlikely]] {
    // If an earlier request is in flight to the primary, this read goes to the primary too. Over
    // shards it waits instead, since INFO must not describe one server and then another.
    const bool follows =
        backend.clustered() && client.owed.any() && !client.owed.upstream()->traits().at_replica;
    const bool small = size <= kNearRequestBytesMax;
    Upstream* const near =
        follows || !small ? nullptr : ReplicaLoginUpstream::find(backend, client, *row, request);
    if (near != nullptr) return in_order_or_wait(client, near) ? near : nullptr;
  }
  const bool mixes = reads && more && client.mixed_credit != 0 && !quorum;
  if (counts_as_read && backend.clustered() && !mixes) {
    Upstream* const replica = backend.replica().choose(client, *row, size);
    if (client.wait != Wait::kNone) return nullptr;
    if (replica != nullptr) return replica;
  }
  const auto follow = [&](Upstream& primary) {
    if (counts_as_read) count_follower(worker, client, primary, *row);
    return &primary;
  };
  if (client.owed.any()) {
    Upstream* current = client.owed.upstream();
    if (current == client.dedicated) return follow(*current);
    if (may_follow(*current, role)) return follow(*current);
    if (current->traits().reads_only()) {
      client.mixed_credit = kMixedCredit;
    }
    park(client, Wait::kDrain);
    return nullptr;
  }
  if (row != nullptr && row->handling == Handling::kUrgent) [[unlikely]]
    return &urgent_connection(worker, client);
  if (Load::needs_own_connection(client.unread)) {
    Upstream& own = backend.pool().lend(client);
    return mixes ? follow(own) : &own;
  }
  if (mixes) {
    --client.mixed_credit;
    return follow(backend.pool().shared(*client.identity, Role::kWrites));
  }
  return &backend.pool().shared(*client.identity, role);
}

// Called for a client that has mixed reads and writes in earlier pipelines. Returns true if a write
// may follow `request` in the current pipeline. Normally any further input counts as a possible
// write. But at a pipeline's first request, if a replica could serve the reads, the received input
// is scanned to find out.
bool may_mix(Worker& worker, Client& client, const Request& request) {
  const bool looks = request.more && !client.owed.any() && worker.backend().replica().there();
  if (!looks) return request.more;
  RequestFrame frame;
  ProtocolError error;
  const char* const end = request.behind.data() + request.behind.size();
  for (const char* p = request.behind.data(); p != end; p += frame.size) {
    if (frame_request(p, end, kAuthenticatedLimits, frame, error) != FrameStatus::kComplete) break;
    const CommandRow* const row = find_command(frame.args[0]);
    if (row == nullptr) return true;
    const bool reads = worker.backend().plain_role(*row) == Role::kReads;
    if (!reads && !replica_may_answer(worker, *row, frame)) return true;
  }
  client.mixed_credit = 0;
  return false;
}

// Returns `picked`, or a bulk connection in its place if a heavy client would share the primary.
// Returns null if the client must wait.
Upstream* by_load(Backend& backend, Client& client, Upstream* picked, const CommandRow* row) {
  if (!client.load.heavy()) [[likely]]
    return picked;
  const bool urgent = row != nullptr && row->handling == Handling::kUrgent;
  if (picked == nullptr || urgent || !picked->traits().shares_primary()) return picked;
  return backend.pool().bulk_or_wait(client, *picked);
}

// Handles a session whose writes were lost in a failover and later restored. Keys that had a newer
// value by then were not restored. The session is notified once, when it uses one of those keys. A
// read always gets an error. A write may instead disconnect the client, as after any lost write,
// because job queues do not retry a write that fails with an error.
[[gnu::cold]] std::optional<Step> tell_of_later_write(Worker& worker, Client& client,
                                                      const Request& request,
                                                      const CommandRow* row) {
  Backend& backend = worker.backend();
  if (!backend.floors().names_superseded(all_args(request))) return std::nullopt;
  if (!drained_or_wait(client)) return Step::kWait;
  Floors::stop_watching(client);
  const bool reads = row != nullptr && has_flag(*row, kReadonly);
  if (reads || !backend.losses().ends_for_lost_write(client, client.last_command)) {
    answer(worker, client, kSupersededReply);
  }
  return Step::kDone;
}

bool may_begin_run(Backend& backend, Client& client, const Upstream& upstream) {
  if (!reply_wanted(client.session) || client.transaction.open() || upstream.retired() ||
      upstream.connector().failing_fast() || upstream.full()) {
    return false;
  }
  if (upstream.role() == Role::kReplicaSession || client.behind_loss) return false;
  if (backend.floors().owes_notice(client) || backend.floors().watches_keys(client)) return false;
  // Writes that need a quorum must use the quorum connection, since no other connection waits for
  // the replicas' confirmation.
  return !backend.wants_quorum(client) || upstream.traits().quorum ||
         upstream.traits().reads_only();
}

}  // namespace

[[gnu::cold]] std::optional<Step> tell_of_lost_write(Worker& worker, Client& client) {
  if (!drained_or_wait(client)) return Step::kWait;
  if (!worker.backend().floors().take_notice(client)) return std::nullopt;
  if (!worker.backend().losses().ends_for_lost_write(client, client.last_command)) {
    answer(worker, client, kLostFloorReply);
  }
  return Step::kDone;
}

std::optional<Step> tell_of_loss(Worker& worker, Client& client, const Request& request,
                                 const CommandRow* row) {
  if (!may_be_told(worker, client)) return std::nullopt;
  Floors& floors = worker.backend().floors();
  if (floors.owes_notice(client)) [[unlikely]]
    return tell_of_lost_write(worker, client);
  if (floors.watches_keys(client)) [[unlikely]]
    return tell_of_later_write(worker, client, request, row);
  return std::nullopt;
}

Step forward_dedicated(Worker& worker, Client& client, const Request& request,
                       const CommandRow& row, EntryKind kind, Topic topic) {
  Entry entry = entry_for(client, &row, kind, topic);
  // Here only the commands that control a transaction have a `topic`, for example WATCH and EXEC.
  // They depend on this connection's state, so they must never be resent on another connection.
  entry.bound = entry.bound || topic != Topic::kNone;
  worker.record_command(&row, CommandRoute::kDedicated);
  client.dedicated->forward(client, entry, request.block, request.bytes);
  return Step::kDone;
}

Step forward_single_use(Worker& worker, Client& client, const Request& request,
                        const CommandRow& row, EntryKind kind, Topic topic) {
  if (const std::optional<Step> told = tell_of_loss(worker, client, request, &row)) return *told;
  if (!own_connection(worker, client)) return Step::kWait;
  client.dedicated->distrust();
  worker.record_command(&row, CommandRoute::kDedicated);
  client.dedicated->forward(client, entry_for(client, &row, kind, topic), request.block,
                            request.bytes);
  return Step::kDone;
}

Step forward_opaque(Worker& worker, Client& client, const Request& request, const CommandRow& row) {
  if (!own_connection(worker, client) || !drained_or_wait(client)) return Step::kWait;
  worker.record_command(&row, CommandRoute::kDedicated);
  client.opaque = true;
  client.dedicated->make_opaque();
  client.dedicated->send_more(request.block, request.bytes);
  return Step::kDone;
}

Step forward_plain(Worker& worker, Client& client, const Request& request, const CommandRow* row,
                   EntryKind kind, Topic topic) {
  if (const std::optional<Step> told = tell_of_loss(worker, client, request, row)) [[unlikely]]
    return *told;
  Upstream* upstream = client.dedicated;
  // The client's earlier requests may still be outstanding on a shared connection. Wait for them
  // before using the dedicated one, so that the replies stay in order.
  if (upstream != nullptr && !in_order_or_wait(client, upstream)) return Step::kWait;
  if (upstream == nullptr || (!client.owed.any() && !client.pinned())) {
    // The client no longer needs its dedicated connection.
    if (upstream != nullptr) worker.backend().pool().take_back(client);
    const bool more = client.mixed_credit != 0 && may_mix(worker, client, request);
    weigh_request(client, request, row == nullptr || (row->flags & (kWrite | kMayReplicate)) != 0);
    upstream = pick(worker, client, row, request.bytes, more);
    upstream = by_load(worker.backend(), client, upstream, row);
    if (upstream == nullptr) return Step::kWait;
  }
  if (!admitted_or_wait(worker.backend(), client, *upstream)) return Step::kWait;
  if (client.transaction.open()) client.transaction.on_queued();
  worker.record_command(row, upstream->traits().route);
  upstream->forward(client, entry_for(client, row, kind, topic), request.block, request.bytes);
  return Step::kDone;
}

Upstream* primary_or_wait(Worker& worker, Client& client, const Request& request, Role role) {
  Backend& backend = worker.backend();
  weigh_request(client, request, role != Role::kReads);
  if (backend.wants_quorum(client)) role = role_with_quorum(backend, client, role);
  Upstream* upstream = client.owed.upstream();
  if (upstream == nullptr || !may_follow(*upstream, role)) {
    if (!drained_or_wait(client)) return nullptr;
    upstream = &backend.pool().shared(*client.identity, role);
  }
  upstream = by_load(backend, client, upstream, nullptr);
  return upstream != nullptr && admitted_or_wait(backend, client, *upstream) ? upstream : nullptr;
}

void await_reply(Client& client, Upstream& upstream, Entry entry, std::string_view bytes,
                 Continuation then, Topic topic) {
  entry.kind = EntryKind::kCollect;
  entry.topic = topic;
  client.extra().then = continuation(Worker::of(client.wire), client, std::move(then));
  upstream.forward(client, entry, {}, bytes);
}

Step ask_redis(Worker& worker, Client& client, const CommandRow* row, std::string_view bytes,
               Continuation then, Topic topic) {
  const bool own = client.pinned();
  if (own && !in_order_or_wait(client, client.dedicated)) return Step::kWait;
  Upstream* upstream = own ? client.dedicated : pick(worker, client, row, bytes, false);
  if (upstream == nullptr || !room_or_wait(client, *upstream)) return Step::kWait;
  if (upstream == client.dedicated && !in_step_or_wait(client)) return Step::kWait;
  worker.record_command(row, CommandRoute::kLocal);
  await_reply(client, *upstream, entry_for(client, row), bytes, std::move(then), topic);
  return Step::kDone;
}

Entry entry_on_behalf(Client& client, Topic topic) {
  const EntryKind kind = topic == Topic::kNone ? EntryKind::kReply : EntryKind::kCollect;
  Entry entry = entry_for(client, nullptr, kind, topic);
  entry.write = false;
  return entry;
}

bool is_slowed(const CommandRow* row) {
  return row == nullptr || has_flag(*row, kWrite) ||
         (has_flag(*row, kMayReplicate) && !has_flag(*row, kReadonly));
}

bool paced_or_wait(Worker& worker, Client& client, const CommandRow* row, uint64_t bytes) {
  const bool writes =
      client.transaction.open()
          ? row != nullptr && row->handling == Handling::kExec && client.transaction.writes()
          : is_slowed(row);
  WritePace& pace = worker.backend().pace();
  return !writes || pace.admits(client) || !pace.wait(client, bytes);
}

void answer(Worker& worker, Client& client, std::string_view text) {
  if (text.starts_with('-')) worker.audit().on_error(client, client.last_command, text);
  if (reply_wanted(client.session)) worker.clients().reply(client, text);
}

Step answer_in_turn(Worker& worker, Client& client, std::string_view text) {
  if (!drained_or_wait(client)) return Step::kWait;
  answer(worker, client, text);
  return Step::kDone;
}

bool drained_or_wait(Client& client) {
  if (!client.owed.any()) return true;
  park(client, Wait::kDrain);
  return false;
}

bool in_step_or_wait(Client& client) {
  if (client.dedicated->distrusted() && !drained_or_wait(client)) return false;
  client.dedicated->prove_in_step();
  return true;
}

bool own_connection(Worker& worker, Client& client) {
  const bool ends = client.dedicated != nullptr && client.dedicated->winds_down();
  const bool there = client.pinned() && client.owed.allows(client.dedicated) && !ends;
  if (!there && !drained_or_wait(client)) return false;
  if (client.dedicated == nullptr) worker.backend().pool().lend(client);
  client.load.forget();
  return true;
}

std::vector<std::string_view> keep(Client& client, std::string_view request) {
  return args_of(client.extra().kept.assign(request));
}

// --- the fast path for pipelines ----------------------------------------------------------------
// Plain commands that follow a forwarded command are sent on the same connection as one block (a
// run), without going through dispatch().

const char* forward_run(Worker& worker, Client& client, RequestFrame& frame, const BlockRef& block,
                        const char* p, const char* end) {
  Backend& backend = worker.backend();
  Upstream& upstream = *client.owed.latest();
  if (!may_begin_run(backend, client, upstream)) return p;
  const RoleTraits traits = upstream.traits();
  const bool at_replica = upstream.role() == Role::kReplica;
  const bool strong = traits.quorum && backend.is_strong(client);
  const bool paced = backend.pace().on();
  const bool clustered = backend.clustered();
  const char* const begin = p;
  // Requests that end beyond this point are not kept.
  const char* const kept_end =
      p + std::min(static_cast<size_t>(end - p), worker.copy_budget().room(client.self.index));
  uint32_t requests = 0;
  bool writes = false;
  uint32_t primary_only = 0;
  Entry entry;
  entry.client = client.self;
  entry.start_us = worker.now_us();
  entry.pinned = client.pinned();
  ProtocolError error;
  const uint32_t most = inflight_max(backend, upstream);
  while (p != end && client.owed.count() + requests < most) {
    const FrameStatus status = frame_request(p, end, kAuthenticatedLimits, frame, error);
    if (status != FrameStatus::kComplete || frame.rewritten) break;
    const CommandRow* const row = find_command(frame.args[0]);
    if (row == nullptr || !is_plain(*row, {frame.args.data(), frame.stored})) break;
    const bool reads = backend.plain_role(*row) == Role::kReads;
    if (!reads && traits.reads_only()) break;
    const bool anywhere = row->place == Place::kAnywhere;
    const bool fits = p + frame.size <= kept_end;
    if (at_replica && (!anywhere || !fits)) break;
    if (!anywhere && worker.audit().concerns(row->id)) break;
    if (paced && is_slowed(row)) {
      if (client.paced_bytes < frame.size) break;
      backend.pace().spend(client, frame.size);
    }
    if (!anywhere) {
      ++primary_only;
      if (reads) count_follower(worker, client, upstream, *row);
    }
    worker.sampler().on_request(client, frame, p);
    const bool write = (row->flags & (kWrite | kMayReplicate)) != 0;
    writes |= write;
    entry.size = frame.size;
    entry.command = row->id;
    entry.repeatable = repeatable(*row);
    entry.write = write;
    entry.anywhere = replica_may_answer(worker, *row, frame);
    entry.strong = strong && !write;
    upstream.add_to_run(entry, clustered, fits);
    worker.metrics().count_command(row->id, traits.route);
    ++requests;
    p += frame.size;
  }
  if (p == begin) return p;
  client.owed.add(&upstream, requests);
  client.deferral.on_sent(requests, primary_only == 0);
  worker.clients().add_to(client, Total::kCommands, requests);
  if (at_replica) {
    const bool near = backend.replica().place(upstream.seat()).near;
    worker.metrics().count_read(near ? Reason::kReadLocal : Reason::kReadRegion, requests);
  } else if (clustered && requests != primary_only && !entry.pinned) {
    backend.replica().count_followers(client, upstream, requests - primary_only);
  }
  client.last_command = entry.command;
  client.wrote = client.wrote || writes;
  upstream.end_run(block, {begin, static_cast<size_t>(p - begin)}, writes);
  return p;
}

}  // namespace azimuth
