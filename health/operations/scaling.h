// Adds and removes members to match the `replicas` of a Kubernetes StatefulSet. See scaling.md.
//
// Invariants: scaling uses the same requests as `azimuth member remove` and `add`, so no `quorum`
// write is lost (I3). A pod is removed only if `replicas` was fetched after the pod appeared, since
// an older value may predate a scale-up. Nodes outside the StatefulSet are never touched. Pure;
// owned by the control thread.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "conf/instant.h"
#include "health/leadership/leadership.h"
#include "health/operations/findings.h"
#include "health/operations/operations.h"

namespace azimuth {

// The result of asking the Kubernetes API for the StatefulSet's `replicas`.
struct ScaleAnswer {
  Instant asked{};
  std::uint32_t replicas = 0;  // 0 if the request failed
  std::string trouble = {};    // why the request failed; empty on success
  std::string advice = {};     // what the operator can do about `trouble`
};

struct PodLife {
  bool alive = false;
  std::uint64_t boot = 0;
  Instant since{};            // when this node first saw the pod with the boot id `boot`
  bool is_forgotten = false;  // as in ConsensusState, so the pod was removed already
};
using PodLives = std::map<std::uint32_t, PodLife>;  // by ordinal

// Returns the additions and removals that make the members match `answer.replicas`, the most urgent
// first. Wish::id is left at 0.
std::vector<Wish> changes_due(std::string_view set, const ScaleAnswer& answer, const PodLives& pods,
                              const GroupView& view);

// Each pod of the StatefulSet runs one instance of this class.
class Scaling {
 public:
  // `ordinal` is this pod's number in the StatefulSet `set`. `expected` is
  // cluster.bootstrap_expect.
  Scaling(std::string set, std::uint32_t ordinal, std::uint32_t expected, Instant now);

  void on_node(Instant now, std::string_view node, std::uint64_t boot, bool alive);
  // Call before on_view(). A member without a vote must be removed too if it was scaled away before
  // this node started, and only the saved state still knows of it.
  void on_members(const policy::Core& core);
  // Call at least once a second, and whenever the view changes.
  void on_view(Instant now, const GroupView& view);

  // Returns true if the caller should ask the Kubernetes API for `replicas` now, cancelling any
  // request still open.
  bool take_question(Instant now);
  void on_answer(ScaleAnswer answer);
  PodCount count(Instant now) const;

  // The change of members that this pod should request now, if any. The caller sets Wish::id.
  std::optional<Wish> wish(Instant now) const;
  void on_result(Instant now, const OperationResult& result);

  // Call when this node is told to stop. It must keep running and voting until may_stop() is true.
  void on_stop(Instant now);
  bool may_stop(Instant now) const;
  // Whether this pod is still a member although it was scaled away, that is, its ordinal is at
  // least `replicas`.
  bool awaits_removal() const;

  // Returns why this pod must appear unready, so that the PodDisruptionBudget blocks evictions.
  // Empty if there is no need.
  std::string why_budget_is_held() const;
  Findings findings(Instant now) const;

 private:
  bool lives(std::string_view node) const;
  // Returns the voters whose ordinal is `replicas` or higher. If the API request has failed,
  // `replicas` is unknown. The result is then the voters whose ordinal is higher than that of every
  // live pod.
  std::vector<std::string> surplus_voters() const;

  const std::string set_;
  const std::uint32_t ordinal_, expected_;
  const Instant started_;
  PodLives pods_;
  GroupView view_;
  Instant epoch_since_;

  std::optional<Instant> asked_;  // when the API was last asked
  bool asking_ = false;
  std::optional<ScaleAnswer> answer_;
  std::uint32_t last_replicas_ = 0;  // `replicas` from the last successful request

  std::vector<Wish> due_;
  Instant unsettled_since_ = kNever;  // since when the members have differed from `replicas`
  Instant next_wish_{};
  std::size_t failures_ = 0;  // failed changes in a row; each failure moves on to the next in due_
  std::string obstacle_;      // why the last change of members failed
  std::optional<Instant> stop_since_;
};

}  // namespace azimuth
