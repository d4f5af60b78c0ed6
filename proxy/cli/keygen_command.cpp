// `azimuth keygen`.

#include <cstdio>

#include "proxy/base/random.h"
#include "proxy/cli/families.h"
#include "proxy/peer/cluster_key.h"

namespace azimuth::cli {

void add_keygen_command(Commands& commands) {
  Command& command = commands.add("keygen", "Print a new cluster key");
  command.examples = {"keygen > cluster.key && chmod 600 cluster.key"};
  command.action = [] {
    std::puts(random_hex(SecretKey::kBytes).c_str());
    return std::fflush(stdout) == 0 ? 0 : 1;
  };
}

}  // namespace azimuth::cli
