#include "proxy/data/drain.h"

#include <algorithm>

#include "proxy/data/worker.h"

namespace azimuth {
namespace {

constexpr uint64_t kDrainTickMs = 100;
// Sidekiq blocks for two seconds at a time, and Celery for one.
constexpr uint64_t kHangUpAfterMs = 2500;
// CLIENT UNBLOCK takes another connection than the command, and may overtake it.
constexpr uint32_t kUnblockEveryTicks = 4;
// A frozen node never closes its streams.
constexpr uint64_t kRelaysDrainMsMax = 3000;

const CommandRow* last_row_of(const Client& client) {
  return client.last_command < kCommandCount ? &all_commands()[client.last_command] : nullptr;
}

// A client that asks for its next job has recorded the last one. Others get one to two seconds.
bool may_hold_fresh_job(const Client& client, uint64_t now_ms) {
  const CommandRow* const row = last_row_of(client);
  return row != nullptr && row->handling == Handling::kBlocking && has_flag(*row, kWrite) &&
         now_ms / 1000 <= uint64_t{client.active_s} + 1;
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
    worker_.clients().close_if_done(each);  // no event tells that the kernel has sent everything
    busy = busy || each.wait == Wait::kBlocked || may_hold_fresh_job(each, worker_.now_ms());
  });
  if (worker_.now_ms() - since_ms_ >= timeout_ms_ / 2) close();
  if (busy || step_ != Step::kEndingWaits) return;
  step_ = Step::kAwaitingOthers;
  Process& process = worker_.process();
  if (++process.workers_without_waits == process.workers.size())
    process.post_to_workers([](Worker& each) { each.drain().close(); });
}

void Drain::end_wait(Client& client) {
  uint32_t& ticks = blocked_ticks_[client.id];
  const bool late = ticks * kDrainTickMs > std::min(kHangUpAfterMs, timeout_ms_ / 4);
  const CommandRow* const row = last_row_of(client);
  const bool may_pop = row == nullptr || has_flag(*row, kWrite);
  EndWait how = ticks % kUnblockEveryTicks == 0 ? EndWait::kUnblock : EndWait::kLook;
  if (late) how = may_pop ? EndWait::kHangUp : EndWait::kLook;
  WaitFound found = WaitFound::kNowhere;
  if (client.dedicated != nullptr) {
    found = client.dedicated->end_wait(how);
  } else if (ShardPath* const shards = worker_.shards()) {
    found = shards->end_wait(client, how);
  }
  if (found == WaitFound::kSlow) return;
  ++ticks;
  const bool nothing_to_lose = found == WaitFound::kNowhere || (late && !may_pop);
  if (nothing_to_lose && client.owed.count() <= 1) dismiss(client);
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

bool Drain::would_drop_replies(const Client& client) const {
  return begun() && client.wire.has_input() && client.wire.kernel_bytes().out != 0;
}

void Drain::close() {
  if (closing()) return;
  step_ = Step::kClosing;
  relays_deadline_ms_ =
      worker_.now_ms() + (worker_.backend().dials_source() ? timeout_ms_ : kRelaysDrainMsMax);
  worker_.clients().drain();
}

// Other nodes still send commands here if this one dials a source, or has found no successor.
bool Drain::check_done() {
  Relays* const relays = worker_.peers().relays();
  const uint64_t now_ms = worker_.now_ms();
  if (relays != nullptr && now_ms < relays_deadline_ms_ && !overdue()) {
    // A link that closes drops what it has not sent.
    if (!relays->drain()) links_busy_until_ms_ = now_ms + 2 * kDrainTickMs;
    if (now_ms < links_busy_until_ms_) return false;
  }
  return worker_.clients().empty();
}

}  // namespace azimuth
