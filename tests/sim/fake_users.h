// Simulates the ACL users of a redis-server, the settings that azimuth replicates, and the files
// from which Redis loads both.
// Invariant: the value of a user or a setting is the number of the change that set it, so a checker
// can tell how recent the value is. For example, change 7 gives a user the rules `on ~7`.
// Owned by its RedisServer.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "health/config/local_config.h"

namespace azimuth::sim {

// Changes are numbered in the order in which they run, across all servers. 0 stands for the initial
// contents of the files.
using ChangeId = std::uint32_t;
using UserTable = std::map<config::Name, ChangeId>;

// Returns the Redis command that gives the user or setting `name` this value. If `value` is
// nullopt, the command deletes the user.
config::Command command_that_sets(const config::Name& name, std::optional<ChangeId> value);

class FakeUsers {
 public:
  // If `has_acl_file` is true, ACL SAVE saves the users. Otherwise CONFIG REWRITE saves them along
  // with the settings.
  explicit FakeUsers(bool has_acl_file) : has_acl_file_(has_acl_file) { lose_files(); }

  // Simulates the start of a Redis process, which loads users and settings from its files.
  void start();
  void lose_files();
  // Returns whether the command is about ACL users, or about the settings that azimuth replicates.
  bool knows(const config::Command& command) const;
  std::string command_stats() const;  // Returns the text of INFO commandstats.
  // Runs a command for which knows() is true. Returns nullopt for an unsupported subcommand.
  std::optional<config::Reply> execute(const config::Command& command);

  const UserTable& table() const { return table_; }
  // The command that writes the users to their file.
  config::Command save_command() const;

 private:
  std::optional<config::Reply> acl(const config::Command& command);
  std::optional<config::Reply> configure(const config::Command& command);
  void save(config::Kind kind);

  bool has_acl_file_;
  UserTable table_, files_;
  // The number of ACL SAVE and CONFIG REWRITE calls since this Redis process started.
  std::uint64_t acl_saves_ = 0, rewrites_ = 0;
};

}  // namespace azimuth::sim
