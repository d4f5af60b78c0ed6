// Tests which nodes PortWatch reports as unreachable by TCP. The tests use real sockets. They leave
// the event loop stalled on purpose, since a stall must not make a reachable node look unreachable.
#include "proxy/group/network/port_watch.h"

#include <poll.h>

#include <string>
#include <vector>

#include "conf/endpoint.h"
#include "proxy/net/files.h"
#include "tests/catch.h"

namespace azimuth::port_watch_test {

namespace {

// A TCP port on loopback, and a PortWatch that checks the node at that port.
struct Stage {
  explicit Stage(bool votes) {
    REQUIRE(uv_loop_init(&loop) == 0);
    const SocketAddress any = numeric_address(tcp_endpoint("127.0.0.1", 0)).value();
    REQUIRE(::bind(port.fd, any.get(), any.size) == 0);
    NodeRecord record;
    record.id = "a1";
    record.address = local_text(port.fd);
    record.member = true;
    record.wants_vote = votes;
    watch.on_node(record);
  }
  ~Stage() {
    watch.close();
    uv_run(&loop, UV_RUN_DEFAULT);
    uv_loop_close(&loop);
  }
  Stage(const Stage&) = delete;
  Stage& operator=(const Stage&) = delete;

  void next_round() { watch.on_round(&loop, watch.next_wakeup(), gossip); }

  uv_loop_t loop{};
  Gossip gossip{NodeRecord{}, GossipTimes{}, Instant{}};  // has measured no round trip
  const OwnedFd port{::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)};
  PortWatch watch;
};

}  // namespace

TEST_CASE("a node is reached though this thread stalls through every attempt") {
  Stage stage(true);
  REQUIRE(::listen(stage.port.fd, 8) == 0);
  for (int attempt = 0; attempt < 4; ++attempt) {
    stage.next_round();
    pollfd waiting{stage.port.fd, POLLIN, 0};
    REQUIRE(::poll(&waiting, 1, 60'000) == 1);
    const OwnedFd accepted(accept_from(stage.port.fd));
    stage.next_round();
    REQUIRE(stage.watch.unreached().empty());
    REQUIRE(stage.watch.all_tried());
  }
}

TEST_CASE("a closed port is unreached after three attempts; elections wait only for a voter's") {
  const bool votes = GENERATE(true, false);
  Stage stage(votes);
  for (int attempt = 0; attempt < 3; ++attempt) stage.next_round();
  CHECK(stage.watch.error_of("a1") == 0);
  CHECK(stage.watch.all_tried() == !votes);
  stage.next_round();
  CHECK(stage.watch.error_of("a1") != 0);
  CHECK(stage.watch.unreached() == std::vector<std::string>{"a1"});
  CHECK(stage.watch.all_tried());
}

}  // namespace azimuth::port_watch_test
