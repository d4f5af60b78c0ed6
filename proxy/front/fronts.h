// The fronts that only their listener knows; the third is RespFront (resp.h). Owned by one worker.
#pragma once

#include <memory>

#include "proxy/data/front.h"

namespace azimuth {

std::unique_ptr<Front> make_rest_front(Worker& worker);
std::unique_ptr<Front> make_sentinel_front(Worker& worker);

}  // namespace azimuth
