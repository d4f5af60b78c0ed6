// What becomes of the requests of a connection that is lost (I6): sent again, answered, or unknown.
#include <algorithm>
#include <unordered_set>

#include "proxy/base/log.h"
#include "proxy/data/identity.h"
#include "proxy/data/upstream.h"
#include "proxy/data/worker.h"

namespace azimuth {
namespace {

// Of a script that has run for so long it may be the script that its connection was lost for: sent
// again, one that does not end would take Redis after Redis out of service.
constexpr uint64_t kLongScriptUs = 1'000'000;

bool reads_keys(const Entry& entry) {
  return entry.command >= kCommandCount || has_flag(all_commands()[entry.command], kReadonly);
}

}  // namespace

void Upstream::lost(std::string_view why, bool planned) {
  if (state_ == State::kClosed) return;
  if (role_ == Role::kReplica) return give_up_replica(why);
  const bool was_ready = state_ == State::kReady;
  if (was_ready || down_since_ms_ == 0) {
    if (planned) {
      worker_.tell_planned_loss(why);
    } else {
      log_warning("upstream_lost", {{"reason", why}, {"outstanding", queue_.size()}});
    }
    told_lost_ = !planned;
  }
  close_socket();
  state_ = State::kIdle;
  if (!worker_.holding()) release();  // who has asked for it is gone with the connection
  worker_.scripts().doubt_all();      // first: what is sent again may need its script again
  if (role_ == Role::kDedicated && (was_ready || queue_.empty())) {
    return worker_.on_dedicated_lost(*this);
  }
  if (was_ready) rebuild_after_loss();
  if (retired_ && queue_.empty()) return begin_close();
  worker_.on_upstream_lost(*this);
  schedule_connect();
}

// Queues again what may be sent, and answers the rest, each in its turn.
void Upstream::rebuild_after_loss() {
  const std::vector<Settled> all = settle_outstanding(false);
  for (const Settled& each : all) queue_settled(each);
  deliver_canned();
}

// The history that goes on may end before what its client has seen: it was looked at when the
// request came, and that may have been in another epoch.
bool Upstream::is_lost(const Entry& entry) {
  Client* const client = worker_.client(entry.client);
  const bool plain = entry.topic == Topic::kNone || entry.topic == Topic::kToken;
  // (Who wants no answer leaves the word to the others of its session.)
  if (client == nullptr || !plain || entry.bound || entry.silent || !worker_.tags()) return false;
  return !worker_.carry_floor(*client) && worker_.take_word_of_loss(*client);
}

void Upstream::queue_settled(const Settled& settled) {
  if (settled.answered() || is_lost(settled.entry)) {
    Entry& queued = queue_.push(settled.entry, {}, {}, false);
    if (!settled.answered()) {
      queued.answer_with(Canned::kLostFloor);
    }
    return worker_.mark_dirty(*this);  // deliver_canned()
  }
  if (settled.entry.evalsha) worker_.load_lost_script(*this, settled.bytes);
  send(settled.entry, {}, settled.bytes);
  if (role_ == Role::kDedicated) ask_tag();
  worker_.metrics().commands_resent.add();
}

// Which requests may be sent again. Looked at from the end, since what stands behind one decides,
// too: the transaction whose EXEC may have run is not repeated, one whose EXEC has not come to
// Redis whole did not run, however much of it had left. And a read is not repeated in front of a
// write of the same client that may have run: it would be shown its own future.
std::vector<bool> Upstream::may_repeat(const std::vector<RequestQueue::Outstanding>& outstanding,
                                       bool keep_bound) const {
  using Left = RequestQueue::Left;
  std::vector<bool> may(outstanding.size());
  std::unordered_set<uint32_t> wrote;  // clients that have such a write further back
  bool executed = false;
  const bool aged =
      !outstanding.empty() && worker_.now_us() - outstanding.front().entry.start_us > kLongScriptUs;
  for (size_t i = outstanding.size(); i-- > 0;) {
    const Entry& entry = outstanding[i].entry;
    const Left left = outstanding[i].left;  // what has not left whole did not run
    if (entry.topic == Topic::kExec || entry.topic == Topic::kDiscard) {
      executed = left == Left::kWhole;
    }
    if (entry.bound) {
      may[i] = keep_bound && (left == Left::kNothing || (entry.retained && !executed));
    } else {
      const bool sees_its_future =
          !wrote.empty() && wrote.contains(entry.client.index) && reads_keys(entry);
      const bool fatal = runs_script(entry) && (entry.tried || aged);
      may[i] = left != Left::kWhole ||
               (entry.retained && entry.repeatable && !sees_its_future && !fatal);
    }
    const bool writes = (entry.write && !entry.bound) || entry.topic == Topic::kExec;
    if (writes && left == Left::kWhole && !entry.answered()) wrote.insert(entry.client.index);
  }
  return may;
}

// Decides for each outstanding request what is known of it: to be sent again, or an answer of ours
// where it has run, may have, or means nothing any more. `keep_bound`: what belongs to a
// transaction that has not been executed may be sent, too.
std::vector<Upstream::Settled> Upstream::settle_outstanding(bool keep_bound) {
  using Left = RequestQueue::Left;
  end_answers();
  Losses& losses = worker_.losses();
  std::vector<RequestQueue::Outstanding> outstanding = queue_.take_all();
  if (held_) send_until_ = 0;
  const std::vector<bool> may = may_repeat(outstanding, keep_bound);
  // Of a request that streams, the last one, all that has come may have left.
  const Client* const lent_to = worker_.client(owner);
  const bool streams = lent_to != nullptr && lent_to->stream;
  std::vector<Settled> all;
  bool lost = false;
  for (size_t i = 0; i < outstanding.size(); ++i) {
    RequestQueue::Outstanding& each = outstanding[i];
    const Entry& entry = each.entry;
    if (entry.injected) continue;
    if (!entry.answered() && worker_.client(entry.client) == nullptr) continue;  // nobody waits
    Settled settled{entry, {}};
    if (!entry.answered() && each.here && may[i]) {
      settled.bytes = std::move(each.bytes);
      settled.entry.tried = entry.tried || (runs_script(entry) && each.left != Left::kNothing);
    } else if (!entry.answered()) {
      const bool whole = each.left == Left::kWhole && !(streams && i + 1 == outstanding.size());
      settled.entry.answer_with(whole ? Canned::kUncertain : Canned::kNotSent);
      lost = losses.ends(*this, entry, settled.entry.canned) || lost;
    }
    all.push_back(std::move(settled));
  }
  // Nothing is sent any more for a client that has lost something, whatever stood in front of it.
  const auto forsaken = [this](const Settled& each) { return !worker_.client(each.entry.client); };
  if (lost) std::erase_if(all, forsaken);
  return all;
}

// No reply comes any more to what has been asked here.
void Upstream::end_answers() {
  // A client that has part of a reply cannot be given the rest: its connection ends.
  if (reply_started_ && !queue_.empty()) {
    const Entry& front = queue_.front();
    if (front.kind != EntryKind::kCollect && front.kind != EntryKind::kDiscard && !front.silent &&
        !looked_at_ && !withholds(front)) {
      if (Client* client = worker_.client(front.client)) worker_.cut(*client, CutReason::kUpstream);
    }
  }
  // What has run there, and not enough voters are known to have, may be lost with it.
  Losses& losses = worker_.losses();
  for (const Reply& each : withheld_) {
    const bool ran = !each.entry.answered() && !each.text.starts_with('-');
    if (ran && each.entry.quorum) losses.ends(*this, each.entry, Canned::kUncertain);
  }
  if (!withheld_.empty()) release_quorum(false);
  if (own_wait_.counted) {
    if (Client* const client = worker_.client(own_wait_.counted->client)) {
      worker_.cut(*client, CutReason::kUpstream);
    }
  }
  own_wait_ = OwnWait();
  drop_tags();  // whoever waits for one asks again, at the primary
  gates_.clear();
  loaded_.clear();
  gate_open_ = false;
  batch_until_ = waits_ = quorum_since_ = 0;
  awaited_ = Position{};
  quorum_due_ = reply_started_ = in_push_ = looked_at_ = false;
  reply_bytes_ = 0;
  confirmations_due_ = 0;
  cursor_ = ReplyCursor();
  collected_.clear();
  carry_.clear();
}

// Nothing that waits can be sent: every request answers `canned`.
void Upstream::answer_all(Canned canned) {
  end_answers();
  std::vector<Entry> outstanding = queue_.take_entries();
  if (held_) send_until_ = 0;
  for (Entry& entry : outstanding) {
    if (entry.injected) continue;
    entry.answer_with(entry.answered() ? entry.canned : canned);
    queue_.push(entry, {}, {}, false);
  }
  deliver_canned();
  worker_.resume_all(waiting);
}

void Upstream::fail_outstanding() {
  rebuild_after_loss();
  answer_all(Canned::kNotSent);
}

}  // namespace azimuth
