// A simulated process that runs the product's own code. It holds the process's descriptors, clock,
// event loops and threads. The simulated system calls and libuv functions in this folder operate on
// Program::current.
// Invariant: the product's code runs only within the scope of a Program::Running, which sets
// Program::current.
#pragma once

#include <map>
#include <memory>
#include <thread>
#include <utility>
#include <vector>

#include "proxy/base/log.h"
#include "tests/sim/node_clock.h"
#include "tests/sim/os/disk.h"
#include "tests/sim/os/tcp.h"
#include "tests/sim/standstill.h"

namespace azimuth::sim {

class Loop;
class Thread;

class Program {
 public:
  // Directs all simulated system calls to `program` until the end of the scope.
  class Running {
   public:
    explicit Running(Program& program) : before_(std::exchange(current, &program)) {}
    ~Running() { current = before_; }
    Running(const Running&) = delete;
    Running& operator=(const Running&) = delete;

   private:
    Program* before_;
  };
  static inline Program* current = nullptr;

  Program(Tcp& its_tcp, std::size_t its_machine, NodeClock its_clock, Standstill& its_standstill)
      : tcp(its_tcp), machine(its_machine), clock(its_clock), standstill(its_standstill) {}

  // Gives `file` the lowest free descriptor, and returns that descriptor. As on Linux, the number
  // of a closed descriptor is therefore reused at once.
  int open(std::shared_ptr<File> file);
  // Returns the file behind `fd`, or null if `fd` is not open or the file is not a `Kind`.
  template <class Kind = File>
  Kind* file(int fd) const {
    const auto index = static_cast<std::size_t>(fd - kFirstDescriptor);
    return index < files_.size() ? dynamic_cast<Kind*>(files_[index].get()) : nullptr;
  }
  void close(int fd);
  // Opens `count` listening sockets that share a port, as with SO_REUSEPORT.
  std::vector<int> listen(std::uint16_t port, std::size_t count);

  // Turns the TCP socket `fd` into a listening socket, on the port that the socket got at its
  // creation.
  void listen(int fd);
  // Sends a datagram from the socket `fd`.
  void send(int fd, Address to, std::string_view bytes);

  // Simulates a crash by ending all of the program's connections. With `machine_too`, the machine
  // crashes as well, so data in flight is lost. The program's code may still run to free memory,
  // but can no longer send anything.
  void kill(bool machine_too);
  bool killed() const { return killed_; }

  Tcp& tcp;
  const std::size_t machine;
  const NodeClock clock;
  Standstill& standstill;
  std::vector<std::shared_ptr<Loop>> loops;
  std::map<std::thread::id, std::shared_ptr<Thread>> threads;
  std::weak_ptr<Thread> newest_thread;
  std::map<const void*, Thread*> waiting;  // the thread waiting on each condition variable
  Disk* disk = nullptr;                    // If null, every file operation fails.
  std::unique_ptr<EventLog> log;
  std::function<void(Address to, std::string_view bytes)> on_datagram;
  // Called when an event loop spins without ever sleeping.
  std::function<void()> on_spin;
  // Called when azimuth's control thread makes a call that blocks for `how_long`. Simulated time
  // cannot pass within an iteration of an event loop, so the callback delays that thread's next
  // iteration instead.
  std::function<void(Time how_long)> block_control;

 private:
  // Simulated descriptors start far above all real ones. If the product passes one to a system call
  // that is not simulated, the call fails with EBADF instead of touching a real file.
  static constexpr int kFirstDescriptor = 1 << 30;

  std::vector<std::shared_ptr<File>> files_;
  std::vector<std::uint16_t> ports_;
  bool killed_ = false;
};

}  // namespace azimuth::sim
