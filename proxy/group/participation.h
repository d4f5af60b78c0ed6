// Decides whether this node may vote and lead. The answer is has_say(). It is false while the
// node's state is unsaved, while another node has its id, after stop(), and after `azimuth leave`.
//
// Invariant: has_say() is false until the last state passed to save() is on disk. So the node
// remembers every vote that it has sent, even after a restart (I1, session/invariants.md).
// Owned by the control thread.
#pragma once

#include <optional>
#include <string>
#include <utility>

#include "conf/instant.h"
#include "health/leadership/group_state.h"
#include "proxy/group/data_dir/state_file.h"

namespace azimuth {

class Participation {
 public:
  // `file` must outlive this object.
  explicit Participation(StateFile& file) : file_(file) {}

  bool has_say() const { return !unsaved_ && !id_taken_ && !stopping_ && !after_leave_; }
  // For operators. Meaningful only while has_say() is false.
  std::string why_no_say() const;

  // Writes `state`, if there is one, and waits for the disk. After a failure, later calls retry
  // at intervals, with the newest state only.
  void save(Instant now, std::optional<GroupState> state);
  // When save() should be called for the next retry.
  Instant next_wakeup() const { return unsaved_ ? retry_at_ : kNever; }

  // Call in every turn. `conflict` is whether gossip currently sees another node with this `id`.
  void watch_id(Instant now, const std::string& id, bool conflict);
  // Records gossip's description of that other node.
  void set_id_taken_by(std::string text) { id_taken_by_ = std::move(text); }

  // Makes has_say() false permanently.
  void stop() { stopping_ = true; }
  bool stopping() const { return stopping_; }
  // Returns true if that is a change.
  bool set_after_leave(bool after) { return std::exchange(after_leave_, after) != after; }
  bool after_leave() const { return after_leave_; }

 private:
  StateFile& file_;
  std::optional<GroupState> unsaved_;
  Instant retry_at_{};
  Instant failure_logged_at_{};
  bool id_taken_ = false;
  Instant id_taken_until_{};
  std::string id_taken_by_;
  bool stopping_ = false;
  bool after_leave_ = false;
};

}  // namespace azimuth
