// Plays every pipeline of up to six commands with each refusal and each loss, and judges it against
// a client that talks to one Redis directly (README.md).

#include <array>
#include <format>
#include <print>

#include "tests/transactions/conversation.h"

namespace azimuth::transactions {
namespace {

using enum CommandId;

constexpr std::array kAlphabet = {kWatch, kMulti, kSet, kExec, kDiscard, kUnwatch};
constexpr unsigned kPipelinedMax = 6;
constexpr uint64_t kShownMax = 10;

// Gives the client's commands to a Redis that is never lost, and compares the replies and writes.
class Comparison {
 public:
  explicit Comparison(const Case& of) : case_(of) {}

  // Returns what is wrong, or null.
  const char* judge(const Conversation& played) {
    for (unsigned place = 0; place < case_.commands.size(); ++place) {
      const bool answered = place < played.told.size();
      if (!answered && !played.disconnected) return "a command is never answered";
      if (!answered || played.told[place].canned != Canned::kNone) {
        assume(place, answered);
      } else if (!fits(place, played.told[place])) {
        return "a reply differs from Redis's";
      }
      const CommandId command = case_.commands[place];
      if (command == kMulti || command == kExec || command == kDiscard)
        behind_multi_ = command == kMulti;
    }
    const bool refuses = case_.refused_place || case_.refused_command;
    const bool in_flight = case_.loss && case_.loss->run != case_.loss->answered;
    if (played.disconnected && !(in_flight || (refuses && case_.loss)))
      return "the client is disconnected without need";
    if (played.redis.ran_twice != 0) return "a write runs twice";
    if ((played.redis.ran & ~direct_.ran) != 0) return "a write runs that Redis would not run";
    if ((acknowledged_ & ~played.redis.ran) != 0) return "an acknowledged write does not run";
    return nullptr;
  }

 private:
  Answer run(unsigned place, bool after_loss) {
    const CommandId command = case_.commands[place];
    return direct_.run(command, place, case_.refuses(command, place, after_loss));
  }

  void end_state() {
    direct_.connection = {};
    may_watch_ = had_error_ = false;
  }

  // The command may have run. If azimuth has `failed` it, what it was meant to end has ended.
  void assume(unsigned place, bool failed) {
    const CommandId command = case_.commands[place];
    const bool inside = direct_.connection.open, closes = command == kExec || command == kDiscard;
    run(place, !failed);
    if (failed && (inside ? closes : command == kUnwatch)) end_state();
    // Behind a refused MULTI, it is open whether the watch has ended.
    if (failed && closes && behind_multi_) direct_.connection = {};
    if (command == kWatch) may_watch_ = true;
  }

  bool fits(unsigned place, const Told& told) {
    const CommandId command = case_.commands[place];
    PlainRedis::Connection& connection = direct_.connection;
    const bool inside = connection.open, ends = inside && command == kExec;
    if (ends && told.after_loss) {
      // The client has sent this EXEC in the belief that its UNWATCH would pass.
      if (place < renounced_until_ && told.answer == Answer::kRan) connection.watching = false;
      const bool given_up = (told.answer == Answer::kNil && may_watch_) ||
                            (told.answer == Answer::kAborted && had_error_);
      if (given_up) {
        end_state();
        return true;
      }
    }
    const Writes before = direct_.ran;
    const Answer answer = run(place, told.after_loss);
    acknowledged_ |= direct_.ran & ~before;
    had_error_ = connection.open && (had_error_ || (is_error(answer) && !told.after_loss));
    if (command == kWatch && !inside) may_watch_ = true;
    if ((inside && !connection.open) || (command == kUnwatch && answer == Answer::kOk))
      may_watch_ = false;
    if (command == kUnwatch && !inside && is_error(answer)) renounced_until_ = told.sent;
    return answer == told.answer;
  }

  const Case& case_;
  PlainRedis direct_;
  Writes acknowledged_ = 0;
  bool may_watch_ = false;        // a WATCH was sent, and nothing is known to have ended it
  bool had_error_ = false;        // the open transaction had an error before the loss
  bool behind_multi_ = false;     // a MULTI was sent, and no EXEC or DISCARD since
  unsigned renounced_until_ = 0;  // commands sent before the client saw UNWATCH refused
};

std::string story_of(const Case& of, const Conversation& played) {
  constexpr std::array kAnswers = {"OK", "QUEUED", "ran", "nil", "EXECABORT", "error"};
  std::string text;
  for (unsigned place = 0; place < of.commands.size(); ++place) {
    const CommandId command = of.commands[place];
    const Told* const told = place < played.told.size() ? &played.told[place] : nullptr;
    text += std::format("{}{}{}: {}, ", place == of.pipelined ? "then " : "",
                        command_row(command).name, place == of.refused_place ? " (refused)" : "",
                        told == nullptr ? "no reply"
                        : told->canned != Canned::kNone
                            ? "lost"
                            : kAnswers.at(static_cast<size_t>(told->answer)));
  }
  if (of.refused_command)
    text += std::format("no {}{}, ", command_row(*of.refused_command).name,
                        of.refuses_late ? " after the loss" : "");
  if (!of.loss) return text + "no loss";
  return text + std::format("lost with {} sent, {} run, {} answered", of.loss->sent, of.loss->run,
                            of.loss->answered);
}

class Enumeration {
 public:
  // Plays all pipelines that have `more` commands behind `pipeline`.
  void extend(std::vector<CommandId>& pipeline, unsigned more) {
    if (more == 0) return refuse_each(pipeline);
    for (const CommandId next : kAlphabet) {
      pipeline.push_back(next);
      extend(pipeline, more - 1);
      pipeline.pop_back();
    }
  }

  uint64_t passed = 0, failed = 0;

 private:
  void refuse_each(const std::vector<CommandId>& pipeline) {
    Case each{.commands = pipeline, .pipelined = static_cast<unsigned>(pipeline.size())};
    each.commands.insert(each.commands.end(), {kMulti, kSet, kExec});
    lose_everywhere(each);
    for (const CommandId command : {kMulti, kDiscard}) {  // azimuth sends these by itself too
      each.refused_command = command;
      for (const bool late : {true, false}) {
        each.refuses_late = late;
        lose_everywhere(each);
      }
    }
    each.refused_command.reset();
    for (unsigned place = 0; place < each.pipelined; ++place) {
      each.refused_place = place;
      lose_everywhere(each);
    }
  }

  void lose_everywhere(Case each) {
    play(each);
    for (unsigned answered = 0; answered <= each.pipelined; ++answered) {
      each.loss = {answered, answered, answered};
      if (answered != each.pipelined) play(each);
      each.loss->sent = each.pipelined;
      while (each.loss->run <= each.pipelined && play(each)) ++each.loss->run;
    }
  }

  bool play(const Case& each) {
    Conversation conversation(each);
    if (!conversation.play()) return false;
    const char* const wrong = Comparison(each).judge(conversation);
    if (wrong == nullptr) {
      ++passed;
    } else if (++failed <= kShownMax) {
      std::print("{}: {}\n", wrong, story_of(each, conversation));
    }
    return true;
  }
};

int enumerate() {
  Enumeration all;
  std::vector<CommandId> pipeline;
  for (unsigned length = 1; length <= kPipelinedMax && all.failed == 0; ++length)
    all.extend(pipeline, length);
  std::print("{} cases hold, and {} do not\n", all.passed, all.failed);
  return all.failed == 0 ? 0 : 1;
}

}  // namespace
}  // namespace azimuth::transactions

int main() { return azimuth::transactions::enumerate(); }
