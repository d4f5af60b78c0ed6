// Runs a node from start to exit: opens the listeners, starts the workers, and acts as the control
// thread until they have drained. Called once, on the main thread.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "conf/settings.h"
#include "proxy/control/reload/file_watch.h"
#include "proxy/net/tls_context.h"
#include "proxy/peer/certificates.h"
#include "proxy/peer/cluster_key.h"

namespace azimuth {

// Exit codes. After kExitFault a restart may succeed: the cause is in the environment, such as an
// address or data_dir in use, a name that does not resolve yet, or a missing file. After
// kExitMistake it will not: the command line or the settings are wrong.
inline constexpr int kExitFault = 1;
inline constexpr int kExitMistake = 2;

struct RunOptions {
  std::string config_file;             // read again on SIGHUP; empty: there is none
  std::vector<std::string> overrides;  // --set and its shorthand flags, in order
  Settings settings;                   // the file with the overrides applied
  std::shared_ptr<const LinkCertificates> certificates;  // loaded from the peer.tls_* files
  TlsContexts tls;              // loaded from the listen.tls_* and redis.tls_* files
  std::optional<KeyList> keys;  // from cluster.key_file
  FileSignatures stamps;        // the signatures of the secrets' files, taken before reading them
  // True under `azimuth wrap`. Redis then keeps its data where it would without azimuth.
  bool stands_in = false;
  std::optional<Endpoint> spare_admin;  // fallback address if admin.address cannot be bound
};

// Runs the node until SIGTERM or SIGINT. Then drains the clients, stops any Redis that it started,
// and returns 0. If start-up fails, prints the reason on standard error and returns kExitFault.
int run_proxy(const RunOptions& options);

}  // namespace azimuth
