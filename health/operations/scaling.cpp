// Keeps the cluster's members in line with a Kubernetes StatefulSet. In this file, `replicas` is
// the StatefulSet's wanted number of pods, and "the API" is the Kubernetes API.
#include "health/operations/scaling.h"

#include <algorithm>
#include <utility>

#include "conf/pod_name.h"
#include "health/leadership/choice.h"

namespace azimuth {
namespace {

// How often to ask the Kubernetes API for the StatefulSet's `replicas`. The short interval is used
// by the primary, and by a pod that sees trouble, such as a dead voter or no primary.
constexpr Duration kScaleAskOften = seconds(2);
constexpr Duration kScaleAskSeldom = seconds(20);
// The primary normally adds or removes members to match `replicas`. If it has not done so after
// this long, the other pods request the change, and the status shows a warning.
constexpr Duration kScaleOverdue = seconds(4);
constexpr Duration kScaleWishAgain = milliseconds(200);
constexpr Duration kScaleRefusedAgain = seconds(2);
// How long a new pod listens for an existing cluster before it creates one. The first wait applies
// if `replicas` is 1. The second applies if the API fails and cluster.bootstrap_expect is used.
constexpr Duration kListenAlone = seconds(2);
constexpr Duration kListenWithoutApi = seconds(5);
// How long a stopping pod waits for the API's answer, and for its own removal from the cluster.
constexpr Duration kStopQuestionWithin = seconds(2);
constexpr Duration kStopRemovalWithin = seconds(60);

PodLife life_of(const PodLives& pods, std::uint32_t ordinal) {
  const auto found = pods.find(ordinal);
  return found == pods.end() ? PodLife{} : found->second;
}

// Returns the pods whose ordinal is `replicas` or higher. Dead pods come first, because they
// endanger the majority and block a region move. The primary is left out until the others are
// removed. The primary then hands over to a pod that stays.
std::vector<std::string> pods_to_remove(std::string_view set, const ScaleAnswer& answer,
                                        PodLives pods, const GroupView& view) {
  bool one_votes = false, one_stays = false;
  for (const std::string& voter : view.electorate.voters) {
    const std::optional<std::uint32_t> ordinal = pod_ordinal(set, voter);
    if (ordinal) pods.try_emplace(*ordinal);
    one_votes = one_votes || ordinal;
    one_stays = one_stays || (ordinal && *ordinal < answer.replicas);
  }
  if (one_votes && !one_stays) return {};
  std::vector<std::string> surplus;
  for (const auto& [ordinal, life] : pods) {
    const std::string node = pod_name(set, ordinal);
    if (ordinal < answer.replicas || view.electorate.removes(node) || life.is_forgotten) continue;
    // This pod appeared after `replicas` was fetched, so the StatefulSet may have grown since.
    if (life.since >= answer.asked) return {};
    surplus.insert(life.alive ? surplus.end() : surplus.begin(), node);
  }
  if (surplus.size() > 1) std::erase(surplus, view.leader);
  return surplus;
}

}  // namespace

std::vector<Wish> changes_due(std::string_view set, const ScaleAnswer& answer, const PodLives& pods,
                              const GroupView& view) {
  if (answer.replicas == 0 || view.electorate.version == 0) return {};
  std::vector<Wish> due;
  for (const std::string& node : view.electorate.removed) {
    const std::optional<std::uint32_t> ordinal = pod_ordinal(set, node);
    if (ordinal && *ordinal < answer.replicas) due.push_back({Wish::Kind::kAdd, 0, node});
  }
  // Add a forgotten pod before it starts. Otherwise the leader would first list it as removed, and
  // a pod with a new volume would then need an election to get its vote.
  for (const auto& [ordinal, life] : pods) {
    if (life.is_forgotten && ordinal < answer.replicas)
      due.push_back({Wish::Kind::kAdd, 0, pod_name(set, ordinal)});
  }
  for (const std::string& node : pods_to_remove(set, answer, pods, view))
    due.push_back({Wish::Kind::kRemove, 0, node});
  return due;
}

Scaling::Scaling(std::string set, std::uint32_t ordinal, std::uint32_t expected, Instant now)
    : set_(std::move(set)),
      ordinal_(ordinal),
      expected_(expected),
      started_(now),
      pods_{{ordinal, {true, 0, now}}},
      epoch_since_(now) {}

void Scaling::on_node(Instant now, std::string_view node, std::uint64_t boot, bool alive) {
  const std::optional<std::uint32_t> ordinal = pod_ordinal(set_, node);
  if (!ordinal || *ordinal == ordinal_) return;
  PodLife& life = pods_[*ordinal];
  // A pod has started whose ordinal is at least the last known `replicas`. The StatefulSet may have
  // grown, so the primary asks the Kubernetes API again at once.
  if (view_.leading && life.boot != boot && *ordinal >= last_replicas_) asked_.reset();
  life = {alive, boot, life.boot == boot ? life.since : now};
}

void Scaling::on_members(const policy::Core& core) {
  // A pod that is added again is no member until it has run, so it must not stay in `pods_`.
  std::erase_if(pods_,
                [](const auto& pod) { return pod.second.is_forgotten && !pod.second.alive; });
  for (const Removal& entry : core.state.members.removals) {
    const std::optional<std::uint32_t> ordinal = pod_ordinal(set_, entry.node);
    if (ordinal && core.is_forgotten(entry.node)) pods_.try_emplace(*ordinal);
  }
  for (const std::string& node : core.state.members.with_redis)
    if (const auto ordinal = pod_ordinal(set_, node)) pods_.try_emplace(*ordinal);
  for (auto& [ordinal, life] : pods_)
    life.is_forgotten = core.is_forgotten(pod_name(set_, ordinal));
}

void Scaling::on_view(Instant now, const GroupView& view) {
  // Note when the epoch began. Values of `replicas` that were fetched earlier are ignored, because
  // the previous primary may have acted on a newer value.
  if (view.epoch != view_.epoch) epoch_since_ = now;
  view_ = view;
  // Forget a dead pod once it is removed. The cluster may later drop it from its list of removed
  // nodes. If the pod were still in `pods_` then, it would be removed a second time.
  std::erase_if(pods_, [this](const auto& pod) {
    return !pod.second.alive && view_.electorate.removes(pod_name(set_, pod.first));
  });
  due_.clear();
  if (answer_ && answer_->asked >= epoch_since_) due_ = changes_due(set_, *answer_, pods_, view_);
  // If the leader is a pod, only the leader adds removed pods back. A leader of an older release
  // may have accepted an operator's `member remove`, which this pod must not undo.
  if (!view_.leading && pod_ordinal(set_, view_.leader)) {
    std::erase_if(due_, [](const Wish& each) { return each.kind == Wish::Kind::kAdd; });
  }
  const bool settled = due_.empty() && surplus_voters().empty();
  unsettled_since_ = settled ? kNever : earlier_of(unsettled_since_, now);
  if (settled) obstacle_.clear();
}

bool Scaling::lives(std::string_view node) const {
  const std::optional<std::uint32_t> ordinal = pod_ordinal(set_, node);
  return !ordinal || life_of(pods_, *ordinal).alive;
}

std::vector<std::string> Scaling::surplus_voters() const {
  if (!answer_) return {};
  std::uint32_t replicas = answer_->replicas;
  for (const auto& [ordinal, life] : pods_) {
    if (life.alive && !answer_->trouble.empty()) replicas = ordinal + 1;
  }
  std::vector<std::string> surplus = view_.electorate.voters;
  std::erase_if(surplus, [&](const std::string& voter) {
    return replicas == 0 || pod_ordinal(set_, voter).value_or(0) < replicas;
  });
  return surplus;
}

// --- the API -------------------------------------------------------------------------------------

bool Scaling::take_question(Instant now) {
  const bool all_live = std::ranges::all_of(view_.electorate.voters,
                                            [this](const auto& voter) { return lives(voter); });
  const bool often = view_.leading || view_.leader.empty() || view_.removed || !all_live ||
                     unsettled_since_ != kNever;
  const bool is_new_primary = view_.leading && asked_ && *asked_ < epoch_since_;
  const bool is_due =
      !asked_ || is_new_primary || now >= *asked_ + (often ? kScaleAskOften : kScaleAskSeldom);
  if (asking_ || !is_due) return false;
  asked_ = now;
  asking_ = true;
  return true;
}

void Scaling::on_answer(ScaleAnswer answer) {
  asking_ = false;
  if (answer.trouble.empty()) last_replicas_ = answer.replicas;
  answer_ = std::move(answer);
}

// The founders are the pods that must all be up to create a new cluster. Their number is normally
// `replicas`. If the API fails, cluster.bootstrap_expect is used instead, unless it is 1. A value
// of 1 is unsafe: the StatefulSet may have grown since that setting was written, and one pod on its
// own could then create a second cluster.
PodCount Scaling::count(Instant now) const {
  PodCount count{answer_ ? answer_->replicas : 0, last_replicas_};
  if (count.founders == 1 && now < started_ + kListenAlone) count.founders = 0;
  if (last_replicas_ == 0 && answer_ && expected_ > 1 && now >= started_ + kListenWithoutApi) {
    count.founders = expected_;
  }
  if (expected_ == 0) count.founders = 0;
  return count;
}

// --- changes of members --------------------------------------------------------------------------

std::optional<Wish> Scaling::wish(Instant now) const {
  if (due_.empty() || view_.leader.empty() || now < next_wish_) return std::nullopt;
  const Instant overdue = later_of(unsettled_since_, epoch_since_) + kScaleOverdue;
  if (!view_.leading && now < overdue) return std::nullopt;
  return due_[failures_ % due_.size()];
}

void Scaling::on_result(Instant now, const OperationResult& result) {
  failures_ = result.done() ? 0 : failures_ + 1;
  obstacle_ = result.text;
  const bool refused = result.kind == OperationResult::Kind::kRefused;
  if (!result.done()) next_wish_ = now + (refused ? kScaleRefusedAgain : kScaleWishAgain);
}

// --- stopping ------------------------------------------------------------------------------------

void Scaling::on_stop(Instant now) {
  stop_since_ = now;
  asked_.reset();
  asking_ = false;
}

bool Scaling::awaits_removal() const {
  return last_replicas_ != 0 && ordinal_ >= last_replicas_ && !view_.removed;
}

bool Scaling::may_stop(Instant now) const {
  if (!stop_since_ || view_.electorate.version == 0 || view_.removed) return true;
  if (awaits_removal()) return now >= *stop_since_ + kStopRemovalWithin;
  const bool is_answered = answer_ && answer_->asked >= *stop_since_;
  return is_answered || ordinal_ == 0 || now >= *stop_since_ + kStopQuestionWithin;
}

// --- readiness and findings ----------------------------------------------------------------------

// After a scale-down, a dead pod whose ordinal is at least `replicas` may still be a voter. The
// PodDisruptionBudget does not count that pod as missing, so it could allow an eviction that ends
// the majority. To block that, two pods report themselves unready. One would not be enough, since
// Kubernetes still lets a single unready pod be evicted.
std::string Scaling::why_budget_is_held() const {
  std::vector<std::string> dead = surplus_voters(), living = view_.electorate.voters;
  std::erase_if(dead, [this](const std::string& voter) { return lives(voter); });
  std::erase_if(living, [this](const std::string& voter) { return !lives(voter); });
  const std::size_t majority_without = (view_.electorate.voters.size() - dead.size()) / 2 + 1;
  if (living.size() > view_.electorate.majority() || living.size() <= majority_without) return {};
  // Keep one pod ready for the Service: the primary, or else the first live pod.
  std::erase_if(living, [this](const std::string& voter) { return !pod_ordinal(set_, voter); });
  if (std::erase(living, view_.leader) == 0 && !living.empty()) living.erase(living.begin());
  const auto own = std::ranges::find(living, pod_name(set_, ordinal_));
  if (own == living.end() || living.end() - own > 2) return {};
  return "the voters still include " + listed(dead) + ", so one eviction would end the majority";
}

Findings Scaling::findings(Instant now) const {
  Findings all;
  if (!answer_) return all;
  if (!answer_->trouble.empty()) {
    all.push_back({Finding::Level::kWarning, "replicas_unknown", set_,
                   "members do not follow the StatefulSet " + set_ + ": " + answer_->trouble,
                   answer_->advice});
  }
  const std::vector<std::string> surplus = surplus_voters();
  if (surplus.empty() || unsettled_since_ == kNever || now < unsettled_since_ + kScaleOverdue) {
    return all;
  }
  std::uint32_t last = 0;
  for (const std::string& each : surplus)
    last = std::max(last, pod_ordinal(set_, each).value_or(0));
  const std::string restore = "set replicas back to " + std::to_string(last + 1) +
                              " or more, wait until all pods are ready, and lower it again";
  Finding finding{Finding::Level::kProblem, "surplus_voters", set_,
                  "the voters still include " + listed(surplus)};
  if (answer_->trouble.empty()) {
    std::string why =
        due_.empty() ? "no pod that stays is known to vote" : "a removal is under way";
    if (!obstacle_.empty()) why = obstacle_;
    if (view_.leader.empty()) why = "there is no primary";
    finding.text += ", though replicas is " + std::to_string(answer_->replicas) + ": " + why;
    finding.advice = view_.leader.empty() ? restore : "bring up the pods that stay, or " + restore;
  } else {
    finding.text += ", of which nothing is heard";
    finding.advice = "if replicas was lowered, " +
                     (view_.leader.empty() ? restore : "run `azimuth member remove` for each");
  }
  all.push_back(std::move(finding));
  return all;
}

}  // namespace azimuth
