#include "health/replication/ack_filter.h"

#include <string>
#include <string_view>
#include <vector>

#include "conf/limits.h"
#include "session/request_framer.h"
#include "tests/catch.h"

namespace azimuth::ack_filter_test {

namespace {

std::string request(const std::vector<std::string_view>& words) { return encode_request(words); }

std::string passed(AckFilter& filter, std::string_view bytes, bool counts) {
  std::string out;
  REQUIRE(filter.feed(bytes, counts, out));
  return out;
}

const std::string kAck = request({"REPLCONF", "ACK", "123456"});
const std::string kVeiled = request({"REPLCONF", "ACK", "0"});

}  // namespace

TEST_CASE("I3: what a replica acknowledges passes only while its copy counts") {
  AckFilter filter;
  CHECK(passed(filter, kAck, false) == kVeiled);
  CHECK(passed(filter, kAck + kAck, true) == kAck + kAck);
  CHECK(passed(filter, kAck, false) == kVeiled);
  CHECK(passed(filter, request({"replconf", "ack", "5", "FACK", "5"}), false) == kVeiled);
}

TEST_CASE("a replica that counts differs from the others even before the first write") {
  AckFilter filter;
  CHECK(passed(filter, kVeiled, true) == request({"REPLCONF", "ACK", "1"}));
  CHECK(passed(filter, kVeiled, false) == kVeiled);
}

TEST_CASE("an acknowledgement that comes in pieces is judged when it is whole") {
  for (std::size_t cut = 1; cut < kAck.size(); ++cut) {
    AckFilter filter;
    CHECK(passed(filter, kAck.substr(0, cut), true).empty());
    CHECK(passed(filter, kAck.substr(cut), false) == kVeiled);
    CHECK(passed(filter, kAck, true) == kAck);
  }
}

TEST_CASE("all but acknowledgements passes as it is, in order") {
  const std::string handshake = request({"AUTH", "REPLCONF", "ACK"}) +
                                request({"REPLCONF", "capa", "psync2"}) + "\n" +
                                request({"PSYNC", "?", "-1"}) + "\r\n";
  AckFilter filter;
  CHECK(passed(filter, handshake + kAck + "\n", false) == handshake + kVeiled + "\n");
}

TEST_CASE("I9: no other command passes to the primary") {
  for (const std::string& other : {request({"DEBUG", "SLEEP", "0"}), std::string("set k v\r\n"),
                                   request({"PSYNC", "id", "1", "FAILOVER"})}) {
    std::string out;
    CHECK_FALSE(AckFilter().feed(other, true, out));
    CHECK(out.empty());
  }
}

TEST_CASE("I8: no replica sends such a thing, and no more of it is kept") {
  std::string out;
  AckFilter filter;
  CHECK_FALSE(filter.feed("*1\r\n:1\r\n", true, out));
  AckFilter large;
  const std::string head = "*2\r\n$8\r\nREPLCONF\r\n$1000000\r\n";
  REQUIRE(large.feed(head, true, out));
  CHECK_FALSE(large.feed(std::string(kSyncHeldBytesMax, 'x'), true, out));
}

}  // namespace azimuth::ack_filter_test
