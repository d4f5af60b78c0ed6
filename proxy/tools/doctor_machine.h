// Inspects this machine for `azimuth doctor` and other commands: its user accounts, the state of
// azimuth.service, and whether azimuth's and Redis's users can access their files.
//
// Invariant: a check that cannot be made reports no problem. To test another user's access, the
// process briefly switches to that user's ids, so no other thread may run. The functions block.
#pragma once

#include <sys/types.h>

#include <cstdint>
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
  std::vector<gid_t> groups = {0};  // the primary group comes first
};

// Returns the first user in /etc/passwd for which `wanted` is true. `groups` holds only the primary
// group.
std::optional<Account> find_account(const std::function<bool(const Account&)>& wanted);
// Looks up `user`, which is a name or a uid, with all its groups. `groups` adds more group names,
// separated by spaces. Returns nullopt for root or an unknown user.
std::optional<Account> account_of(const std::string& user, const std::string& groups);
// Whether `account` may read the file at `path`. Also true if there is no such file.
bool is_readable_by(const Account& account, const std::string& path);

struct Installation {
  RunSight sight;  // the state of azimuth.service according to systemd
  // The user as which the node runs. It is unset if that user is root or unknown.
  std::optional<Account> account = {};
  std::uint64_t grace_s = 0;  // the service's TimeoutStopSec; 0 if unknown or unlimited
};

// Finds out how the node is installed. `file` is the machine's default settings file. The node's
// user is taken from azimuth.service, or else from the owner of node.data_dir.
Installation find_installation(const std::string& file, const Settings& settings);

// Reports if azimuth-backup.timer is on, and its last backup has failed.
Findings daily_backup_findings();

// Reports each file named in `options` that `account` cannot access.
Findings denied_files(const RunOptions& options, const Account& account);

// Inspects a local Redis through /proc, and adds the results to `sight`. `pid` and `folder` are the
// process_id and `dir` that Redis reports. `own_folder` is the node's folder for Redis inside
// data_dir. Returns false if that process is not seen on this machine.
bool look_at_process(const std::string& pid, const std::string& folder,
                     const std::string& own_folder, RedisSight& sight);

// Whether the process `pid` is seen to have `folder` as its working directory.
bool works_in(const std::string& pid, const std::string& folder);
// Returns the free space on the disk of `folder`, or nullopt if it cannot be read.
std::optional<std::uint64_t> free_bytes_in(const std::string& folder);
// Reports if the disk of `folder` is full. `what` describes the folder, as for disk_full().
Findings full_disk_findings(const std::string& folder, const std::string& what);

// Returns this machine's vm.overcommit_memory setting. Returns nullopt if the setting cannot be
// read, or if the Redis that `sight` describes does not appear to run on this machine.
std::optional<int> overcommit_policy_for(const RedisSight& sight);

}  // namespace azimuth
