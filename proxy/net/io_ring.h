// A worker's io_uring. It receives from sockets that get many small messages without a system call
// per message, and sends to many sockets with one system call. libuv handles all other events, and
// the ring watches libuv's epoll descriptor. A "wire" is a connected socket (wire.h), and its
// "inbox" buffers the bytes that the ring has received for it.
//
// Invariants:
//   - The kernel works on the ring only inside enter() (DEFER_TASKRUN), and enter() moves all that
//     was received into the inboxes. So a socket's input is always its inbox followed by the
//     kernel's receive buffer, and the socket's owner may call recv at any time.
//   - Once a method has returned, no io_uring request refers to the caller's memory or to a
//     descriptor by number. So a descriptor's number may be used again at once, and no send stays
//     queued.
//
// A ring may be created on any thread, and then belongs to the thread that calls run().
#pragma once

#include <sys/types.h>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "conf/result.h"
#include "proxy/base/event_loop.h"

// NOLINTBEGIN(readability-identifier-naming): liburing's names
struct io_uring;
struct io_uring_sqe;
// NOLINTEND(readability-identifier-naming)

namespace azimuth {

class Wire;

// The bytes that the ring has received for one Wire, and that the wire's owner has not read yet.
class Inbox {
 public:
  explicit Inbox(Wire& wire) : wire_(&wire) {}

  // Returns true while the ring receives for this wire. epoll then need not watch the socket for
  // input.
  bool receiving() const { return state_ == State::kReceiving; }
  bool holds_input() const { return !bytes_.empty() || error_ != 0; }
  size_t size() const { return bytes_.size() - taken_; }
  // Copies up to `most` bytes and returns their number. Once all bytes are taken, returns the
  // pending -errno. Requires holds_input().
  ssize_t take(char* to, size_t most);
  // Returns the socket error that the ring has received, as -errno, or 0 if there is none.
  int error() const { return error_; }

 private:
  friend class IoRing;
  enum class State : uint8_t { kIdle, kReceiving, kCancelled };

  Wire* wire_;  // null once the wire is closed
  std::string bytes_;
  uint32_t taken_ = 0;
  int16_t error_ = 0;
  State state_ = State::kIdle;
  bool listed_ = false;  // the inbox is in IoRing::ready_
};

class IoRing {
 public:
  // The ring stops receiving for an inbox that holds more than this many bytes, because large input
  // is cheaper to read straight from the socket. An inbox can overshoot this limit by at most the
  // total size of the ring's buffers.
  static constexpr size_t kSmallInputBytes = 16384;

  // Creates a ring. Fails if the kernel is older than 6.1, forbids io_uring, or allows too little
  // locked memory.
  static Result<std::unique_ptr<IoRing>> make();
  ~IoRing();
  IoRing(const IoRing&) = delete;
  IoRing& operator=(const IoRing&) = delete;
  // Returns true if the kernel counts a thread that sleeps on this ring as iowait, as if it were
  // waiting for a disk. Kernels before Linux 6.15 do that.
  bool sleeps_as_iowait() const;

  // Runs `loop` together with this ring. Call it instead of EventLoop::run().
  void run(EventLoop& loop, const std::function<void()>& before_sleep);
  // Returns the ring that the calling thread is running, or null if the thread is not inside run().
  static IoRing* current() { return running; }

  // Starts receiving from `fd` into `inbox`. Receiving goes on until stop() is called, the inbox
  // exceeds kSmallInputBytes, the input ends or fails, or the ring runs out of buffers. The call
  // does nothing if `fd` is not a TCP socket, or if the inbox's previous receive is still active.
  void receive(Inbox& inbox, int fd);
  void stop(Inbox& inbox);
  // Makes the wire report kReadable in every loop iteration, for as long as it wants input and the
  // inbox holds bytes or an error.
  void announce(Inbox& inbox);
  // Takes over the inbox of a closing wire. The ring releases the socket before the loop next
  // sleeps.
  static void release(std::unique_ptr<Inbox> inbox);

  struct Send {
    int fd = -1;
    std::string_view bytes;  // if empty, this send is skipped
    size_t taken = 0;        // set to the bytes sent; 0 if the socket is full or has failed
  };
  // Tries each send once, without blocking. All sends have completed on return.
  void send(std::span<Send> sends);

 private:
  struct Memory;
  struct Completion {
    uint64_t user_data;
    int result;
    unsigned flags;
  };

  IoRing();
  void turn(EventLoop& loop);
  void cancel_all();
  io_uring_sqe* next_request();
  void enter(int wait_ms);
  void complete(const Completion& completion);
  void on_received(Inbox& inbox, const Completion& completion);
  void provide(uint16_t buffer);
  void report_ready();
  static void free_if_unused(Inbox& inbox);

  static inline constinit thread_local IoRing* running = nullptr;

  std::unique_ptr<Memory> memory_;
  std::unique_ptr<io_uring> ring_;
  std::vector<Inbox*> ready_, reporting_;
  size_t receives_ = 0;  // the number of receives in progress
  size_t sends_ = 0;     // the number of sends in progress
  bool watches_epoll_ = false;
};

}  // namespace azimuth
