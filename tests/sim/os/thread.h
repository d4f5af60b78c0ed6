// A thread that the product has started. The thread is real, so blocking code runs unchanged.
//
// Invariant: only one thread of the simulator runs at a time, and the scheduler picks that thread.
// So a seed still determines the run.
#pragma once

#include <semaphore.h>

#include <cstdint>
#include <functional>
#include <memory>

#include "tests/sim/scheduler.h"

namespace azimuth::sim {

class Program;

class Thread : public std::enable_shared_from_this<Thread> {
 public:
  // The Thread on which the calling code runs, or null on the scheduler's own thread.
  static inline thread_local Thread* current = nullptr;

  explicit Thread(Program& program);

  // --- on this thread
  // Runs `body` once the thread is resumed.
  void run(const std::function<void()>& body);
  // Blocks until the thread is resumed. As with any wait, the wakeup may be spurious.
  void suspend();
  void sleep(Time how_long);

  // --- on the scheduler's thread
  // Lets the thread run until it waits again, or ends.
  void resume();
  void resume_after(Time delay);
  bool ended() const { return ended_; }

  // Whether azimuth's control thread has waited for this thread's result with
  // std::future::wait_for(). For example, the control thread waits for a thread that saves a file.
  bool awaited = false;
  // Whether join() was called. No simulated time passes from then until the thread ends.
  bool joined = false;

 private:
  Program& program_;
  sem_t its_turn_{}, schedulers_turn_{};
  std::uint64_t turns_ = 0;
  bool ended_ = false;
};

}  // namespace azimuth::sim
