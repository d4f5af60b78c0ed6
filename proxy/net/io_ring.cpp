#include "proxy/net/io_ring.h"

#include <liburing.h>
#include <netinet/in.h>
#include <poll.h>

#include <algorithm>
#include <cstring>
#include <utility>

#include "proxy/net/wire.h"

namespace azimuth {
namespace {

constexpr unsigned kRingRequests = 256;
constexpr unsigned kRingCompletions = 1024;
constexpr uint16_t kRingBuffers = 256;
constexpr size_t kRingBufferBytes = 2048;
// The most calls of enter() in one loop iteration. The kernel completes only about 20 receives per
// call, so several calls are needed to collect many clients' requests for one write to Redis.
constexpr int kRingCallsPerTurnMax = 16;

// IORING_FEAT_NO_IOWAIT and IORING_ENTER_NO_IOWAIT, which older headers lack.
constexpr unsigned kFeatureNoIowait = 1U << 17U;
constexpr unsigned kEnterNoIowait = 1U << 7U;

// A request's user data holds its kind in the two lowest bits, and the address of its Inbox or Send
// in the other bits.
enum RingRequest : uint64_t { kRingCancel, kRingEpoll, kRingReceive, kRingSend, kRingKindBits = 3 };

uint64_t user_data(RingRequest kind, const void* subject = nullptr) {
  return reinterpret_cast<uintptr_t>(subject) | kind;
}

template <class Subject>
Subject& subject_of(uint64_t data) {
  // NOLINTNEXTLINE(performance-no-int-to-ptr): the kernel returns the pointer as a number
  return *reinterpret_cast<Subject*>(data & ~kRingKindBits);
}

// The ring receives only on TCP. On a UNIX socket, some kernels' multishot receive misses an EOF
// that arrives together with data.
bool is_tcp(int fd) {
  int protocol = 0;
  socklen_t size = sizeof(protocol);
  ::getsockopt(fd, SOL_SOCKET, SO_PROTOCOL, &protocol, &size);
  return protocol == IPPROTO_TCP;
}

}  // namespace

ssize_t Inbox::take(char* to, size_t most) {
  if (bytes_.empty()) return std::exchange(error_, 0);
  const size_t n = bytes_.copy(to, most, taken_);
  taken_ += static_cast<uint32_t>(n);
  if (size() == 0) {
    // Free the buffer, so that an idle client holds no memory.
    std::string().swap(bytes_);
    taken_ = 0;
  }
  return static_cast<ssize_t>(n);
}

// The receive buffers and their free list, which the kernel requires to be page-aligned.
struct IoRing::Memory {
  alignas(65536) io_uring_buf free[kRingBuffers] = {};
  char buffers[kRingBuffers][kRingBufferBytes];
  uint16_t provided = 0;
};

IoRing::IoRing() : memory_(new Memory) {}

IoRing::~IoRing() {
  if (ring_) io_uring_queue_exit(ring_.get());
}

Result<std::unique_ptr<IoRing>> IoRing::make() {
  std::unique_ptr<IoRing> self(new IoRing);
  io_uring_params params{};
  params.cq_entries = kRingCompletions;
  params.flags = IORING_SETUP_SINGLE_ISSUER | IORING_SETUP_DEFER_TASKRUN | IORING_SETUP_CQSIZE |
                 IORING_SETUP_TASKRUN_FLAG | IORING_SETUP_SUBMIT_ALL | IORING_SETUP_R_DISABLED;
  auto ring = std::make_unique<io_uring>();
  int error = io_uring_queue_init_params(kRingRequests, ring.get(), &params);
  if (error == 0) {
    self->ring_ = std::move(ring);
    io_uring_buf_reg buffers{};
    buffers.ring_addr = reinterpret_cast<uintptr_t>(self->memory_->free);
    buffers.ring_entries = kRingBuffers;
    error = io_uring_register_buf_ring(self->ring_.get(), &buffers, 0);
  }
  if (error == -EINVAL || error == -ENOSYS) return system_fault("it needs Linux 6.1 or later");
  if (error == -EPERM) return system_fault("a seccomp profile or a sysctl forbids it");
  if (error == -ENOMEM) return system_fault("too little memory may be locked (ulimit -l)");
  if (error != 0) return system_fault(std::strerror(-error));
  for (uint16_t buffer = 0; buffer < kRingBuffers; ++buffer) self->provide(buffer);
  return self;
}

bool IoRing::sleeps_as_iowait() const { return (ring_->features & kFeatureNoIowait) == 0; }

// --- the loop ----------------------------------------------------------------------------------

void IoRing::run(EventLoop& loop, const std::function<void()>& before_sleep) {
  AZIMUTH_CHECK(io_uring_register(ring_->ring_fd, IORING_REGISTER_ENABLE_RINGS, nullptr, 0) == 0);
  running = this;
  while (!loop.finished()) {
    before_sleep();
    turn(loop);
  }
  cancel_all();
  running = nullptr;
  uv_run(&loop, UV_RUN_DEFAULT);
}

void IoRing::turn(EventLoop& loop) {
  if (!std::exchange(watches_epoll_, true)) {
    io_uring_sqe* const request = next_request();
    io_uring_prep_poll_add(request, uv_backend_fd(&loop), POLLIN);
    request->user_data = user_data(kRingEpoll);
  }
  enter(ready_.empty() ? uv_backend_timeout(&loop) : 0);
  for (int calls = 1; calls < kRingCallsPerTurnMax; ++calls) {
    if ((IO_URING_READ_ONCE(*ring_->sq.kflags) & IORING_SQ_TASKRUN) == 0) break;
    enter(0);
  }
  uv_update_time(&loop);
  // Run libuv before reporting the ring's input, because disconnects come through libuv. Otherwise
  // a client that disconnected during BLPOP could still consume an element that another client
  // pushed afterwards.
  if (!watches_epoll_ || uv_backend_timeout(&loop) == 0) uv_run(&loop, UV_RUN_NOWAIT);
  report_ready();
}

void IoRing::cancel_all() {
  io_uring_sqe* const request = next_request();
  io_uring_prep_cancel64(request, 0, IORING_ASYNC_CANCEL_ANY);
  request->user_data = user_data(kRingCancel);
  while (receives_ != 0) enter(-1);
  for (Inbox* const inbox : std::exchange(ready_, {})) free_if_unused(*inbox);
}

io_uring_sqe* IoRing::next_request() {
  while (io_uring_sq_space_left(ring_.get()) == 0) enter(0);
  return io_uring_get_sqe(ring_.get());
}

// Submits the queued requests, waits up to `wait_ms` for a completion, and handles all completions.
// A `wait_ms` of -1 waits without limit. This uses the raw io_uring_enter2(), because liburing's
// helpers cannot pass kEnterNoIowait before version 2.10.
void IoRing::enter(int wait_ms) {
  io_uring* const ring = ring_.get();
  const unsigned flags =
      IORING_ENTER_GETEVENTS | IORING_ENTER_EXT_ARG | (sleeps_as_iowait() ? 0 : kEnterNoIowait);
  __kernel_timespec limit{wait_ms / 1000, wait_ms % 1000 * 1'000'000LL};
  io_uring_getevents_arg wait{};
  if (wait_ms > 0) wait.ts = reinterpret_cast<uintptr_t>(&limit);
  do {
    io_uring_smp_store_release(ring->sq.ktail, ring->sq.sqe_tail);
    const int result = io_uring_enter2(ring->ring_fd, io_uring_sq_ready(ring),
                                       std::exchange(wait_ms, 0) != 0 ? 1 : 0, flags,
                                       reinterpret_cast<sigset_t*>(&wait), sizeof(wait));
    AZIMUTH_CHECK(result >= 0 || result == -ETIME || result == -EINTR || result == -EBUSY ||
                  result == -EAGAIN);
    // Take completions one at a time, because complete() may call enter() recursively.
    while (io_uring_cq_ready(ring) != 0) {
      const io_uring_cqe& next = ring->cq.cqes[*ring->cq.khead & ring->cq.ring_mask];
      const Completion completion{next.user_data, next.res, next.flags};
      io_uring_cq_advance(ring, 1);
      complete(completion);
    }
  } while (io_uring_cq_has_overflow(ring) || io_uring_sq_ready(ring) != 0);
}

void IoRing::complete(const Completion& completion) {
  const uint64_t kind = completion.user_data & kRingKindBits;
  if (kind == kRingReceive) on_received(subject_of<Inbox>(completion.user_data), completion);
  if (kind == kRingEpoll) watches_epoll_ = false;
  if (kind == kRingSend) {
    subject_of<Send>(completion.user_data).taken =
        static_cast<size_t>(std::max(completion.result, 0));
    --sends_;
  }
}

// --- receiving ---------------------------------------------------------------------------------

void IoRing::receive(Inbox& inbox, int fd) {
  if (inbox.state_ != Inbox::State::kIdle || !is_tcp(fd)) return;
  io_uring_sqe* const request = next_request();
  io_uring_prep_recv_multishot(request, fd, nullptr, 0, 0);
  request->flags |= IOSQE_BUFFER_SELECT;
  request->buf_group = 0;
  request->user_data = user_data(kRingReceive, &inbox);
  inbox.state_ = Inbox::State::kReceiving;
  ++receives_;
  enter(0);
  inbox.wire_->update_poll();
}

void IoRing::stop(Inbox& inbox) {
  if (!inbox.receiving()) return;
  io_uring_sqe* const request = next_request();
  io_uring_prep_cancel64(request, user_data(kRingReceive, &inbox), 0);
  request->user_data = user_data(kRingCancel);
  // Check again, because the receive may have ended inside next_request().
  if (inbox.receiving()) inbox.state_ = Inbox::State::kCancelled;
}

void IoRing::on_received(Inbox& inbox, const Completion& completion) {
  if ((completion.flags & IORING_CQE_F_BUFFER) != 0) {
    const auto buffer = static_cast<uint16_t>(completion.flags >> IORING_CQE_BUFFER_SHIFT);
    inbox.bytes_.append(memory_->buffers[buffer],
                        static_cast<size_t>(std::max(completion.result, 0)));
    provide(buffer);
  } else if (completion.result != -ENOBUFS && completion.result != -ECANCELED) {
    inbox.error_ =
        static_cast<int16_t>(completion.result);  // 0 at EOF, which recv will report again
  }
  const bool was_receiving = inbox.receiving();
  announce(inbox);  // this also keeps the inbox alive until report_ready()
  if ((completion.flags & IORING_CQE_F_MORE) == 0) {
    inbox.state_ = Inbox::State::kIdle;
    --receives_;
  } else if (inbox.size() > kSmallInputBytes) {
    stop(inbox);
  }
  if (was_receiving && !inbox.receiving() && inbox.wire_ != nullptr) inbox.wire_->update_poll();
}

void IoRing::provide(uint16_t buffer) {
  io_uring_buf& slot = memory_->free[memory_->provided++ % kRingBuffers];
  slot.addr = reinterpret_cast<uintptr_t>(memory_->buffers[buffer]);
  slot.len = kRingBufferBytes;
  slot.bid = buffer;
  // The buffer ring's tail index lives in the first slot's `resv` field. liburing's helpers are
  // avoided, because some kernels' headers give their struct a wrong layout in C++.
  io_uring_smp_store_release(&memory_->free[0].resv, memory_->provided);
}

void IoRing::announce(Inbox& inbox) {
  if (!std::exchange(inbox.listed_, true)) ready_.push_back(&inbox);
}

void IoRing::report_ready() {
  const auto is_due = [](const Inbox& inbox) {
    return inbox.wire_ != nullptr && inbox.holds_input() && inbox.wire_->wants_input();
  };
  reporting_.swap(ready_);
  for (Inbox* const inbox : reporting_) {
    if (is_due(*inbox)) inbox->wire_->report(0, Wire::kReadable);
    inbox->listed_ = false;
    is_due(*inbox) ? announce(*inbox) : free_if_unused(*inbox);
  }
  reporting_.clear();
}

void IoRing::release(std::unique_ptr<Inbox> inbox) {
  if (running == nullptr) return;
  Inbox& orphan = *inbox.release();
  orphan.wire_ = nullptr;
  running->announce(orphan);
  running->stop(orphan);
}

void IoRing::free_if_unused(Inbox& inbox) {
  if (inbox.wire_ == nullptr && inbox.state_ == Inbox::State::kIdle) delete &inbox;
}

// --- sending -----------------------------------------------------------------------------------

void IoRing::send(std::span<Send> sends) {
  for (Send& each : sends) {
    if (each.bytes.empty()) continue;
    io_uring_sqe* const request = next_request();
    io_uring_prep_send(request, each.fd, each.bytes.data(), each.bytes.size(),
                       MSG_DONTWAIT | MSG_NOSIGNAL);
    request->user_data = user_data(kRingSend, &each);
    ++sends_;
  }
  while (sends_ != 0) enter(0);
}

}  // namespace azimuth
