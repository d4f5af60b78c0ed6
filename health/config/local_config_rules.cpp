// Finds the rules to record for a user. Nobody knows in which order Redis ran the clients'
// commands, or what was changed directly. So rules count only if they give a trial user the same
// description.
#include <algorithm>
#include <utility>

#include "health/config/local_config.h"

namespace azimuth::config {
namespace {

// By so much the given rules may be longer than the description.
constexpr std::size_t kGivenExcessBytesMax = 16 * kKiB;
constexpr std::size_t kUnexplainedUsersMax = 256, kUnexplainedArgumentsMax = 4096;

}  // namespace

void LocalConfig::find_rules(const Name& name, const std::string& description, Reading& reading,
                             const std::function<void(const Value&)>& take) {
  const Rules arguments = reading.error.empty() ? reading.given[name.text] : Rules();
  const Given recorded = given_in(record_.text_of(name));
  Rules candidates;
  const auto add = [&](const Given& given) {
    const std::string rules = with_given(description, given);
    if (rules.size() <= description.size() + kGivenExcessBytesMax) add_once(candidates, rules);
  };
  Unexplained open{recorded, {}};
  if (const auto found = unexplained_.find(name); found != unexplained_.end()) {
    open = found->second;
    add(open.before.then(open.arguments).then(arguments));
    add(open.before.then(arguments).then(open.arguments));
  }
  add(recorded.then(arguments));
  if (reading.form != Form::kGiven) candidates.clear();
  const Rules explaining = candidates;
  if (reading.form == Form::kGiven) add(recorded);
  add(given_in(description));
  std::ranges::copy(arguments, std::back_inserter(open.arguments));
  try_rules(description, candidates,
            [this, name, open, explaining, take](const std::string& rules) {
              unexplained_.erase(name);
              if (unexplained_.size() == kUnexplainedUsersMax)
                unexplained_.erase(unexplained_.begin());
              const bool fits = open.arguments.size() <= kUnexplainedArgumentsMax;
              if (fits && !is_in(rules, explaining)) unexplained_[name] = open;
              take(rules);
            });
}

// Takes the first candidate that passes.
void LocalConfig::try_rules(const std::string& description, Rules candidates,
                            const std::function<void(const std::string&)>& take) {
  if (candidates.empty()) return take(description + '\n' + std::string(kNotUnderstood) + "rights");
  const std::string rules = std::move(candidates.front());
  candidates.erase(candidates.begin());
  // After a `|`, one rule with a blank is described like two.
  if (rules == description && rules.find('|') == rules.npos) return take(rules);
  Command command = split(rules, '\n');
  command.insert(command.begin(), {"ACL", "SETUSER", kTrialUser, "reset"});
  command.insert(command.end(), {"off", "resetpass"});
  const auto count = [this](const Reply& reply) { known_changes_ += reply.error ? 0 : 1; };
  send(std::move(command), count);
  send({"ACL", "GETUSER", kTrialUser},
       [this, description, candidates, rules, take](const Reply& reply) {
         const Value tried = user_of(reply);
         if (tried && same_rights(*tried, description)) return take(rules);
         try_rules(description, candidates, take);
       });
  send({"ACL", "DELUSER", kTrialUser}, count);
}

}  // namespace azimuth::config
