// The fronts that only their listener knows. The third is RespFront (resp.h).
#pragma once

#include <memory>

#include "proxy/data/front.h"

namespace azimuth {

std::unique_ptr<Front> make_rest_front(Worker& worker);
std::unique_ptr<Front> make_sentinel_front(Worker& worker);

}  // namespace azimuth
