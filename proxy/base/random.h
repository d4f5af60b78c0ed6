// Random bytes from the kernel, suitable for cryptographic keys. Thread-safe.
#pragma once

#include <sys/random.h>

#include <string>

#include "conf/result.h"
#include "conf/text.h"

namespace azimuth {

// `count` is at most 256.
inline std::string random_bytes(std::size_t count) {
  std::string bytes(count, '\0');
  AZIMUTH_CHECK(::getrandom(bytes.data(), count, 0) == static_cast<ssize_t>(count));
  return bytes;
}
inline std::string random_hex(std::size_t bytes) { return to_hex(random_bytes(bytes)); }

}  // namespace azimuth
