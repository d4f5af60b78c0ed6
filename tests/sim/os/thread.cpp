#include "tests/sim/os/thread.h"

#include <chrono>
#include <condition_variable>
#include <ctime>
#include <mutex>
#include <thread>

#include "conf/result.h"
#include "tests/sim/os/program.h"

namespace azimuth::sim {
namespace {

void await_turn(sem_t& turn) {
  while (sem_wait(&turn) != 0) {
  }
}

struct ThreadBody final : std::thread::_State {
  ThreadBody(std::shared_ptr<Thread> its_thread, std::thread::_State_ptr its_state)
      : thread(std::move(its_thread)), state(std::move(its_state)) {}
  void _M_run() override {
    thread->run([this] { std::exchange(state, nullptr)->_M_run(); });
  }
  std::shared_ptr<Thread> thread;
  std::thread::_State_ptr state;
};

}  // namespace

Thread::Thread(Program& program) : program_(program) {
  sem_init(&its_turn_, 0, 0);
  sem_init(&schedulers_turn_, 0, 0);
}

void Thread::run(const std::function<void()>& body) {
  current = this;
  await_turn(its_turn_);
  body();
  ended_ = true;
  sem_post(&schedulers_turn_);
}

void Thread::suspend() {
  sem_post(&schedulers_turn_);
  await_turn(its_turn_);
}

void Thread::sleep(Time how_long) {
  resume_after(how_long);
  suspend();
}

void Thread::resume() {
  if (ended_) return;
  const Program::Running running(program_);
  ++turns_;
  sem_post(&its_turn_);
  await_turn(schedulers_turn_);
}

void Thread::resume_after(Time delay) {
  const auto go_on = [self = shared_from_this(), turns = turns_] {
    if (self->turns_ == turns) self->resume();
  };
  program_.tcp.scheduler.after(delay, [self = shared_from_this(), go_on] {
    if (!self->ended_) self->program_.standstill.run(go_on);
  });
}

// Replacements for the libstdc++ functions that implement std::thread, std::async and
// std::condition_variable.
// NOLINTBEGIN(bugprone-reserved-identifier,readability-identifier-naming): the linker's names
extern "C" {

void __real__ZNSt6thread15_M_start_threadESt10unique_ptrINS_6_StateESt14default_deleteIS1_EEPFvvE(
    std::thread* handle, std::thread::_State_ptr state, void (*depend)());
void __real__ZNSt6thread4joinEv(std::thread* handle);

void __wrap__ZNSt6thread15_M_start_threadESt10unique_ptrINS_6_StateESt14default_deleteIS1_EEPFvvE(
    std::thread* handle, std::thread::_State_ptr state, void (*depend)()) {
  Program& program = *Program::current;
  const auto thread = std::make_shared<Thread>(program);
  __real__ZNSt6thread15_M_start_threadESt10unique_ptrINS_6_StateESt14default_deleteIS1_EEPFvvE(
      handle, std::make_unique<ThreadBody>(thread, std::move(state)), depend);
  program.threads[handle->get_id()] = thread;
  program.newest_thread = thread;
  thread->resume_after(program.tcp.random.mostly_little(us(20), ms(5)));
}

// Replaces std::thread::join(). No simulated time passes during the join, so the thread must
// already have been told to stop.
// The function is aligned because std::async calls it through a pointer to member. In the C++ ABI,
// an odd address in such a pointer would denote a virtual function.
[[gnu::aligned(2)]] void __wrap__ZNSt6thread4joinEv(std::thread* handle) {
  const auto thread = Program::current->threads.extract(handle->get_id());
  thread.mapped()->joined = true;
  while (!thread.mapped()->ended()) thread.mapped()->resume();
  __real__ZNSt6thread4joinEv(handle);
}

// Replaces std::chrono::steady_clock::now(), so that std::future::wait_for() computes its deadline
// in simulated time.
std::int64_t __wrap__ZNSt6chrono3_V212steady_clock3nowEv() {
  return Program::current->tcp.scheduler.now() * 1000;
}

// Replaces the wait inside std::future::wait_for(). The only caller is azimuth's control thread,
// which waits for a thread that it has just started. So the newest thread is run at once. If the
// new thread blocks on a slow disk instead of finishing, the control thread is stalled for the
// whole timeout.
bool __wrap__ZNSt28__atomic_futex_unsigned_base26_M_futex_wait_until_steadyEPjjbNSt6chrono8durationIlSt5ratioILl1ELl1EEEENS2_IlS3_ILl1ELl1000000000EEEE(
    void*, unsigned*, unsigned, bool, std::chrono::seconds whole, std::chrono::nanoseconds rest) {
  Program& program = *Program::current;
  const std::shared_ptr<Thread> thread = std::exchange(program.newest_thread, {}).lock();
  AZIMUTH_CHECK(thread != nullptr && Thread::current == nullptr);
  thread->awaited = true;
  thread->resume();
  const Time deadline = (whole + rest) / std::chrono::microseconds(1);
  if (!thread->ended()) program.block_control(deadline - program.tcp.scheduler.now());
  // Always report a timeout. That is harmless, because the caller then checks for the result again.
  return false;
}

void __wrap__ZNSt18condition_variable4waitERSt11unique_lockISt5mutexE(
    const std::condition_variable* condition, std::unique_lock<std::mutex>& lock) {
  Program::current->waiting[condition] = Thread::current;
  lock.unlock();
  Thread::current->suspend();
  lock.lock();
  Program::current->waiting.erase(condition);
}

// Replaces std::condition_variable::notify_one(). The waiting thread wakes up to 200 ms late. The
// delay simulates disk latency, because the only product thread that waits on a condition variable
// is one that writes files.
void __wrap__ZNSt18condition_variable10notify_oneEv(const std::condition_variable* condition) {
  Program& program = *Program::current;
  if (const auto found = program.waiting.find(condition); found != program.waiting.end())
    found->second->resume_after(program.tcp.random.mostly_little(ms(1), ms(200)));
}

int __wrap_nanosleep(const timespec* how_long, timespec*) {
  Thread::current->sleep(seconds_of(how_long->tv_sec) + us(how_long->tv_nsec / 1000));
  return 0;
}

}  // extern "C"
// NOLINTEND(bugprone-reserved-identifier,readability-identifier-naming)

}  // namespace azimuth::sim
