// Holds back Leadership's output until the state that the output depends on is saved to disk.
//
//   Leadership --add()--> next save --> running save --end_save()--> take() --> network, Redis
//
// Invariant: outputs leave in order, each only after the state that it was computed from is saved
// (I1, I3). The outputs are messages, answers to operators, orders to Redis, and the GroupView.
// Only the lease messages (Renew and Grant) are sent during a save, without the unsaved facts. So a
// slow disk does not make the leader lose its lease. Pure; owned by the control thread.
#pragma once

#include <optional>

#include "health/leadership/leadership_types.h"

namespace azimuth {

class SaveBarrier {
 public:
  explicit SaveBarrier(GroupState on_disk) : state_(std::move(on_disk)) {}

  // Call with each outbox of Leadership. `view` is Leadership's view at the time of that outbox.
  void add(LeadershipOutbox outbox, const GroupView& view);
  // Returns the next state to save. The caller must save it, and then call end_save(). Returns
  // nullopt if there is nothing to save, or while an earlier save is running.
  std::optional<GroupState> take_save();
  // Ends the running save, if there is one. If the save has failed, the caller must not act on
  // take() until a later save succeeds.
  void end_save();
  // Whether any output is waiting for a save to end. Pass the result to Leadership::set_saving().
  bool holds() const { return running_ || next_; }

  // Returns the actions that are safe now. `save` is never set. `view_changed` is also true if
  // state() has changed.
  [[nodiscard]] LeadershipOutbox take();
  // The view and the state that belong to the last take().
  const GroupView& view() const { return view_; }
  const GroupState& state() const { return state_; }

 private:
  // One state to save (`outbox.save`), and all output that must wait for that save.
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
