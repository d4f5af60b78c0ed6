// The writes that gather for a replica, and the readers that send them. The test plays Redis.
#include "proxy/peer/tunnel_batch.h"

#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <string>
#include <thread>

#include "tests/catch.h"

namespace azimuth::tunnel_batch_test {

struct Gathering {
  Gathering() { REQUIRE(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends.data()) == 0); }
  ~Gathering() {
    for (const int fd : ends) ::close(fd);
  }
  // Returns what Redis has received since the last call.
  std::string heard() const {
    std::string all;
    std::array<char, 4096> bytes{};
    for (ssize_t n = 0; (n = ::recv(ends[1], bytes.data(), bytes.size(), 0)) > 0;)
      all.append(bytes.data(), static_cast<std::size_t>(n));
    return all;
  }

  std::array<int, 2> ends{};
  TunnelBatch batch;
};

TEST_CASE_METHOD(Gathering, "a lone read sends the gathered writes, and the batches go on") {
  REQUIRE(batch.lets_tap_batch(100));
  REQUIRE(batch.add(100, ends[0], "one"));
  CHECK_FALSE(batch.send().tap);
  CHECK(heard() == "one");
  CHECK(batch.add(100, ends[0], "two"));
  CHECK(batch.take() == "two");
}

TEST_CASE_METHOD(Gathering, "the batches pause until the last hold is released") {
  REQUIRE(batch.lets_tap_batch(100));
  REQUIRE(batch.add(100, ends[0], "one"));
  TunnelBatch::Hold first, second;
  CHECK(batch.pause(first).tap);
  CHECK(heard() == "one");
  CHECK_FALSE(batch.pause(second).tap);
  first.reset();
  CHECK_FALSE(batch.add(9000, ends[0], "two"));
  CHECK_FALSE(batch.lets_tap_batch(9000));
  second.reset();
  CHECK(batch.add(9000, ends[0], "two"));
}

TEST_CASE_METHOD(Gathering, "a pause sends the gathered writes, and none gather until it ends") {
  REQUIRE(batch.add(100, ends[0], "one "));
  REQUIRE(batch.add(101, ends[0], "two"));
  CHECK(heard().empty());
  CHECK_FALSE(batch.pause(110).tunnel);
  CHECK(heard() == "one two");
  CHECK(batch.take().empty());

  CHECK_FALSE(batch.pause(105).tunnel);  // A shorter pause does not end the longer one.
  CHECK_FALSE(batch.add(109, ends[0], "three"));
  CHECK(batch.add(110, ends[0], "four"));
  CHECK(batch.take() == "four");
  CHECK_FALSE(batch.pause(120).tunnel);
  CHECK(heard().empty());
}

TEST_CASE_METHOD(Gathering, "writes that a reader cannot send are left to the tunnel") {
  const int fd = GENERATE(true, false) ? TunnelBatch::kNoSocket : ends[0];
  const std::string writes = std::string(4 << 20, 'x') + "end";  // more than the socket takes
  REQUIRE(batch.add(100, fd, writes));
  CHECK(batch.pause(105).tunnel);
  const std::string sent = heard();
  CHECK(sent.empty() == (fd == TunnelBatch::kNoSocket));
  CHECK((sent + batch.take() == writes));
}

TEST_CASE_METHOD(Gathering, "a read wakes the control thread only if the tap has begun a batch") {
  CHECK_FALSE(batch.pause(105).tap);
  CHECK_FALSE(batch.lets_tap_batch(104));
  CHECK_FALSE(batch.pause(106).tap);
  CHECK(batch.lets_tap_batch(106));
  CHECK(batch.pause(111).tap);
  CHECK_FALSE(batch.pause(112).tap);
}

TEST_CASE_METHOD(Gathering, "readers on other threads neither repeat nor reorder a write") {
  std::atomic<std::uint64_t> now_ms{1};
  std::atomic<bool> done{false};
  const auto read = [&] {
    while (!done) {
      static_cast<void>(now_ms % 2 == 0 ? batch.send() : batch.pause(now_ms + 1));
      std::this_thread::yield();
    }
  };
  std::thread first(read), second(read);
  std::string written, got;
  for (int i = 0; i < 20'000; ++i) {
    const std::string write = std::to_string(i) + ' ';
    written += write;
    const std::uint64_t at_ms = ++now_ms;
    if (i % 7 != 0 && batch.add(at_ms, ends[0], write)) continue;
    // The tunnel takes the batch back, and then has the socket to itself.
    const std::string left = batch.take();
    got += heard();
    got += left;
    got += write;
  }
  done = true;
  first.join();
  second.join();
  got += heard();
  CHECK((got + batch.take() == written));
}

}  // namespace azimuth::tunnel_batch_test
