// Sends one client's calls to the shards, and delivers the replies in order.
#include "proxy/shards/pipeline.h"

#include "proxy/command/forwarding.h"
#include "proxy/data/clients/replies.h"
#include "proxy/shards/shards.h"
#include "session/scan_cursor.h"

namespace azimuth::shards {
namespace {

// Once a client's outstanding calls take this much memory, its next command waits for their
// replies. The limit allows about 2,000 short requests.
constexpr size_t kPipelinedBytesMax = 512 * kKiB;

// Whether the call is a write whose replication must be tracked. A command such as FLUSHALL at a
// primary without slots does not count, because that server may have no replica yet.
bool changes_a_shard(const Call& call) {
  return call.changes_data() && !(call.pinned && call.keyless);
}

bool needs_copies(const Session& session, const Call& call) {
  const bool strong = session.consistency == Consistency::kStrong;
  if (!strong && session.durability != Durability::kQuorum) return false;
  return changes_a_shard(call) || (strong && call.shows_data());
}

// Publishing a message counts as a write, since it must not be repeated either (invariant I6).
bool has_effect(const Call& call) {
  return call.changes_data() || (call.writes && has_flag(*call.row, kMayReplicate));
}

void record_latency(Worker& worker, const Client& client, const Call& call) {
  if (call.row == nullptr || call.blocks) return;
  const uint32_t took_us = worker.now_us() - call.start_us;
  (call.writes ? worker.metrics().write_latency : worker.metrics().read_latency).record(took_us);
  worker.metrics().command_latency[call.row->id].record(took_us);
  if (!worker.slowlog().is_slow(took_us)) return;
  Entry entry;
  entry.command = call.row->id;
  worker.record_slow(client, entry, took_us);
}

// Tags the cursor in a reply to HSCAN, SSCAN or ZSCAN with the server that issued it. Must run
// before the client gets the reply's first byte. SCAN has its own cursor format (scan.h).
void mark_cursor(CallList& calls, Call& call) {
  if (call.row == nullptr || call.row->handling != Handling::kScan || !call.plain()) return;
  const ScanHead head = read_scan_head(call.reply);
  if (head.size == 0) return;
  std::string reply = head.marked(call.scan_state, mark_of_server(call.server->id));
  calls.set_reply(call, reply.append(call.reply, head.size));
}

}  // namespace

Pipeline::Pipeline(Shards& shards, Client& client)
    : shards_(shards),
      client_(client),
      connections_(shards, client),
      fences_(shards.read_router(), client),
      retries_(shards, client, *this, calls_) {}

Pipeline::~Pipeline() {
  while (!empty()) {
    Call& call = calls_.pop();
    fences_.leave(call);
    call.pipeline = nullptr;
    call.then = nullptr;
    // A call in state kSent is freed by its connection instead.
    if (call.state != Call::State::kSent) shards_.calls().give(call);
  }
}

void Pipeline::abandon() {
  gone_ = true;
  if (!empty() && calls_.front()->blocks) connections_.unblock();
  connections_.close_own();
}

void Pipeline::mark_dirty() {
  if (!gone_ && !std::exchange(dirty_, true)) shards_.mark_dirty(*this);
}

// --- calls out ---------------------------------------------------------------------------------

bool Pipeline::room_or_wait() {
  if (!empty()) {
    const bool same_routes = !retries_.redirected() && version_ == shards_.servers().version() &&
                             (!client_.load.heavy() || connections_.began_heavy());
    return (same_routes && calls_.request_bytes() < kPipelinedBytesMax) || drained_or_wait(client_);
  }
  // The client may still await replies to keyless commands, which bypass this pipeline.
  if (!drained_or_wait(client_)) return false;
  version_ = shards_.servers().version();
  connections_.follow_login();
  connections_.begin_burst(client_.load.heavy() ? shards_.worker().now_ms() : 0);
  return true;
}

bool Pipeline::unfenced_or_wait(uint16_t slot, bool writes, bool replica_may_answer) {
  return fences_.admits(slot, writes, replica_may_answer) || drained_or_wait(client_);
}

bool Pipeline::keeps_rows_or_wait(const ExtraCommands* rows) {
  if (rows == nullptr || rows == rows_.get()) return true;
  if (!drained_or_wait(client_)) return false;
  rows_ = rows->shared_from_this();
  return true;
}

Call& Pipeline::make(const CommandRow& row, uint16_t slot, std::string_view request) {
  Call& call = shards_.calls().take();
  call.row = &row;
  call.slot = slot;
  call.request.append(request);
  call.writes = !repeatable(row);
  call.silent = !reply_wanted(client_.session);
  call.start_us = shards_.worker().now_us();
  return call;
}

void Pipeline::append(Call& call) {
  call.pipeline = this;
  calls_.push(call);
  client_.owed.add(nullptr, call.last ? 1 : 0);
}

void Pipeline::send(Call& call) {
  const Tracker* const tracker = connections_.tracker();
  if (tracker != nullptr && call.via != Via::kNotifying && call.via != Via::kQuestions)
      [[unlikely]] {
    call.via = Via::kOwn;
    call.untracked = tracker->skips(*call.row);
  }
  call.held = needs_copies(client_.session, call);
  if (call.held) awaits_copies_ = true;
  if (call.several_keys) fences_.fence(call);
  fences_.enter(call);
  append(call);
  if (client_.behind_loss && has_effect(call)) [[unlikely]] {
    retries_.on_behind_loss(call);
  } else if (shards_.new_primaries().holds(call, shards_.servers().owner(call.slot))) [[unlikely]] {
    retries_.defer(call);
  } else {
    return launch(call);
  }
  mark_dirty();
}

void Pipeline::launch(Call& call) {
  const bool addressed =
      call.asking || call.pinned || call.via == Via::kReplica || !call.doubted.empty();
  if (!addressed) call.server = shards_.servers().owner(call.slot);
  if (call.publishes) call.server = shards_.push_clients().home();
  call.state = Call::State::kSent;
  ++sent_;
  ShardConnection* const connection =
      call.server != nullptr ? connections_.for_call(call) : nullptr;
  connection != nullptr ? connection->send(call) : on_lost(call, false);
}

void Pipeline::answer(std::string_view reply) {
  if (empty()) return azimuth::answer(shards_.worker(), client_, reply);
  Call& call = shards_.calls().take();
  call.silent = !reply_wanted(client_.session);
  call.state = Call::State::kAnswered;
  calls_.set_reply(call, reply);
  append(call);
}

void Pipeline::finish(std::string_view reply) {
  if (shards_.worker().drain().takes_reply(client_, reply)) return;
  if (client_.wait == Wait::kBlocked)
    shards_.worker().drain().on_wait_answered(client_, reply.starts_with('-'), reply.size());
  azimuth::answer(shards_.worker(), client_, reply);
  shards_.worker().parking().finish_command(client_);
}

WaitFound Pipeline::end_wait(EndWait how) {
  if (empty() || !calls_.front()->blocks)
    return how == EndWait::kHangUp ? WaitFound::kSlow : WaitFound::kBlocked;
  if (calls_.front()->state == Call::State::kBounced) return WaitFound::kNowhere;
  for (ShardConnection* each : connections_.own()) {
    if (!each->ready() || each->outstanding() == 0 || !between_replies()) continue;
    ShardConnection* const asker =
        shards_.connections().shared(account(), each->server(), Via::kShared);
    if (asker != nullptr && asker->is_late(shards_.worker().now_ms())) break;
    each->single_use = true;
    if (how != EndWait::kLook && asker != nullptr) asker->say(each->unblock_request());
    if (how == EndWait::kHangUp) each->hang_up();
    return WaitFound::kBlocked;
  }
  return WaitFound::kSlow;
}

// --- replies in --------------------------------------------------------------------------------

void Pipeline::on_piece(Call& call, std::string_view bytes) {
  if (call.via == Via::kReplica) {
    // Decide at the first byte whether to discard the replica's reply and ask the primary. Later,
    // the client may already have received part of a large reply.
    if (call.reply.empty() && !is_torn(call) && fences_.spoiled(call.slot)) call.unwanted = true;
    if (call.unwanted) return;
  }
  calls_.add_to_reply(call, bytes);
  mark_dirty();
}

void Pipeline::on_reply(Call& call, std::string_view queue_error) {
  if (call.via == Via::kReplica) return on_replica_reply(call);
  count_down(sent_);
  call.state = Call::State::kAnswered;
  shards_.read_router().raise_floor(call);
  if (!call.doubted.empty()) [[unlikely]] {
    retries_.on_answer(call);
  } else if (call.reply.starts_with('-') && !is_torn(call)) [[unlikely]] {
    if (!gone_ && retries_.doubts(call)) return launch(call);
    retries_.on_error(call, queue_error);
  }
  if (call.state != Call::State::kAnswered) return;
  retries_.on_answered();
  if (call.refused || gone_) return;
  if (changes_a_shard(call)) {
    if (!call.reply.starts_with('-')) call.server->refusing = {};
    shards_.context_of(client_).copy_count.note_write(*call.server, call.slot, shards_.heard_ns());
  }
  if (call.held) shards_.copies().hold(account(), call);
}

void Pipeline::on_replica_reply(Call& call) {
  if (!gone_ && !is_torn(call) && !shows_a_key(call.reply)) {
    return ask_primary(call, call.unwanted ? Reason::kWriteInFlight : Reason::kNotReplicaSafe);
  }
  fences_.leave(call);
  count_down(sent_);
  call.state = Call::State::kAnswered;
  shards_.worker().metrics().count_read(Reason::kReadRegion);
  Monitors& monitors = shards_.worker().monitors();
  if (monitors.recording() && !gone_) monitors.record(client_.self, call.request);
}

// Repeats a replica read at the primary. Later reads of the slot are repeated too, because they
// could otherwise return older data than this read.
void Pipeline::ask_primary(Call& call, Reason why) {
  shards_.worker().metrics().count_read(why);
  fences_.spoil(call.slot);
  fences_.leave(call);
  count_down(sent_);
  calls_.set_reply(call, {});
  call.via = Via::kShared;
  call.second_choice = true;
  fences_.enter(call);
  if (!connections_.suspected()) return launch(call);
  retries_.defer(call);
  mark_dirty();
}

void Pipeline::on_shut_out(Call& call, const ShardConnection& connection) {
  if (call.via == Via::kReplica) return on_lost(call, false);
  count_down(sent_);
  mark_dirty();
  retries_.on_shut_out(call, connection.refusal());
  // kQuestions calls use azimuth's own login, so their refusal says nothing about the client's
  // login.
  if (connection.login_expired() && !gone_ && call.via != Via::kQuestions) {
    shards_.worker().backend().pool().on_request_refused(client_);
  }
  shards_.worker().metrics().count_error(ErrorKind::kRedis);
}

void Pipeline::on_lost(Call& call, bool may_have_run) {
  mark_dirty();
  if (call.via == Via::kReplica) {
    if (!gone_ && !is_torn(call)) return ask_primary(call, Reason::kNotReady);
    fences_.leave(call);
  }
  count_down(sent_);
  if (!gone_) return retries_.on_lost(call, may_have_run, is_torn(call));
  call.state = Call::State::kAnswered;
}

bool Pipeline::has_room_for(const Call& call) const {
  Worker& worker = shards_.worker();
  const uint64_t most = worker.settings().limits.client_output_bytes_max / 4;
  // Keep reading while little is buffered. Also keep reading while a retry is pending, because the
  // retry waits for all outstanding replies, and pausing would free no memory.
  if (gone_ || calls_.reply_bytes() + client_.unread < most || retries_.any()) return true;
  const Call* const open = calls_.open();
  if (open != nullptr && open != &call && open->second_choice) return true;
  if (call.plain() && &call != calls_.front()) return false;
  return worker.clients().output_limit().keeps_more(client_);
}

void Pipeline::advance() {
  dirty_ = false;
  if (gone_) return;
  if (empty()) return shards_.context_of(client_).copy_count.check();
  if (retries_.any() && sent_ == 0) retries_.retry();
  while (!gone_ && calls_.open() != nullptr && calls_.open()->state == Call::State::kAnswered) {
    Call& call = *calls_.open();
    if (call.answered_ns != 0 && (retries_.rereads(call) ||
                                  !shards_.copies().release(account(), client_.self, calls_, call)))
      break;
    calls_.pass_open();
    if (call.last) pass_command(call);
  }
  if (!gone_ && !empty()) pass_partial();
  shards_.output().flush();
  if (gone_) return;
  Worker& worker = shards_.worker();
  if (empty()) {
    awaits_copies_ = false;
    fences_.lift();
    retries_.on_drained();
    connections_.on_drained();
    return on_drained(worker, client_);
  }
  if (calls_.reply_bytes() <= worker.settings().limits.client_output_bytes_max) return;
  worker.clients().cut(client_, CutReason::kOutputLimit, calls_.reply_bytes());
}

// Delivers the reply of the command whose calls run from the list's front to `last`. All of them
// must be answered.
void Pipeline::pass_command(Call& last) {
  Worker& worker = shards_.worker();
  Output& output = shards_.output();
  bool lost = false, uncertain = false;
  for (const Call* each = calls_.front(); each != last.next; each = each->next) {
    if (!each->lost) continue;
    lost = true;
    uncertain = uncertain || (has_effect(*each) && each->reply == kUncertainReply);
  }
  Losses& losses = worker.backend().losses();
  const uint16_t command = last.row != nullptr ? last.row->id : client_.last_command;
  if (lost && (torn_ || last.blocks || !losses.hears_errors(client_))) {
    output.flush();
    if (!gone_) losses.end(client_);
    return;
  }
  if (uncertain) {
    retries_.on_loss_passed();
    Losses::stop_writes(client_);
    Losses::on_told(client_);
  }
  if (!torn_) mark_cursor(calls_, last);
  const std::string_view reply =
      last.join != nullptr ? output.join(*calls_.front(), last) : last.reply;
  record_latency(worker, client_, last);
  if (const size_t bytes = std::exchange(passed_bytes_, 0) + reply.size();
      bytes > kStreamThresholdBytes) [[unlikely]] {
    if (!last.blocks) client_.load.on_reply(bytes, last.writes);
    // The last call of a split command or of a transaction does not name the keys.
    const bool whole = last.join == nullptr && last.queued == 0;
    worker.sampler().on_large_reply(client_.self, last.row,
                                    whole ? last.request : std::string_view(), bytes);
  }
  if (reply.starts_with('-') && !torn_ && !last.then) [[unlikely]]
    worker.audit().on_error(client_, command, reply);
  if (last.then) {
    output.flush();
    if (!gone_) last.then(last, reply);
  } else if (!last.silent) {
    output.add(client_, reply);
  }
  if (gone_) return;
  torn_ = false;
  client_.owed.on_answered();
  for (const Call* const end = last.next; !empty() && calls_.front() != end;) {
    Call& call = calls_.pop();
    fences_.leave(call);
    shards_.calls().give(call);
  }
}

// Streams the received part of a large reply to the client, if it is next in order.
void Pipeline::pass_partial() {
  Call& call = *calls_.front();
  if (!call.plain() || call.held || call.reply.size() < kStreamThresholdBytes) return;
  if (!torn_) {
    shards_.read_router().raise_floor(call);
    mark_cursor(calls_, call);
  }
  torn_ = true;
  passed_bytes_ += call.reply.size();
  if (!call.silent) shards_.output().add(client_, call.reply);
  calls_.set_reply(call, {});
}

}  // namespace azimuth::shards
