// Holds back what Leadership has decided until the state that it depends on is on the disk.
//
//   Leadership --add()--> next save --> running save --end_save()--> take() --> network, Redis
//
// Invariant: messages, results, the order to Redis and the view leave in their order, and only
// after the state from which they were made is saved (I1, I3). Only the lease passes a running
// save: its messages are cut down to what the disk already has. So a slow disk costs no lease.
// Pure; owned by the control thread.
#pragma once

#include <optional>

#include "health/leadership/leadership_types.h"

namespace azimuth {

class SaveBarrier {
 public:
  explicit SaveBarrier(GroupState on_disk) : state_(std::move(on_disk)) {}

  // Takes each outbox of Leadership, with the view of that moment.
  void add(LeadershipOutbox outbox, const GroupView& view);
  // Returns the state to save next, once. Returns nothing while an earlier save is running.
  std::optional<GroupState> take_save();
  // Ends the running save, if there is one. If the save has failed, the caller must not act on
  // take() until a later one succeeds.
  void end_save();
  // Whether anything waits for the disk. Pass this on to Leadership::set_saving().
  bool holds() const { return running_ || next_; }

  // Returns the actions that are safe now. `save` is never set. `view_changed` is also true if
  // state() has changed.
  [[nodiscard]] LeadershipOutbox take();
  // The view and the state that belong to the last take().
  const GroupView& view() const { return view_; }
  const GroupState& state() const { return state_; }

 private:
  // A state, and all that was decided before the state changed again.
  struct Batch {
    LeadershipOutbox outbox;
    GroupView view;
  };

  void release(LeadershipOutbox outbox, const GroupView& view);
  void follow_lease(const GroupView& latest);
  void pass_lease(Batch& batch);
  // Both overloads strip unsaved facts from a message. They return false if it must not be sent.
  bool cut_down(Renew& renew) const;
  bool cut_down(Grant& grant, const GroupState& made_from) const;

  GroupState state_;
  GroupView view_;
  std::optional<RedisOrder> order_;
  LeadershipOutbox ready_;
  std::optional<Batch> running_, next_;
};

}  // namespace azimuth
