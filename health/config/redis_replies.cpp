#include "health/config/redis_replies.h"

#include <algorithm>

#include "conf/text.h"
#include "health/base/numbers.h"
#include "health/config/change.h"
#include "session/info_fields.h"

namespace azimuth::config {
namespace {

using Rules = std::vector<std::string>;

// Redis 6 lists bare patterns, and later versions give rules. Neither has spaces in a pattern.
void add_patterns(Rules& rules, const Reply& field, char sign) {
  for (const Reply& each : field.elements) rules.push_back(sign + each.text);
  for (std::string& each : split(field.text, ' ')) rules.push_back(std::move(each));
}

// Before 7.2, single commands follow the categories in an order that differs between processes.
// Sorted by name, a command still stands in front of its subcommands.
void sort_commands(Rules& rules) {
  const auto is_command = [](const std::string& rule) {
    return (rule.starts_with('+') || rule.starts_with('-')) && !rule.substr(1).starts_with('@');
  };
  const auto first = std::find_if_not(rules.rbegin(), rules.rend(), is_command).base();
  std::stable_sort(first, rules.end(), [](std::string_view a, std::string_view b) {
    return a.substr(1) < b.substr(1);
  });
}

// Of a user or of one of its selectors.
Rules rules_of(const Reply& fields) {
  Rules rules;
  for (std::size_t i = 0; i + 1 < fields.elements.size(); i += 2) {
    const std::string& name = fields.elements[i].text;
    const Reply& field = fields.elements[i + 1];
    if (name == "flags") {
      // Redis 6 repeats its other fields here. `reset` implies sanitize-payload.
      for (const Reply& flag : field.elements) {
        if (!flag.text.starts_with("all") && flag.text != "sanitize-payload") {
          rules.push_back(flag.text);
        }
      }
    } else if (name == "passwords") {
      add_patterns(rules, field, '#');
      std::sort(rules.end() - std::ssize(field.elements), rules.end());
    } else if (name == "selectors") {
      for (const Reply& each : field.elements) {
        rules.push_back('(' + joined(rules_of(each), " ") + ')');
      }
    } else {
      if (name == "channels") rules.emplace_back("resetchannels");  // against acl-pubsub-default
      add_patterns(rules, field, name == "channels" ? '&' : '~');
      if (name == "commands") sort_commands(rules);
    }
  }
  return rules;
}

// cmdstat_acl|save:calls=2,usec=90,usec_per_call=45.00,rejected_calls=0,failed_calls=1
std::uint64_t successes(std::string_view info, const std::string& command) {
  const std::string_view stats = info_value(info, "cmdstat_" + command);
  const std::uint64_t calls = leading_number(named_part(stats, "calls", ','));
  return calls - std::min(calls, leading_number(named_part(stats, "failed_calls", ',')));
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
