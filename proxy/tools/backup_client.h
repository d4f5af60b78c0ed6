// `azimuth backup`, `restore` and `leave`: the client's side of proxy/backup. They block.
#pragma once

#include <optional>
#include <string>

#include "proxy/tools/status_client.h"

namespace azimuth {

struct BackupOptions {
  std::string file;                    // "-": standard output, or standard input
  std::string user, password;          // at Redis
  std::optional<SecretOrigin> origin;  // of that password
  bool from_primary = false;           // backup
  bool yes = false;                    // restore, leave: without a question
};

// `address` is a node's admin address. Exit code 0, or 1 with the reason on standard error. They
// throw Reported if the node cannot be asked.
int run_backup(const std::string& address, const BackupOptions& options);
int run_restore(const std::string& address, const BackupOptions& options);
int run_leave(const std::string& address, const BackupOptions& options);

}  // namespace azimuth
