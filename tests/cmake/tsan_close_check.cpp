// Reuses the number of a descriptor that libuv has closed in another thread. Without
// tsan_close.cpp, ThreadSanitizer reports a race here.
#include <fcntl.h>
#include <unistd.h>
#include <uv.h>

#include <atomic>
#include <thread>

int main() {
  std::atomic<int> closed = -1;  // relaxed, so that it does not order the threads for TSan
  const std::jthread owner([&] {
    uv_loop_t loop;
    uv_loop_init(&loop);
    const int fd = uv_backend_fd(&loop);
    uv_loop_close(&loop);
    closed.store(fd, std::memory_order_relaxed);
  });
  while (closed.load(std::memory_order_relaxed) < 0) std::this_thread::yield();
  const int fd = ::openat(AT_FDCWD, ".", O_RDONLY);
  ::close(fd);
  return fd == closed.load(std::memory_order_relaxed) ? 0 : 1;
}
