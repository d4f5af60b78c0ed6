#include "health/replication/copy_queue.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "conf/limits.h"
#include "conf/names.h"

namespace azimuth {

namespace {

constexpr unsigned kVoterFailuresMax = 3;

constexpr Duration kTellProgressEvery = seconds(5);
// How often a queued replica is told that it still waits. REDIS: the connection needs this regular
// traffic. A replica gives up after repl-timeout, which may be a few seconds, and a primary closes
// an idle client after `timeout`.
constexpr Duration kTellWaitingEvery = milliseconds(500);
// A copy that averages less than kUsefulBytesPerMs over kPatience no longer blocks other copies.
constexpr Duration kPatience = seconds(60);
constexpr std::uint64_t kUsefulBytesPerMs = 64;
// A voter waits this long before a non-voter's copy is aborted, so that a short copy can finish.
constexpr Duration kVoterWaits = seconds(3);
// A replica that keeps falling out of the backlog must pause between full copies, since each copy
// costs Redis a fork. The first two copies have no pause. After that, the pause doubles each time.
constexpr Duration kFallPauseLeast = seconds(30), kFallPauseMost = seconds(480);
constexpr Duration kFallsForgotten = seconds(900);
// A voter waits for a partner for a small part of the time that a second copy would take.
constexpr std::uint64_t kPartnerWaitBytesPerMs = 400'000;
constexpr Duration kPartnerWaitLeast = seconds(2), kPartnerWaitMost = seconds(10);
// If Redis does not delay its fork after this time, the copies run in turn.
constexpr Duration kForkDelayWithin = seconds(2);
// A replica loses a shared copy if it keeps that below kSharedBytesPerMs for kSharedPaceOver.
// An impaired replica loses it at any speed.
constexpr Duration kSharedPaceOver = seconds(5);
constexpr std::uint64_t kSharedBytesPerMs = 25'000;
// Estimated progress stops at 99 %, because only the last byte shows that a copy is complete.
constexpr double kShareMost = 0.99;

}  // namespace

std::string_view to_string(CopyState state) {
  constexpr std::array<std::string_view, 3> kNames = {"waiting", "preparing", "copying"};
  return name_of(kNames, state);
}

CopyQueue::Copy& CopyQueue::add(Instant now, CopyId id, const std::string& node,
                                const SyncChoice& choice) {
  Copy& copy = copies_.emplace_back(Copy{id, node, choice});
  copy.progress.begin(now);
  asked_.insert(node);
  return copy;
}

void CopyQueue::set_partners(CopyPartners partners) {
  partners_ = std::move(partners);
  std::erase_if(asked_, [&](const std::string& node) { return !partners_.behind.contains(node); });
}

bool CopyQueue::wants_fork_delay() const {
  return delay_wanted_since_ != kNever || std::ranges::any_of(copies_, [](const Copy& each) {
           return each.shares_fork && each.state == CopyState::kPrepared;
         });
}

void CopyQueue::on_fork_delay(Instant now, bool delays) {
  if (std::exchange(delays_fork_, delays) != delays) serve(now);
}

void CopyQueue::on_want(Instant now, CopyId id, const std::string& node, const SyncChoice& choice) {
  if (find(id) != nullptr) return;
  Copy& copy = add(now, id, node, choice);
  serve(now);
  if (copy.state != CopyState::kWaits) return;
  ++counts_.waited;
  tell_waiting(now, copy);
  emit(now, SyncEvent::Kind::kWaits, copy, explain(choice) + "; " + why_waits(now, copy));
}

void CopyQueue::on_partial(Instant now, CopyId id, const std::string& node,
                           const SyncChoice& choice) {
  ++counts_.partial;
  // The replica may have been admitted, or expected, for a full copy that it did not need.
  std::erase_if(copies_, [&](const Copy& each) { return each.id == id; });
  asked_.insert(node);
  serve(now);
  CopyProgress progress;
  progress.begin(now, choice.missing_bytes);
  out_.events.push_back(
      {SyncEvent::Kind::kBegun, node, SyncHow::kPartial, explain(choice), progress, {}});
}

void CopyQueue::on_full(Instant now, CopyId id, const std::string& node, const SyncChoice& choice) {
  Copy* copy = find(id);
  if (copy == nullptr) copy = &add(now, id, node, choice);
  copy->state = CopyState::kCopies;
  emit(now, SyncEvent::Kind::kBegun, *copy, explain(copy->choice));
  copy->progress.begin(now);
  copy->told = copy->looked = now;
  copy->looked_bytes = 0;
  paced_ = now;
}

void CopyQueue::on_bytes(Instant now, CopyId id, std::uint64_t bytes, std::uint64_t total_bytes,
                         Duration blocked) {
  Copy* const copy = find(id);
  if (copy == nullptr) return;
  copy->progress.on_bytes(now, bytes, total_bytes);
  copy->blocked = blocked;
}

bool CopyQueue::copying() const {
  return std::ranges::count(copies_, CopyState::kCopies, &Copy::state) != 0;
}

// Tells the replica the progress of a diskless copy, whose size is not known in advance. Redis
// reports its progress only now and then, so the bytes sent are used to extrapolate. Before the
// first report, the size is estimated from the data's size in memory.
void CopyQueue::on_share(double share, std::uint64_t dataset_bytes) {
  dataset_bytes_ = dataset_bytes;
  for (Copy& copy : copies_) {
    const CopyProgress& progress = copy.progress;
    if (copy.state != CopyState::kCopies || progress.bytes() == 0) continue;
    if (progress.total_bytes() != 0) continue;
    const auto bytes = static_cast<double>(progress.bytes());
    if (share > copy.share) copy.whole_bytes = bytes / share;
    copy.share = share;
    const bool about = copy.whole_bytes == 0;
    const double whole =
        about ? static_cast<double>(dataset_bytes) * copied_per_byte_ : copy.whole_bytes;
    if (whole == 0) return;
    const double done = std::min(kShareMost, bytes / whole);
    copy.progress.on_share(done, about);
    SyncNote note{.kind = SyncNote::Kind::kShare, .choice = copy.choice, .about = about};
    note.permille = static_cast<std::uint32_t>(std::lround(done * 1000));
    out_.sends.push_back({copy.id, note, false});
    if (!copy.shares_fork) return;
  }
}

void CopyQueue::on_over(Instant now, CopyId id, bool whole) {
  Copy* copy = find(id);
  if (copy == nullptr) return;
  if (copy->state == CopyState::kCopies) {
    ++(whole ? counts_.full : counts_.broken);
    if (whole) failures_.erase(copy->node);
    if (!copy->ended) note_fall(now, *copy);
    if (!whole && !copy->ended) ++failures_[copy->node];
    if (whole && dataset_bytes_ != 0 && copy->progress.bytes() != 0) {
      copied_per_byte_ =
          static_cast<double>(copy->progress.bytes()) / static_cast<double>(dataset_bytes_);
    }
    emit(now, whole ? SyncEvent::Kind::kDone : SyncEvent::Kind::kBroken, *copy,
         whole         ? explain(copy->choice)
         : copy->ended ? "a voter is copied first"
                       : "the connection ended");
  }
  std::erase_if(copies_, [&](const Copy& each) { return each.id == id; });
  serve(now);
}

const CopyQueue::Copy* CopyQueue::awaited() const {
  for (const Copy& each : copies_) {
    if (each.state != CopyState::kWaits && !each.slow) return &each;
  }
  return nullptr;
}

void CopyQueue::note_fall(Instant now, const Copy& copy) {
  if (copy.choice.reason != SyncReason::kBeforeBacklog) return;
  const Instant begun = now - copy.progress.since(now);
  std::erase_if(falls_, [&](auto& each) { return begun >= each.second.copied + kFallsForgotten; });
  const auto [entry, is_first] = falls_.try_emplace(copy.node);
  Fall& fall = entry->second;
  fall.copied = now;
  if (!is_first) fall.pause = std::clamp(fall.pause + fall.pause, kFallPauseLeast, kFallPauseMost);
}

bool CopyQueue::is_put_off(Instant now, const Copy& copy) const {
  const auto fall = falls_.find(copy.node);
  return !short_of_replicas_ && copy.choice.reason == SyncReason::kBeforeBacklog &&
         fall != falls_.end() && now < fall->second.copied + fall->second.pause;
}

std::string CopyQueue::why_waits(Instant now, const Copy& copy) const {
  if (is_put_off(now, copy)) return std::string(kCopyPutOff);
  if (too_old_.contains(copy.node))
    return "its Redis is too old to load a copy of this one: upgrade it";
  const Copy* busy = awaited();
  if (busy != nullptr) return busy->node + " is copied first";
  return std::string(may_share(copy.node) ? kCopyGathers : "a nearer source is looked for");
}

void CopyQueue::on_elsewhere(Instant now, std::set<std::string> nodes) {
  elsewhere_ = std::move(nodes);
  serve(now);
}

void CopyQueue::on_too_old(Instant now, std::set<std::string> nodes) {
  too_old_ = std::move(nodes);
  serve(now);
}

bool CopyQueue::is_due(Instant now, const Copy& copy) const {
  return copy.state == CopyState::kWaits && !is_put_off(now, copy) &&
         !elsewhere_.contains(copy.node) && !too_old_.contains(copy.node);
}

CopyQueue::Copy* CopyQueue::next_in_turn(Instant now) {
  Copy* reader = nullptr;
  for (Copy& each : copies_) {
    if (!is_due(now, each)) continue;
    if (!readers_.contains(each.node)) return &each;
    if (reader == nullptr) reader = &each;
  }
  return reader;
}

// Aborts the copies to non-voters (readers) if `next` is a voter that has waited long enough.
// REDIS: the server runs only one forked child at a time, and the child of a diskless copy lives
// until all data is sent. So the voter's copy cannot start while a reader's copy runs, however
// slow.
void CopyQueue::make_way(Instant now, const Copy& next) {
  if (readers_.contains(next.node) || next.progress.since(now) < kVoterWaits) return;
  // Stop aborting copies for a voter whose own copies keep failing. Otherwise its retries would
  // keep the non-voters from ever finishing a copy.
  if (failures_[next.node] >= kVoterFailuresMax) return;
  for (Copy& each : copies_) {
    const bool in_the_way = each.state != CopyState::kWaits && readers_.contains(each.node);
    if (in_the_way && !std::exchange(each.ended, true))
      out_.sends.push_back({each.id, {}, false, true});
  }
}

// A small copy is not shared, because it ends sooner than the delay of the fork would.
bool CopyQueue::may_share(const std::string& node) const {
  const auto failed = failures_.find(node);
  return partners_.dataset_bytes >= kSparingCopyBytesMin && partners_.voters.contains(node) &&
         !elsewhere_.contains(node) && !too_old_.contains(node) &&
         (failed == failures_.end() || failed->second == 0);
}

bool CopyQueue::expects_partner(Instant now, const Copy& next) const {
  const Duration worth{static_cast<std::int64_t>(partners_.dataset_bytes / kPartnerWaitBytesPerMs)};
  return next.progress.since(now) < std::clamp(worth, kPartnerWaitLeast, kPartnerWaitMost) &&
         std::ranges::any_of(partners_.behind, [&](const std::string& node) {
           return may_share(node) && !asked_.contains(node) &&
                  find_by(copies_, &Copy::node, node) == nullptr;
         });
}

// Admits the next waiting replica and its partners, unless a running copy blocks the queue.
void CopyQueue::serve(Instant now) {
  const Instant wanted_since = earlier_of(now, std::exchange(delay_wanted_since_, kNever));
  Copy* const next = next_in_turn(now);
  if (next == nullptr) return;
  make_way(now, *next);
  const bool votes = !readers_.contains(next->node);
  const auto holds_up = [&](const Copy& each) {
    return each.state != CopyState::kWaits &&
           (!each.slow || (votes && readers_.contains(each.node)));
  };
  if (std::ranges::any_of(copies_, holds_up)) return;
  if (!may_share(next->node)) return admit(now, *next, false);
  if (expects_partner(now, *next)) return;
  const auto joins = [&](const Copy& each) { return is_due(now, each) && may_share(each.node); };
  if (std::ranges::count_if(copies_, joins) == 1) return admit(now, *next, false);
  if (delays_fork_) {
    for (Copy& each : copies_) {
      if (joins(each)) admit(now, each, true);
    }
  } else if (now < wanted_since + kForkDelayWithin) {
    delay_wanted_since_ = wanted_since;
  } else {
    admit(now, *next, false);
  }
}

void CopyQueue::admit(Instant now, Copy& copy, bool shares_fork) {
  copy.state = CopyState::kPrepared;
  copy.shares_fork = shares_fork;
  copy.told = copy.looked = now;
  out_.sends.push_back({copy.id, SyncNote{.choice = copy.choice}, true});
}

// Aborts the copy of a replica that holds up its partners. Its next copy is not shared.
// REDIS: a fork sends at the pace of its slowest replica (rdbPipeReadHandler), so all have the same
// bytes. Only the time for which each was blocked tells them apart.
void CopyQueue::drop_laggard(Instant now) {
  const Duration passed = now - paced_;
  if (passed < kSharedPaceOver) return;
  paced_ = now;
  Copy* laggard = nullptr;
  bool is_any_held_up = false;
  for (Copy& each : copies_) {
    if (!each.shares_fork || each.state != CopyState::kCopies || each.ended) continue;
    const std::uint64_t bytes = each.progress.bytes();
    const std::uint64_t moved = bytes - std::exchange(each.paced_bytes, bytes);
    const Duration before = std::exchange(each.paced_blocked, each.blocked);
    const std::int64_t blocked_ms = each.blocked.ms - before.ms;
    const bool is_tolerable = partners_.voters.contains(each.node) &&
                              moved / static_cast<std::uint64_t>(passed.ms) >= kSharedBytesPerMs;
    if (!is_tolerable && blocked_ms > passed.ms * 2 / 3) laggard = &each;
    is_any_held_up |= blocked_ms < passed.ms / 3;
  }
  if (laggard == nullptr || !is_any_held_up) return;
  laggard->ended = true;
  ++failures_[laggard->node];
  out_.sends.push_back({laggard->id, {}, false, true});
}

void CopyQueue::tell_waiting(Instant now, Copy& copy) {
  SyncNote note{.kind = SyncNote::Kind::kWaits, .choice = copy.choice};
  for (const Copy& each : copies_) {
    if (&each == &copy) break;
    note.ahead += !each.slow && !too_old_.contains(each.node);
  }
  if (const Copy* busy = awaited()) note.busy = busy->node;
  note.too_old = too_old_.contains(copy.node);
  note.put_off = is_put_off(now, copy);
  note.gathers = note.busy.empty() && may_share(copy.node);
  copy.told = now;
  out_.sends.push_back({copy.id, std::move(note), false});
}

void CopyQueue::on_tick(Instant now) {
  for (Copy& copy : copies_) {
    if (copy.state == CopyState::kWaits) {
      if (now - copy.told >= kTellWaitingEvery) tell_waiting(now, copy);
      continue;
    }
    look_at(now, copy);
    if (copy.state != CopyState::kCopies) continue;
    copy.progress.on_bytes(now, copy.progress.bytes(), 0);
    if (now - copy.told < kTellProgressEvery) continue;
    copy.told = now;
    emit(now, SyncEvent::Kind::kMoves, copy, explain(copy.choice));
  }
  drop_laggard(now);
  serve(now);
}

// Sets `slow` on a copy that hardly moves. The flag stays even if the copy speeds up later.
void CopyQueue::look_at(Instant now, Copy& copy) {
  const Duration passed = now - copy.looked;
  if (copy.slow || passed < kPatience) return;
  const std::uint64_t moved = copy.progress.bytes() - copy.looked_bytes;
  copy.looked = now;
  copy.looked_bytes = copy.progress.bytes();
  if (moved / static_cast<std::uint64_t>(passed.ms) >= kUsefulBytesPerMs) return;
  copy.slow = true;
  emit(now, SyncEvent::Kind::kSlow, copy,
       std::to_string(moved) + " bytes in " + std::to_string(passed.ms / 1000) +
           " s: the others do not wait for it any longer");
}

void CopyQueue::emit(Instant now, SyncEvent::Kind kind, const Copy& copy, std::string reason) {
  out_.events.push_back({kind, copy.node, SyncHow::kFull, std::move(reason), copy.progress,
                         copy.progress.since(now)});
}

CopyQueue::Outbox CopyQueue::take_outbox() { return std::exchange(out_, {}); }

std::vector<CopyReport> CopyQueue::report(Instant now) const {
  std::vector<CopyReport> reports;
  for (const Copy& copy : copies_) {
    std::string reason = explain(copy.choice);
    if (copy.state == CopyState::kWaits) reason += "; waits: " + why_waits(now, copy);
    const double seconds = static_cast<double>(copy.progress.since(now).ms) / 1000;
    reports.push_back({copy.node, copy.state, std::move(reason), copy.progress, seconds});
  }
  return reports;
}

}  // namespace azimuth
