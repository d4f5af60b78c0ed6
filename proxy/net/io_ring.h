// A worker's io_uring. It receives for sockets that get many small messages, without a system call
// for each, and sends to many sockets with one. All other waiting stays with libuv, whose epoll
// descriptor the ring watches.
//
// Invariants:
//   - The kernel works on the ring only inside enter() (DEFER_TASKRUN), and enter() moves all that
//     was received into the inboxes. So a socket's input is always its inbox followed by what the
//     socket holds, and the owner may call recv on it at any time.
//   - No request names a descriptor or the caller's memory after the call that made it has
//     returned. So a descriptor's number may be used again at once, and no send stays queued.
//
// It may be made on any thread, and then belongs to the one that calls run().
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

struct io_uring;
struct io_uring_sqe;

namespace azimuth {

class Wire;

// What a ring has received for one wire, and the wire's owner has not read yet.
class Inbox {
 public:
  explicit Inbox(Wire& wire) : wire_(&wire) {}

  // The ring receives for this wire, so epoll need not watch for its input.
  bool receiving() const { return state_ == State::kReceiving; }
  bool holds_input() const { return !bytes_.empty() || error_ != 0; }
  size_t size() const { return bytes_.size() - taken_; }
  // While holds_input(): returns the number of bytes copied, and after the last of them -errno.
  ssize_t take(char* to, size_t most);
  // The -errno that a receive has taken from the socket, or 0.
  int error() const { return error_; }

 private:
  friend class IoRing;
  enum class State : uint8_t { kIdle, kReceiving, kCancelled };

  Wire* wire_;  // null once the wire is closed
  std::string bytes_;
  uint32_t taken_ = 0;
  int16_t error_ = 0;
  State state_ = State::kIdle;
  bool listed_ = false;  // in IoRing::ready_
};

class IoRing {
 public:
  // Input of this size is cheaper to read straight from the socket. The ring stops receiving for
  // an inbox that has more, so an inbox holds at most this and one filling of the ring's buffers.
  static constexpr size_t kSmallInputBytes = 16384;

  // Fails with the reason: the kernel is older than 6.1, forbids io_uring, or locks too little
  // memory.
  static Result<std::unique_ptr<IoRing>> make();
  ~IoRing();
  IoRing(const IoRing&) = delete;
  IoRing& operator=(const IoRing&) = delete;
  // Before Linux 6.15, a thread that sleeps on a ring counts as waiting for a disk.
  bool sleeps_as_iowait() const;

  // Takes the place of EventLoop::run().
  void run(EventLoop& loop, const std::function<void()>& before_sleep);
  // The ring whose run() this thread is in, or null.
  static IoRing* current() { return running; }

  // Receives from `fd` into `inbox` until stop(), large input, the end of the input, an error, or a
  // lack of buffers. Does nothing unless `fd` is a TCP socket and the last receive has ended.
  void receive(Inbox& inbox, int fd);
  void stop(Inbox& inbox);
  // Reports the inbox's bytes, and then its error, in each turn in which the wire wants input.
  void announce(Inbox& inbox);
  // Takes the inbox of a wire that closes. The ring lets go of its socket before the loop sleeps.
  static void release(std::unique_ptr<Inbox> inbox);

  struct Send {
    int fd = -1;
    std::string_view bytes;  // none: it is skipped
    size_t taken = 0;        // the result; 0 for a full socket and for an error
  };
  // Makes each send once, without blocking. All have ended when it returns.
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
  size_t receives_ = 0;  // not ended yet
  size_t sends_ = 0;     // not ended yet
  bool watches_epoll_ = false;
};

}  // namespace azimuth
