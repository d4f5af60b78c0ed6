// Withholds each reply until enough voters (the members that elect the primary) have replicated
// everything that the primary had written when it sent that reply (I3).
//
// After each batch of `quorum` requests, azimuth sends one command of its own, the "question".
// Normally the question is ROLE: the answer names the primary's offset, and the replies wait until
// the voters have reached that offset. Where ROLE cannot be used, the question is WAIT, and Redis
// counts the copies.
//
//   on_queued() -> ask_offset() -> keep()... -> on_offset()  -> release_oldest()
//               -> ask_wait()   -> keep()... -> on_wait()... -> release()
//
// Several batches may wait at once (may_overlap()). A question covers all earlier batches too, so
// only the last one is ever repeated or replaced by WAIT.
//
// Invariants: the last question keeps an entry in the queue until it is settled. Requests after
// that entry are not sent meanwhile, so they can still go to another primary. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "conf/position.h"
#include "proxy/redis/request_queue.h"

namespace azimuth {

class QuorumHold {
 public:
  enum class Verdict : uint8_t { kAskedAgain, kEnough, kTooFew };
  // The kind of connection, which restricts where in the queue a question may stand.
  enum class Line : uint8_t {
    kShared,     // no restriction
    kOwn,        // a client's own connection: transactions, blocking commands, SUBSCRIBE
    kStreaming,  // like kOwn, but the last request is still arriving
  };
  // A batch whose question is answered, and whose replies wait for the voters.
  struct Batch {
    Position written;
    uint32_t asked_us = 0;
    size_t replies = 0;  // how many of replies() it covers, including those of earlier batches
    bool is_reached_by(Position safe) const {
      return safe.epoch >= written.epoch && safe.offset >= written.offset;
    }
  };

  explicit QuorumHold(RequestQueue& queue) : queue_(queue) {}

  // --- the question
  void on_queued(const Entry& entry) { uncovered_ = uncovered_ || entry.quorum; }
  // Whether a question must be queued: some requests need one, and no question is open.
  bool due() const { return uncovered_ && !asking(); }
  bool asking() const { return questions_ != 0; }
  // How many entries in the queue are questions.
  uint32_t questions() const { return questions_; }
  // Returns the queue's end if no question is open.
  RequestQueue::Spot last_question();
  // Whether requests wait behind an open question.
  bool has_backlog() const { return uncovered_ && asking(); }
  // Whether ask_offset() may be called for that backlog on a shared connection. That is so while
  // the voters keep confirming batches. Once they stall, further writes would only end uncertain.
  bool may_overlap(uint32_t now_us);
  // ask_offset() queues ROLE, and ask_wait() queues WAIT. If the queue has no valid position for
  // the command yet, nothing is queued and due() stays true.
  void ask_offset(Line line, uint32_t now_us);
  void ask_wait(Line line, unsigned replicas, uint32_t now_us);
  // Whether a WAIT has been queued since the last call.
  bool take_wait_asked() { return std::exchange(wait_asked_, false); }
  // Returns the byte offset in the queue up to which requests may be sent.
  uint64_t send_limit() { return asking() || stalled() ? find_limit() : RequestQueue::kNoFence; }

  // --- a primary that says neither how far its voters are nor how many a quorum takes
  // Call when neither ROLE nor WAIT can be used. Returns how many milliseconds the stall has
  // lasted.
  uint64_t stall(uint64_t now_ms);
  bool stalled() const { return stalled_since_ms_ != 0; }
  // Answers the requests that need a question with Canned::kNotCounted; an EXEC becomes DISCARD.
  void refuse_uncovered();
  // Whether all requests that need a question are still wholly unsent. Call only while due().
  bool can_refuse() { return find_limit() >= queue_.taken(); }

  // --- the answer, once `question` has been popped from the queue
  static bool asks_offset(const Entry& question) { return question.command == kAsksOffset; }
  // Call when ROLE has returned `written`, the position that the voters must reach.
  void on_offset(const Entry& question, Position written);
  // Returns the batch that has waited longest for the voters, or null.
  const Batch* oldest() const { return batches_.empty() ? nullptr : &batches_.front(); }
  // Whether Redis has answered every question, so that only the voters are awaited.
  bool awaited() const { return awaited_; }
  // Queues ROLE again. Call if this answer had no offset but the next one will have one.
  Verdict ask_offset_again(const Entry& question);
  // Call if ROLE was refused. Queues a WAIT for `replicas` replicas instead, or returns kTooFew if
  // that number is unknown.
  Verdict on_no_offset(const Entry& question, std::optional<unsigned> replicas);
  // Takes the reply to WAIT. If too few replicas have acknowledged, queues another WAIT for `again`
  // replicas. Pass no `again` once the time is up.
  Verdict on_wait(const Entry& question, std::string_view answer, std::optional<unsigned> again);
  // Call when the quorum's size changes to `replicas`. An open WAIT must reach the largest size
  // since it was queued, because Redis may have counted a voter that joined meanwhile
  // (base/quorum_count.h).
  void on_count(unsigned replicas);

  // --- the replies
  // Withholds a reply of Fate::kWithhold, or an error of azimuth's own that follows such a reply.
  void keep(Reply reply);
  const std::vector<Reply>& replies() const { return replies_; }
  bool empty() const { return replies_.empty(); }
  bool has_error() const { return has_error_; }
  size_t bytes() const { return bytes_; }
  size_t bytes_of(ClientRef client) const;
  // Returns the withheld bytes of each client, including the reply that is still arriving.
  std::map<ClientRef, size_t> bytes_by_client(ClientRef arriving_for, size_t arriving_bytes) const;
  // Frees the text of each withheld reply of `client`.
  void drop(ClientRef client);
  // Returns all replies in order. Without `enough` copies, writes and `strong` reads get an error
  // from azimuth. Redis's own errors stay: they say that the command did not run.
  std::vector<Reply> release(bool enough);
  // The same for oldest(). Call when its position is reached, or its time is up.
  std::vector<Reply> release_oldest(bool enough, uint32_t now_us);

  // Call when the queue has been emptied, or is about to be.
  void forget_question();

 private:
  // The value of Entry::command for a ROLE. For a WAIT, that field holds the number of replicas.
  static constexpr uint16_t kAsksOffset = UINT16_MAX;

  std::optional<size_t> question_index(Line line);
  bool put_wait(size_t index, unsigned replicas, uint32_t since_us);
  bool put(size_t index, uint16_t asks, uint32_t since_us, std::string_view bytes);
  void on_asked(size_t index);
  uint64_t find_limit();
  void stop_awaiting();
  bool leaves_to_next_question();
  std::vector<Reply> take_replies(size_t count, bool enough);

  RequestQueue& queue_;
  bool wait_asked_ = false;
  bool uncovered_ = false;  // a `quorum` request has no question behind it
  bool awaited_ = false;
  bool has_error_ = false;
  unsigned count_max_ = 0;  // the largest on_count() since the question was asked
  uint64_t stalled_since_ms_ = 0;
  uint32_t questions_ = 0;
  struct {
    uint32_t since_us = 0, for_us = 0;
  } overlap_;  // the time in which batches may overlap
  std::vector<Batch> batches_;
  std::vector<Reply> replies_;
  std::map<ClientRef, size_t> bytes_of_;
  size_t bytes_ = 0;
};

}  // namespace azimuth
