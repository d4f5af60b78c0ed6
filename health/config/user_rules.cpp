#include "health/config/user_rules.h"

#include <algorithm>
#include <utility>

#include "conf/text.h"
#include "health/config/change.h"
#include "session/request_framer.h"
#include "session/words.h"

namespace azimuth::config {
namespace {

bool is_command_rule(std::string_view rule) { return rule.find_first_of("+-") == 0; }

bool has_quote(std::string_view rule) { return rule.find_first_of("\"'") != rule.npos; }

// Splits a selector into rules. Like Redis, it treats a selector with unbalanced quotes as empty.
Rules rules_in_selector(std::string_view selector) {
  InlineArgs words;
  if (!split_inline(until_nul(selector.substr(1, selector.size() - 2)), words)) return {};
  return {words.args.begin(), words.args.end()};
}

void add_command_rule(Rules& commands, std::string_view rule, bool& odd) {
  std::string word = lower_case(rule);
  if (word == "allcommands" || word == "nocommands") word = word[0] == 'a' ? "+@all" : "-@all";
  if (word == "+@all" || word == "-@all") {
    commands = {word};
  } else if (is_command_rule(word) && !is_plain(word)) {
    odd = true;
  } else if (is_command_rule(word)) {
    const std::string part = word.substr(1) + '|';
    std::erase_if(commands, [&](std::string_view each) {
      return (lower_case(each.substr(1)) + '|').starts_with(part);
    });
    commands.emplace_back(rule);
  }
}

// Replaces the command rules in `rules` with `given.commands[index]`. Index 0 is the user itself,
// and 1 its first selector.
Rules with_commands(const Rules& rules, const Given& given, std::size_t index) {
  Rules result;
  bool placed = index >= given.commands.size();
  std::size_t selectors = 0;
  for (const std::string& rule : rules) {
    if (rule.starts_with('(')) {
      result.push_back(selector_of(with_commands(rules_in_selector(rule), given, ++selectors)));
    } else if (is_command_rule(rule)) {
      if (std::exchange(placed, true)) continue;
      result.insert(result.end(), given.commands[index].begin(), given.commands[index].end());
    } else if (!rule.starts_with(kNotUnderstood)) {
      result.push_back(rule == "~*" && index == 0 && given.all_keys_by_pattern ? "%RW~*" : rule);
    }
  }
  return result;
}

}  // namespace

Given Given::then(const Rules& arguments) const {
  Given next = *this;
  std::string selector;  // collects a selector that spans several arguments
  for (const std::string& argument : arguments) {
    if (!selector.empty() || argument.starts_with('(')) {
      selector += (selector.empty() ? "" : " ") + argument;
      if (!selector.ends_with(')')) continue;
      next.commands.push_back({"-@all"});
      for (const std::string& rule : rules_in_selector(std::exchange(selector, {}))) {
        add_command_rule(next.commands.back(), until_nul(rule), next.odd);
      }
      continue;
    }
    const std::string word = lower_case(until_nul(argument));
    if (word == "reset") next = {.odd = next.odd};
    if (word == "clearselectors") next.commands.resize(1);
    if (word == "~*" || word == "allkeys" || word == "resetkeys") next.all_keys_by_pattern = false;
    if (word.starts_with('%') && word.substr(word.find('~') + 1) == "*") {
      next.all_keys_by_pattern = true;
    }
    add_command_rule(next.commands.front(), until_nul(argument), next.odd);
  }
  return next;
}

Given given_in(std::string_view user) { return Given().then(split(user, '\n')); }

std::string with_given(std::string_view user, const Given& given) {
  return joined(with_commands(split(user, '\n'), given, 0), "\n");
}

bool is_plain(std::string_view rule) {
  return std::ranges::none_of(rule, is_blank) && !has_quote(rule);
}

std::string selector_of(const Rules& rules) {
  const auto spelt = [](const std::string& rule) {
    if (!has_quote(rule)) return rule;
    std::string text = "\"";
    for (const char c : rule) text.append(c == '"' || c == '\\' ? "\\" : "").push_back(c);
    return text + '"';
  };
  return '(' + joined(rules, " ", spelt) + ')';
}

Rules rules_for(std::string_view user, std::string_view version) {
  Rules rules = split(user, '\n');
  // Drop rules that some versions refuse. `alldbs` is implied by `reset`. The pseudo-commands
  // `post` and `host:`, which reject HTTP requests, exist only in Redis 6.
  std::erase_if(rules, [&](const std::string& rule) {
    const std::string command = is_command_rule(rule) ? rule.substr(1) : "";
    return rule == "alldbs" ||
           ((command == "post" || command == "host:") && !version.starts_with("6."));
  });
  for (std::string& rule : rules) {
    if (rule.starts_with('(') && rule.ends_with(" alldbs)")) rule.erase(rule.rfind(' ')) += ')';
  }
  // Redis 6.0 has no rules for channels, and allows all channels. So drop the rules that allow all
  // channels when the target is 6.0. Conversely, add those rules if the user was read from Redis
  // 6.0. Such a user has no `resetchannels` rule.
  if (version == "6.0") {
    if (std::erase(rules, "&*") != 0) std::erase(rules, "resetchannels");
  } else if (!is_in("resetchannels", rules)) {
    rules.insert(rules.begin(), {"resetchannels", "&*"});
  }
  return rules;
}

bool reads_back(std::string_view user, std::string_view description, std::string_view version) {
  const auto compared = [&](std::string_view text) {
    Rules rules = rules_for(with_given(text, {{}, true}), version);
    std::ranges::sort(rules);
    return rules;
  };
  return compared(user) == compared(description);
}

bool same_rights(std::string_view one, std::string_view other) {
  const auto rights = [](std::string_view user) {
    Rules rules = split(user, '\n');
    std::erase_if(rules, [](const std::string& rule) {
      return rule == "on" || rule == "off" || rule == "nopass" || rule.starts_with('#');
    });
    return rules;
  };
  return rights(one) == rights(other);
}

std::string in_older_words(std::string_view user) {
  std::string text(user);
  const auto replace = [&text](std::string_view word, std::string_view by, std::size_t at = 0) {
    while ((at = text.find(word, at)) != text.npos) text.replace(at, word.size(), by);
  };
  if (const std::size_t at = text.find("\nrole="); at != text.npos) replace(",", "\n~", at);
  replace("\nrole=", "\n~");
  replace("\nresetdbs", "");
  replace(" resetdbs", "");
  replace("\n%RW~*", "\n~*");
  return text;
}

std::string shape_of(std::string_view user) {
  return joined(split(user, '\n'), "\n", [](const std::string& rule) {
    if (rule.starts_with('(') && !has_quote(rule))
      return '(' + shape_of(joined(rules_in_selector(rule), "\n")) + ')';
    if (rule.starts_with('%')) return rule.substr(0, rule.find('~'));
    return rule.find_first_of("#~&") == 0 ? rule.substr(0, 1) : rule;
  });
}

}  // namespace azimuth::config
