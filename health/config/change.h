// Determines which users and settings a client's command changes for the whole cluster, and which
// commands azimuth refuses. Pure.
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

// The commands that every member must run once. The cluster's record (record.h) stores them under
// these names, as items of Kind::kCommand.
inline constexpr std::string_view kAclSave = "ACL SAVE";
inline constexpr std::string_view kConfigRewrite = "CONFIG REWRITE";
inline constexpr std::string_view kScriptFlush = "SCRIPT FLUSH";

// A change must fit into one message between nodes.
inline constexpr std::size_t kChangeBytesMax = 62 * kKiB;

// Names the users, settings or scripts that a command changes. Their new values are read from the
// primary's Redis after the command has run.
struct Change {
  std::vector<Name> names = {};
  // The ACL rules that the command applies to its users, except those for keys and channels.
  std::vector<std::string> rules = {};
  std::string script = {};   // the script's source, if `names` has a script
  bool requirepass = false;  // `rules` were derived from CONFIG SET requirepass
  bool all_users = false;    // the command is ACL LOAD, which may change any user
  bool align = false;        // asks to give all members the primary's users and settings
  // For each user, the rules that the client gave to ACL SETUSER, in order. Plain-text passwords
  // are left out. ACL DELUSER is stored as the rule `reset`.
  // This field is encoded in messages.cpp, not in fields().
  std::map<std::string, std::vector<std::string>> given = {};
};

// Returns what a command changes, or nothing if it affects only the primary's Redis. `command` is
// the command's real name in lower case, such as "acl|setuser", and `args` is the whole command.
std::optional<Change> change_of(std::string_view command, std::span<const std::string_view> args);
// Returns why a cluster refuses the CONFIG SET command `args`, or "" if the command is allowed.
// Clients may not change the settings that azimuth itself controls.
std::string why_managed(std::span<const std::string_view> args);

// The state that determines whether Redis's protected mode is in effect.
struct Protection {
  bool mode = true;                // protected-mode yes
  bool on = true, nopass = false;  // the ACL flags of the user `default`

  bool open() const { return on && nopass; }
};
// Whether the command would let anybody connect without a password despite `protected-mode yes`. If
// the server already needs no password (see `now`), the result is true only for a command that
// itself turns protected mode on. `command` and `args` are as for change_of().
bool defeats_protection(std::string_view command, std::span<const std::string_view> args,
                        Protection now);
// Whether this CONFIG GET pattern may match a replication credential, such as `masterauth`.
bool may_name_login(std::string_view pattern);

void fields(auto& codec, MaybeConst<Change> auto& m) {
  codec.list(m.names, kAnyCount, codec);
  codec.list(m.rules, kAnyCount, [&](auto& rule) {
    codec.text(rule, kChangeBytesMax);
    if constexpr (kDecodes<decltype(codec)>) codec.check(!rule.empty());
  });
  codec.text(m.script, kChangeBytesMax), codec(m.requirepass, m.all_users, m.align);
}

// Whether a setting describes one machine, such as a path or an address. `word` is the setting's
// name, in upper or lower case.
bool is_machine_setting(std::string_view word);
// Whether a setting should be the same on all members. `name` is in lower case.
bool is_shared_setting(std::string_view name);
// Whether operators are warned if members have different values for this setting, even though no
// client has ever set it through azimuth.
bool is_compared_setting(std::string_view name);
// Whether setting `name` to `value` could make some member's persistence less safe. If `value` is
// omitted, returns whether `name` is a persistence setting at all.
bool may_weaken_persistence(const Name& name, const Value& value = {});

// --- the Redis user that azimuth logs in as. Below, `user` holds its ACL rules, one per line.

// A callback that hashes a password as Redis does: SHA-256, in lower-case hexadecimal.
using PasswordHash = std::function<std::string(std::string_view password)>;

// Returns the plain-text passwords (`>password`) in the ACL `rules`, in reverse order.
std::vector<std::string> passwords_in(const std::vector<std::string>& rules);
// Returns the first password in `known` that `user` accepts, or nothing. An empty password stands
// for a login without AUTH.
std::optional<std::string> password_for(const std::string& user,
                                        const std::vector<std::string>& known,
                                        const PasswordHash& hash);
// Whether `user` is enabled and needs no password, so that anybody can log in.
bool is_open(const Value& user);
// Returns why applying `rules` to `user` would lock out azimuth, which has the passwords `known`.
// Returns "" if the rules are safe.
std::string why_locked_out(const std::string& user, const std::vector<std::string>& rules,
                           const std::vector<std::string>& known, const PasswordHash& hash);

// The parts of `text` between separators; none of them is empty.
std::vector<std::string> split(std::string_view text, char separator);

}  // namespace azimuth::config
