// `azimuth leave`: how the nodes agree to dissolve their cluster. The protocol is a two-phase
// commit, which the primary's node coordinates over the links between nodes:
//
//   check   each node says whether it could leave; a replica also tests that it reaches the primary
//   pledge  each node saves a promise to elect nobody until it knows the outcome
//   decide  the primary's node saves the decision to end the cluster; the decision is final
//   leave   each node saves that decision, and restores the original settings of its Redis
//
// Invariants: the primary's Redis takes writes only under a lease until all nodes have pledged and
// the decision is saved. From then on it needs no lease, because no second primary can be elected
// (I2). Redis's settings change only after the decision. A timeout or a restart before the decision
// abandons the attempt. Every request (Question) is safe to repeat. Pure; owned by the control
// thread.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "conf/instant.h"
#include "conf/result.h"

namespace azimuth::leave {

struct Plan {
  // Identifies the attempt to dissolve the cluster. In a kPreview or kWish request, it identifies
  // the operator's command instead.
  std::uint64_t id = 0;
  std::uint64_t epoch = 0;
  std::string primary = {};
  std::vector<std::string> replicas = {};  // the other members
  // The run id of the primary's Redis, and the address at which the replicas will reach it.
  std::string run_id = {}, host = {};
  std::uint16_t port = 0;
  bool tls = false;

  std::string address() const;
};

enum class Stage : std::uint8_t {
  kMember,
  kPledged,
  kLeft,  // the cluster has ended, but Redis's original settings are not restored yet
  kDone,
};

// What a node keeps on its disk.
struct State {
  Stage stage = Stage::kMember;
  Plan plan = {};
  // At kDone, the report for the operator. The primary's report covers all members.
  std::string report = {};
};

struct Question {
  enum class Kind : std::uint8_t {
    kPreview,  // asks the primary's node for a dry run; a yes says what would happen
    kWish,     // asks the primary's node to dissolve the cluster; a yes carries the report
    // A node that has pledged asks the primary's node how the attempt has ended. A no means that
    // the attempt was given up.
    kOutcome,
    kCheck,
    kPledge,
    kLeave,
  };
  Kind kind = Kind::kPreview;
  Plan plan = {};
};

struct Answer {
  enum class Kind : std::uint8_t { kWait, kYes, kNo };
  Kind kind = Kind::kWait;
  std::string text = {};  // a reason or a report for the operator
};

std::string encode(const State& state);
std::string encode(const Question& question);
std::string encode(const Answer& answer);
bool is_question(std::string_view bytes);
// The decode functions return nullopt for malformed bytes.
std::optional<State> decode_state(std::string_view bytes);
std::optional<Question> decode_question(std::string_view bytes);
std::optional<Answer> decode_answer(std::string_view bytes);

// A task that the caller must carry out on this node's Redis.
struct Job {
  enum class Kind : std::uint8_t {
    kCheck,    // a read-only test; at the primary it also sets `plan`'s run_id, host, port and tls
    kUnfence,  // lets the primary take writes without a lease, once the cluster has ended
    kFinish,   // restores Redis's settings; the primary does this after all replicas
  };
  Kind kind = Kind::kCheck;
  Plan plan = {};
  // The job's result. `text` is the error if `failed`, and otherwise a report for the operator.
  bool failed = false;
  std::string text = {};
};

// A snapshot of what this node knows about its cluster.
struct Sight {
  struct Node {
    std::string id;
    bool alive = true;
    bool has_redis = true;
    bool asked = true;     // true for a member or a witness; client nodes are not asked
    bool removed = false;  // an operator has removed the node
    bool has_left = false;
  };
  std::uint64_t epoch = 0;
  std::string leader = {};   // empty if there is no leader
  std::string why_not = {};  // why this node cannot leave now; empty if it can
  std::vector<Node> others = {};
};

struct Outbox {
  // The requests to send, each with the receiver's id. Pass each answer to on_answer().
  std::vector<std::pair<std::string, Question>> questions;
  std::optional<Job> job;  // pass the result to on_job(); only one job runs at a time
};

class Machine {
 public:
  // Saves the state, and blocks until it is on the disk.
  using Disk = std::function<Outcome(const State&)>;

  Machine(std::string node, State saved, Disk disk);

  // Answers a request. If `question` begins an attempt to dissolve the cluster, `random` becomes
  // that attempt's id.
  Answer answer(Instant now, const Question& question, const Sight& sight, std::uint64_t random);
  // Takes the answer of `node` to the request `asked`. `answer` is nullopt if the node did not
  // answer.
  void on_answer(const std::string& node, const Question& asked, std::optional<Answer> answer);
  void on_job(Instant now, const Job& job);
  // Advances the protocol, and returns the requests and the job that are due. Call at
  // next_wakeup().
  [[nodiscard]] Outbox turn(Instant now, const Sight& sight);
  Instant next_wakeup() const { return wakeup_; }

  const State& state() const { return state_; }
  bool has_left() const { return state_.stage >= Stage::kLeft; }
  // Whether the decision to dissolve the cluster is saved on this node's disk. Only then may other
  // nodes be told of it.
  bool is_final() const { return has_left() && !unsaved_; }
  // Whether this node's Redis is the primary, and now takes writes without a lease from azimuth.
  bool unfenced() const { return unfenced_; }
  // Returns why this node has not finished leaving, or "". The primary also reports on its
  // replicas.
  std::string unfinished() const;

 private:
  struct Attempt {
    enum class Step : std::uint8_t { kOwnCheck, kChecks, kPledges, kOver };
    Question wish;
    Plan plan;
    Instant deadline;
    Step step = Step::kOwnCheck;
    Answer result = {};
  };

  bool is_primary() const { return state_.plan.primary == node_; }
  bool is_attempting() const { return attempt_ && attempt_->step != Attempt::Step::kOver; }
  std::string save(State state);  // returns the error, or an empty string
  Answer answer_wish(Instant now, const Question& wish, const Sight& sight, std::uint64_t random);
  Answer answer_check(const Question& question, const Sight& sight);
  Answer answer_leave(const Plan& plan, const Sight& sight);
  std::string obstacle(const Plan& plan, const Sight& sight) const;
  void attempt(Instant now, const Sight& sight, Outbox& out);
  void next_step(Instant now);
  void finish(const Sight& sight, Outbox& out);
  void ask(const std::string& node, Question question, Outbox& out);
  void start(Job job, Outbox& out);

  const std::string node_;
  const Disk disk_;
  State state_;
  bool unsaved_ = false;
  bool unfenced_ = false;
  // True if this node has made a new pledge while its kOutcome request about an earlier pledge was
  // unanswered. A "no" (attempt given up) may then refer to the earlier pledge, and must not cancel
  // the new one.
  bool pledged_anew_ = false;
  Instant wakeup_{};

  std::optional<Attempt> attempt_;
  std::set<std::string> asking_;           // the nodes that have yet to answer a Question
  std::map<std::string, Answer> answers_;  // each node's answer in the current step

  std::optional<Plan> to_check_;
  std::optional<Job> checked_;
  bool working_ = false;
  std::string trouble_;  // the error of the last save, or of the last job that changes Redis
};

}  // namespace azimuth::leave
