// A user's ACL rules as the cluster records them. Passwords, keys and channels come from Redis's
// description (ACL GETUSER). Command rules are kept as the operator gave them, because Redis up to
// 7.0 rewrites them into a list that means something else to another version.
// Invariant: each parameter called `user` holds the arguments of ACL SETUSER after `reset`, one per
// line. Pure. Source: acl.c of Redis 6.0 to 8 and Valkey 9.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace azimuth::config {

using Rules = std::vector<std::string>;

// The prefix of a placeholder rule for anything that azimuth does not understand. Every Redis
// refuses the rule, so a member of any release disables a user that has this rule.
inline constexpr std::string_view kNotUnderstood = "azimuth-cannot-copy:";

// The information in the arguments of ACL SETUSER that Redis's description may lose.
struct Given {
  // The user's own command rules at index 0, then those of each selector. Rules that a later rule
  // overrides are left out.
  std::vector<Rules> commands = {{"-@all"}};
  // True if all keys were granted by a rule such as `%R~*`. Redis describes `%R~* %W~*` as `~*`,
  // but only the first form may be followed by more patterns.
  bool all_keys_by_pattern = false;
  // True if a command rule was left out because it contains white space or a quote (see
  // is_plain()).
  bool odd = false;

  // Returns the state after further ACL SETUSER `arguments`, which Redis must have accepted.
  [[nodiscard]] Given then(const Rules& arguments) const;
};
Given given_in(std::string_view user);
// Returns `user` with its command rules replaced by those of `given`, and without kNotUnderstood
// rules.
std::string with_given(std::string_view user, const Given& given);

// False if `rule` contains white space or a quote. In Redis's description, such a rule is
// indistinguishable from several rules.
bool is_plain(std::string_view rule);
// Joins `rules` into one selector argument, such as "(~a* +get)".
std::string selector_of(const Rules& rules);

// Returns the ACL SETUSER arguments for `user`, adapted to a server `version` such as "6.2" or
// "Valkey 9.1".
Rules rules_for(std::string_view user, std::string_view version);
// Whether `description`, from a server of this `version`, matches `user`. Command rules are
// ignored, since versions describe them differently.
bool reads_back(std::string_view user, std::string_view description, std::string_view version);
// Whether two descriptions by one server differ only in how the user logs in.
bool same_rights(std::string_view one, std::string_view other);
// Returns the rules of `user` as earlier azimuth releases spell them. Hashes of users must be
// computed from this spelling. Otherwise an older node would conclude that the user has changed.
// That node would then record its own version of the rules, which may grant more rights.
std::string in_older_words(std::string_view user);
// Returns the rules of `user` with each password and pattern reduced to its prefix, such as `#` or
// `~`. Users that differ only in those texts thus have the same shape.
std::string shape_of(std::string_view user);

}  // namespace azimuth::config
