// Factories for the REST and Sentinel fronts (a front handles one client protocol). The third front
// is RespFront (resp.h). Each front is owned by one worker.
#pragma once

#include <memory>

#include "proxy/data/front.h"

namespace azimuth {

std::unique_ptr<Front> make_rest_front(Worker& worker);
std::unique_ptr<Front> make_sentinel_front(Worker& worker);

}  // namespace azimuth
