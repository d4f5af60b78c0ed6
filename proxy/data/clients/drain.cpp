// Implements a worker's graceful shutdown. A job queue's client pops a job with a blocking command,
// and then "records" the job in Redis with further commands. The shutdown leaves time for those.
#include "proxy/data/clients/drain.h"

#include <algorithm>

#include "proxy/data/worker.h"

namespace azimuth {
namespace {

constexpr uint64_t kDrainTickMs = 100;
// How long a blocking command gets to time out by itself before azimuth half-closes its connection.
// This exceeds the timeouts of Sidekiq (two seconds) and Celery (one second).
constexpr uint64_t kHangUpAfterMs = 2500;
// How long to wait for Redis to react to the half-close. A limit is needed, because azimuth 0.4.0
// on the primary's node does not pass the half-close on to Redis.
constexpr uint64_t kHangUpMsMax = 1000;
// The time for a client to record a popped job, and for a WAIT to end by itself.
constexpr uint64_t kRecordsJobMs = 2000;
constexpr uint64_t kConfirmsWritesMs = 1000;
// CLIENT UNBLOCK is repeated, because it uses another connection and may arrive before the blocking
// command.
constexpr uint32_t kUnblockEveryTicks = 4;
// How long to wait for other nodes to close the connections that this node relays for them. A
// frozen node would never close them.
constexpr uint64_t kRelaysDrainMsMax = 3000;

const CommandRow* last_row_of(const Client& client) {
  return client.last_command < kCommandCount ? &all_commands()[client.last_command] : nullptr;
}

// `row` is null for a module's command, which is not in the command table and may pop an element.
bool may_take_element(const CommandRow* row) { return row == nullptr || has_flag(*row, kWrite); }

bool confirms_writes(const CommandRow* row) {
  return row != nullptr && (is(*row, CommandId::kWait) || is(*row, CommandId::kWaitaof));
}

}  // namespace

void Drain::begin() {
  step_ = Step::kEndingWaits;
  since_ms_ = worker_.now_ms();
  timeout_ms_ = worker_.settings().limits.drain_timeout_ms;
  on_tick();
}

void Drain::cut_short() {
  step_ = Step::kClosing;
  timeout_ms_ = 0;
  Clients& clients = worker_.clients();
  clients.for_each([&](Client& each) { clients.cut(each, CutReason::kDrain); });
}

bool Drain::overdue() const { return worker_.now_ms() - since_ms_ >= timeout_ms_; }

void Drain::on_tick() {
  if (!begun()) return;
  bool busy = false;
  worker_.clients().for_each([&](Client& each) {
    if (each.wait == Wait::kBlocked) end_wait(each);
    if (each.closing) return;
    // Try to close the client on every tick, because no event reports that the kernel has sent
    // everything.
    worker_.clients().close_if_done(each);
    busy = busy || needs_service(each);
  });
  if (worker_.now_ms() - since_ms_ >= timeout_ms_ / 2) close();
  if (busy || step_ != Step::kEndingWaits) return;
  step_ = Step::kAwaitingOthers;
  Process& process = worker_.process();
  if (++process.workers_without_waits == process.workers.size())
    process.post_to_workers([](Worker& each) { each.drain().close(); });
}

// Whether the client may still pop a job, or needs time to record one. A client that asks for its
// next job has recorded the last one, and is disconnected.
bool Drain::needs_service(const Client& client) const {
  if (client.wait == Wait::kBlocked && may_take_element(last_row_of(client))) return true;
  return client.popped && worker_.now_ms() < records_until_ms_;
}

bool Drain::refuses(const CommandRow& row) const { return begun() && !confirms_writes(&row); }

void Drain::on_wait_answered(Client& client, bool error, size_t bytes) {
  if (begun()) blocked_ticks_.erase(client.id);
  const CommandRow* const row = last_row_of(client);
  // A client needs no time to record a job from XREADGROUP, because Redis keeps that entry in the
  // group's pending list.
  if (!may_take_element(row) || client.last_was(CommandId::kXreadgroup)) return;
  client.popped = !error && bytes > std::string_view("*-1\r\n").size();
  if (client.popped) records_until_ms_ = worker_.now_ms() + kRecordsJobMs;
}

void Drain::end_wait(Client& client) {
  uint32_t& ticks = blocked_ticks_[client.id];
  const uint64_t waited_ms = ticks * kDrainTickMs;
  const uint64_t hang_up_ms = std::min(kHangUpAfterMs, timeout_ms_ / 4);
  const CommandRow* const row = last_row_of(client);
  if (confirms_writes(row) && waited_ms < kConfirmsWritesMs) return void(++ticks);
  const bool may_pop = may_take_element(row);
  EndWait how = EndWait::kLook;
  if (may_pop && ticks % kUnblockEveryTicks == 0) how = EndWait::kUnblock;
  if (may_pop && waited_ms > hang_up_ms) how = EndWait::kHangUp;
  WaitFound found = WaitFound::kNowhere;
  if (client.dedicated != nullptr) {
    found = client.dedicated->end_wait(how);
  } else if (ShardPath* const shards = worker_.shards()) {
    found = shards->end_wait(client, how);
  }
  if (found == WaitFound::kSlow) return;
  ++ticks;
  const bool nothing_to_lose = found == WaitFound::kNowhere || !may_pop;
  const bool ignored = waited_ms > hang_up_ms + kHangUpMsMax;
  if ((nothing_to_lose || ignored) && client.owed.count() <= 1) dismiss(client);
}

bool Drain::takes_reply(Client& client, std::string_view reply) {
  if (!begun() || !reply.starts_with("-UNBLOCKED client ")) return false;
  dismiss(client);
  return true;
}

void Drain::dismiss(Client& client) {
  if (client.output_size() == 0 && !client.want_write && !would_drop_replies(client))
    return worker_.clients().cut(client, CutReason::kDrain);
  disown_requests(worker_, client);
  unpark(client);
  worker_.clients().close_when_flushed(client);
}

bool Drain::would_drop_replies(const Client& client) {
  const size_t bytes = begun() ? client.wire.kernel_bytes().out : 0;
  if (bytes == 0) return false;
  if (client.wire.has_input()) return true;
  // A client that has hung up sends nothing more, and a REST client reads before it sends again.
  if (client.hung_up || client.translated) return false;
  Unsent& unsent = unsent_[client.id];
  if (bytes < unsent.bytes) unsent = {bytes, worker_.now_ms()};
  return worker_.now_ms() - unsent.since_ms < timeout_ms_ / 10;
}

void Drain::close() {
  if (closing()) return;
  step_ = Step::kClosing;
  relays_deadline_ms_ =
      worker_.now_ms() + (worker_.backend().dials_source() ? timeout_ms_ : kRelaysDrainMsMax);
  worker_.clients().drain();
}

// Also waits for the commands that this node relays for other nodes. Those keep coming if this node
// has found no successor as primary, or relays to an existing Redis that the cluster is taking
// over.
bool Drain::check_done() {
  Relays* const relays = worker_.peers().relays();
  const uint64_t now_ms = worker_.now_ms();
  if (relays != nullptr && now_ms < relays_deadline_ms_ && !overdue()) {
    // Wait two more ticks after the relays have drained, because closing a link drops its unsent
    // data.
    if (!relays->drain()) links_busy_until_ms_ = now_ms + 2 * kDrainTickMs;
    if (now_ms < links_busy_until_ms_) return false;
  }
  return worker_.clients().empty();
}

}  // namespace azimuth
