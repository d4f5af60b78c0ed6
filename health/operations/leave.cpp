// The two-phase commit by which `azimuth leave` dissolves a cluster. An attempt is one run of that
// protocol. A pledge is a node's saved promise to elect nobody until it knows the attempt's
// outcome.
#include "health/operations/leave.h"

#include <algorithm>

#include "conf/endpoint.h"
#include "conf/limits.h"
#include "health/base/wire.h"
#include "health/leadership/choice.h"

namespace azimuth::leave {
namespace {

// The time limit for each step of an attempt to dissolve the cluster. The limit matters because
// nodes that have pledged take part in no election until the attempt ends.
constexpr Duration kStepWithin = seconds(8);
constexpr Duration kBusyInterval = milliseconds(20);
constexpr Duration kWaitingInterval = milliseconds(250);

constexpr std::string_view kLeaveQuestionPrefix = "leave 1\n";
constexpr std::string_view kLeaveStatePrefix = "azimuth leave.state 1\n";
constexpr std::size_t kPlanTextBytesMax = 1 * kKiB;
constexpr std::size_t kReportBytesMax = 1 * kMiB;

Answer yes(std::string text = {}) { return {Answer::Kind::kYes, std::move(text)}; }
Answer no(std::string why) { return {Answer::Kind::kNo, std::move(why)}; }
Answer not_yet(std::string why = {}) { return {Answer::Kind::kWait, std::move(why)}; }

bool takes_part(const Sight::Node& node) { return node.asked && !node.removed; }

std::vector<std::string> replicas_in(const Sight& sight) {
  std::vector<std::string> replicas;
  for (const Sight::Node& node : sight.others) {
    if (takes_part(node) && node.has_redis) replicas.push_back(node.id);
  }
  return replicas;
}

std::string preview_of(const Plan& plan) {
  if (plan.replicas.empty()) return "The Redis of " + plan.primary + " becomes a plain one.";
  return "The Redis of " + plan.primary + " (" + plan.address() +
         ") stays the primary, with plain replicas at " + listed(plan.replicas) + ".";
}

}  // namespace

// --- encoding and decoding

void fields(auto& codec, MaybeConst<Plan> auto& m) {
  codec(m.id, m.epoch);
  for (auto* text : {&m.primary, &m.run_id, &m.host}) codec.text(*text, kPlanTextBytesMax);
  codec(m.port, m.tls);
  codec.list(m.replicas, kGossipNodesMax, [&](auto& node) { codec.text(node, kNameBytesMax); });
}

void fields(auto& codec, MaybeConst<State> auto& m) {
  codec.number(m.stage, Stage::kDone), codec(m.plan), codec.text(m.report, kReportBytesMax);
}

void fields(auto& codec, MaybeConst<Question> auto& m) {
  codec.number(m.kind, Question::Kind::kLeave), codec(m.plan);
}

void fields(auto& codec, MaybeConst<Answer> auto& m) {
  codec.number(m.kind, Answer::Kind::kNo), codec.text(m.text, kReportBytesMax);
}

std::string Plan::address() const { return to_string(tcp_endpoint(host, port)); }

std::string encode(const State& state) { return to_wire(state, kLeaveStatePrefix); }
std::string encode(const Question& question) { return to_wire(question, kLeaveQuestionPrefix); }
std::string encode(const Answer& answer) { return to_wire(answer); }

bool is_question(std::string_view bytes) { return bytes.starts_with(kLeaveQuestionPrefix); }

std::optional<State> decode_state(std::string_view bytes) {
  return from_wire<State>(bytes, kLeaveStatePrefix);
}
std::optional<Question> decode_question(std::string_view bytes) {
  return from_wire<Question>(bytes, kLeaveQuestionPrefix);
}
std::optional<Answer> decode_answer(std::string_view bytes) { return from_wire<Answer>(bytes); }

// --- the saved state

Machine::Machine(std::string node, State saved, Disk disk)
    : node_(std::move(node)), disk_(std::move(disk)), state_(std::move(saved)) {}

std::string Machine::save(State state) {
  if (const Outcome saved = disk_(state); !saved.ok()) return node_ + ": " + saved.error().message;
  state_ = std::move(state);
  return {};
}

// --- requests between nodes

Answer Machine::answer(Instant now, const Question& question, const Sight& sight,
                       std::uint64_t random) {
  wakeup_ = earlier_of(wakeup_, now + kBusyInterval);
  switch (question.kind) {
    case Question::Kind::kPreview:
    case Question::Kind::kWish:
      return answer_wish(now, question, sight, random);
    // kOutcome is never answered with yes. If the cluster is dissolved, the asking node learns that
    // from a kLeave request instead.
    case Question::Kind::kOutcome:
      return has_left() || is_attempting() ? not_yet() : no({});
    case Question::Kind::kCheck:
    case Question::Kind::kPledge:
      return answer_check(question, sight);
    case Question::Kind::kLeave:
      break;
  }
  return answer_leave(question.plan, sight);
}

Answer Machine::answer_wish(Instant now, const Question& wish, const Sight& sight,
                            std::uint64_t random) {
  if (has_left() && wish.kind == Question::Kind::kPreview) return yes();
  if (has_left()) return state_.stage == Stage::kDone ? yes(state_.report) : not_yet(unfinished());
  if (attempt_ && attempt_->wish.plan.id == wish.plan.id) return attempt_->result;
  if (is_attempting()) return not_yet();
  attempt_ = {wish, {random, sight.epoch, node_, replicas_in(sight)}, now + kStepWithin};
  to_check_ = attempt_->plan;
  answers_.clear();
  return not_yet();
}

Answer Machine::answer_check(const Question& question, const Sight& sight) {
  const Plan& plan = question.plan;
  if (!sight.why_not.empty()) return no(sight.why_not);
  if (has_left() || sight.epoch != plan.epoch || sight.leader != plan.primary) {
    return no(node_ + " does not follow " + plan.primary + " at this moment");
  }
  if (question.kind == Question::Kind::kPledge) {
    pledged_anew_ = true;
    const std::string error = save({Stage::kPledged, plan});
    return error.empty() ? yes() : no(error);
  }
  if (std::ranges::count(plan.replicas, node_) == 0) return yes();
  if (checked_ && checked_->plan.id == plan.id)
    return checked_->failed ? no(checked_->text) : yes();
  if (!working_) to_check_ = plan;
  return not_yet();
}

Answer Machine::answer_leave(const Plan& plan, const Sight& sight) {
  if (!has_left()) {
    // Do not leave while this node follows the primary of a later epoch than `plan.epoch`. This
    // node had pledged to elect nobody, so an operator must have forced that primary's election.
    if (sight.epoch > plan.epoch && !sight.leader.empty()) {
      return not_yet(node_ + " follows " + sight.leader + ", a later primary");
    }
    const bool is_replica = std::ranges::count(plan.replicas, node_) != 0;
    const std::string error = save({is_replica ? Stage::kLeft : Stage::kDone, plan});
    if (!error.empty()) return not_yet(error);
  }
  return state_.stage == Stage::kDone ? yes(state_.report) : not_yet(trouble_);
}

void Machine::on_answer(const std::string& node, const Question& asked,
                        std::optional<Answer> answer) {
  asking_.erase(node);
  if (!answer) return;
  if (asked.kind == Question::Kind::kOutcome) {
    const bool given_up =
        answer->kind == Answer::Kind::kNo && state_.stage == Stage::kPledged && !pledged_anew_;
    // Drop the pledge in memory even if the save fails. That is harmless: if a restart brings the
    // pledge back, the node just asks the primary again.
    if (given_up && !save({}).empty()) state_ = {};
    return;
  }
  const bool pledging = is_attempting() && attempt_->step == Attempt::Step::kPledges;
  const bool current = has_left() ? asked.kind == Question::Kind::kLeave
                                  : is_attempting() && asked.plan.id == attempt_->plan.id &&
                                        pledging == (asked.kind == Question::Kind::kPledge);
  if (current) answers_[node] = std::move(*answer);
}

void Machine::ask(const std::string& node, Question question, Outbox& out) {
  if (asking_.insert(node).second) out.questions.emplace_back(node, std::move(question));
}

// --- jobs on the local Redis

void Machine::start(Job job, Outbox& out) {
  if (!std::exchange(working_, true)) out.job = std::move(job);
}

void Machine::on_job(Instant now, const Job& job) {
  working_ = false;
  wakeup_ = now + (job.failed ? kWaitingInterval : Duration{0});
  if (job.kind == Job::Kind::kCheck) {
    checked_ = job;
    return;
  }
  trouble_ = job.failed ? job.text : "";
  if (job.failed) return;
  unfenced_ = is_primary();
  if (job.kind == Job::Kind::kUnfence) return;
  State done{Stage::kDone, state_.plan, job.text};
  // Only the primary adds the members' reports. At a replica, `answers_` may be left over from a
  // refused attempt that the node coordinated as an earlier primary.
  if (is_primary()) {
    for (const auto& [node, answer] : answers_) done.report += answer.text;
  }
  trouble_ = save(std::move(done));
}

// --- advancing the protocol

Outbox Machine::turn(Instant now, const Sight& sight) {
  Outbox out;
  if (to_check_ && !working_) start({Job::Kind::kCheck, *std::exchange(to_check_, {})}, out);
  if (is_attempting()) attempt(now, sight, out);
  if (state_.stage == Stage::kPledged) {
    // A later epoch shows that the primary has given up the attempt, so drop the pledge.
    if (sight.epoch > state_.plan.epoch && save({}).empty()) return out;
    if (!asking_.contains(state_.plan.primary)) pledged_anew_ = false;
    ask(state_.plan.primary, {Question::Kind::kOutcome, state_.plan}, out);
  }
  if (has_left()) finish(sight, out);
  const bool busy = is_attempting() || working_ || to_check_;
  const bool waits = state_.stage == Stage::kDone ? is_primary() : state_.stage != Stage::kMember;
  wakeup_ = busy ? now + kBusyInterval : waits ? now + kWaitingInterval : kNever;
  return out;
}

// Returns a reason not to dissolve the cluster, or "". It covers only what the primary's node can
// see without asking the other nodes.
std::string Machine::obstacle(const Plan& plan, const Sight& sight) const {
  if (!sight.why_not.empty()) return sight.why_not;
  if (sight.leader != node_ || sight.epoch != plan.epoch) return "the primary has moved";
  for (const Sight::Node& node : sight.others) {
    if (takes_part(node) && !node.alive) {
      return node.id + " is away, and would come back as a node of the cluster. Start it, or " +
             "remove it with `azimuth member remove " + node.id + "`";
    }
  }
  return replicas_in(sight) == plan.replicas ? "" : "the members have changed meanwhile";
}

void Machine::attempt(Instant now, const Sight& sight, Outbox& out) {
  Attempt& attempt = *attempt_;
  std::string why_not = obstacle(attempt.plan, sight);
  std::vector<std::string> awaited;
  if (attempt.step != Attempt::Step::kOwnCheck) {
    for (const Sight::Node& node : sight.others) {
      if (!takes_part(node)) continue;
      const Answer& answer = answers_[node.id];
      if (answer.kind == Answer::Kind::kNo && why_not.empty()) why_not = answer.text;
      if (answer.kind == Answer::Kind::kWait) awaited.push_back(node.id);
    }
  } else if (checked_ && checked_->plan.id == attempt.plan.id) {
    attempt.plan = checked_->plan;
    if (checked_->failed && why_not.empty()) why_not = checked_->text;
  } else {
    awaited.push_back(node_);
  }
  if (why_not.empty() && !awaited.empty() && now >= attempt.deadline) {
    why_not = "no answer from " + listed(awaited) + " over its peer port (TCP)";
  }
  if (!why_not.empty()) {
    attempt.step = Attempt::Step::kOver;
    attempt.result = no(why_not);
    return;
  }
  if (awaited.empty()) return next_step(now);
  if (attempt.step == Attempt::Step::kOwnCheck) return;
  const bool pledging = attempt.step == Attempt::Step::kPledges;
  for (const std::string& node : awaited) {
    ask(node, {pledging ? Question::Kind::kPledge : Question::Kind::kCheck, attempt.plan}, out);
  }
}

void Machine::next_step(Instant now) {
  Attempt& attempt = *attempt_;
  answers_.clear();
  attempt.deadline = now + kStepWithin;
  if (attempt.step == Attempt::Step::kOwnCheck) {
    attempt.step = Attempt::Step::kChecks;
  } else if (attempt.wish.kind == Question::Kind::kPreview) {
    attempt.step = Attempt::Step::kOver;
    attempt.result = yes(preview_of(attempt.plan));
  } else if (attempt.step == Attempt::Step::kChecks) {
    attempt.step = Attempt::Step::kPledges;
  } else {
    // All nodes have pledged, so decide to dissolve the cluster. The decision is final even if
    // saving it fails, since a failed save may still have reached the disk.
    attempt.step = Attempt::Step::kOver;
    state_ = {Stage::kLeft, attempt.plan};
    unsaved_ = true;
  }
}

void Machine::finish(const Sight& sight, Outbox& out) {
  if (unsaved_) {
    trouble_ = save(state_);
    unsaved_ = !trouble_.empty();
    if (unsaved_) return;
  }
  const bool open = state_.stage == Stage::kLeft;
  const auto has_reported = [&](const std::string& node) {
    return answers_[node].kind == Answer::Kind::kYes;
  };
  if (!is_primary()) {
    if (open) start({Job::Kind::kFinish, state_.plan}, out);
    return;
  }
  for (const Sight::Node& node : sight.others) {
    const bool owes_report = open && takes_part(node) && !has_reported(node.id);
    if (node.asked && node.alive && (owes_report || !node.has_left)) {
      ask(node.id, {Question::Kind::kLeave, state_.plan}, out);
    }
  }
  if (open && !unfenced_) {
    start({Job::Kind::kUnfence, state_.plan}, out);
  } else if (open && std::ranges::all_of(state_.plan.replicas, has_reported)) {
    start({Job::Kind::kFinish, state_.plan}, out);
  }
}

std::string Machine::unfinished() const {
  if (state_.stage != Stage::kLeft) return {};
  if (!trouble_.empty()) return trouble_;
  for (const std::string& node : is_primary() ? state_.plan.replicas : std::vector<std::string>()) {
    const Answer answer = answers_.contains(node) ? answers_.at(node) : Answer{};
    if (answer.kind == Answer::Kind::kYes) continue;
    return answer.text.empty() ? node + " has not handed its Redis back yet" : answer.text;
  }
  return node_ + " has not handed its Redis back yet";
}

}  // namespace azimuth::leave
