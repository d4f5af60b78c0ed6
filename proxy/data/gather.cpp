#include "proxy/data/gather.h"

#include <memory>
#include <mutex>
#include <utility>

#include "proxy/data/worker.h"

namespace azimuth {

void gather_from_workers(Worker& worker, const Ask& ask,
                         std::function<void(std::string all)> done) {
  struct Gathering {
    std::mutex mutex;
    std::string all;
    size_t missing = 0;
  };
  const auto gathering = std::make_shared<Gathering>();
  gathering->missing = worker.process().workers.size();
  const auto finish = [gathering, done = std::move(done)](Worker&) {
    done(std::move(gathering->all));
  };
  const Tell tell = [gathering, finish, &worker](std::string_view found) {
    {
      const std::lock_guard<std::mutex> lock(gathering->mutex);
      gathering->all += found;
      if (--gathering->missing != 0) return;
    }
    worker.post(finish);
  };
  for (const auto& each : worker.process().workers) {
    // A worker that has ended has no clients.
    if (!each->post([=](Worker& asked) { ask(asked, tell); })) tell({});
  }
}

}  // namespace azimuth
