// Keeps the cluster's membership in step with the Kubernetes StatefulSet in cluster.stateful_set,
// by carrying out the decisions of health/operations/scaling.h. Owned by the control thread.
#pragma once

#include <uv.h>

#include <functional>
#include <memory>

#include "conf/settings.h"
#include "health/leadership/leadership.h"
#include "health/operations/scaling.h"
#include "proxy/group/scale/scale_question.h"

namespace azimuth {

class StatefulSet {
 public:
  // Returns null unless the node is a pod of cluster.stateful_set. `on_news` is called when the
  // Group should run its state machines.
  static std::unique_ptr<StatefulSet> of(uv_loop_t* loop, const Settings& settings, Instant now,
                                         const std::function<void()>& on_news);
  StatefulSet(uv_loop_t* loop, const ClusterSettings& cluster, std::uint32_t ordinal, Instant now,
              std::function<void()> on_news);

  Scaling& machine() { return scaling_; }
  // Asks Kubernetes for the StatefulSet's `replicas` when a request is due, and handles the answer.
  void poll(Instant now);
  // Runs the Scaling state machine. Call from Group::run_round(), before Leadership::take_outbox().
  void on_round(Instant now, Leadership& leadership);
  // Call when the node is told to stop. A pod that is being scaled away should first be removed
  // from the cluster. The first call returns true, and `go_on` is called later, when the node may
  // stop. Any further call cancels `go_on` and returns false, which means that the caller need not
  // wait.
  bool delay_stop(Instant now, std::function<void()> go_on);
  // Call when the node has left its cluster. Works like close(), and lets a delayed stop proceed.
  void resign();
  void close();

 private:
  void check_stop(Instant now);

  Scaling scaling_;
  ScaleQuestion question_;
  std::uint32_t logged_replicas_ = 0;
  Findings logged_;
  bool stopping_ = false, delay_logged_ = false, closed_ = false;
  std::function<void()> go_on_;
};

}  // namespace azimuth
