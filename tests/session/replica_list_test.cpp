#include "session/replica_list.h"
#include "tests/catch.h"

namespace azimuth::replica_list_test {
namespace {

TEST_CASE("INFO names and counts replicas, and no taps") {
  const std::string before = "# Replication\r\nrole:master\r\n";
  const std::string after = "master_failover_state:no-failover\r\nslave_expires_tracked_keys:0\r\n";
  CHECK(info_without_taps(before + "connected_slaves:3\r\nmin_slaves_good_slaves:2\r\n"
                                   "slave0:ip=127.0.0.1,port=0,state=online,offset=0,lag=0\r\n"
                                   "slave1:ip=10.0.0.2,port=6380,state=online,offset=14,lag=0\r\n"
                                   "slave2:ip=10.0.0.3,port=6380,state=online,offset=14,lag=1\r\n" +
                          after) ==
        before + "connected_slaves:2\r\nmin_slaves_good_slaves:1\r\n"
                 "slave0:ip=10.0.0.2,port=6380,state=online,offset=14,lag=0\r\n"
                 "slave1:ip=10.0.0.3,port=6380,state=online,offset=14,lag=1\r\n" +
            after);
  const std::string alone = before + "connected_slaves:0\r\n" + after;
  for (const std::string& same : {alone, std::string(), std::string("odd")}) {
    CHECK(info_without_taps(same) == same);
  }
}

TEST_CASE("ROLE names replicas, and no taps") {
  const std::string head = "*3\r\n$6\r\nmaster\r\n:14\r\n";
  const std::string tap = "*3\r\n$9\r\n127.0.0.1\r\n$1\r\n0\r\n$1\r\n0\r\n";
  const std::string replica = "*3\r\n$8\r\n10.0.0.2\r\n$4\r\n6380\r\n$2\r\n14\r\n";
  CHECK(role_without_taps(head + "*3\r\n" + replica + tap + replica) ==
        head + "*2\r\n" + replica + replica);
  CHECK(role_without_taps(head + "*1\r\n" + tap) == head + "*0\r\n");
  for (const std::string& same :
       {std::string("-NOPERM no\r\n"), head + "*0\r\n", head + "*1\r\n" + tap.substr(0, 20),
        std::string("*5\r\n$5\r\nslave\r\n$1\r\nh\r\n:1\r\n$9\r\nconnected\r\n:14\r\n")}) {
    CHECK(role_without_taps(same) == same);
  }
}

}  // namespace
}  // namespace azimuth::replica_list_test
