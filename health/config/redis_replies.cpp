#include "health/config/redis_replies.h"

#include <algorithm>
#include <functional>

#include "conf/text.h"
#include "health/base/numbers.h"
#include "health/config/change.h"
#include "health/config/user_rules.h"
#include "session/info_fields.h"

namespace azimuth::config {
namespace {

std::string flattened_text(const Reply& field) {
  return field.text + '[' + joined(field.elements, ",", flattened_text) + ']';
}

// Returns a placeholder rule for an unknown field. It includes a hash of the field, so that users
// who differ only there still compare as different.
std::string not_understood(const std::string& name, const Reply& field) {
  return std::string(kNotUnderstood) + (is_plain(name) ? name : "") + ':' +
         std::to_string(hash_of(flattened_text(field)) % 1'000'000'000);
}

// Appends a rule for each pattern in `field`. Redis 6 gives an array of bare patterns, which need
// the prefix `sign`. Later versions give one string of complete rules. Splitting that string at
// spaces is safe, since a pattern cannot contain one.
void add_patterns(Rules& rules, const Reply& field, char sign) {
  for (const Reply& each : field.elements) rules.push_back(sign + each.text);
  for (std::string& each : split(field.text, ' ')) rules.push_back(std::move(each));
}

// Sorts the rules for single commands that follow the last category, so that equal users compare
// equal. Before Redis 7.2, their order differs between processes. Sorting by name keeps the
// meaning, because a command still comes before its subcommands.
void sort_commands(Rules& rules) {
  const auto is_command = [](const std::string& rule) {
    return (rule.starts_with('+') || rule.starts_with('-')) && !rule.substr(1).starts_with('@');
  };
  const auto first = std::find_if_not(rules.rbegin(), rules.rend(), is_command).base();
  std::stable_sort(first, rules.end(), [](std::string_view a, std::string_view b) {
    return a.substr(1) < b.substr(1);
  });
}

void add_commands(Rules& rules, const Reply& field) {
  for (const std::string& word : split(field.text, ' ')) {
    const bool known = word.find_first_of("+-") == 0 && is_plain(word);
    rules.push_back(known ? word : not_understood("commands", {word}));
  }
  sort_commands(rules);
}

// Appends the rules for key patterns. Redis reports `%R~* %W~*` as `~*`, but refuses further
// patterns after `~*`. So if there are several patterns, `~*` is replaced by the equivalent
// `%RW~*`.
void add_keys(Rules& rules, const Reply& field) {
  const auto first = std::ssize(rules);
  add_patterns(rules, field, '~');
  if (std::ssize(rules) > first + 1)
    std::replace(rules.begin() + first, rules.end(), std::string("~*"), std::string("%RW~*"));
}

// Converts the ACL GETUSER fields of a user, or of one of its selectors, to rules.
Rules rules_of(const Reply& fields) {
  Rules rules;
  for (std::size_t i = 0; i + 1 < fields.elements.size(); i += 2) {
    const std::string& name = fields.elements[i].text;
    const Reply& field = fields.elements[i + 1];
    if (name == "flags") {
      // Skip redundant flags. Redis 6 repeats other fields as flags such as `allkeys`, and `reset`
      // implies sanitize-payload.
      for (const Reply& flag : field.elements) {
        if (!flag.text.starts_with("all") && flag.text != "sanitize-payload") {
          rules.push_back(flag.text);
        }
      }
    } else if (name == "passwords") {
      add_patterns(rules, field, '#');
      std::sort(rules.end() - std::ssize(field.elements), rules.end());
    } else if (name == "selectors") {
      for (const Reply& each : field.elements) rules.push_back(selector_of(rules_of(each)));
    } else if (name == "commands") {
      add_commands(rules, field);
    } else if (name == "keys") {
      add_keys(rules, field);
    } else if (name == "channels") {
      rules.emplace_back("resetchannels");  // overrides acl-pubsub-default
      add_patterns(rules, field, '&');
    } else if (name == "databases" && field.elements.empty()) {
      std::ranges::copy(split(field.text.empty() ? "resetdbs" : field.text, ' '),
                        std::back_inserter(rules));
    } else if (name == "roles" && field.text.empty()) {
      if (field.elements.empty()) continue;
      rules.push_back("role=" + joined(field.elements, ",", std::mem_fn(&Reply::text)));
    } else {
      rules.push_back(not_understood(name, field));
    }
  }
  return rules;
}

}  // namespace

Value user_of(const Reply& reply) {
  if (reply.elements.empty()) return std::nullopt;
  return joined(rules_of(reply), "\n");
}

Value setting_of(const Reply& reply) {
  if (reply.elements.size() != 2) return std::nullopt;
  return reply.elements[1].text;
}

// INFO has a line such as
// cmdstat_acl|save:calls=2,usec=90,usec_per_call=45.00,rejected_calls=0,failed_calls=1
std::uint64_t successes(std::string_view info, const std::string& command) {
  const std::string_view stats = info_value(info, "cmdstat_" + command);
  const std::uint64_t calls = leading_number(named_part(stats, "calls", ','));
  return calls - std::min(calls, leading_number(named_part(stats, "failed_calls", ',')));
}

Memory::Saves saves_of(std::string_view info, bool has_acl_file) {
  const std::uint64_t rewrites = successes(info, "config|rewrite");
  return {has_acl_file ? successes(info, "acl|save") + successes(info, "acl|load") : rewrites,
          rewrites};
}

std::uint64_t changes_of(std::string_view info) {
  std::uint64_t count = 0;
  for (const char* const command : {"acl|setuser", "acl|deluser", "acl|load", "config|set"}) {
    count += successes(info, command);
  }
  return count;
}

}  // namespace azimuth::config
