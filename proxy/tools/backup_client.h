// The commands `azimuth backup`, `restore`, `leave` and `conflicts --apply`. Each is the client of
// a job that runs inside a node (proxy/backup), and blocks until that job ends.
#pragma once

#include <optional>
#include <string>

#include "health/merge/command.h"
#include "proxy/tools/status_client.h"

namespace azimuth {

struct BackupOptions {
  std::string file;  // the RDB file; "-" means stdout for a backup, and stdin for a restore
  std::string user, password;  // the login at Redis
  // Where the password came from, if it was read from the node's settings.
  std::optional<SecretOrigin> origin;
  bool from_primary = false;  // take the backup from the primary instead of a replica
  bool yes = false;           // skip the confirmation prompt of `restore` and `leave`
};

// Each function runs its command against the node with the admin address `address`. It returns 0,
// or prints the reason on standard error and returns 1. If the node is unreachable or refuses the
// request, the function prints the reason and throws Reported (status_client.h).
int run_backup(const std::string& address, const BackupOptions& options);
int run_restore(const std::string& address, const BackupOptions& options);
int run_leave(const std::string& address, const BackupOptions& options);
// Applies or dismisses conflicts. `request` holds the encoded LosersOptions. Also returns 1 if an
// entry was held back, or would be. A dry run prints only its lines on standard output.
int run_settle(const std::string& address, const BackupOptions& options,
               const merge::Command& request, bool is_dry_run);

}  // namespace azimuth
