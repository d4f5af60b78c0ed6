// Requests that wait to be sent, and never will be.
#include <algorithm>
#include <unordered_set>

#include "proxy/base/log.h"
#include "proxy/data/upstream.h"
#include "proxy/data/worker.h"

namespace azimuth {

// A client that has given up may have written something newer elsewhere by now: what it had asked
// for here is not to run behind that. Redis runs what has come of a client that has gone, too, but
// at once; so does azimuth, where it can.
void Upstream::drop_abandoned() {
  // (What the socket has no room for has begun to leave, as far as anybody can tell.)
  const bool leaves = state_ == State::kReady && want_write_;
  if (queued_bytes() == 0 || leaves || role_ == Role::kReplica || role_ == Role::kAuth) return;
  const uint64_t from = std::max(queue_.taken(), held_ ? send_until_ : 0);
  const uint32_t now_us = worker_.now_us();
  const auto forsaken = [&](const Entry& entry) {
    const bool writes = entry.write || entry.topic == Topic::kExec;
    return writes && !entry.injected && entry.canned == Canned::kNone &&
           worker_.has_left(entry.client);
  };
  // What waits for a connection, or has until now, has waited for a Redis that was away: only who
  // has given up is gone altogether (Losses::drop_gone).
  const bool waited = state_ != State::kReady || queue_.sent() == requests_before_;
  const auto late = [&](const Entry& entry) {
    return now_us - entry.start_us >= kAbandonedMsMin * 1000 ||
           (waited && worker_.client(entry.client) == nullptr);
  };
  const size_t first = queue_
                           .find([&](const Entry& entry, uint64_t place) {
                             return place >= from && late(entry) && forsaken(entry);
                           })
                           .index;
  if (first == queue_.size()) return;
  log_info("writes_abandoned",
           {{"reason", "they could not be sent, and their clients have closed"}});
  if (worker_.client(owner) != nullptr) {
    close_socket();
    state_ = State::kIdle;
    return worker_.end_with(*this);
  }
  // What the same client wrote later goes with it, however young: it is not to run alone.
  std::unordered_set<uint64_t> given_up;
  size_t index = 0;
  queue_.rebuild([&](Entry& entry, bool, std::string& bytes) {
    if (index++ < first || !forsaken(entry)) return false;
    const uint64_t who = uint64_t{entry.client.generation} << 32 | entry.client.index;
    if (!late(entry) && !given_up.contains(who)) return false;
    given_up.insert(who);
    if (Client* const client = worker_.client(entry.client)) client->close_after_flush = true;
    entry.answer_with(Canned::kAbandoned);
    bytes.clear();
    return true;
  });
  batch_until_ = 0;  // it is looked up again
  after_replies();
}

}  // namespace azimuth
