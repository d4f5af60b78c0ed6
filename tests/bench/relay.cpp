// A relay that parses no request, and so shows the least CPU time that a proxy on io_uring can
// need. It is a baseline for benchmarks and works only under one condition: clients send one small
// request at a time, as redis-benchmark does at P=1. They share one connection to Redis, and a
// reply's length is taken from its first line.
//
//   relay PORT REDIS_PORT
#include <arpa/inet.h>
#include <liburing.h>
#include <netinet/tcp.h>
#include <unistd.h>

#include <cstdint>
#include <cstdlib>
#include <deque>
#include <string>
#include <string_view>

namespace relay {
namespace {

constexpr uint16_t kBuffers = 4096;
constexpr unsigned kBufferBytes = 2048;
constexpr int kCallsPerTurnMax = 16;

alignas(4096) io_uring_buf free_buffers[kBuffers];
char buffers[kBuffers][kBufferBytes];
uint16_t provided = 0;
io_uring ring;

int open_socket(const char* port, bool listens) {
  const int fd = socket(AF_INET, SOCK_STREAM, 0), on = 1;
  // Accepted sockets inherit these options from the listening socket.
  setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
  // Azimuth uses Reno congestion control on loopback, so a fair comparison needs it here too.
  setsockopt(fd, IPPROTO_TCP, TCP_CONGESTION, "reno", 4);
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_port = htons(static_cast<uint16_t>(std::strtol(port, nullptr, 10)));
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  const auto* const to = reinterpret_cast<sockaddr*>(&address);
  const bool ok = listens ? bind(fd, to, sizeof(address)) == 0 && listen(fd, 4096) == 0
                          : connect(fd, to, sizeof(address)) == 0;
  if (!ok) std::_Exit(1);
  return fd;
}

void provide(uint16_t buffer) {
  io_uring_buf& slot = free_buffers[provided++ % kBuffers];
  slot.addr = reinterpret_cast<uintptr_t>(buffers[buffer]);
  slot.len = kBufferBytes;
  slot.bid = buffer;
  io_uring_smp_store_release(&free_buffers[0].resv, provided);
}

void receive(int fd) {
  io_uring_sqe* const request = io_uring_get_sqe(&ring);
  io_uring_prep_recv_multishot(request, fd, nullptr, 0, 0);
  request->flags |= IOSQE_BUFFER_SELECT;
  request->buf_group = 0;
  request->user_data = static_cast<uint64_t>(fd);
}

// Queues a send without copying `bytes`. The caller must keep that memory valid and unchanged until
// the ring's requests are next submitted to the kernel.
void send_later(int fd, const char* bytes, size_t size) {
  io_uring_sqe* const request = io_uring_get_sqe(&ring);
  io_uring_prep_send(request, fd, bytes, size, MSG_NOSIGNAL | MSG_DONTWAIT);
  request->flags |= IOSQE_CQE_SKIP_SUCCESS;
  request->user_data = 0;
}

// Returns the size in bytes of the reply that starts at offset `at`, or 0 if part of that reply has
// not arrived yet.
size_t reply_size(const std::string& replies, size_t at) {
  const size_t line_end = replies.find('\n', at);
  if (line_end == std::string::npos) return 0;
  const long body = replies[at] == '$' ? std::strtol(&replies[at + 1], nullptr, 10) : -1;
  const size_t size = line_end + 1 - at + (body < 0 ? 0 : static_cast<size_t>(body) + 2);
  return at + size <= replies.size() ? size : 0;
}

[[noreturn]] void serve(int listener, int redis) {
  std::deque<int> waiting;
  std::string requests, replies;
  size_t answered = 0;  // The number of bytes of `replies` already passed to clients.
  for (;;) {
    io_uring_submit_and_wait(&ring, 1);
    // Collect further completions while IORING_SQ_TASKRUN says that the kernel has some pending.
    // The kernel can leave that flag set although it has no work, so the number of calls is
    // limited.
    for (int calls = 1; calls < kCallsPerTurnMax; ++calls) {
      if ((IO_URING_READ_ONCE(*ring.sq.kflags) & IORING_SQ_TASKRUN) == 0) break;
      io_uring_get_events(&ring);
    }
    requests.clear();
    replies.erase(0, answered);
    for (io_uring_cqe* done = nullptr; io_uring_cq_ready(&ring) != 0;
         io_uring_cq_advance(&ring, 1)) {
      io_uring_peek_cqe(&ring, &done);
      const auto fd = static_cast<int>(done->user_data);
      if (fd == listener) {
        receive(done->res);
      } else if ((done->flags & IORING_CQE_F_BUFFER) != 0) {
        const auto buffer = static_cast<uint16_t>(done->flags >> IORING_CQE_BUFFER_SHIFT);
        const std::string_view bytes(buffers[buffer], static_cast<size_t>(done->res));
        if (fd == redis) {
          replies += bytes;
        } else if (bytes.starts_with("*3\r\n$6\r\nCONFIG")) {
          // redis-benchmark begins with CONFIG GET, whose array reply this relay cannot measure.
          // Ending that connection is harmless, because the benchmark runs without the answer.
          shutdown(fd, SHUT_RDWR);
        } else {
          requests += bytes;
          waiting.push_back(fd);
        }
        provide(buffer);
        // The kernel may end a multishot receive at any time, and a new one must then be started.
        if ((done->flags & IORING_CQE_F_MORE) == 0) receive(fd);
      } else if (fd != 0) {
        close(fd);
      }
    }
    answered = 0;
    while (const size_t size = waiting.empty() ? 0 : reply_size(replies, answered)) {
      send_later(waiting.front(), &replies[answered], size);
      waiting.pop_front();
      answered += size;
    }
    if (!requests.empty()) send_later(redis, requests.data(), requests.size());
  }
}

}  // namespace
}  // namespace relay

int main(int count, char** words) {
  using namespace relay;
  const unsigned flags =
      IORING_SETUP_SINGLE_ISSUER | IORING_SETUP_DEFER_TASKRUN | IORING_SETUP_TASKRUN_FLAG;
  if (count != 3 || io_uring_queue_init(4096, &ring, flags) != 0) return 1;
  io_uring_buf_reg group{};
  group.ring_addr = reinterpret_cast<uintptr_t>(free_buffers);
  group.ring_entries = kBuffers;
  if (io_uring_register_buf_ring(&ring, &group, 0) != 0) return 1;
  for (uint16_t buffer = 0; buffer < kBuffers; ++buffer) provide(buffer);
  const int listener = open_socket(words[1], true), redis = open_socket(words[2], false);
  io_uring_sqe* const request = io_uring_get_sqe(&ring);
  io_uring_prep_multishot_accept(request, listener, nullptr, nullptr, 0);
  request->user_data = static_cast<uint64_t>(listener);
  receive(redis);
  serve(listener, redis);
}
