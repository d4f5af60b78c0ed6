#include "health/config/change.h"

#include <algorithm>
#include <set>

#include "conf/key_patterns.h"
#include "conf/letters.h"
#include "session/words.h"

namespace azimuth::config {
namespace {

// The settings that azimuth itself controls (health/redis/redis_pilot.cpp), with their aliases.
constexpr std::string_view kManaged[] = {
    "min-replicas-*",           "min-slaves-*",      "replica-announce-*",
    "slave-announce-*",         "replica-read-only", "slave-read-only",
    "*-ignore-maxmemory",       "repl-backlog-*",    "repl-diskless-sync",
    "repl-diskless-sync-delay", "repl-rdb-channel",  "dual-channel-replication-enabled",
    "rdb-del-sync-files",       "shutdown-timeout",  "tls-replication",
    "repl-compression"};
constexpr std::string_view kLogin[] = {"masterauth", "masteruser", "primaryauth", "primaryuser"};
// The settings for the address at which azimuth reaches its Redis.
constexpr std::string_view kAddresses[] = {"port", "tls-port", "bind"};
// Settings that are specific to one machine.
constexpr std::string_view kOfMachine[] = {"dir",
                                           "*dirname",
                                           "*file",
                                           "*filename",
                                           "unixsocket*",
                                           "bind*",
                                           "*-port",
                                           "tls-*",
                                           "rdma-*",
                                           "*-announce-*",
                                           "*cpulist",
                                           "io-threads*",
                                           "*-zone",
                                           "replica-priority",
                                           "slave-priority",
                                           "socket-mark-id",
                                           "oom-score-adj*",
                                           "proc-title-template"};
// Settings for a member's role in replication, which are not shared. `requirepass` is listed
// because it is shared as part of the user `default` instead.
constexpr std::string_view kLocal[] = {"repl-*", "replica*", "slave*", "cluster-*", "requirepass"};
constexpr std::string_view kCompared[] = {"maxmemory",
                                          "maxmemory-policy",
                                          "maxmemory-clients",
                                          "notify-keyspace-events",
                                          "timeout",
                                          "lua-time-limit",
                                          "proto-max-bulk-len",
                                          "appendonly",
                                          "appendfsync",
                                          "save",
                                          "stop-writes-on-bgsave-error"};
constexpr std::string_view kPersistence[] = {"*appendfsync*", "appendonly", "save", "shutdown-on-*",
                                             "stop-writes-on-bgsave-error"};
constexpr std::string_view kSafest[] = {"appendonly yes", "appendfsync always", "no-append* no",
                                        "stop-writes-on-bgsave-error yes"};

constexpr std::string_view kAdminCategories = "all admin slow dangerous";
// The commands that azimuth's own user needs, each with its ACL categories.
constexpr std::pair<std::string_view, std::string_view> kNeeded[] = {
    {"info", "all slow dangerous"},    {"role", "all admin fast dangerous"},
    {"ping", "all fast connection"},   {"config|get", kAdminCategories},
    {"config|set", kAdminCategories},  {"replicaof", kAdminCategories},
    {"psync", kAdminCategories},       {"replconf", kAdminCategories},
    {"acl|users", kAdminCategories},   {"acl|getuser", kAdminCategories},
    {"acl|setuser", kAdminCategories}, {"acl|deluser", kAdminCategories}};

bool is_among(std::span<const std::string_view> patterns, std::string_view name) {
  return std::ranges::any_of(patterns, [&](auto each) { return matches_pattern(each, name); });
}

bool is_managed(std::string_view name) {
  return is_among(kManaged, name) || is_among(kLogin, name);
}

// Normalizes a setting's name. Of two aliases, returns the one that every Redis version knows.
std::string setting_name(std::string_view word) {
  std::string name = lower_case(until_nul(word));
  if (name == "busy-reply-threshold") return "lua-time-limit";
  const std::size_t at = name.find("-listpack-");
  if (at != name.npos && !name.starts_with("set-")) name.replace(at, 10, "-ziplist-");
  return name;
}

Change change_of_settings(std::span<const std::string_view> args) {
  Change change;
  for (std::size_t i = 2; i + 1 < args.size(); i += 2) {
    const std::string name = setting_name(args[i]);
    if (is_shared_setting(name)) change.names.push_back({Kind::kSetting, name});
    if (name != "requirepass") continue;
    change.names.push_back({Kind::kUser, "default"});
    change.requirepass = true;
    change.rules = {"resetpass", args[i + 1].empty() ? "nopass" : ">" + std::string(args[i + 1])};
  }
  return change;
}

// Returns `words` without key patterns, channel patterns and selectors. A selector only adds
// rights, so it cannot lock anybody out. One selector may span several arguments.
std::vector<std::string> rules_that_matter(std::span<const std::string_view> words) {
  std::vector<std::string> rules;
  bool in_selector = false;
  for (const std::string_view word : words) {
    in_selector = in_selector || word.starts_with('(');
    const bool pattern = word.starts_with('~') || word.starts_with('%') || word.starts_with('&');
    if (!in_selector && !pattern && !word.empty()) rules.emplace_back(word);
    in_selector = in_selector && !word.ends_with(')');
  }
  return rules;
}

// Whether a user can log in, and which of kNeeded it may run, after a list of rules.
struct Access {
  bool on = false, nopass = false;
  std::set<std::string> hashes, commands;

