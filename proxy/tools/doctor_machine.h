// What `azimuth doctor` and other commands learn from this machine: its users, the state of
// azimuth.service, and what that unit's user and Redis's may do with their files.
//
// Invariant: a fact that cannot be seen gives no finding. To look at files as another user does,
// the process takes that user's ids for a moment, so no other thread may run. Blocks.
#pragma once

#include <sys/types.h>

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "health/operations/findings.h"
#include "proxy/control/run.h"

namespace azimuth {

struct Account {
  std::string name;
  uid_t user = 0;
  std::vector<gid_t> groups = {0};  // the primary one first
};

// The first user in /etc/passwd that is `wanted`, with only its primary group.
std::optional<Account> find_account(const std::function<bool(const Account&)>& wanted);

struct Installation {
  RunSight sight;                       // `sight.runs` is what systemd says
  std::optional<Account> account = {};  // the node's user; unset if root or unknown
};

// For a node with the machine's usual settings file, named `file`. Its user is that of
// azimuth.service, or without that unit the owner of node.data_dir.
Installation find_installation(const std::string& file, const Settings& settings);

// The files of `options` that `account` cannot use.
Findings denied_files(const RunOptions& options, const Account& account);

// Adds what /proc shows of a Redis on this machine that reports `pid`, and `folder` as its `dir`.
// `own_folder` is the folder in data_dir that the node keeps for Redis.
void look_at_process(const std::string& pid, const std::string& folder,
                     const std::string& own_folder, RedisSight& sight);

}  // namespace azimuth
