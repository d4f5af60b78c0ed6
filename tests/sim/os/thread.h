// A thread that the product has started. It is a real one, so blocking code runs as it is.
//
// Invariant: only one thread of the simulator runs at a time, and the scheduler says which. So a
// seed still gives one run.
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
  // Null on the scheduler's own thread.
  static inline thread_local Thread* current = nullptr;

  explicit Thread(Program& program);

  // --- on this thread
  // Runs `body` once the thread is resumed.
  void run(const std::function<void()>& body);
  // Waits until it is resumed. That may be early, as any wait may end early.
  void suspend();
  void sleep(Time how_long);

  // --- on the scheduler's thread
  // Lets the thread run until it waits again, or ends.
  void resume();
  void resume_after(Time delay);
  bool ended() const { return ended_; }

 private:
  Program& program_;
  sem_t its_turn_{}, schedulers_turn_{};
  std::uint64_t turns_ = 0;
  bool ended_ = false;
};

}  // namespace azimuth::sim