  void apply(const std::vector<std::string>& rules, const PasswordHash& hash) {
    for (const std::string& rule : rules) apply(rule, hash);
  }

  void apply(const std::string& rule, const PasswordHash& hash) {
    const std::string word = lower_case(until_nul(rule)), rest = rule.substr(1);
    if (word == "reset") *this = {};
    if (word == "on" || word == "off") on = word == "on";
    if (word == "nopass" || word == "resetpass") hashes.clear();
    if (word == "nopass" || word == "resetpass") nopass = word == "nopass";
    if (word == "allcommands" || word == "nocommands") allow("@all", word == "allcommands");
    if (rule[0] == '+' || rule[0] == '-') allow(word.substr(1), rule[0] == '+');
    if (rule[0] == '<' || rule[0] == '!') hashes.erase(rule[0] == '<' ? hash(rest) : rest);
    if (rule[0] != '>' && rule[0] != '#') return;
    hashes.insert(rule[0] == '>' ? hash(rest) : rest);
    nopass = false;
  }

  void allow(const std::string& what, bool allowed) {
    for (const auto& [command, categories] : kNeeded) {
      const bool named = what.starts_with('@') ? is_in(what.substr(1), split(categories, ' '))
                                               : command == what || command.starts_with(what + '|');
      if (named && allowed) commands.emplace(command);
      if (named && !allowed) commands.erase(std::string(command));
    }
  }

