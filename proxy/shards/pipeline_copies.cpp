// Calls that concern replicas: reads at replicas, and replies that wait until replicas have the
// data.
#include "proxy/shards/pipeline.h"
#include "proxy/shards/shards.h"

namespace azimuth::shards {
namespace {

constexpr std::string_view kWriteUncopied =
    "-UNCERTAIN azimuth: the command ran, but the replicas of its shard were not seen to have "
    "it\r\n";
constexpr std::string_view kReadUncopied =
    "-CLUSTERDOWN azimuth: the shard's replicas were not seen to have what was read, and it may be "
    "lost: read again\r\n";

constexpr std::string_view kWriteUnproved =
    "-UNCERTAIN azimuth: the command ran, but to count its copies azimuth's own login needs "
    "+info\r\n";
constexpr std::string_view kReadUnproved =
    "-NOPERM azimuth: to count the copies of a strong read its own login needs +info\r\n";

bool is_exec(const Call& call) { return call.row->handling == Handling::kExec; }

bool changes_data(const Call& call) {
  return call.writes && (has_flag(*call.row, kWrite) || is_script(*call.row) || is_exec(call));
}

bool shows_data(const Call& call) {
  return call.via != Via::kNotifying && (has_flag(*call.row, kReadonly) || is_exec(call));
}

}  // namespace

// --- reads at replicas -------------------------------------------------------------------------

bool Pipeline::reads_at_replica(uint16_t slot) const {
  if (at_replicas_ == 0) return false;
  return slot == Call::kNoSlot || shards_.read_router().underway(client_, slot).at_replica != 0;
}

void Pipeline::enter_underway(const Call& call) {
  Underway& underway = shards_.read_router().underway(client_, call.slot);
  if (call.via == Via::kReplica) {
    ++underway.at_replica;
    ++at_replicas_;
  } else {
    ++underway.at_primary;
  }
}

// A call counts as at the replica until its reply arrives, and as at the primary until the client
// has the reply.
void Pipeline::leave_underway(const Call& call) {
  Underway& underway = shards_.read_router().underway(client_, call.slot);
  if (call.via != Via::kReplica) {
    --underway.at_primary;
  } else if (call.state == Call::State::kSent) {
    --at_replicas_;
    if (--underway.at_replica == 0) underway.spoiled = false;
  }
}

// Decided at the reply's first byte, since a large one may pass to the client in pieces.
bool Pipeline::drops_piece(Call& call) {
  if (call.reply.empty() && !is_torn(call)) {
    call.unwanted = call.unwanted || shards_.read_router().underway(client_, call.slot).spoiled;
  }
  return call.unwanted;
}

void Pipeline::on_replica_reply(Call& call) {
  if (!gone_ && !is_torn(call) && !shows_a_key(call.reply)) {
    return ask_primary(call, call.unwanted ? Reason::kWriteInFlight : Reason::kNotReplicaSafe);
  }
  leave_underway(call);
  --sent_;
  call.state = Call::State::kAnswered;
  shards_.worker().metrics().count_read(Reason::kReadRegion);
  Monitors& monitors = shards_.worker().monitors();
  if (monitors.recording() && !gone_) monitors.record(client_.self, call.request);
}

// The slot's later reads follow, or their replies could be older than this one's.
void Pipeline::ask_primary(Call& call, Reason why) {
  shards_.worker().metrics().count_read(why);
  shards_.read_router().underway(client_, call.slot).spoiled = true;
  leave_underway(call);
  --sent_;
  set_reply(call, {});
  call.via = Via::kShared;
  call.second_choice = true;
  enter_underway(call);
  launch(call);
}

// --- replies of primaries ----------------------------------------------------------------------

bool Pipeline::needs_copies(const Call& call) const {
  const bool strong = client_.session.consistency == Consistency::kStrong;
  if (!strong && client_.session.durability != Durability::kQuorum) return false;
  return changes_data(call) || (strong && shows_data(call));
}

void Pipeline::raise_floor(const Call& call) {
  if (call.via == Via::kReplica || call.via == Via::kNotifying || !shards_.read_router().on())
    return;
  if (call.slot == Call::kNoSlot && !changes_data(call) && !shows_data(call)) return;
  const bool by_read = call.replica_may_answer && shows_a_key(call.reply);
  shards_.read_router().raise_floor(call.keyless ? Call::kNoSlot : call.slot,
                                    {shards_.heard_ns(), by_read});
}

void Pipeline::on_primary_reply(Call& call) {
  if (changes_data(call)) {
    if (!call.reply.starts_with('-')) call.server->refusing = {};
    shards_.context_of(client_).copy_count.note_write(*call.server, shards_.heard_ns());
  }
  if (!call.held) return;
  call.answered_ns = shards_.heard_ns();
  Copies& copies = shards_.copies().of(*account_, *call.server);
  copies.reach_all_replicas();
  copies.want(call.answered_ns);
}

// False: the reply still waits for replicas. One that has waited in vain is replaced by an error.
bool Pipeline::release(Call& call) {
  if (call.answered_ns == 0) return true;
  Worker& worker = shards_.worker();
  Copies& copies = shards_.copies().of(*account_, *call.server);
  const bool lost = account_->lost_since(*call.server, call.answered_ns);
  if (!lost && copies.all_have(call.answered_ns)) return true;
  const uint64_t deadline_ms = call.answered_ns / kNsPerMs + worker.settings().hold.timeout_ms;
  if (!lost && !copies.denied() && worker.now_ms() < deadline_ms) {
    copies.reach_all_replicas();
    copies.await(call.answered_ns, client_.self);
    return false;
  }
  worker.metrics().count_error(call.writes ? ErrorKind::kUncertain : ErrorKind::kClusterDown);
  if (copies.denied()) {
    set_reply(call, call.writes ? kWriteUnproved : kReadUnproved);
  } else {
    set_reply(call, call.writes ? kWriteUncopied : kReadUncopied);
  }
  return true;
}

}  // namespace azimuth::shards
