// One client's pipeline on its own connection to a PlainRedis. The parts of proxy/redis make all
// decisions. This class joins them as handle_transaction() and DedicatedUpstream do.
#pragma once

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "proxy/redis/refused_multi.h"
#include "proxy/redis/transaction_state.h"
#include "tests/proxy/queue_stage.h"
#include "tests/transactions/plain_redis.h"

namespace azimuth::transactions {

struct Case {
  static constexpr unsigned kNowhere = 31;  // the place of azimuth's own commands

  std::vector<CommandId> commands;  // the pipeline, and then the last transaction
  unsigned pipelined = 0;
  // Redis refuses the client's command at this place, or this command wherever it comes from.
  std::optional<unsigned> refused_place = {};
  std::optional<CommandId> refused_command = {};
  bool refuses_late = false;  // only the next connection refuses it

  // The connection is lost when so many commands are sent by the client, run, and answered.
  struct Loss {
    unsigned sent = 0, run = 0, answered = 0;
  };
  std::optional<Loss> loss = {};

  bool refuses(CommandId command, unsigned place, bool after_loss) const {
    return (after_loss || !refuses_late) && (place == refused_place || command == refused_command);
  }
};

// A reply as the client gets it.
struct Told {
  Answer answer = Answer::kError;
  Canned canned = Canned::kNone;  // set for an error of azimuth's
  bool after_loss = false;
  unsigned sent = 0;  // how many commands the client had sent by then
};

class Conversation : queue_stage::Queued {
 public:
  explicit Conversation(const Case& of) : case_(of) {}

  // Returns false if the conversation never reaches the moment of its loss.
  bool play() {
    if (const std::optional<Case::Loss>& loss = case_.loss) {
      advance(*loss);
      if (disconnected || run_ != loss->run || told.size() != loss->answered) return false;
      lose_connection();
    }
    for (const size_t sent : {size_t{case_.pipelined}, case_.commands.size()})
      advance({static_cast<unsigned>(sent), UINT32_MAX, UINT32_MAX});
    return true;
  }

  PlainRedis redis;
  std::vector<Told> told;
  bool disconnected = false;

 private:
  // An entry carries its place in `replies`, which nothing here reads otherwise.
  static unsigned place_of(const Entry& entry) { return entry.replies; }

  void advance(const Case::Loss& until) {
    while (!disconnected) {
      if (sent_ < until.sent && dispatch()) continue;
      if (run_ < until.run && run_next()) continue;
      if (told.size() >= until.answered || !take_reply()) return;
    }
  }

  bool dispatch() {
    const CommandId id = case_.commands[sent_];
    const Handling handling = command_row(id).handling;
    const bool sets = id == CommandId::kSet;
    const Topic topic = sets ? Topic::kNone : state_.topic_of(handling);
    const bool borrows = topic != Topic::kNone && !state_.active() && !state_.ending();
    if (told.size() != sent_ && (waits_ || borrows || (!sets && state_.must_wait(handling))))
      return false;
    Entry entry = queue_stage::command(id, topic);
    entry.replies = sent_++;
    entry.write = sets;
    entry.bound = state_.open() || topic != Topic::kNone;
    if (topic == Topic::kExecLost || topic == Topic::kExecBroken) entry.abort_exec(topic);
    if (topic != Topic::kNone) state_.on_sent(handling);
    waits_ = topic == Topic::kDiscard;
    push(entry, entry.is_aborted_exec() ? kDiscardRequest : "request");
    return true;
  }

  bool run_next() {
    const auto [index, begin] = queue.find([&](const Entry& each, uint64_t place) {
      return place == queue.sent() && !each.answered();
    });
    if (index == queue.size() || begin >= guard_multi(queue, [] { return false; })) return false;
    const Entry& entry = queue[index];
    const bool discards = send(begin + entry.size) == kDiscardRequest;
    const CommandId id = discards ? CommandId::kDiscard : static_cast<CommandId>(entry.command);
    const unsigned place = discards || entry.injected ? Case::kNowhere : place_of(entry);
    replies_.push_back(redis.run(id, place, case_.refuses(id, place, lost_)));
    ++run_;
    return true;
  }

  bool take_reply() {
    if (!queue.empty() && queue.front().answered()) return tell(pop(), Answer::kError);
    if (replies_.empty()) return false;
    Answer answer = replies_.front();
    replies_.erase(replies_.begin());
    const Entry& entry = queue.front();
    if (entry.opens_transaction() && is_error(answer)) {
      judge_multi(queue, 0, [] { return false; });
      disconnected = entry.must_pass;
      if (!queue[dissolve_transaction(queue) - 1].ends_transaction()) state_.on_not_opened();
    } else if (entry.is_aborted_exec()) {
      disconnected = is_error(answer);
      answer = entry.topic == Topic::kExecLost ? Answer::kNil : Answer::kAborted;
    }
    if (!entry.injected) log_.note(queue, is_error(answer) ? '-' : '+');
    return tell(pop(), answer);
  }

  // Returns whether the client is still connected.
  bool tell(const Entry& entry, Answer answer) {
    if (disconnected || entry.injected) return !disconnected;
    disconnected = entry.answered() && entry.begins() && state_.active();
    state_.on_reply(entry, is_error(answer));
    if (!entry.silent) told.push_back({answer, entry.canned, lost_, sent_});
    if (told.size() == sent_ && queue.empty()) {
      state_.on_drained();
      if (!state_.active()) redis.connection = {};  // the loan ends
    }
    return !disconnected;
  }

  void lose_connection() {
    lost_ = true;
    redis.connection = {};
    replies_.clear();
    std::vector<Reply> begun = log_.take();
    state_.on_lost();
    std::vector<Salvaged> rest = salvage(queue, {.transactions = true});
    for (; !rest.empty() && rest.front().entry.answered(); rest.erase(rest.begin())) {
      if (is_gap(rest.front())) begun.clear();
      if (!tell(rest.front().entry, Answer::kError)) return;
    }
    const auto recovery = state_.recover({}, begun, std::move(rest), true);
    disconnected = !recovery;
    if (!recovery) return;
    for (const Salvaged& each : recovery->requests) push(each.entry, each.bytes);
  }

  const Case& case_;
  TransactionState state_;
  TransactionLog log_{budget};
  std::vector<Answer> replies_;  // on their way from Redis
  unsigned sent_ = 0, run_ = 0;
  bool waits_ = false, lost_ = false;
};

}  // namespace azimuth::transactions
