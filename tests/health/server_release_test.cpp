// Tests how a server's release is recognized from real INFO replies, and which releases can load
// each other's RDB in a full resync.
#include "health/redis/server_release.h"

#include <string>

#include "tests/catch.h"

namespace azimuth::server_release_test {

namespace {

const ServerRelease kRedis60 = server_release("6.0.16", "", "");
const ServerRelease kRedis70 = server_release("7.0.15", "", "");
const ServerRelease kRedis80 = server_release("8.0.2", "", "");
const ServerRelease kValkey8 = server_release("7.2.4", "valkey", "8.1.1");
const ServerRelease kValkey9 = server_release("7.2.4", "valkey", "9.1.2");

bool copies(const ServerRelease& from, const ServerRelease& to) { return can_copy(from, to); }

}  // namespace

TEST_CASE("a server is called by its own name and version") {
  CHECK(kRedis70.text == "Redis 7.0.15");
  CHECK(kValkey9.text == "Valkey 9.1.2");
  CHECK(server_release("", "", "") == ServerRelease{});
}

TEST_CASE("what azimuth does not work with is named, with what works") {
  for (const ServerRelease& each : {kRedis60, kRedis70, kRedis80, kValkey8, kValkey9, {}}) {
    CHECK(why_unsupported(each).empty());
  }
  const std::string old = why_unsupported(server_release("5.0.14", "", ""));
  CHECK(old.find("Redis 5.0.14 is too old") != std::string::npos);
  CHECK(old.find("Redis 6.0") != std::string::npos);
  CHECK(why_unsupported(server_release("df-1.2", "", "")).find("does not know") !=
        std::string::npos);
  CHECK(why_unsupported(server_release("7.2.4", "other", "")).find("other 7.2.4") !=
        std::string::npos);
}

// The expected results come from trying real servers with each other.
TEST_CASE("an older server cannot load what a newer one copies, but for Valkey 9") {
  CHECK(copies(kRedis60, kRedis80));
  CHECK(copies(kRedis70, kValkey9));
  CHECK(copies(kValkey8, kValkey9));
  CHECK(copies(kValkey9, kValkey8));
  CHECK_FALSE(copies(kRedis80, kRedis70));
  CHECK_FALSE(copies(kRedis70, kRedis60));
  CHECK_FALSE(copies(kRedis80, kValkey9));
  CHECK_FALSE(copies(kValkey9, kRedis70));
  CHECK_FALSE(copies(server_release("8.6.2", "", ""), kRedis80));
  CHECK_FALSE(copies(server_release("8.8.0", "", ""), server_release("8.6.2", "", "")));
}

TEST_CASE("a newer server counts by the RDB version that it gives, and until then by its release") {
  const ServerRelease twelve = server_release("12.0.0", "", ""),
                      later = server_release("12.2.0", "", "");
  const ServerRelease valkey10 = server_release("7.2.4", "valkey", "10.0.0");
  CHECK(copies(with_format(later, 17), with_format(twelve, 17)));
  CHECK_FALSE(copies(with_format(later, 18), with_format(twelve, 17)));
  CHECK_FALSE(copies(with_format(twelve, 17), with_format(valkey10, 82)));

  CHECK(copies(twelve, later));
  CHECK(copies(with_format(twelve, 17), twelve));
  CHECK(copies(twelve, with_format(twelve, 17)));
  CHECK_FALSE(copies(later, twelve));
  CHECK_FALSE(copies(twelve, server_release("8.8.0", "", "")));
  CHECK_FALSE(copies(twelve, valkey10));
  CHECK_FALSE(copies(kRedis80, valkey10));
  CHECK_FALSE(copies(valkey10, kRedis70));
  CHECK(copies(valkey10, kValkey8));
  CHECK(copies(twelve, {}));
  CHECK(copies({}, kRedis60));
  // Nodes of 0.5.0 compare this number with their own, which ends at 14.
  CHECK(least_copy_format(with_format(twelve, 17)) == 14);
}

TEST_CASE("Valkey 9.2 loads its own format, and writes for an older Valkey") {
  const ServerRelease valkey92 = server_release("7.2.4", "valkey", "9.2.0");
  CHECK(loads_copy(copy_format(valkey92), 81));
  CHECK_FALSE(loads_copy(copy_format(kValkey9), 81));
  CHECK(copies(valkey92, kValkey9));
  CHECK(copies(valkey92, kValkey8));
  CHECK_FALSE(copies(valkey92, kRedis70));
  CHECK_FALSE(copies(kRedis80, valkey92));
}

TEST_CASE("a newer server that has not given its RDB version may try any file") {
  for (const ServerRelease& each :
       {server_release("8.9.240", "", ""), server_release("8.10.0", "", ""),
        server_release("255.255.255", "", ""), server_release("7.2.4", "valkey", "9.3.0"),
        server_release("7.2.4", "valkey", "10.0.0")}) {
    CAPTURE(each.text);
    CHECK(why_unsupported(each).empty());
    for (const unsigned format : {9U, 15U, 82U}) CHECK(loads_copy(copy_format(each), format));
  }
}

}  // namespace azimuth::server_release_test
