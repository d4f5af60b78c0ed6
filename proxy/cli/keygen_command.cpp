// `azimuth keygen`.

#include <cstdio>

#include "proxy/base/random.h"
#include "proxy/cli/families.h"

namespace azimuth::cli {
namespace {

constexpr size_t kKeyBytes = 32;

int keygen() {
  std::puts(random_hex(kKeyBytes).c_str());
  return std::fflush(stdout) == 0 ? 0 : 1;
}

}  // namespace

void add_keygen_command(Commands& commands) {
  Command& command = commands.add("keygen", "Print a new cluster key");
  command.examples = {"keygen > cluster.key && chmod 600 cluster.key"};
  command.action = keygen;
}

}  // namespace azimuth::cli
