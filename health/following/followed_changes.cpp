#include "health/following/followed_changes.h"

#include <cstddef>

#include "health/base/announced_address.h"
#include "session/info_fields.h"

namespace azimuth {

// slave0:ip=10.0.0.2,port=6379,state=online,offset=1234,lag=0
std::vector<Endpoint> unknown_replicas(std::string_view info, const Topology& topology) {
  std::vector<Endpoint> unknown;
  const InfoFields fields(info);
  for (const auto& [key, line] : fields.all()) {
    if (!key.starts_with("slave")) continue;
    // A tool such as redis-cli --replica has no users, and announces port 0.
    const auto at = announced_address(named_part(line, "ip", ','), named_part(line, "port", ','));
    if (at) unknown.push_back(*at);
  }
  std::size_t at_other_addresses = 0;
  for (const Member& member : topology.members) {
    if (&member == topology.primary_member()) continue;
    const auto is_member = [&](const Endpoint& each) {
      return each == member.redis || to_string(each) == member.peer;
    };
    const bool named = std::erase_if(unknown, is_member) != 0;
    if (!named && member.readiness == Readiness::kReady) ++at_other_addresses;
  }
  if (unknown.size() <= at_other_addresses) unknown.clear();
  return unknown;
}

std::string why_follower_locked_out(const config::Value& user,
                                    const std::vector<std::string>& rules,
                                    const std::string& password, const config::PasswordHash& hash) {
  const std::string assumed = password.empty() ? "on\nnopass" : "on\n#" + hash(password);
  // Unlike a cluster member, a node in follow mode needs only the right to INFO.
  const std::string before = user.value_or(assumed) + "\n-@all\n+info";
  const auto why_after = [&](const std::vector<std::string>& applied) {
    return config::why_locked_out(before, applied, {password}, hash);
  };
  // Allow the change if the current rules already seem to reject the login, as with a cloud token.
  // Such a login cannot be checked.
  if (!why_after({}).empty() || why_after(rules).empty()) return {};
  std::vector<std::string> with_any_password = rules;
  with_any_password.emplace_back("nopass");
  if (std::string why = why_after(with_any_password); !why.empty()) return why;
  // Unlike a cluster's members, followers do not learn a new password from the command.
  if (password.empty())
    return "azimuth has no password. First give it a user of its own (redis.username)";
  return "azimuth would know none of its passwords. Add the new one with ACL SETUSER, give it to "
         "every node (redis.password_file), and then remove the old one";
}

}  // namespace azimuth
