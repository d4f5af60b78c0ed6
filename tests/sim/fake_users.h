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

// Changes are numbered as they run, on whatever Redis. 0: what the files hold at first.
using ChangeId = std::uint32_t;
using UserTable = std::map<config::Name, ChangeId>;

// The command that gives a user or a setting this value, or deletes the user.
config::Command command_that_sets(const config::Name& name, std::optional<ChangeId> value);

class FakeUsers {
 public:
  // Without an ACL file, CONFIG REWRITE saves the users, too.
  explicit FakeUsers(bool has_acl_file) : has_acl_file_(has_acl_file) { lose_files(); }

  // A new process, which reads the files.
  void start();
  void lose_files();
  // Whether the command is about users or shared settings.
  bool knows(const config::Command& command) const;
  std::string command_stats() const;  // of INFO
  // Of such a command. Nothing: this Redis does not know it.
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
  std::uint64_t acl_saves_ = 0, rewrites_ = 0;  // of this process
};

}  // namespace azimuth::sim
