#include "health/following/followed_changes.h"

#include <cstddef>

#include "conf/letters.h"
#include "health/base/announced_address.h"
#include "session/info_fields.h"

namespace azimuth {
namespace {

// Whether the ACL `rules` add a password, in plain text or as a hash, and do not reset it again.
bool adds_password(const std::vector<std::string>& rules) {
  bool adds = false;
  for (const std::string& rule : rules) {
    if (rule.starts_with('>') || rule.starts_with('#')) adds = true;
    if (const std::string word = lower_case(rule); word == "resetpass" || word == "reset")
      adds = false;
  }
  return adds;
}

}  // namespace

// INFO lists each replica in a line such as
// `slave0:ip=10.0.0.2,port=6379,state=online,offset=1234,lag=0`.
std::vector<Endpoint> connected_replicas(std::string_view info) {
  std::vector<Endpoint> replicas;
  const InfoFields fields(info);
  for (const auto& [key, line] : fields.all()) {
    if (!key.starts_with("slave")) continue;
    // Skip an entry without a valid address. A tool such as `redis-cli --replica` announces port 0,
    // and has no users that a change would need to reach.
    const auto at = announced_address(named_part(line, "ip", ','), named_part(line, "port", ','));
    if (at) replicas.push_back(*at);
  }
  return replicas;
}

std::vector<Endpoint> unknown_replicas(std::string_view info, const Topology& topology) {
  std::vector<Endpoint> unknown = connected_replicas(info);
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
                                    const std::string& password, bool has_password_file,
                                    const config::PasswordHash& hash) {
  const std::string assumed = password.empty() ? "on\nnopass" : "on\n#" + hash(password);
  // Azimuth needs only the right to INFO at servers that it does not manage.
  const std::string before = user.value_or(assumed) + "\n-@all\n+info";
  const auto why_after = [&](const std::vector<std::string>& applied) {
    return config::why_locked_out(before, applied, {password}, hash);
  };
  // Allow the change if it keeps the login working. Also allow it if even the current rules seem to
  // reject the login. The server then authenticates azimuth in some other way, such as by a cloud
  // provider's token, so the change's effect cannot be predicted.
  if (!why_after({}).empty() || why_after(rules).empty()) return {};
  std::vector<std::string> with_any_password = rules;
  with_any_password.emplace_back("nopass");
  if (std::string why = why_after(with_any_password); !why.empty()) return why;
  // The change only removes azimuth's password. Azimuth learns passwords from commands only for
  // servers that it manages, so a new password can reach it only through the file.
  if (has_password_file && adds_password(rules)) return {};
  if (password.empty())
    return "azimuth has no password. First give it a user of its own (redis.username)";
  return "azimuth would know none of its passwords. Add the new one with ACL SETUSER, give it to "
         "every node (redis.password_file), and then remove the old one";
}

}  // namespace azimuth
