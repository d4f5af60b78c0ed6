// Stops sending on a connection while the primary hands over to a successor. Sending stops at the
// fence, a byte offset in the queue. Requests after the fence are unsent, so they can go to the
// successor, and a planned move loses nothing.
//
// Invariant: until break_off() or stop(), the fence is at a clean place. It splits no request or
// transaction, and does not separate a `quorum` write from the ROLE or WAIT that follows it. Pure.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>

#include "proxy/redis/quorum_hold.h"
#include "proxy/redis/request_queue.h"

namespace azimuth {

class HandOverHold {
 public:
  explicit HandOverHold(RequestQueue& queue) : queue_(queue) {}

  bool held() const { return held_; }
  uint64_t held_for_ms(uint64_t now_ms) const { return now_ms - since_ms_; }

  void hold(uint64_t now_ms) {
    held_ = stopped_sending_ = true;
    since_ms_ = moved_ms_ = now_ms;
    moved_to_ = progress();
    told_client_.reset();
  }
  // Sets the queue's fence if a clean place exists by now. `unfinished` says that the client is
  // still sending the last request or transaction.
  void find_fence(const QuorumHold& quorum, bool unfinished) {
    if (!lacks_fence()) return;
    uint32_t questions_ahead = quorum.questions();
    bool needs_question = !quorum.empty();
    const auto clean = queue_.find([&](const Entry& entry, uint64_t place) {
      // A failover by Sentinel or a managed service may lose writes. So the request for the offset
      // of the last writes must still be sent.
      const bool places = entry.topic == Topic::kTag && queue_.followed();
      const bool continues = places || entry.topic == Topic::kQuorum ||
                             (needs_question && questions_ahead != 0) ||
                             (entry.bound && !entry.begins());
      needs_question = needs_question || entry.quorum;
      if (entry.topic == Topic::kQuorum) --questions_ahead;
      return place >= queue_.sent() && !continues;
    });
    if (!unfinished || clean.index != queue_.size()) queue_.set_fence(clean.place);
  }
  // If there is no fence yet, sets the fence after the bytes sent so far, even inside a request. A
  // request that is cut off does not run.
  void break_off() {
    if (lacks_fence()) queue_.set_fence(queue_.sent());
  }
  // Like break_off(), but also pulls back a fence that has been set further on.
  void stop() {
    if (held_) queue_.set_fence(std::min(queue_.fence(), queue_.sent()));
  }
  // How long nothing has been queued, sent or answered, as far as the calls of this function have
  // seen.
  uint64_t still_for_ms(uint64_t now_ms) {
    if (std::exchange(moved_to_, progress()) != progress()) moved_ms_ = now_ms;
    return now_ms - moved_ms_;
  }
  // Returns true if the primary's node should now be told that its hand-over waits for `client`.
  // The report is repeated because reports expire. Without expiry, a frozen node's last report
  // could block a switchover.
  bool is_news(ClientRef client, uint64_t now_ms) {
    if (told_client_ == client && now_ms - told_ms_ < kTellAgainMs) return false;
    told_client_ = client;
    told_ms_ = now_ms;
    return true;
  }
  // Call when the queue has been emptied. While held() is true, requeued requests wait for the
  // successor.
  void on_emptied() {
    if (held_) queue_.set_fence(0);
  }
  void release() {
    held_ = false;
    queue_.set_fence(RequestQueue::kNoFence);
  }
  // Call this before the queue is written.
  void on_sending() { stopped_sending_ = held_; }
  // Whether the unsent requests were held back by a hand-over. That hand-over may have ended since.
  bool stopped_sending() const { return stopped_sending_; }

  // Whether Redis has received a whole request and not yet answered it. `streams` says that the
  // client is still sending the last request.
  bool is_owed_reply(bool streams) {
    return queue_.size() > (streams ? 1U : 0U) && queue_.begin() < queue_.sent() &&
           queue_.place_of(1) <= queue_.sent();
  }
  // Whether everything in front of the fence is sent and answered, except for a command that
  // blocks.
  bool quiet(const QuorumHold& quorum, bool streams = false) {
    if (lacks_fence()) return false;
    if (queue_.empty()) return true;
    if (quorum.awaited()) return false;
    if (queue_.begin() >= queue_.fence()) return true;
    // Replies that are withheld for a quorum may depend on a ROLE or WAIT that has not been sent
    // yet.
    if (quorum.asking() && !quorum.empty()) return false;
    if (!is_owed_reply(streams)) return queue_.sent() >= queue_.fence();
    return queue_.front().topic == Topic::kBlocking;
  }
  // Call once the oldest request's reply has begun. Returns true if Redis has run all of that
  // request, and every later one that was sent is a read that the successor can answer instead.
  bool needs_only_front(const QuorumHold& quorum) {
    if (!quorum.empty() || !is_owed_reply(false)) return false;
    const Entry& front = queue_.front();
    // Behind a refused MULTI, Redis runs the commands one by one.
    if ((front.bound || front.topic == Topic::kTransaction) && !front.is(CommandId::kExec))
      return false;
    const auto is_needed = [&](const Entry& entry, uint64_t place) {
      if (&entry == &front || place >= queue_.taken() || entry.injected || entry.answered())
        return false;
      return !entry.repeatable || !entry.retained || entry.tried || entry.bound ||
             entry.topic == Topic::kBlocking;
    };
    return queue_.find(is_needed).index == queue_.size();
  }
  // Whether everything in front of the fence is sent, and is a plain request or a part of a
  // transaction. Such a request neither blocks nor changes its session, so its reply may come late.
  bool has_sent_only_plain() {
    const auto is_special = [&](const Entry& entry, uint64_t place) {
      if (place >= queue_.sent() || entry.injected || entry.answered()) return false;
      const bool plain = entry.topic == Topic::kNone && entry.kind == EntryKind::kReply;
      return !plain && !entry.bound && entry.topic != Topic::kTransaction;
    };
    const auto is_unsent = [&](const Entry&, uint64_t place) { return place >= queue_.sent(); };
    return queue_.sent() == queue_.fence() && queue_.find(is_unsent).place == queue_.sent() &&
           queue_.find(is_special).index == queue_.size();
  }

 private:
  static constexpr uint64_t kTellAgainMs = 100;

  // Grows with each byte that is queued or sent, and with each reply.
  uint64_t progress() const { return queue_.begin() + 2 * queue_.sent() + queue_.unsent_bytes(); }
  bool lacks_fence() const { return held_ && queue_.fence() == RequestQueue::kNoFence; }

  RequestQueue& queue_;
  bool held_ = false;
  bool stopped_sending_ = false;
  uint64_t since_ms_ = 0;
  uint64_t moved_ms_ = 0, moved_to_ = 0;
  std::optional<ClientRef> told_client_;
  uint64_t told_ms_ = 0;
};

}  // namespace azimuth
