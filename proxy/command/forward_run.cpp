// The fast path for pipelines: the plain commands behind one that was just forwarded follow it in
// one piece, without going through dispatch().
#include "proxy/command/dispatch.h"
#include "proxy/command/handlers.h"

namespace azimuth {
namespace {

bool may_begin_run(Backend& backend, Client& client, const Upstream& upstream) {
  if (!reply_wanted(client.session) || client.session.in_multi || upstream.retired() ||
      upstream.connector().failing_fast() || upstream.full()) {
    return false;
  }
  if (upstream.role() == Role::kReplicaSession || client.behind_loss) return false;
  if (backend.floors().owes_notice(client) || backend.floors().watches_keys(client)) return false;
  // On the client's own connection, each request decides whether it needs a quorum.
  return upstream.role() != Role::kDedicated || !backend.wants_quorum(client);
}

}  // namespace

const char* forward_run(Worker& worker, Client& client, RequestFrame& frame, const BlockRef& block,
                        const char* p, const char* end) {
  Backend& backend = worker.backend();
  Upstream& upstream = *client.owed.latest();
  if (!may_begin_run(backend, client, upstream)) return p;
  const RoleTraits traits = upstream.traits();
  const bool at_replica = upstream.role() == Role::kReplica;
  const bool strong = traits.quorum && backend.is_strong(client);
  const bool no_reads = traits.quorum && !strong;
  const bool paced = backend.pace().on();
  const bool clustered = backend.clustered();
  const char* const begin = p;
  uint32_t requests = 0;
  bool writes = false;
  uint32_t primary_only = 0;
  Entry entry;
  entry.client = client.self;
  entry.start_us = worker.now_us();
  entry.pinned = client.pinned();
  ProtocolError error;
  const uint32_t most = inflight_max(upstream);
  while (p != end && client.owed.count() + requests < most) {
    const FrameStatus status = frame_request(p, end, kAuthenticatedLimits, frame, error);
    if (status != FrameStatus::kComplete || frame.rewritten) break;
    const CommandRow* const row = find_command(frame.args[0]);
    if (row == nullptr || !is_plain(*row, {frame.args.data(), frame.stored})) break;
    const bool reads = backend.plain_role(*row) == Role::kReads;
    if (reads ? no_reads : traits.reads_only()) break;
    const bool anywhere = row->place == Place::kAnywhere;
    if (at_replica && (!anywhere || !upstream.can_retain(frame.size))) break;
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
    upstream.add_to_run(entry, clustered);
    worker.metrics().count_command(row->id, traits.route);
    ++requests;
    p += frame.size;
  }
  if (p == begin) return p;
  client.owed.add(&upstream, requests);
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
