#include "proxy/control/worker_threads.h"

#include <pthread.h>

#include <csignal>
#include <string>
#include <utility>

#include "proxy/base/no_thread.h"

namespace azimuth {

// The threads inherit a mask that blocks all signals. The main thread handles signals, so that no
// worker is interrupted in a system call.
Outcome WorkerThreads::open(std::size_t count) {
  sigset_t all, before;
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, &before);
  Outcome outcome = Done{};
  try {
    for (std::size_t i = 0; i < count; ++i) {
      threads_.emplace_back([this, i] {
        pthread_setname_np(pthread_self(), ("worker-" + std::to_string(i)).c_str());
        gate_.lock();
        gate_.unlock();
        if (work_) work_(i);
      });
    }
  } catch (const std::system_error& no_thread) {
    outcome = system_fault(why_no_thread(no_thread));
  }
  pthread_sigmask(SIG_SETMASK, &before, nullptr);
  return outcome;
}

void WorkerThreads::run(std::function<void(std::size_t)> work) {
  work_ = std::move(work);
  closed_.unlock();
}

void WorkerThreads::join() {
  if (closed_) run(nullptr);
  for (std::thread& each : threads_) each.join();
  threads_.clear();
}

}  // namespace azimuth
