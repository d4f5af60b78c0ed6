#include "tests/sim/os/openssl_random.h"

#include <openssl/rand.h>

#include <algorithm>

#include "tests/sim/random.h"

namespace azimuth::sim {
namespace {

Random openssl_random(0);

int draw_for_openssl(unsigned char* to, int size) {
  std::generate_n(to, size, [] { return static_cast<unsigned char>(openssl_random.next()); });
  return 1;
}

}  // namespace

void seed_openssl(std::uint64_t seed) {
  static const RAND_METHOD kMethod = {nullptr, draw_for_openssl, nullptr,
                                      nullptr, draw_for_openssl, nullptr};
  openssl_random = Random(seed);
// The only other way in OpenSSL 3 is to write a whole provider.
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
  RAND_set_rand_method(&kMethod);
#pragma GCC diagnostic pop
}

}  // namespace azimuth::sim
