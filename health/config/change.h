// What a client's command changes for the whole cluster, and which commands are refused. Pure.
// Sources: acl.c and config.c of Redis 6.0 to 8 and Valkey 9.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "health/config/record.h"

namespace azimuth::config {

// The names of Kind::kCommand.
inline constexpr std::string_view kAclSave = "ACL SAVE";
inline constexpr std::string_view kConfigRewrite = "CONFIG REWRITE";
inline constexpr std::string_view kScriptFlush = "SCRIPT FLUSH";

// A change must fit into one question between nodes.
inline constexpr std::size_t kChangeBytesMax = 62 * kKiB;

// A change names what it touches. The values are read from the primary's Redis after the command.
struct Change {
  std::vector<Name> names = {};
  // The ACL rules that it applies to its users, without those for keys and channels.
  std::vector<std::string> rules = {};
  std::string script = {};   // the text, if it names a script
  bool requirepass = false;  // the rules stand for CONFIG SET requirepass
  bool all_users = false;    // ACL LOAD
  bool align = false;        // whatever differs between the members
  // For each user, the rules that the client gave to ACL SETUSER, in order. Plain-text passwords
  // are left out. ACL DELUSER is stored as the rule `reset`.
  // This field is encoded in messages.cpp, not in fields().
  std::map<std::string, std::vector<std::string>> given = {};
};

// `command` is the real name in lower case, such as "acl|setuser"; `args` is the whole command.
// Nothing if it concerns the primary's Redis alone.
std::optional<Change> change_of(std::string_view command, std::span<const std::string_view> args);
// Why this CONFIG SET is refused in a cluster; empty if it is not.
std::string why_managed(std::span<const std::string_view> args);

// What Redis's protected mode goes by.
struct Protection {
  bool mode = true;                // protected-mode yes
  bool on = true, nopass = false;  // of the user `default`

  bool open() const { return on && nopass; }
};
// Whether the command, given as for change_of(), leaves everybody a way in under protected-mode
// yes. A server that is like that `now` may stay so, unless the command asks for that mode.
bool defeats_protection(std::string_view command, std::span<const std::string_view> args,
                        Protection now);
// Whether CONFIG GET with this pattern may name a part of the login for replication.
bool may_name_login(std::string_view pattern);

void fields(auto& codec, MaybeConst<Change> auto& m) {
  codec.list(m.names, kAnyCount, codec);
  codec.list(m.rules, kAnyCount, [&](auto& rule) {
    codec.text(rule, kChangeBytesMax);
    if constexpr (kDecodes<decltype(codec)>) codec.check(!rule.empty());
  });
  codec.text(m.script, kChangeBytesMax), codec(m.requirepass, m.all_users, m.align);
}

// Whether a setting describes one machine, such as a path or an address. `word` is in any case.
bool is_machine_setting(std::string_view word);
// Whether a setting should be the same on all members. `name` is in lower case.
bool is_shared_setting(std::string_view name);
// Whether a difference in it is reported even if it was never set through azimuth.
bool is_compared_setting(std::string_view name);
// Whether some Redis would keep less on disk with this value. Without one: with any value at all.
bool may_weaken_persistence(const Name& name, const Value& value = {});

// --- azimuth's own user. `user` is a value of Kind::kUser.

// SHA-256 in lower-case hexadecimal, as Redis keeps passwords.
using PasswordHash = std::function<std::string(std::string_view password)>;

// The passwords that `rules` give in plain text, the last first.
std::vector<std::string> passwords_in(const std::vector<std::string>& rules);
// The first of `known` that `user` accepts. An empty password stands for a login without AUTH.
std::optional<std::string> password_for(const std::string& user,
                                        const std::vector<std::string>& known,
                                        const PasswordHash& hash);
// Whether anybody can log in as `user`.
bool is_open(const Value& user);
// How `rules` would lock out whoever logs in as `user` with one of `known`; empty if they do not.
std::string why_locked_out(const std::string& user, const std::vector<std::string>& rules,
                           const std::vector<std::string>& known, const PasswordHash& hash);

// The parts of `text` between separators; none of them is empty.
std::vector<std::string> split(std::string_view text, char separator);

}  // namespace azimuth::config
