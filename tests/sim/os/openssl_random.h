// Makes OpenSSL's random numbers repeatable. The linker cannot redirect the system calls of a
// shared library, so OpenSSL is given another generator.
#pragma once

#include <cstdint>

namespace azimuth::sim {

// From now on, OpenSSL draws from a sequence that begins anew with `seed`.
void seed_openssl(std::uint64_t seed);

}  // namespace azimuth::sim
