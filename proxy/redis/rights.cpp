#include "proxy/redis/rights.h"

#include "health/config/user_rules.h"

namespace azimuth {
namespace {

constexpr size_t kUserPatternsMax = 1'000'000;

std::optional<config::Rules> read_rules_in(std::string_view text) {
  ReplyParser parser(kUserPatternsMax);
  parser.feed(text);
  const std::optional<ParsedReply> reply = parser.next();
  if (!reply || reply->kind == ParsedReply::Kind::kError) return std::nullopt;
  config::Rules rules = config::rules_for(config::user_of(config_reply(*reply)).value_or(""), "");
  std::erase_if(rules, [](const std::string& rule) {
    return rule.find_first_of("#&") == 0 || rule == "resetchannels" || rule == "on" ||
           rule == "off" || rule == "nopass" || rule == "skip-sanitize-payload";
  });
  return rules;
}

}  // namespace

config::Reply config_reply(const ParsedReply& reply) {
  config::Reply converted{reply.text, {}, reply.kind == ParsedReply::Kind::kError};
  if (reply.kind == ParsedReply::Kind::kInteger) converted.text = std::to_string(reply.integer);
  for (const ParsedReply& each : reply.elements) converted.elements.push_back(config_reply(each));
  return converted;
}

bool allow_same_reads(std::string_view one, std::string_view other) {
  const std::optional<config::Rules> rules = read_rules_in(one);
  return rules && rules == read_rules_in(other);
}

}  // namespace azimuth
