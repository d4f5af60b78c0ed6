// Asks all workers of the process, for example about a client that any of them may have.
#pragma once

#include <functional>
#include <string>
#include <string_view>

namespace azimuth {

class Worker;

// Runs `ask` on each worker's thread, where it must call `tell` exactly once, now or later. `done`
// runs later, on the thread of `worker`, with what all have told.
using Tell = std::function<void(std::string_view found)>;
using Ask = std::function<void(Worker& worker, const Tell& tell)>;
void gather_from_workers(Worker& worker, const Ask& ask, std::function<void(std::string all)> done);

}  // namespace azimuth
