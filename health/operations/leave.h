// `azimuth leave`: how the nodes agree to dissolve their cluster. The protocol is a two-phase
// commit, which the primary's node coordinates over the links between nodes:
//
//   check   each node says whether it could leave; a replica also tests that it reaches the primary
//   pledge  each node saves a promise to elect nobody until it knows the outcome
//   decide  the primary's node saves the decision to end the cluster; the decision is final
//   leave   each node saves that decision, and restores the original settings of its Redis
//
// Invariants: the primary's Redis needs its lease until all nodes have pledged and the decision is
// saved. From then on, no second primary can be elected (I2). Redis's settings change only after
// the decision. A timeout or a restart before the decision abandons the attempt. Every request
// (Question) is safe to repeat. Pure; owned by the control thread.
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
  std::uint64_t id = 0;  // of the attempt; in a wish, of the operator's command
  std::uint64_t epoch = 0;
  std::string primary = {};
  std::vector<std::string> replicas = {};  // the other members
  // The primary's Redis, as the replicas are to reach it.
  std::string run_id = {}, host = {};
  std::uint16_t port = 0;
  bool tls = false;

  std::string address() const;
};

enum class Stage : std::uint8_t {
  kMember,
  kPledged,
  kLeft,  // the cluster has ended, and this node's Redis is still to be handed back
  kDone,
};

// What a node keeps on its disk.
struct State {
  Stage stage = Stage::kMember;
  Plan plan = {};
  std::string report = {};  // kDone: lines for the operator; at the primary, those of all members
};

struct Question {
  enum class Kind : std::uint8_t {
    kPreview,  // to the primary's node: would it work? The text of a yes says what would happen
    kWish,     // ... do it. The text of a yes is the report
    kOutcome,  // ... from a node that has pledged: no means that the attempt was given up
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
  std::string text = {};  // for people
};

std::string encode(const State& state);
std::string encode(const Question& question);
std::string encode(const Answer& answer);
bool is_question(std::string_view bytes);
// Nothing if the bytes are not such a value.
std::optional<State> decode_state(std::string_view bytes);
std::optional<Question> decode_question(std::string_view bytes);
std::optional<Answer> decode_answer(std::string_view bytes);

// Work at this node's Redis.
struct Job {
  enum class Kind : std::uint8_t {
    kCheck,    // a read-only test; at the primary it also sets `plan`'s run_id, host, port and tls
    kUnfence,  // at the primary, as soon as the cluster has ended
    kFinish,   // at the primary, only after all replicas
  };
  Kind kind = Kind::kCheck;
  Plan plan = {};
  // When it has ended: why it failed or, if it did not, lines for the operator.
  bool failed = false;
  std::string text = {};
};

// What the node knows of its group at one moment.
struct Sight {
  struct Node {
    std::string id;
    bool alive = true;
    bool able = true;  // its release knows these questions
    bool has_redis = true;
    bool asked = true;     // a member or a witness; not a sidecar
    bool removed = false;  // by an operator
    bool has_left = false;
  };
  std::uint64_t epoch = 0;
  std::string leader = {};   // empty: there is none
  std::string why_not = {};  // this node cannot leave now; empty: it can
  std::vector<Node> others = {};
};

struct Outbox {
  std::vector<std::pair<std::string, Question>> questions;  // each is answered by on_answer()
  std::optional<Job> job;                                   // answered by on_job(); one at a time
};

class Machine {
 public:
  // Returns when the state is on the disk.
  using Disk = std::function<Outcome(const State&)>;

  Machine(std::string node, State saved, Disk disk);

  // `random` names an attempt, if this question begins one.
  Answer answer(Instant now, const Question& question, const Sight& sight, std::uint64_t random);
  // Nothing: the node has not answered.
  void on_answer(const std::string& node, const Question& asked, std::optional<Answer> answer);
  void on_job(Instant now, const Job& job);
  // Call at next_wakeup().
  [[nodiscard]] Outbox turn(Instant now, const Sight& sight);
  Instant next_wakeup() const { return wakeup_; }

  const State& state() const { return state_; }
  bool has_left() const { return state_.stage >= Stage::kLeft; }
  // The decision is on this node's disk, so others may learn of it.
  bool is_final() const { return has_left() && !unsaved_; }
  // The primary's Redis takes writes without azimuth's help.
  bool unfenced() const { return unfenced_; }
  // What keeps this node, or at the primary any member, from being done. Empty if nothing does.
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
  // True if this node pledged to leave again while it waited for the primary to answer kOutcome.
  // A "no" (attempt given up) may then be about the old pledge, so it must not cancel the new one.
  bool pledged_anew_ = false;
  Instant wakeup_{};

  std::optional<Attempt> attempt_;
  std::set<std::string> asking_;           // nodes with an open question
  std::map<std::string, Answer> answers_;  // to the question of the present step

  std::optional<Plan> to_check_;
  std::optional<Job> checked_;
  bool working_ = false;
  std::string trouble_;  // of the last job that was to change Redis
};

}  // namespace azimuth::leave
