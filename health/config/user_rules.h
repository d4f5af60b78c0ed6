// A user's ACL rules in the record: what Redis's description says of its passwords, keys and
// channels, with the rules for commands as the operator gave them. Up to 7.0, Redis describes
// commands by a list of its own, which means something else to another version.
//
// Invariant: every text here is the arguments of ACL SETUSER after `reset`, one a line. Pure.
// Source: acl.c of Redis 6.0 to 8 and Valkey 9.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace azimuth::config {

using Rules = std::vector<std::string>;

// Begins a rule that stands for what azimuth does not understand. Every Redis refuses it, so a
// member of any release closes that user.
inline constexpr std::string_view kNotUnderstood = "azimuth-cannot-copy:";

// What the arguments of ACL SETUSER say, and Redis's description may not.
struct Given {
  // The user's rules for commands, then each selector's. A rule drops those that it overrides.
  std::vector<Rules> commands = {{"-@all"}};
  // `%R~* %W~*` is described as `~*`, but unlike that it may be followed by more patterns.
  bool all_keys_by_pattern = false;
  // A rule was left out, since is_plain() is false for it.
  bool odd = false;

  // Goes on as after these arguments, which Redis has accepted.
  [[nodiscard]] Given then(const Rules& arguments) const;
};
Given given_in(std::string_view user);
// `user` with the rules of `given` in place of its own, and without what was not understood.
std::string with_given(std::string_view user, const Given& given);

// False for a rule with a blank or a quote, which no description tells from several rules.
bool is_plain(std::string_view rule);
// These rules as one argument.
std::string selector_of(const Rules& rules);

// The arguments for a server of this version, such as "6.2" or "Valkey 9.1".
Rules rules_for(std::string_view user, std::string_view version);
// Whether that server's description is of `user`, as far as versions use the same words.
bool reads_back(std::string_view user, std::string_view description, std::string_view version);
// Whether two descriptions by one server differ only in how the user logs in.
bool same_rights(std::string_view one, std::string_view other);
// `user` in the words that earlier releases have for it. Hashes are of these, or such a release
// would take the user for changed, and record its own description, which may allow more.
std::string in_older_words(std::string_view user);
// `user` without the text of its passwords and patterns.
std::string shape_of(std::string_view user);

}  // namespace azimuth::config
