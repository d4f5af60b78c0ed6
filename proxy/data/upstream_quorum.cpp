// Replies that are withheld until enough voters have what stands in front of them.
#include <algorithm>
#include <optional>
#include <unordered_map>

#include "conf/result.h"
#include "proxy/base/log.h"
#include "proxy/data/upstream.h"
#include "proxy/data/worker.h"
#include "session/reply_writer.h"

namespace azimuth {

namespace {

constexpr uint64_t kUncountedToldEveryMs = 60'000;
// In the place of a number of replicas: ROLE was asked, and not WAIT.
constexpr uint16_t kAsksRole = UINT16_MAX;

bool is_transaction_end(const Entry& entry) {
  switch (entry.topic) {
    case Topic::kExec:
    case Topic::kExecLost:
    case Topic::kExecBroken:
    case Topic::kUncounted:
    case Topic::kDiscard:
    case Topic::kUnwatch:
      return true;
    default:
      return false;
  }
}

}  // namespace

// --- asking ------------------------------------------------------------------------------------

// How far the primary had written behind all that is queued, ROLE says; how far enough voters hold
// that, the primary's node. One question for all, in front of sending it.
//
// Redis's own WAIT would count only what this very connection has written (Redis 7.2 and newer), so
// it says nothing of a write that changes nothing, or of a read. It is asked where there is no
// other way: the primary's node is of a release that does not count copies, or the user may not ask
// ROLE. A tap never counts: it acknowledges nothing. False: nothing is to be sent yet, since the
// primary has not said how many replicas it takes.
bool Upstream::ask_quorum() {
  if (safe() && (identity_ == nullptr || !identity_->denies_role(worker_.now_ms()))) {
    ask_voters();
    uncounted_since_ms_ = 0;
    const std::optional<size_t> at = wait_place();
    if (!at) return true;
    if (*at == queue_.size() && queue_.back().topic == Topic::kTag) {
      // That very question has just been put, for the sessions' floors.
      Entry& tag = queue_.back();
      tag.topic = Topic::kQuorum;
      tag.command = kAsksRole;
      tag.tags = true;
      note_question(*at - 1);
      return true;
    }
    Entry entry = own_entry(Topic::kQuorum);
    entry.start_us = worker_.now_us();
    entry.command = kAsksRole;
    put_question(*at, entry, kAskRole);
    return true;
  }
  const std::optional<unsigned> replicas = quorum_replicas();
  if (!replicas) return false;
  uncounted_since_ms_ = 0;
  if (const std::optional<size_t> at = wait_place()) put_wait(*at, *replicas, worker_.now_us());
  return true;
}

// How far enough voters hold the primary's history. None: its node does not say.
std::optional<Position> Upstream::safe() {
  if (stream_ != nullptr) return stream_->safe();
  if (!worker_.tags()) return std::nullopt;
  return worker_.process().lease.safe.get();
}

void Upstream::ask_voters() {
  if (stream_ != nullptr) return stream_->await_safe();
  worker_.await_copies();
}

// The primary's word: the control thread's where it is this node, else what its node says on the
// link.
std::optional<unsigned> Upstream::quorum_replicas() {
  if (stream_ != nullptr) return stream_->quorum();
  const QuorumCount::Seen& seen = worker_.look_at_quorum();
  if (seen.raises == 0 && worker_.tags()) return std::nullopt;
  return seen.now;
}

// A node of an older release never says it. Then it is as with a primary that is away: what needs
// the number waits for so long, and what comes behind that does not wait at all, until there is
// one.
bool Upstream::waits_for_number() {
  const uint64_t now_ms = worker_.now_ms();
  if (uncounted_since_ms_ == 0) uncounted_since_ms_ = now_ms;
  return held_ || now_ms - uncounted_since_ms_ < worker_.settings().hold.timeout_ms;
}

// What needs the number has not left, and is answered in its turn without that. All else goes on;
// of a transaction, which Redis may have begun to queue, DISCARD takes EXEC's place.
void Upstream::answer_uncounted() {
  worker_.tell_uncounted();
  const Client* const lent_to = worker_.client(owner);
  if (lent_to != nullptr && lent_to->stream && queue_.back().quorum) {
    return lost("the primary has not said how many copies a quorum takes");
  }
  queue_.rebuild([](Entry& entry, bool unsent, std::string& bytes) {
    const bool refused = entry.quorum && entry.canned == Canned::kNone;
    entry.quorum = false;
    if (!refused) return false;
    AZIMUTH_CHECK(unsent);
    if (entry.topic == Topic::kExec) {
      entry.kind = EntryKind::kCollect;
      entry.topic = Topic::kUncounted;
      bytes = "*1\r\n$7\r\nDISCARD\r\n";
    } else {
      entry.answer_with(Canned::kNotCounted);
      bytes.clear();
    }
    return true;
  });
  batch_until_ = 0;  // it is looked up again
  quorum_due_ = false;
  worker_.mark_dirty(*this);
  deliver_canned();
}

// Where the first request stands that a quorum is to be asked for.
uint64_t Upstream::begin_of_quorum() {
  // (What is answered already only takes its turn.)
  const auto asks = [](const Entry& entry, uint64_t) { return entry.quorum && !entry.answered(); };
  return queue_.find(asks).place;
}

// Where the WAIT for what is queued stands: the entry that it is put in front of. At the end, since
// one that blocks is to block once. But Redis takes none inside a transaction, and what a client
// has been told so far is all that it may go by before it sends EXEC, or the rest of a large
// request, or before it makes what it blocks on end: those stand behind it. So does CLIENT CACHING,
// which is about what comes next. None: there is no place now.
std::optional<size_t> Upstream::wait_place() {
  const size_t all = queue_.size();
  if (role_ != Role::kDedicated) return all;
  const Client* const lent_to = worker_.client(owner);
  const bool streams = lent_to != nullptr && lent_to->stream;
  bool due = false;
  size_t begun = all;  // where what is a transaction, and may be no whole one, begins
  for (size_t i = 0; i < all; ++i) {
    const Entry& entry = queue_[i];
    const bool caching = entry.command == static_cast<uint16_t>(CommandId::kClientCaching);
    const bool apart = entry.topic == Topic::kUnblocked || entry.topic == Topic::kSubscribe ||
                       caching || (streams && i + 1 == all);
    if (due && apart) return i;
    if (!entry.bound || is_transaction_end(entry)) {
      begun = all;
    } else if (begun == all) {
      begun = i;
    }
    due = due || entry.quorum;
  }
  if (streams) return std::nullopt;
  return begun;
}

// It blocks for a moment only, and is asked again until `since_us` is too long ago: what was needed
// when it was asked may be more than is needed, and can be had, now. False: what it would stand in
// front of has left already.
bool Upstream::put_wait(size_t at, unsigned replicas, uint32_t since_us) {
  Entry entry = own_entry(Topic::kQuorum);
  entry.start_us = since_us;
  entry.command = static_cast<uint16_t>(replicas);
  const std::string count = std::to_string(replicas);
  const std::string timeout_ms = std::to_string(kQuorumSliceMs);
  return put_question(at, entry,
                      encode_request(std::vector<std::string_view>{"WAIT", count, timeout_ms}));
}

bool Upstream::put_question(size_t at, const Entry& entry, std::string_view bytes) {
  if (at < queue_.size()) {
    if (queue_.place_of(at) < queue_.taken()) return false;
    queue_.insert(at, entry, bytes);
  } else {
    send(entry, {}, bytes);
  }
  note_question(at);
  return true;
}

// It has been put at `at`.
void Upstream::note_question(size_t at) {
  quorum_due_ = false;
  for (size_t i = at; i < queue_.size(); ++i) quorum_due_ = quorum_due_ || queue_[i].quorum;
  ++waits_;
  batch_until_ = quorum_since_ = 0;
}

// Redis reads nothing behind a WAIT that blocks: it stays here, where it can go elsewhere.
uint64_t Upstream::end_of_batch() {
  const auto waits = [](const Entry& entry, uint64_t) { return entry.topic == Topic::kQuorum; };
  const auto wait = queue_.find(waits);
  return wait.index == queue_.size() ? wait.place : wait.place + queue_[wait.index].size;
}

// Replies that are withheld for a quorum take memory as those do that a client has not read, and
// the bound is the same: what has run is not lost to the others because one asks for so much.
void Upstream::cut_largest_withheld() {
  std::unordered_map<uint32_t, size_t> bytes;
  for (const Reply& each : withheld_) bytes[each.entry.client.index] += each.text.size();
  const ClientRef front = queue_.front().client;
  bytes[front.index] += collected_.size();
  const auto most = std::max_element(
      bytes.begin(), bytes.end(), [](const auto& a, const auto& b) { return a.second < b.second; });
  const uint32_t index = most->first;
  for (Reply& each : withheld_) {
    if (each.entry.client.index != index) continue;
    withheld_bytes_ -= each.text.size();
    each.text.clear();
    if (Client* client = worker_.client(each.entry.client)) {
      worker_.cut(*client, CutReason::kOutputLimit);
    }
  }
  if (front.index != index) return;
  collected_.clear();
  if (Client* client = worker_.client(front)) worker_.cut(*client, CutReason::kOutputLimit);
}

// --- the answer --------------------------------------------------------------------------------

void Upstream::on_quorum(unsigned since) {
  if (stream_ != nullptr) return;
  if (waits_ != 0) quorum_since_ = std::max(quorum_since_, since);
  if (quorum_due_) worker_.mark_dirty(*this);
}

void Upstream::on_stream_quorum(uint16_t replicas) {
  if (waits_ != 0) quorum_since_ = std::max<unsigned>(quorum_since_, replicas);
  if (quorum_due_) worker_.mark_dirty(*this);
}

// What stands in front of the question is written. Its replies go on as soon as the voters have it,
// and nothing is sent meanwhile: the question's place is kept by an entry that asks nothing.
void Upstream::on_written(std::string_view answer, const Entry& question) {
  if (question.tags) take_tag(answer);
  const std::optional<uint64_t> offset = primary_offset(answer);
  if (!offset) {
    note_denial(answer);
    batch_until_ = waits_ = 0;
    quorum_due_ = true;
    worker_.mark_dirty(*this);
    const std::optional<unsigned> replicas = quorum_replicas();
    if (!replicas || !put_wait(0, *replicas, question.start_us)) release_quorum(false);
    return;
  }
  queue_.insert(0, question, {});
  queue_.front().tags = false;
  batch_until_ = 0;  // it is looked up again
  awaited_ = {worker_.target().epoch, *offset};
  look_at_safe();
}

void Upstream::look_at_safe() {
  if (awaited_ == Position{}) return;
  const Position held = safe().value_or(Position{});
  const bool enough = held.epoch >= awaited_.epoch && held.offset >= awaited_.offset;
  const uint64_t patience_ms = std::max(worker_.settings().hold.timeout_ms, kQuorumMsLeast);
  const bool patient = worker_.now_us() - queue_.front().start_us < patience_ms * 1000;
  // (Without a lease somebody else may lead by now.)
  if (patient && (!enough || !may_use_redis())) {
    ask_voters();
    return worker_.await_safe(*this, awaited_.offset);
  }
  AZIMUTH_CHECK(queue_.front().topic == Topic::kQuorum);
  queue_.pop();
  awaited_ = Position{};
  batch_until_ = waits_ = 0;
  if (queued_bytes() != 0) worker_.mark_dirty(*this);
  release_quorum(enough);
  after_replies();
}

// A voter that came while WAIT blocked may have been counted, and more are needed for it; or one
// has gone that was asked for, and fewer are. What is withheld is asked for again, by the number of
// now.
void Upstream::on_waited(std::string_view answer, const Entry& wait) {
  if (wait.command == kAsksRole) return on_written(answer, wait);
  batch_until_ = 0;
  waits_ -= waits_ != 0;
  if (queued_bytes() != 0) worker_.mark_dirty(*this);
  ReplyElement element;
  const bool counted = ReplyReader(answer).next(element) && answer.starts_with(':');
  const auto needed = static_cast<int64_t>(std::max<unsigned>(wait.command, quorum_since_));
  const bool enough = counted && element.integer >= needed;
  const uint64_t patience_ms = std::max(worker_.settings().hold.timeout_ms, kQuorumMsLeast);
  const bool patient = worker_.now_us() - wait.start_us < patience_ms * 1000;
  const std::optional<unsigned> now = quorum_replicas();
  const uint64_t end = queue_.end();
  if (!counted || enough || !patient || !now || !put_wait(0, *now, wait.start_us)) {
    return release_quorum(enough);
  }
  // (What a hand-over lets pass ends behind the WAIT.)
  if (held_ && send_until_ != UINT64_MAX) send_until_ += queue_.end() - end;
  worker_.mark_dirty(*this);
}

// The voters have the writes, or whether they have is not known: an error (which says that the
// command did not run) is passed on either way.
void Upstream::release_quorum(bool enough) {
  std::vector<Reply> replies;
  replies.swap(withheld_);
  withheld_bytes_ = 0;
  withheld_error_ = false;
  for (Reply& each : replies) {
    Entry& entry = each.entry;
    const bool executes = entry.write || entry.topic == Topic::kExec;
    if (!enough && !entry.answered() && (executes || entry.strong) && !each.text.starts_with('-')) {
      entry.canned = executes ? Canned::kNoQuorum : Canned::kNotShown;
    }
    hand_over(std::move(each));
  }
}

// --- the worker ----------------------------------------------------------------------------------

void Worker::tell_uncounted() {
  if (uncounted_told_ms_ != 0 && now_ms() - uncounted_told_ms_ < kUncountedToldEveryMs) return;
  uncounted_told_ms_ = now_ms();
  log_warning("quorum_not_said",
              {{"node", target_.node},
               {"reason", "it leads, and has not said how many copies a `quorum` write takes"},
               {"effect", "`quorum` writes and `strong` reads at this node are refused"},
               {"advice", "that node's azimuth is older than this one's: upgrade it"}});
}

// Whichever worker comes first asks for all; what was asked for holds for a while.
void Worker::await_copies() {
  std::atomic<uint64_t>& awaited_ms = process_.lease.copies_awaited_ms;
  uint64_t last = awaited_ms.load(std::memory_order_relaxed);
  const uint64_t now = now_ms();
  if (last != 0 && now < last + kTellCopiesMs / 4) return;
  if (awaited_ms.compare_exchange_strong(last, now)) process_.await_copies();
}

void Worker::await_safe(Upstream& upstream, uint64_t offset) {
  const auto there = std::find(awaiting_safe_.begin(), awaiting_safe_.end(), &upstream);
  if (there == awaiting_safe_.end()) awaiting_safe_.push_back(&upstream);
  if (target_.kind != TargetKind::kNear) return;  // its link tells
  Applied& safe = process_.lease.safe;
  safe.want(index_, offset);
  if (safe.get().offset >= offset) wake();  // it has come so far in between
}

void Worker::look_at_safe() {
  if (links_ && links_->tell_safe()) {
    Applied& safe = process_.lease.safe;
    const Position told = safe.get();
    safe.want(index_, told.offset + 1);
    if (safe.get() != told) wake();
  }
  std::vector<Upstream*> waiting;
  waiting.swap(awaiting_safe_);
  for (Upstream* upstream : waiting) {
    if (upstreams_.contains(upstream)) upstream->look_at_safe();
  }
}

const QuorumCount::Seen& Worker::look_at_quorum() {
  const QuorumCount::Seen seen = process_.lease.quorum.seen();
  if (seen == quorum_) return quorum_;
  const unsigned since = seen.since(std::exchange(quorum_, seen));
  for (const auto& [upstream, owned] : upstreams_) upstream->on_quorum(since);
  if (links_) links_->look_at_quorum();
  return quorum_;
}

}  // namespace azimuth
