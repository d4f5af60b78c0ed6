#include <algorithm>
#include <string>
#include <vector>

#include "session/replication_info.h"
#include "tests/catch.h"

namespace azimuth::replica_list_test {
namespace {

TEST_CASE("INFO names and counts replicas, and no taps") {
  const std::string before = "# Replication\r\nrole:master\r\n";
  const std::string after = "master_failover_state:no-failover\r\nslave_expires_tracked_keys:0\r\n";
  CHECK(info_of_counted(before +
                            "connected_slaves:3\r\nmin_slaves_good_slaves:2\r\n"
                            "slave0:ip=127.0.0.1,port=0,state=online,offset=0,lag=0\r\n"
                            "slave1:ip=10.0.0.2,port=6380,state=online,offset=14,lag=0\r\n"
                            "slave2:ip=10.0.0.3,port=6380,state=online,offset=14,lag=1\r\n" +
                            after,
                        {}) == before +
                                   "connected_slaves:2\r\nmin_slaves_good_slaves:1\r\n"
                                   "slave0:ip=10.0.0.2,port=6380,state=online,offset=14,lag=0\r\n"
                                   "slave1:ip=10.0.0.3,port=6380,state=online,offset=14,lag=1\r\n" +
                                   after);
  const std::string alone = before + "connected_slaves:0\r\n" + after;
  for (const std::string& same : {alone, std::string(), std::string("odd")}) {
    CHECK(info_of_counted(same, {}) == same);
  }
}

TEST_CASE("ROLE names replicas, and no taps") {
  const std::string head = "*3\r\n$6\r\nmaster\r\n:14\r\n";
  const std::string tap = "*3\r\n$9\r\n127.0.0.1\r\n$1\r\n0\r\n$1\r\n0\r\n";
  const std::string replica = "*3\r\n$8\r\n10.0.0.2\r\n$4\r\n6380\r\n$2\r\n14\r\n";
  CHECK(role_of_counted(head + "*3\r\n" + replica + tap + replica, {}) ==
        head + "*2\r\n" + replica + replica);
  CHECK(role_of_counted(head + "*1\r\n" + tap, {}) == head + "*0\r\n");
  for (const std::string& same :
       {std::string("-NOPERM no\r\n"), head + "*0\r\n", head + "*1\r\n" + tap.substr(0, 20),
        std::string("*5\r\n$5\r\nslave\r\n$1\r\nh\r\n:1\r\n$9\r\nconnected\r\n:14\r\n")}) {
    CHECK(role_of_counted(same, {}) == same);
  }
}

TEST_CASE("INFO and ROLE name the same replicas, and only those that WAIT counts") {
  const auto info = [](const std::vector<int>& offsets, std::size_t good) {
    std::string text = "connected_slaves:" + std::to_string(offsets.size()) +
                       "\r\nmin_slaves_good_slaves:" + std::to_string(good) + "\r\n";
    for (std::size_t i = 0; i < offsets.size(); ++i) {
      text += "slave" + std::to_string(i) +
              ":ip=h,port=1,state=online,offset=" + std::to_string(offsets[i]) + ",lag=0\r\n";
    }
    return text + "master_repl_offset:9\r\n";
  };
  const auto role = [](const std::vector<int>& offsets) {
    std::string text = "*3\r\n$6\r\nmaster\r\n:9\r\n*" + std::to_string(offsets.size()) + "\r\n";
    for (const int each : offsets)
      text += "*3\r\n$1\r\nh\r\n$1\r\n1\r\n$1\r\n" + std::to_string(each) + "\r\n";
    return text;
  };
  const auto expect = [&](CountedReplicas counted, const std::vector<int>& offsets) {
    CHECK(info_of_counted(info({0, 9, 0, 1}, 3), counted) ==
          info(offsets, std::min<std::size_t>(3, offsets.size())));
    CHECK(role_of_counted(role({0, 9, 0, 1}), counted) == role(offsets));
  };
  expect({}, {0, 9, 0, 1});
  expect({.filtered = true}, {9, 1});
  expect({.most = 1, .filtered = true}, {9});
  expect({.most = 2}, {0, 9});
  expect({.most = 0}, {});
}

}  // namespace
}  // namespace azimuth::replica_list_test
