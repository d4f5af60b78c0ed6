#include "proxy/group/participation.h"

#include "proxy/base/log.h"

namespace azimuth {
namespace {

constexpr Duration kSaveAgain = milliseconds(250);
constexpr Duration kIdTakenFor = seconds(5);

}  // namespace

std::string Participation::why_no_say() const {
  if (stopping_) return "the node is leaving";
  if (after_leave_) {
    return "the cluster was dissolved by `azimuth leave`: this node only forwards to the primary";
  }
  if (id_taken_) return "the node id is taken: " + id_taken_by_;
  return "what it must not forget cannot be saved to " + file_.path();
}

void Participation::save(Instant now, std::optional<GroupState> state) {
  const bool retrying = unsaved_.has_value();
  if (state) unsaved_ = std::move(state);
  if (!unsaved_) return;
  if (retrying && now < retry_at_) return;
  const Outcome saved = file_.save(*unsaved_);
  if (saved.ok()) {
    unsaved_.reset();
    if (retrying) log_info("state_saved", {{"file", file_.path()}});
    return;
  }
  retry_at_ = now + kSaveAgain;
  if (!retrying || now >= failure_logged_at_ + seconds(1)) {
    failure_logged_at_ = now;
    log_error("state_not_saved", {{"reason", saved.error().message},
                                  {"effect", "meanwhile it cannot vote or be the primary"}});
  }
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
