// Linked into ThreadSanitizer builds only: tells it of the descriptors that libuv closes.
//
// TSan tracks each descriptor number as if it were memory, and forgets its history in close().
// libuv calls syscall(SYS_close), which TSan does not intercept. When another thread gets the same
// number from openat() or opendir(), its use would be reported as a race with the former owner.
#include <dlfcn.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>
#include <cstdarg>

// NOLINTBEGIN(readability-identifier-naming): TSan's interface
extern "C" void AnnotateIgnoreWritesBegin(const char* file, int line);
extern "C" void AnnotateIgnoreWritesEnd(const char* file, int line);
// NOLINTEND(readability-identifier-naming)

// Replaces libc's syscall() for all shared libraries. Like libc's, it forwards six arguments.
extern "C" long syscall(long number, ...) noexcept {
  long words[6];
  va_list arguments;
  va_start(arguments, number);
  for (long& word : words) word = va_arg(arguments, long);
  va_end(arguments);
  if (number == SYS_io_uring_setup) {  // as the syscall() of proxy/base/event_loop.cpp, which this
                                       // one replaces
    errno = ENOSYS;
    return -1;
  }
  if (number != SYS_close) {
    const auto real = reinterpret_cast<long (*)(long, ...)>(::dlsym(RTLD_NEXT, "syscall"));
    return real(number, words[0], words[1], words[2], words[3], words[4], words[5]);
  }
  // The close itself is not checked: libuv orders it by atomics that TSan does not see.
  AnnotateIgnoreWritesBegin(__FILE__, __LINE__);
  const int result = ::close(static_cast<int>(words[0]));
  AnnotateIgnoreWritesEnd(__FILE__, __LINE__);
  return result;
}