  std::optional<std::string> password(const std::vector<std::string>& known,
                                      const PasswordHash& hash) const {
    if (nopass) return "";
    for (const std::string& each : known) {
      if (!each.empty() && hashes.contains(hash(each))) return each;
    }
    return std::nullopt;
  }
};

std::string no_hash(std::string_view) { return {}; }

Access access_of(const std::string& user, const PasswordHash& hash) {
  Access access;
  access.apply(split(user, '\n'), hash);
  return access;
}

}  // namespace

std::vector<std::string> split(std::string_view text, char separator) {
  std::vector<std::string> parts;
  while (!text.empty()) {
    const std::string_view part = take_until(text, separator);
    if (!part.empty()) parts.emplace_back(part);
  }
  return parts;
}

bool is_machine_setting(std::string_view word) {
  const std::string name = setting_name(word);
  return is_among(kAddresses, name) || is_among(kOfMachine, name);
}

bool is_shared_setting(std::string_view name) {
  return !is_managed(name) && !is_machine_setting(name) && !is_among(kLocal, name);
}

bool is_compared_setting(std::string_view name) { return is_among(kCompared, name); }

bool may_weaken_persistence(const Name& name, const Value& value) {
  return name.kind == Kind::kSetting && is_among(kPersistence, name.text) &&
         !is_among(kSafest, name.text + ' ' + value.value_or(""));
}

std::string why_managed(std::span<const std::string_view> args) {
  for (std::size_t i = 2; i + 1 < args.size(); i += 2) {
    const std::string name = setting_name(args[i]);
    if (is_among(kAddresses, name)) {
      return name + " is where azimuth reaches Redis. Change it in Redis's file, together with " +
             "redis.address, and restart that member";
    }
    if (name == "repl-backlog-size") {
      return name + " is managed by azimuth. Set cluster.backlog_bytes_min instead";
    }
    if (is_managed(name)) {
      return name + " is managed by azimuth, which controls replication and blocks writes by it";
    }
  }
  return {};
}

std::optional<Change> change_of(std::string_view command, std::span<const std::string_view> args) {
  Change change;
  if (command == "config|set") {
    change = change_of_settings(args);
  } else if (command == "acl|setuser") {
    change = {{{Kind::kUser, std::string(args[2])}}, rules_that_matter(args.subspan(3))};
    for (const std::string_view rule : args.subspan(3)) {
      if (rule.find_first_of("<>") != 0) change.given[std::string(args[2])].emplace_back(rule);
    }
  } else if (command == "acl|deluser") {
    for (const auto user : args.subspan(2)) {
      change.names.push_back({Kind::kUser, std::string(user)});
      change.given[std::string(user)] = {"reset"};
    }
    change.rules = {"off"};
  } else if (command == "acl|save") {
    change.names = {{Kind::kCommand, std::string(kAclSave)}};
  } else if (command == "config|rewrite") {
    change.names = {{Kind::kCommand, std::string(kConfigRewrite)}};
  }
  change.all_users = command == "acl|load";
  if (change.names.empty() && !change.all_users) return std::nullopt;
  return change;
}

bool defeats_protection(std::string_view command, std::span<const std::string_view> args,
                        Protection now) {
  Access user{now.on, now.nopass, {}, {}};
  const Change change = change_of(command, args).value_or(Change());
  if (is_in(Name{Kind::kUser, "default"}, change.names)) {
    user.apply(change.rules, no_hash);
  }
  std::optional<bool> mode;
  for (std::size_t i = 2; command == "config|set" && i + 1 < args.size(); i += 2) {
    if (setting_name(args[i]) == "protected-mode") mode = same_word(until_nul(args[i + 1]), "yes");
  }
  return user.on && user.nopass && mode.value_or(now.mode && !now.open());
}

// Redis ignores case in a pattern, except after a backslash. To be safe, any pattern with a
// character class or an escape counts as a match.
bool may_name_login(std::string_view pattern) {
  const std::string lower = lower_case(until_nul(pattern));
  return lower.find_first_of("[\\") != lower.npos ||
         std::ranges::any_of(kLogin, [&](auto name) { return matches_pattern(lower, name); });
}

std::vector<std::string> passwords_in(const std::vector<std::string>& rules) {
  std::vector<std::string> passwords;
  for (const std::string& rule : rules) {
    if (rule.starts_with('>')) passwords.insert(passwords.begin(), rule.substr(1));
  }
  return passwords;
}

std::optional<std::string> password_for(const std::string& user,
                                        const std::vector<std::string>& known,
                                        const PasswordHash& hash) {
  return access_of(user, hash).password(known, hash);
}

bool is_open(const Value& user) {
  const Access access = access_of(user.value_or(""), no_hash);
  return access.on && access.nopass;
}

std::string why_locked_out(const std::string& user, const std::vector<std::string>& rules,
                           const std::vector<std::string>& known, const PasswordHash& hash) {
  const Access before = access_of(user, hash);
  Access after = before;
  after.apply(rules, hash);
  if (!after.on) return "it would be deleted or switched off";
  if (!after.password(known, hash)) {
    return "azimuth would know none of its passwords. Give the new one in plain text (>password)";
  }
  std::string lost;
  for (const std::string& command : before.commands) {
    if (!after.commands.contains(command)) lost += " +" + command;
  }
  return lost.empty() ? lost : "it needs" + lost;
}

}  // namespace azimuth::config
