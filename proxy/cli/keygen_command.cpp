// `azimuth keygen`.
#include <sys/random.h>

#include <array>
#include <cerrno>
#include <cstdio>
#include <cstring>

#include "proxy/cli/families.h"

namespace azimuth::cli {
namespace {

constexpr size_t kKeyBytes = 32;

int keygen() {
  std::array<unsigned char, kKeyBytes> key{};
  size_t have = 0;
  while (have < key.size()) {
    const ssize_t n = getrandom(key.data() + have, key.size() - have, 0);
    if (n < 0 && errno == EINTR) continue;
    if (n <= 0) {
      std::fprintf(stderr, "azimuth keygen: no random numbers: %s\n", std::strerror(errno));
      return 1;
    }
    have += static_cast<size_t>(n);
  }
  for (const unsigned char byte : key) std::printf("%02x", static_cast<unsigned>(byte));
  std::printf("\n");
  return std::fflush(stdout) == 0 ? 0 : 1;
}

}  // namespace

void add_keygen_command(Commands& commands) {
  Command& command = commands.add("keygen", "Print a new cluster key");
  command.examples = {"keygen > cluster.key && chmod 600 cluster.key"};
  command.action = keygen;
}

}  // namespace azimuth::cli
