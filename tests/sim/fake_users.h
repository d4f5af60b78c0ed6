// The users and shared settings of a redis-server, and the files that it starts from.
//
// Invariant: a value is the number of the change that made it, so its age can be read from it. A
// user's rules are `on ~NUMBER`. Owned by its RedisServer.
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

// The command that gives a user or a setting this value, or deletes the user.
config::Command command_that_sets(const config::Name& name, std::optional<ChangeId> value);

class FakeUsers {
 public:
  // Without an ACL file, CONFIG REWRITE saves the users, too.
  explicit FakeUsers(bool has_acl_file) : has_acl_file_(has_acl_file) { lose_files(); }

  // Simulates the start of a Redis process, which loads users and settings from its files.
  void start();
  void lose_files();
  // Whether the command is about users or shared settings.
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
  std::uint64_t acl_saves_ = 0, rewrites_ = 0;  // calls since this Redis process started
};

}  // namespace azimuth::sim
