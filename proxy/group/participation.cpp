#include "proxy/group/participation.h"

#include <algorithm>

#include "proxy/base/log.h"

namespace azimuth {
namespace {

constexpr Duration kSaveAgain = milliseconds(250);
constexpr Duration kIdTakenFor = seconds(5);
constexpr Duration kTryLasts = seconds(2);
constexpr Duration kSlowSave = milliseconds(500);
// A slow disk gets a test write this often. An idle cluster saves nothing, so without the test this
// node would not notice that the disk has recovered.
constexpr Duration kTrySlowDiskEvery = seconds(30);
constexpr Duration kSaveHangsMost = seconds(30);

void log_not_saved(const std::string& reason) {
  log_error("state_not_saved",
            {{"reason", reason}, {"effect", "meanwhile it cannot vote or be the primary"}});
}

}  // namespace

Why Participation::why_no_say() const {
  if (stopping_) return coded(WhyCode::kCannotVote, "the node is leaving");
  if (after_leave_) {
    return coded(
        WhyCode::kLeaving,
        "the cluster was dissolved by `azimuth leave`: this node only forwards to the primary");
  }
  if (id_taken_) return coded(WhyCode::kCannotVote, "the node id is taken: " + id_taken_by_);
  return coded(WhyCode::kCannotVote, "what it must not forget cannot be saved to " + file_.path());
}

Participation::~Participation() {
  disk_ = {};  // waits for the running save
  barrier_.end_save();
  if (std::optional<GroupState> state = barrier_.take_save()) queued_ = std::move(state);
  if (queued_) (void)file_.save(*queued_);
}

void Participation::save(Instant now, Instant other_save) {
  collect(now);
  // Count the running write towards the timeout for a hanging disk only if a real save is running
  // or waiting. A hanging test write (see can_save()) does no harm by itself.
  busy_since_ = earlier_of(is_saving() || queued_ ? disk_.since() : kNever, other_save);
  watch_hanging(now);
  // While saves fail or hang, this node sends no votes anyway. So `barrier_` need not hold back
  // Leadership's decisions until they are saved. Releasing those decisions lets the node's clients
  // learn of a new primary.
  failing_ |= hangs_ && barrier_.holds();
  if (failing_) barrier_.end_save();
  if (std::optional<GroupState> state = barrier_.take_save()) queued_ = std::move(state);
  if (queued_ && !disk_.pending() && now >= retry_at_) {
    writing_ = std::exchange(queued_, std::nullopt);
    disk_.start([&file = file_, state = *writing_] { return file.save(state); });
    collect(now);
  }
  if (failing_) barrier_.end_save();
  if (last_slow_save().ms != 0 && now >= last_.ended + kTrySlowDiskEvery) can_save(now);
}

bool Participation::can_save(Instant now) {
  if (!disk_.pending() && !queued_) {
    disk_.start([&file = file_] { return file.rewrite_state(); });
    collect(now);
  }
  return last_.worked && now < last_.ended + kTryLasts;
}

void Participation::collect(Instant now) {
  const Duration taken = now - disk_.since();
  const std::optional<Outcome> saved = disk_.take_result();
  if (!saved) return;
  if (taken >= kSlowSave && last_slow_save().ms == 0)
    log_warning("disk_slow", {{"file", file_.path()}, {"save_ms", taken.ms}});
  last_ = {now, taken, saved->ok()};
  std::optional<GroupState> written = std::exchange(writing_, std::nullopt);
  if (!written) return;
  barrier_.end_save();
  if (saved->ok()) {
    if (!queued_ && std::exchange(failing_, false))
      log_info("state_saved", {{"file", file_.path()}});
    return;
  }
  if (!queued_) queued_ = std::move(written);
  retry_at_ = now + kSaveAgain;
  if (std::exchange(failing_, true) && now < failure_logged_at_ + seconds(1)) return;
  failure_logged_at_ = now;
  log_not_saved(saved->error().message);
}

// Decides whether the running save hangs. The limit for a disk that is known to be slow is three
// times the duration of its last save.
void Participation::watch_hanging(Instant now) {
  const Duration limit = std::clamp({3 * last_slow_save().ms}, kSaveHangs, kSaveHangsMost);
  if (!std::exchange(hangs_, now >= busy_since_ + limit) && hangs_)
    log_not_saved("the disk of " + file_.path() + " hangs");
}

Instant Participation::next_wakeup(Instant now) const {
  return queued_ && !disk_.pending() ? retry_at_ : disk_.next_wakeup(now);
}

Duration Participation::last_slow_save() const {
  return last_.took >= kSlowSave ? last_.took : Duration{};
}

Duration Participation::slow_save(Instant now) const {
  // Round the running save's duration down to whole seconds, because each change of the result is
  // gossiped to all nodes.
  const Duration running = seconds((now - earlier_of(now, busy_since_)).ms / 1000);
  return std::max(running, last_slow_save());
}

// Two nodes with one id could vote twice. Gossip reports the conflict to the node that must give
// way. That node may then neither vote nor lead. The ban outlasts the conflict by kIdTakenFor, to
// cover the moments when gossip checks whether the other node is still there.
void Participation::watch_id(Instant now, const std::string& id, bool conflict) {
  if (conflict) id_taken_until_ = now + kIdTakenFor;
  const bool taken = now < id_taken_until_;
  if (taken == id_taken_) return;
  id_taken_ = taken;
  if (taken) {
    log_error(
        "node_silent",
        {{"node", id}, {"reason", id_taken_by_}, {"effect", "it cannot vote or be the primary"}});
  } else {
    log_info("node_id_free", {{"node", id}});
  }
}

}  // namespace azimuth
