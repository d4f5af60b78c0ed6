#include "proxy/group/participation.h"

#include <algorithm>

#include "proxy/base/log.h"

namespace azimuth {
namespace {

constexpr Duration kSaveAgain = milliseconds(250);
constexpr Duration kIdTakenFor = seconds(5);
constexpr Duration kTryLasts = seconds(2);
constexpr Duration kSlowSave = milliseconds(500);
constexpr Duration kSlowSaveShown = seconds(600);
// A disk whose last save was slow gets three times as long before it counts as hanging.
constexpr Duration kSaveHangsMost = seconds(30);

}  // namespace

std::string Participation::why_no_say() const {
  if (stopping_) return "the node is leaving";
  if (after_leave_) {
    return "the cluster was dissolved by `azimuth leave`: this node only forwards to the primary";
  }
  if (id_taken_) return "the node id is taken: " + id_taken_by_;
  return "what it must not forget cannot be saved to " + file_.path();
}

void Participation::save(Instant now) {
  collect(now);
  if (std::optional<GroupState> state = barrier_.take_save()) queued_ = std::move(state);
  if (queued_ && !disk_.pending() && now >= retry_at_) {
    writing_ = std::exchange(queued_, std::nullopt);
    started_ = now;
    disk_.start([&file = file_, state = *writing_] { return file.save(state); });
    collect(now);
  }
  // Without a say nothing is sent anyway, and the node's clients should learn of a new primary.
  if (failing_) barrier_.on_saved();
}

bool Participation::can_save(Instant now) {
  if (!disk_.pending() && !queued_) {
    started_ = now;
    disk_.start([&file = file_] { return file.rewrite_state(); });
    collect(now);
  }
  return last_.worked && now < last_.ended + kTryLasts;
}

void Participation::collect(Instant now) {
  if (!disk_.pending()) return;
  const Duration taken = now - started_;
  const std::optional<Outcome> saved = disk_.take_result();
  if (!saved) {
    const Duration limit = std::clamp(Duration{3 * last_.took.ms}, kSaveHangs, kSaveHangsMost);
    if (barrier_.holds() && taken >= limit)
      fail(now,
           "the disk of " + file_.path() + " hangs, for " + std::to_string(taken.ms) + " ms now");
    return;
  }
  if (taken >= kSlowSave && (last_.took < kSlowSave || now >= last_.ended + kSlowSaveShown))
    log_warning("disk_slow", {{"file", file_.path()}, {"save_ms", taken.ms}});
  last_ = {now, taken, saved->ok()};
  std::optional<GroupState> written = std::exchange(writing_, std::nullopt);
  if (!written) return;
  if (!saved->ok()) {
    if (!queued_) queued_ = std::move(written);
    retry_at_ = now + kSaveAgain;
    return fail(now, saved->error().message);
  }
  barrier_.on_saved();
  if (!queued_ && std::exchange(failing_, false)) log_info("state_saved", {{"file", file_.path()}});
}

void Participation::fail(Instant now, const std::string& reason) {
  barrier_.on_saved();
  if (std::exchange(failing_, true) && now < failure_logged_at_ + seconds(1)) return;
  failure_logged_at_ = now;
  log_error("state_not_saved",
            {{"reason", reason}, {"effect", "meanwhile it cannot vote or be the primary"}});
}

Instant Participation::next_wakeup(Instant now) const {
  return queued_ && !disk_.pending() ? retry_at_ : disk_.next_wakeup(now);
}

Duration Participation::slow_save(Instant now) const {
  // Whole seconds for a save that still runs, because each change is news for all nodes.
  const Duration running = disk_.pending() ? seconds((now - started_).ms / 1000) : Duration{};
  const bool was_slow = last_.took >= kSlowSave && now < last_.ended + kSlowSaveShown;
  return std::max(running, was_slow ? last_.took : Duration{});
}

// Two nodes with one id are a voter that can vote twice, so the one that gossip silences loses its
// say. That lasts kIdTakenFor longer, to cover the moments when gossip checks whether the other
// node is still there.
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
