// What `azimuth doctor` and `azimuth check` learn from this machine: the state of azimuth.service,
// and what its user and Redis's may do with their files.
//
// Invariant: a fact that cannot be seen gives no finding. To look at files as another user does,
// the process takes that user's ids for a moment, so no other thread may run. Blocks.
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>
#include <vector>

#include "health/operations/findings.h"
#include "proxy/control/run.h"

namespace azimuth {

struct Account {
  std::string name;
  uid_t user = 0;
  std::vector<gid_t> groups = {};  // the primary one first
};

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
