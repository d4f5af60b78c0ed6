// Tests what a client of a Redis Cluster remembers of its writes for the next WAIT.
#include "proxy/shards/written_servers.h"

#include "tests/catch.h"

namespace azimuth::shards::written_servers_test {

TEST_CASE("a client remembers only the servers that it has written to") {
  Server first, last;
  last.index = 999;
  WrittenServers written;
  written.add(last, 16'000, 10);
  written.add(first, 1, 20);
  written.add(last, 16'001, 30);
  REQUIRE(written.all().size() == 2);
  CHECK(written.all()[0].server == &first);
  CHECK(written.all()[1].slot == 16'001);
  CHECK(written.all()[1].span.first_ns == 10);
  CHECK(written.all()[1].span.last_ns == 30);

  written.confirm_all();
  written.add(last, 16'000, 40);
  CHECK(written.all()[0].confirmed);
  CHECK_FALSE(written.all()[1].confirmed);
  CHECK(written.all()[1].span.first_ns == 40);
}

}  // namespace azimuth::shards::written_servers_test
