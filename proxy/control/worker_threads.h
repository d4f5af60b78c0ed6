// The workers' threads. They are started first, and wait. So if the system refuses one, the node
// can end before any worker exists, or any client has connected. Owned by the main thread.
#pragma once

#include <cstddef>
#include <functional>
#include <latch>
#include <thread>
#include <vector>

#include "conf/result.h"

namespace azimuth {

class WorkerThreads {
 public:
  WorkerThreads() = default;
  WorkerThreads(const WorkerThreads&) = delete;
  WorkerThreads& operator=(const WorkerThreads&) = delete;
  ~WorkerThreads() { join(); }

  // Starts `count` threads. The error says why one cannot start.
  Outcome open(std::size_t count);
  // Lets each thread call `work` with its index. Call at most once.
  void run(std::function<void(std::size_t index)> work);
  // Waits for the threads to end, which they do at once if run() was not called.
  void join();

 private:
  std::function<void(std::size_t)> work_;
  std::latch gate_{1};
  bool released_ = false;  // `gate_` has been counted down
  std::vector<std::thread> threads_;
};

}  // namespace azimuth
