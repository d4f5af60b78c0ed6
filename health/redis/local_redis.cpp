#include "health/redis/local_redis.h"

#include "conf/names.h"

namespace azimuth {

std::string_view to_string(OrderKind kind) {
  constexpr std::array<std::string_view, 4> kNames = {"fence", "follow", "lead", "stand"};
  return name_of(kNames, kind);
}

}  // namespace azimuth
