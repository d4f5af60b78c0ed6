// A preloaded library for costs.py. It slows the clocks and the timeouts of a process, and counts
// the sends on its sockets meanwhile. Until the first slowdown, it changes and counts nothing.
//
// The variable SLOW_CLOCK names a file that holds one `struct Shared`.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <liburing.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

// The function that this library hides.
#define REAL(name)                                  \
  ({                                                \
    static __typeof__(name)* real;                  \
    real ? real : (real = dlsym(RTLD_NEXT, #name)); \
  })

enum { kNsPerSecond = 1000000000, kFdsMax = 1024 };

// From `real_ns` on, the monotonic clock runs `factor` times slower, starting at `slow_ns`.
struct Slowdown {
  int64_t real_ns, slow_ns, factor;
};
struct Shared {
  _Atomic int64_t sends, slowdowns;
  struct Slowdown slowdown[];
};

static struct Shared* shared;
static int64_t realtime_ahead_ns, boottime_ahead_ns;  // of the monotonic clock
static struct io_uring* ring_of_fd[kFdsMax];

static int64_t to_ns(struct timespec time) {
  return time.tv_sec * (int64_t)kNsPerSecond + time.tv_nsec;
}

static struct timespec to_timespec(int64_t ns) {
  return (struct timespec){ns / kNsPerSecond, ns % kNsPerSecond};
}

static int64_t real_ns(clockid_t clock) {
  struct timespec now;
  REAL(clock_gettime)(clock, &now);
  return to_ns(now);
}

__attribute__((constructor)) static void attach(void) {
  realtime_ahead_ns = real_ns(CLOCK_REALTIME) - real_ns(CLOCK_MONOTONIC);
  boottime_ahead_ns = real_ns(CLOCK_BOOTTIME) - real_ns(CLOCK_MONOTONIC);
  const int fd = open(getenv("SLOW_CLOCK"), O_RDWR);
  shared = mmap(NULL, (size_t)lseek(fd, 0, SEEK_END), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  if (shared == MAP_FAILED) abort();
  close(fd);
}

static int is_slow(void) { return shared != NULL && shared->slowdowns > 0; }

static struct Slowdown slowdown_at(int64_t now_ns) {
  for (int64_t each = shared->slowdowns - 1; each >= 0; --each) {
    if (shared->slowdown[each].real_ns <= now_ns) return shared->slowdown[each];
  }
  return (struct Slowdown){0, 0, 1};
}

static int64_t factor(void) { return is_slow() ? slowdown_at(real_ns(CLOCK_MONOTONIC)).factor : 1; }

// --- clocks --------------------------------------------------------------------------------------

int clock_gettime(clockid_t clock, struct timespec* now) {
  // An allocator reads the clock before attach() has run, and dlsym() may allocate.
  if (shared == NULL) return (int)syscall(SYS_clock_gettime, clock, now);
  if (!is_slow() || clock == CLOCK_PROCESS_CPUTIME_ID || clock == CLOCK_THREAD_CPUTIME_ID) {
    return REAL(clock_gettime)(clock, now);
  }
  const int64_t now_ns = real_ns(CLOCK_MONOTONIC);
  const struct Slowdown since = slowdown_at(now_ns);
  int64_t ns = since.slow_ns + (now_ns - since.real_ns) / since.factor;
  if (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE) ns += realtime_ahead_ns;
  if (clock == CLOCK_BOOTTIME) ns += boottime_ahead_ns;
  *now = to_timespec(ns);
  return 0;
}

int gettimeofday(struct timeval* restrict now, void* restrict zone) {
  struct timespec exact;
  clock_gettime(CLOCK_REALTIME, &exact);
  *now = (struct timeval){exact.tv_sec, exact.tv_nsec / 1000};
  if (zone != NULL) *(struct timezone*)zone = (struct timezone){0, 0};
  return 0;
}

time_t time(time_t* now) {
  struct timespec exact;
  clock_gettime(CLOCK_REALTIME, &exact);
  if (now != NULL) *now = exact.tv_sec;
  return exact.tv_sec;
}

// --- timeouts ------------------------------------------------------------------------------------

int epoll_pwait(int fd, struct epoll_event* events, int size, int ms, const sigset_t* signals) {
  return REAL(epoll_pwait)(fd, events, size, ms > 0 ? (int)(ms * factor()) : ms, signals);
}

int epoll_wait(int fd, struct epoll_event* events, int size, int ms) {
  return epoll_pwait(fd, events, size, ms, NULL);
}

int timerfd_settime(int fd, int flags, const struct itimerspec* when, struct itimerspec* old) {
  const struct Slowdown since = slowdown_at(real_ns(CLOCK_MONOTONIC));
  int64_t due_ns = to_ns(when->it_value);
  if ((flags & TFD_TIMER_ABSTIME) == 0) {
    due_ns *= since.factor;
  } else if (due_ns > since.slow_ns) {
    due_ns = since.real_ns + (due_ns - since.slow_ns) * since.factor;
  }
  const struct itimerspec slow = {to_timespec(to_ns(when->it_interval) * since.factor),
                                  to_timespec(due_ns)};
  return REAL(timerfd_settime)(fd, flags, &slow, old);
}

// --- sends ---------------------------------------------------------------------------------------

static void count_sends(int fd, int sends) {
  struct stat file;
  if (is_slow() && fstat(fd, &file) == 0 && S_ISSOCK(file.st_mode)) shared->sends += sends;
}

ssize_t write(int fd, const void* bytes, size_t size) {
  count_sends(fd, 1);
  return REAL(write)(fd, bytes, size);
}

ssize_t writev(int fd, const struct iovec* pieces, int size) {
  count_sends(fd, 1);
  return REAL(writev)(fd, pieces, size);
}

ssize_t send(int fd, const void* bytes, size_t size, int flags) {
  count_sends(fd, 1);
  return REAL(send)(fd, bytes, size, flags);
}

ssize_t sendto(int fd, const void* bytes, size_t size, int flags, __CONST_SOCKADDR_ARG to,
               socklen_t to_size) {
  count_sends(fd, 1);
  return REAL(sendto)(fd, bytes, size, flags, to, to_size);
}

ssize_t sendmsg(int fd, const struct msghdr* message, int flags) {
  count_sends(fd, 1);
  return REAL(sendmsg)(fd, message, flags);
}

int sendmmsg(int fd, struct mmsghdr* messages, unsigned size, int flags) {
  count_sends(fd, (int)size);
  return REAL(sendmmsg)(fd, messages, size, flags);
}

// --- io_uring, which both waits and sends --------------------------------------------------------

int io_uring_queue_init_params(unsigned entries, struct io_uring* ring,
                               struct io_uring_params* params) {
  const int error = REAL(io_uring_queue_init_params)(entries, ring, params);
  if (error != 0) return error;
  if (ring->ring_fd >= kFdsMax) abort();
  ring_of_fd[ring->ring_fd] = ring;
  return 0;
}

// The releases of liburing declare different types for `argument`. Another name in C avoids a
// clash.
int slow_enter(unsigned fd, unsigned submit, unsigned least, unsigned flags, void* argument,
               size_t size) __asm__("io_uring_enter2");
int slow_enter(unsigned fd, unsigned submit, unsigned least, unsigned flags, void* argument,
               size_t size) {
  const struct io_uring_sq* const queue = &ring_of_fd[fd]->sq;
  for (unsigned each = 0; each < submit; ++each) {
    const struct io_uring_sqe* request = &queue->sqes[(*queue->khead + each) & queue->ring_mask];
    if (request->opcode == IORING_OP_SEND || request->opcode == IORING_OP_SENDMSG) {
      count_sends(request->fd, 1);
    }
  }
  struct io_uring_getevents_arg wait;
  struct timespec limit;
  if ((flags & IORING_ENTER_EXT_ARG) != 0) {
    wait = *(struct io_uring_getevents_arg*)argument;
    argument = &wait;
    if (wait.ts != 0) {
      limit = to_timespec(to_ns(*(struct timespec*)(uintptr_t)wait.ts) * factor());
      wait.ts = (uintptr_t)&limit;
    }
  }
  return REAL(io_uring_enter2)(fd, submit, least, flags, argument, size);
}
