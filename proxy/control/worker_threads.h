// The workers' threads. They are started first, and wait. So if the system refuses one, the node
// can end before any worker exists, or any client has connected. Owned by the main thread.
#pragma once

#include <cstddef>
#include <functional>
#include <mutex>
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
  // Locked until run(). ThreadSanitizer cannot see the waiting of a std::latch.
  std::mutex gate_;
  std::unique_lock<std::mutex> closed_{gate_};
  std::vector<std::thread> threads_;
};

}  // namespace azimuth
