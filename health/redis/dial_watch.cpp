#include "health/redis/dial_watch.h"

#include <format>

namespace azimuth {

std::string not_connecting_text(std::uint16_t port) {
  return std::format("Redis does not connect to 127.0.0.1:{}", port);
}

}  // namespace azimuth
