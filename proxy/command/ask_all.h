// Questions that concern the clients of all workers, such as CLIENT LIST. Each worker answers on
// its own thread, and the client that asked waits meanwhile.
#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "proxy/data/client.h"

namespace azimuth {

// Runs on each worker's thread. It must call `tell` exactly once, now or later.
using Tell = std::function<void(std::string_view found)>;
using Ask = std::function<void(Worker& worker, const Tell& tell)>;
// Runs on the asking client's thread, with what all have found, unless that client has gone.
using Gathered = std::function<void(Worker& worker, Client& client, const std::string& all)>;
void ask_all(Worker& worker, Client& client, const Ask& ask, Gathered done);

// The two halves of ask_all(), for a question that has several steps or no client here.
// `done` runs later, on the thread of `worker`.
void gather_from_workers(Worker& worker, const Ask& ask, std::function<void(std::string all)> done);
// Ends a client's Wait::kAnswer: `finish` replies to it, unless it has gone.
void end_wait(Worker& worker, ClientRef ref, const std::function<void(Client&)>& finish);

}  // namespace azimuth
