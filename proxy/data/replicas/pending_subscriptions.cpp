#include "proxy/data/replicas/pending_subscriptions.h"

#include <optional>

#include "conf/defects.h"
#include "proxy/base/clock.h"
#include "proxy/data/worker.h"

namespace azimuth {
namespace {

// How long a SUBSCRIBE may delay other requests. It takes up to five round trips: a new connection,
// its login, the command, and the position of its confirmation.
constexpr uint64_t kSubscribeMsMax = 250;
constexpr uint64_t kDistantSubscribeMsMax = 1000;

static_assert(kWorkersMax <= 64, "SubscriptionBoard::Workers has one bit for each worker");

// Without replicas a client has no Scope, so all clients that share a session count as one.
std::optional<SubscriptionBoard::Session> session_on_board(const Client& client) {
  if (client.session.scope == SessionScope::kConnection) return std::nullopt;
  return reinterpret_cast<SubscriptionBoard::Session>(client.scope.get());
}

// Returns the step that earlier SUBSCRIBEs must have passed before this command goes on. Commands
// that touch no data wait for nothing, and neither do reads that accept stale data.
std::optional<SubscriptionBoard::Step> step_before(const CommandRow* row, Consistency level) {
  using enum SubscriptionBoard::Step;
  if (row != nullptr && has_flag(*row, kReadonly)) {
    const bool fresh = minds_floor(level) || level == Consistency::kStrong;
    return fresh ? std::optional(kConfirmed) : std::nullopt;
  }
  const bool acts = row == nullptr || (row->flags & (kWrite | kMayReplicate)) != 0 ||
                    row->handling == Handling::kMulti || row->handling == Handling::kExec;
  return acts ? std::optional(kSent) : std::nullopt;
}

}  // namespace

PendingSubscriptions::PendingSubscriptions(Worker& worker)
    : worker_(worker), board_(worker.process().subscriptions) {}

uint64_t PendingSubscriptions::add(Client& subscriber) {
  subscriber.wire.stay_on_epoll();  // so that its next SUBSCRIBE is read before any later request
  const std::optional<SubscriptionBoard::Session> session = session_on_board(subscriber);
  // A subscriber that does not read its messages would keep its confirmation from arriving.
  if (!session || subscriber.want_write || defective(Defect::kSubscribeOvertaken)) return 0;
  const uint64_t number = board_.add(*session);
  own_.emplace(number, *session);
  const uint64_t most_ms = worker_.backend().distant() ? kDistantSubscribeMsMax : kSubscribeMsMax;
  worker_.parking().call_at(worker_.now_ms() + most_ms, [this, number] {
    if (own_.contains(number)) worker_.process().floor.raise_to_time(monotonic_next_ms());
    pass(number, Step::kConfirmed);
  });
  return number;
}

void PendingSubscriptions::pass(uint64_t number, Step step) {
  const auto found = own_.find(number);
  if (found == own_.end()) return;
  const SubscriptionBoard::Workers waiting = board_.pass(found->second, number, step);
  if (step == Step::kConfirmed) own_.erase(found);
  for (const std::unique_ptr<Worker>& each : worker_.process().workers) {
    if ((waiting >> each->index() & 1U) != 0) each.get() == &worker_ ? wake_all() : each->wake();
  }
}

void PendingSubscriptions::wake_all() { worker_.parking().wake_all(waiting_); }

bool PendingSubscriptions::look_or_wait(Client& client, const CommandRow* row) {
  const std::optional<SubscriptionBoard::Session> session = session_on_board(client);
  const std::optional<Step> step = step_before(row, client.session.consistency);
  if (!session || !step ||
      board_.has_passed(*session, client.subscriptions_seen, *step, worker_.index())) {
    return true;
  }
  waiting_.push_back(park(client, Wait::kSubscribe));
  return false;
}

}  // namespace azimuth
