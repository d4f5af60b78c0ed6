#include "proxy/shards/pipeline.h"

#include <array>
#include <string>
#include <utility>

#include "proxy/base/log.h"
#include "proxy/command/forwarding.h"
#include "proxy/data/replies.h"
#include "proxy/shards/shards.h"

namespace azimuth::shards {
namespace {

// A client with more outstanding than this waits for its replies: about 2,000 short requests.
constexpr size_t kPipelinedBytesMax = 512 * kKiB;

size_t cost_of(const Call& call) { return sizeof(Call) + call.request.size(); }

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

}  // namespace

Pipeline::~Pipeline() {
  while (front_ != nullptr) {
    Call& call = *std::exchange(front_, front_->next);
    if (call.row != nullptr && shards_.read_router().on()) leave_underway(call);
    call.pipeline = nullptr;
    call.then = nullptr;
    if (call.state != Call::State::kSent) shards_.calls().give(call);  // else its connection does
  }
}

void Pipeline::abandon() {
  gone_ = true;
  // Redis would still give an element to a closed connection within the same turn of its loop. So
  // CLIENT UNBLOCK goes in front of this worker's next writes.
  for (const ShardConnection* own : own_connections_) {
    ShardConnection* const shared =
        account_->at(own->server()).shared[static_cast<size_t>(Via::kShared)];
    if (empty() || !front_->blocks || !own->ready() || shared == nullptr) continue;
    const std::string id = std::to_string(own->client_id());
    shared->say(own_request(std::array<std::string_view, 3>{"CLIENT", "UNBLOCK", id}));
  }
  close_own_connections();
}

void Pipeline::mark_dirty() {
  if (!gone_ && !std::exchange(dirty_, true)) shards_.mark_dirty(*this);
}

// --- calls out ---------------------------------------------------------------------------------

bool Pipeline::room_or_wait() {
  if (!empty()) {
    const bool same_routes = !redirected_ && version_ == shards_.servers().version();
    return (same_routes && request_bytes_ < kPipelinedBytesMax) || drained_or_wait(client_);
  }
  if (!drained_or_wait(client_)) return false;  // the home server owes it replies
  version_ = shards_.servers().version();
  follow_login();
  return true;
}

void Pipeline::follow_login() {
  Identity& identity = *client_.identity;
  if (account_ == Account::of(identity)) return;
  close_own_connections();
  account_ = identity.account;
}

bool Pipeline::unfenced_or_wait(uint16_t slot, bool writes, bool replica_may_answer) {
  if (reads_at_replica(slot) &&
      (!replica_may_answer || shards_.read_router().underway(client_, slot).spoiled)) {
    return drained_or_wait(client_);
  }
  const uint64_t fences = write_fences_ | (writes ? read_fences_ : 0);
  return (fences & bit(slot)) == 0 || drained_or_wait(client_);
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
  (empty() ? front_ : back_->next) = &call;
  back_ = &call;
  if (open_ == nullptr) open_ = &call;
  request_bytes_ += cost_of(call);
  client_.owed.add(nullptr, call.last ? 1 : 0);
}

void Pipeline::send(Call& call) {
  if (tracker_ != nullptr && call.via != Via::kNotifying && call.via != Via::kQuestions)
      [[unlikely]] {
    call.via = Via::kOwn;
    call.untracked = tracker_->skips(*call.row);
  }
  call.held = needs_copies(call);
  if (shards_.read_router().on()) enter_underway(call);
  append(call);
  launch(call);
}

void Pipeline::launch(Call& call) {
  const bool addressed = call.asking || call.pinned || call.via == Via::kReplica;
  if (!addressed) call.server = shards_.servers().owner(call.slot);
  if (call.publishes) call.server = shards_.push_clients().home();
  call.state = Call::State::kSent;
  ++sent_;
  if (call.server == nullptr) return on_lost(call, false);
  const bool own = call.via == Via::kOwn || (alone_ && call.via == Via::kShared);
  Account& account = call.via == Via::kQuestions ? Account::own(shards_.worker()) : *account_;
  ShardConnection* const connection =
      own ? own_connection(*call.server)
          : shards_.connections().shared(account, *call.server, call.via);
  connection != nullptr ? connection->send(call) : on_lost(call, false);
}

void Pipeline::answer(std::string_view reply) {
  if (empty()) return azimuth::answer(shards_.worker(), client_, reply);
  Call& call = shards_.calls().take();
  call.silent = !reply_wanted(client_.session);
  call.state = Call::State::kAnswered;
  set_reply(call, reply);
  append(call);
}

void Pipeline::finish(std::string_view reply) {
  azimuth::answer(shards_.worker(), client_, reply);
  shards_.worker().clients().answered(client_);
}

// --- own connections ---------------------------------------------------------------------------

ShardConnection* Pipeline::own_connection(Server& server) {
  for (ShardConnection* each : own_connections_) {
    if (&each->server() == &server) return each;
  }
  ShardConnection* const connection = shards_.connections().lend(*account_, server, *this);
  if (connection == nullptr) return nullptr;
  own_connections_.push_back(connection);
  for (const auto& [name, request] : kept_.fieldsets) connection->say(request);
  if (tracker_ == nullptr || tracker_->attach(*connection)) return connection;
  connection->close();
  return nullptr;
}

void Pipeline::close_own_connections() {
  while (!own_connections_.empty()) own_connections_.back()->close();
}

void Pipeline::on_own_connection_lost(ShardConnection& connection) {
  std::erase(own_connections_, &connection);
  ++own_connections_lost_;
}

void Pipeline::go_alone() {
  if (!std::exchange(alone_, true)) shards_.servers().note_new_route();
}

// --- replies in --------------------------------------------------------------------------------

void Pipeline::on_piece(Call& call, std::string_view bytes) {
  if (call.via == Via::kReplica && drops_piece(call)) return;
  call.reply.append(bytes);
  reply_bytes_ += bytes.size();
  mark_dirty();
}

void Pipeline::on_reply(Call& call, std::string_view queue_error) {
  if (call.via == Via::kReplica) return on_replica_reply(call);
  --sent_;
  call.state = Call::State::kAnswered;
  raise_floor(call);
  if (call.reply.starts_with('-') && !is_torn(call)) [[unlikely]] {
    on_error(call, queue_error);
  }
  if (call.state != Call::State::kAnswered) return;
  trouble_ = {};
  if (!call.refused && !gone_) on_primary_reply(call);
}

bool Pipeline::has_room_for(const Call& call) const {
  Worker& worker = shards_.worker();
  const uint64_t most = worker.settings().limits.client_output_bytes_max / 4;
  // A reply that must be whole, or that a retry waits for, would never make room.
  if (gone_ || reply_bytes_ + client_.unread < most || bounced_ != 0) return true;
  if (open_ != nullptr && open_ != &call && open_->second_choice) return true;
  if (call.plain() && &call != front_) return false;
  return worker.clients().output_limit().keeps_more(client_);
}

void Pipeline::advance() {
  dirty_ = false;
  if (gone_) return;
  if (empty()) return shards_.context_of(client_).copy_count.check();
  if (bounced_ != 0 && sent_ == 0) retry();
  while (!gone_ && open_ != nullptr && open_->state == Call::State::kAnswered && release(*open_)) {
    Call& call = *std::exchange(open_, open_->next);
    if (call.last) pass_command(call);
  }
  if (!gone_ && !empty()) pass_partial();
  shards_.output().flush();
  if (gone_) return;
  if (empty()) return on_empty();
  Worker& worker = shards_.worker();
  if (reply_bytes_ <= worker.settings().limits.client_output_bytes_max) return;
  log_warning("client_cut",
              {{"reason", "output-limit"}, {"id", client_.id}, {"bytes", reply_bytes_}});
  worker.clients().cut(client_, CutReason::kOutputLimit);
}

// The calls from the front up to `last` are answered.
void Pipeline::pass_command(Call& last) {
  Worker& worker = shards_.worker();
  Output& output = shards_.output();
  bool lost = false;
  for (const Call* each = front_; each != last.next; each = each->next) lost = lost || each->lost;
  Losses& losses = worker.backend().losses();
  const uint16_t command = last.row != nullptr ? last.row->id : client_.last_command;
  if (lost && (torn_ || last.blocks || !losses.hears_errors(client_))) {
    output.flush();
    if (!gone_) losses.end(client_);
    return;
  }
  const std::string_view reply = last.join != nullptr ? output.join(*front_, last) : last.reply;
  record_latency(worker, client_, last);
  if (const size_t bytes = std::exchange(passed_bytes_, 0) + reply.size();
      bytes > kStreamThresholdBytes) [[unlikely]] {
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
  drop_through(last);
}

// A large reply whose turn has come passes piece by piece.
void Pipeline::pass_partial() {
  Call& call = *front_;
  if (!call.plain() || call.held || call.reply.size() < kStreamThresholdBytes) return;
  if (!torn_) raise_floor(call);
  torn_ = true;
  passed_bytes_ += call.reply.size();
  if (!call.silent) shards_.output().add(client_, call.reply);
  set_reply(call, {});
}

void Pipeline::drop_through(const Call& last) {
  for (const Call* const end = last.next; front_ != end && front_ != nullptr;) {
    Call& call = *std::exchange(front_, front_->next);
    if (call.row != nullptr && shards_.read_router().on()) leave_underway(call);
    request_bytes_ -= cost_of(call);
    reply_bytes_ -= call.reply.size();
    shards_.calls().give(call);
  }
}

void Pipeline::on_empty() {
  read_fences_ = write_fences_ = 0;
  redirected_ = false;
  trouble_ = {};
  if (kept_.apart && client_.translated) [[unlikely]] {
    close_own_connections();
    alone_ = kept_.apart = false;
  }
  for (; !kept_.connections && !kept_.apart && tracker_ == nullptr && !own_connections_.empty();
       own_connections_.pop_back()) {
    shards_.connections().take_back(*own_connections_.back());
  }
  on_drained(shards_.worker(), client_);
}

}  // namespace azimuth::shards
