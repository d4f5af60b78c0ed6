// Questions that concern the clients of all workers, such as CLIENT LIST. Each worker answers on
// its own thread, and the client that asked waits meanwhile.
#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "proxy/data/client.h"

namespace azimuth {

// Appends what one worker finds to `out`.
using Ask = std::function<void(Worker& worker, std::string& out)>;
// Runs on the asking client's thread, with what all have found, unless that client has gone.
using Gathered = std::function<void(Worker& worker, Client& client, const std::string& all)>;
void ask_all(Worker& worker, Client& client, Ask ask, Gathered done);

// For a worker that cannot answer at once. It must call `tell` exactly once.
using Tell = std::function<void(std::string_view found)>;
using AskLater = std::function<void(Worker& worker, const Tell& tell)>;
void ask_all_later(Worker& worker, Client& client, const AskLater& ask, Gathered done);

// The two halves of ask_all_later(), for a question that has several steps or no client here.
// `done` runs later, on the thread of `worker`.
void gather_from_workers(Worker& worker, const AskLater& ask,
                         std::function<void(std::string all)> done);
// Ends a client's Wait::kAnswer: `finish` replies to it, unless it has gone.
void end_wait(Worker& worker, ClientRef ref, const std::function<void(Client&)>& finish);

}  // namespace azimuth
