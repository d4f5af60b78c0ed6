// One node from its settings to its exit: listeners, workers, the control thread, the drain.
// Called once, on the main thread.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "conf/settings.h"
#include "proxy/peer/certificates.h"
#include "proxy/peer/cluster_key.h"

namespace azimuth {

// Exit codes. A supervisor may start azimuth again after kExitFault: an address or a data_dir in
// use, a name that does not resolve yet or a missing file may be mended by then. What was typed
// will not.
inline constexpr int kExitFault = 1;
inline constexpr int kExitMistake = 2;

struct RunOptions {
  std::string config_file;             // read again on SIGHUP; empty: there is none
  std::vector<std::string> overrides;  // --set and what stands for it, in order
  Settings settings;                   // what both of them gave
  std::shared_ptr<const LinkCertificates> certificates;  // the files that peer.tls_* name
  std::optional<ClusterKeys> keys;                       // from cluster.key_file
};

// Runs the node until SIGTERM or SIGINT has drained it. The exit code: 0, or kExitFault for a fault
// at start-up, which is on standard error by then.
int run_proxy(const RunOptions& options);

}  // namespace azimuth
