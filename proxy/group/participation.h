// Saves the state of Leadership (the state machine for elections), and decides whether this node
// may vote and lead. has_say() returns that decision, which is false while saves fail or hang,
// while another node has this one's id, after stop(), and after `azimuth leave`.
//
// Invariant: the SaveBarrier holds back Leadership's messages. While has_say() is true, the barrier
// releases a message only after the state that produced the message is on disk. So the node
// remembers every vote that it has sent, even after a restart (I1, session/invariants.md). Owned by
// the control thread.
#pragma once

#include <optional>
#include <string>
#include <utility>

#include "conf/instant.h"
#include "health/base/why.h"
#include "health/leadership/save_barrier.h"
#include "proxy/group/data_dir/background_save.h"
#include "proxy/group/data_dir/state_file.h"

namespace azimuth {

class Participation {
 public:
  // `file` and `barrier` must outlive this object.
  Participation(StateFile& file, SaveBarrier& barrier) : file_(file), barrier_(barrier) {}
  // Blocks until the newest state is saved. That state may record a clean shutdown, which the next
  // start needs to know of.
  ~Participation();

  bool has_say() const { return !failing_ && !hangs_ && !id_taken_ && !stopping_ && !after_leave_; }
  // Explains to operators why has_say() is false. The text is meaningless while has_say() is true.
  Why why_no_say() const;

  // Saves the state that the barrier waits for, and tells the barrier when that is done. Call in
  // each Group::run_round(). After a failure, later calls retry at intervals, with the newest state
  // only. `other_save` is the start time of the oldest running save of another essential file (such
  // as cluster.config), or kNever. If that save hangs, has_say() becomes false too.
  void save(Instant now, Instant other_save);
  // Whether a new state of Leadership is being saved, or is waiting to be saved.
  bool is_saving() const { return barrier_.holds() || writing_; }
  // Tests the disk by rewriting the state file. Returns true if the latest write is recent and
  // worked.
  bool can_save(Instant now);
  // Returns the time at which save() should be called again.
  Instant next_wakeup(Instant now) const;
  // Returns how long the running save or the last save has taken, whichever is longer. Returns 0 if
  // the disk is not slow.
  Duration slow_save(Instant now) const;

  // Call in each Group::run_round(). `conflict` is whether gossip currently sees another node with
  // this `id`.
  void watch_id(Instant now, const std::string& id, bool conflict);
  // Records gossip's description of the other node that uses this node's id.
  void set_id_taken_by(std::string text) { id_taken_by_ = std::move(text); }

  // Makes has_say() false permanently.
  void stop() { stopping_ = true; }
  bool stopping() const { return stopping_; }
  // Records whether the cluster has been dissolved. Returns true if the value has changed.
  bool set_after_leave(bool after) { return std::exchange(after_leave_, after) != after; }
  bool after_leave() const { return after_leave_; }

 private:
  void collect(Instant now);
  void watch_hanging(Instant now);
  Duration last_slow_save() const;

  StateFile& file_;
  SaveBarrier& barrier_;
  BackgroundSave disk_;
  std::optional<GroupState> queued_;
  // The state being saved. It is unset while `disk_` is idle or only runs a test write.
  std::optional<GroupState> writing_;
  Instant busy_since_ = kNever;  // when the oldest running save of any vital file began
  struct {
    Instant ended{};
    Duration took{};
    bool worked = false;
  } last_;
  // Saves fail or hang, so `barrier_` has released messages whose state is not on disk.
  bool failing_ = false;
  bool hangs_ = false;
  Instant retry_at_{};
  Instant failure_logged_at_{};
  bool id_taken_ = false;
  Instant id_taken_until_{};
  std::string id_taken_by_;
  bool stopping_ = false;
  bool after_leave_ = false;
};

}  // namespace azimuth
