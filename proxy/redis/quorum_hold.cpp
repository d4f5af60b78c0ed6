// The "question" is the ROLE or WAIT that azimuth sends after a batch of `quorum` requests, to find
// out when enough replicas have the batch. The batch's replies are withheld until then.
#include "proxy/redis/quorum_hold.h"

#include <algorithm>
#include <iterator>
#include <string>
#include <utility>

#include "conf/result.h"
#include "proxy/redis/whole_transaction.h"
#include "session/reply_framer.h"
#include "session/request_framer.h"

namespace azimuth {
namespace {

// Voters that take longer than this for a batch count as stalled.
constexpr uint32_t kOverlapUsMax = kQuorumMsLeast * 1000 / 2;

bool unpins(const Entry& entry) {
  return entry.ends_transaction() || entry.topic == Topic::kUnwatch;
}

}  // namespace

// --- the question ------------------------------------------------------------------------------

RequestQueue::Spot QuorumHold::last_question() {
  return queue_.find([left = questions_](const Entry& each, uint64_t) mutable {
    return each.topic == Topic::kQuorum && --left == 0;
  });
}

// WAIT blocks its connection, so no batch follows one.
bool QuorumHold::may_overlap(uint32_t now_us) {
  if (!has_backlog() || now_us - overlap_.since_us >= overlap_.for_us) return false;
  const auto [index, place] = last_question();
  return index != queue_.size() && asks_offset(queue_[index]) &&
         place + queue_[index].size <= queue_.sent();
}

void QuorumHold::ask_offset(Line line, uint32_t now_us) {
  if (awaited_) stop_awaiting();
  stalled_since_ms_ = 0;
  const std::optional<size_t> index = question_index(line);
  if (!index) return;
  if (*index != queue_.size() || queue_.empty() || queue_.back().topic != Topic::kTag) {
    put(*index, kAsksOffset, now_us, queue_.position_question());
    return;
  }
  // The queue already ends with a ROLE that asks for the batch's replication offset. Use that ROLE
  // as the question too.
  Entry& tag = queue_.back();
  tag.topic = Topic::kQuorum;
  tag.command = kAsksOffset;
  tag.tags = true;
  on_asked(*index - 1);
}

void QuorumHold::ask_wait(Line line, unsigned replicas, uint32_t now_us) {
  stalled_since_ms_ = 0;
  if (const std::optional<size_t> index = question_index(line)) put_wait(*index, replicas, now_us);
}

// Returns the index for the ROLE or WAIT, as late as possible so that it covers the most requests.
// The question cannot stand inside a transaction, where Redis would queue it, nor between CLIENT
// CACHING and the next command. It must not stand behind a request that the client may only
// complete or unblock after it has seen the withheld replies.
std::optional<size_t> QuorumHold::question_index(Line line) {
  const size_t end = queue_.size();
  if (line == Line::kShared) return end;
  const bool streams = line == Line::kStreaming;
  bool needed = false;
  size_t open_transaction = end;
  for (size_t i = 0; i < end; ++i) {
    const Entry& entry = queue_[i];
    const bool barrier = entry.topic == Topic::kBlocking || entry.topic == Topic::kSubscribe ||
                         entry.is(CommandId::kClientCaching) || (streams && i + 1 == end);
    if (needed && barrier) return std::min(i, open_transaction);
    if (!entry.bound || unpins(entry)) {
      open_transaction = end;
    } else if (open_transaction == end) {
      open_transaction = i;
    }
    needed = needed || entry.quorum;
  }
  if (streams) return std::nullopt;
  return open_transaction;
}

// WAIT gets a short timeout and is repeated as needed, because the number of replicas that a quorum
// takes may fall while WAIT blocks.
bool QuorumHold::put_wait(size_t index, unsigned replicas, uint32_t since_us) {
  wait_asked_ = true;
  const std::string count = std::to_string(replicas);
  const std::string timeout_ms = std::to_string(kQuorumSliceMs);
  return put(index, static_cast<uint16_t>(replicas), since_us,
             encode_request(std::vector<std::string_view>{"WAIT", count, timeout_ms}));
}

// Returns false, and inserts nothing, if part of the request at `index` has been sent.
bool QuorumHold::put(size_t index, uint16_t asks, uint32_t since_us, std::string_view bytes) {
  if (index < queue_.size() && queue_.place_of(index) < queue_.taken()) return false;
  Entry question = own_entry(Topic::kQuorum, since_us);
  question.command = asks;
  queue_.insert(index, question, bytes);
  on_asked(index);
  return true;
}

void QuorumHold::on_asked(size_t index) {
  uncovered_ = false;
  for (size_t i = index; i < queue_.size(); ++i) on_queued(queue_[i]);
  ++questions_;
  count_max_ = 0;
}

uint64_t QuorumHold::find_limit() {
  if (!asking()) {
    return queue_.find([](const Entry& each, uint64_t) { return each.quorum && !each.answered(); })
        .place;
  }
  const auto [index, place] = last_question();
  return index == queue_.size() ? place : place + queue_[index].size;
}

uint64_t QuorumHold::stall(uint64_t now_ms) {
  if (!stalled()) stalled_since_ms_ = now_ms;
  return now_ms - stalled_since_ms_;
}

void QuorumHold::refuse_uncovered() {
  queue_.rebuild([](Entry& entry, bool unsent, std::string& bytes) {
    const bool refused = entry.quorum && !entry.answered();
    entry.quorum = false;
    if (!refused) return false;
    AZIMUTH_CHECK(unsent);
    if (entry.topic == Topic::kExec) {
      entry.abort_exec(Topic::kUncounted);
      bytes = kDiscardRequest;
    } else {
      entry.answer_with(Canned::kNotCounted);
      bytes.clear();
    }
    return true;
  });
  uncovered_ = false;
}

void QuorumHold::forget_question() {
  uncovered_ = awaited_ = false;
  questions_ = 0;
  overlap_ = {};
  batches_.clear();
}

// --- the answer --------------------------------------------------------------------------------

// An entry without bytes keeps the last question's place at the queue's front, so that nothing is
// sent until stop_awaiting().
void QuorumHold::on_offset(const Entry& question, Position written) {
  batches_.push_back({written, question.start_us, replies_.size()});
  if (leaves_to_next_question()) return;
  queue_.insert(0, question, {});
  queue_.front().tags = false;
  awaited_ = true;
  questions_ = 1;
}

void QuorumHold::stop_awaiting() {
  AZIMUTH_CHECK(queue_.front().topic == Topic::kQuorum);
  queue_.pop();
  awaited_ = false;
  questions_ = 0;
}

// Counts off an answered question, unless on_wait() has done so. Returns true if another follows.
bool QuorumHold::leaves_to_next_question() { return asking() && --questions_ != 0; }

QuorumHold::Verdict QuorumHold::ask_offset_again(const Entry& question) {
  overlap_ = {};
  if (leaves_to_next_question()) return Verdict::kAskedAgain;
  const bool asked = put(0, kAsksOffset, question.start_us, queue_.position_question());
  return asked ? Verdict::kAskedAgain : Verdict::kTooFew;
}

QuorumHold::Verdict QuorumHold::on_no_offset(const Entry& question,
                                             std::optional<unsigned> replicas) {
  overlap_ = {};
  if (leaves_to_next_question()) return Verdict::kAskedAgain;
  const bool asked = replicas && put_wait(0, *replicas, question.start_us);
  return asked ? Verdict::kAskedAgain : Verdict::kTooFew;
}

QuorumHold::Verdict QuorumHold::on_wait(const Entry& question, std::string_view answer,
                                        std::optional<unsigned> again) {
  questions_ = 0;
  ReplyElement copies;
  if (!answer.starts_with(':') || !ReplyReader(answer).next(copies)) return Verdict::kTooFew;
  if (copies.integer >= std::max<int64_t>(question.command, count_max_)) return Verdict::kEnough;
  return again && put_wait(0, *again, question.start_us) ? Verdict::kAskedAgain : Verdict::kTooFew;
}

void QuorumHold::on_count(unsigned replicas) {
  if (asking()) count_max_ = std::max(count_max_, replicas);
}

// --- the replies -------------------------------------------------------------------------------

void QuorumHold::keep(Reply reply) {
  bytes_ += reply.text.size();
  bytes_of_[reply.entry.client] += reply.text.size();
  has_error_ = has_error_ || !error_in(reply).empty();
  replies_.push_back(std::move(reply));
}

std::map<ClientRef, size_t> QuorumHold::bytes_by_client(ClientRef arriving_for,
                                                        size_t arriving_bytes) const {
  std::map<ClientRef, size_t> held = bytes_of_;
  held[arriving_for] += arriving_bytes;
  return held;
}

size_t QuorumHold::bytes_of(ClientRef client) const {
  const auto found = bytes_of_.find(client);
  return found != bytes_of_.end() ? found->second : 0;
}

void QuorumHold::drop(ClientRef client) {
  bytes_of_.erase(client);
  for (Reply& each : replies_) {
    if (each.entry.client == client) bytes_ -= std::exchange(each.text, {}).size();
  }
}

std::vector<Reply> QuorumHold::release(bool enough) {
  batches_.clear();
  return take_replies(replies_.size(), enough);
}

std::vector<Reply> QuorumHold::release_oldest(bool enough, uint32_t now_us) {
  const Batch batch = batches_.front();
  batches_.erase(batches_.begin());
  for (Batch& later : batches_) later.replies -= batch.replies;
  if (batches_.empty() && awaited_) stop_awaiting();
  // On a busy connection, the next confirmation is due within the time that this one took.
  const uint32_t took_us = now_us - batch.asked_us;
  const bool busy = uncovered_ || asking();
  overlap_ = {now_us, enough && busy && took_us <= kOverlapUsMax ? took_us : 0};
  return take_replies(batch.replies, enough);
}

std::vector<Reply> QuorumHold::take_replies(size_t count, bool enough) {
  const auto rest = replies_.begin() + static_cast<std::ptrdiff_t>(count);
  std::vector<Reply> taken(std::make_move_iterator(replies_.begin()),
                           std::make_move_iterator(rest));
  replies_.erase(replies_.begin(), rest);
  const auto is_error = [](const Reply& each) { return !error_in(each).empty(); };
  has_error_ = has_error_ && std::ranges::any_of(replies_, is_error);
  for (Reply& each : taken) {
    Entry& entry = each.entry;
    bytes_ -= each.text.size();
    if (const auto held = bytes_of_.find(entry.client); held != bytes_of_.end()) {
      held->second -= each.text.size();
      if (held->second == 0) bytes_of_.erase(held);
    }
    if (enough || entry.answered() || !error_in(each).empty()) continue;
    if (entry.changes_data()) {
      entry.canned = Canned::kNoQuorum;
    } else if (entry.strong) {
      entry.canned = Canned::kNotShown;
    }
  }
  return taken;
}

}  // namespace azimuth
