#include "session/own_command.h"

#include <string>
#include <vector>

#include "tests/catch.h"

namespace azimuth::own_command_test {

using azimuth::MonitorFilter;

namespace {

// Feeds Redis's MONITOR output `said` through a MonitorFilter, `size` bytes at a time. Returns the
// part that the client sees.
std::string seen(const std::string& said, size_t size) {
  MonitorFilter filter;
  std::string kept, out;
  for (size_t at = 0; at < said.size(); at += size) {
    kept += said.substr(at, size);
    while (!kept.empty()) {
      const MonitorFilter::Piece piece = filter.next(kept);
      if (piece.size == 0) break;
      if (piece.shown) out += kept.substr(0, piece.size);
      kept.erase(0, piece.size);
    }
  }
  return out + kept;
}

}  // namespace

TEST_CASE("azimuth's own commands are spelled as nobody spells them") {
  CHECK(azimuth::own_name("ROLE") == "rolE");
  CHECK(azimuth::own_request(std::vector<std::string_view>{"WAIT", "1", "0"}) ==
        "*3\r\n$4\r\nwaiT\r\n$1\r\n1\r\n$1\r\n0\r\n");
  CHECK(azimuth::is_own_name("scripT"));
  CHECK(azimuth::forwarded_name("scripT") == "script");
  for (const char* name :
       {"ROLE", "role", "Role", "rOLE", "roLE", "E", "", "client|lisT", "flushalL"}) {
    INFO(name);
    CHECK_FALSE(azimuth::is_own_name(name));
  }
}

TEST_CASE("MONITOR shows clients' commands, however its lines are cut") {
  const std::string before = "+1339518083.107412 [0 127.0.0.1:60866] ";
  const std::string long_line =
      before + "\"set\" \"k\" \"" + std::string(3000, 'v') + "] \\\"rolE\\\"\"\r\n";
  const std::string first = "+OK\r\n" + before + "\"ROLE\"\r\n";
  const std::string last = before + "\"role\"\r\n+1.1 [3 unix:/run/r.sock] \"ping\"\r\n" +
                           "+1.2 [0 lua] \"toucH\" \"a\"\r\n" + long_line +
                           "$12\r\n+1 [] \"rolE\"\r\n+PONG\r\n";
  const std::string said = first + before + "\"rolE\"\r\n" + before +
                           "\"hellO\" \"2\" \"AUTH\" \"(redacted)\" \"(redacted)\"\r\n" + last;
  for (const size_t size : {1, 2, 7, 40, 511, 100000}) {
    INFO(size);
    CHECK(seen(said, size) == first + last);
  }
}

TEST_CASE("MONITOR leaves out checkpoints, and no other call of a script") {
  const std::string own =
      "+1.1 [0 127.0.0.1:1] \"functioN\" \"LOAD\"\r\n"
      "+1.2 [15 lua] \"persist\" \"azimuth:checkpoint\"\r\n"
      "+1.2 [15 lua] \"set\" \"azimuth:checkpoint\" \"v\"\r\n";
  const std::string others =
      "+1.3 [15 lua] \"del\" \"azimuth:checkpoint\" \"k\"\r\n"
      "+1.3 [0 lua] \"set\" \"azimuth:checkpoints\" \"v\"\r\n"
      "+1.3 [0 lua] \"set\" \"k\" \"v\"\r\n";
  const std::string said = own + others + own;
  for (const size_t size : {1, 7, 1000}) CHECK(seen(said, size) == others);
}

TEST_CASE("what is no RESP passes as it is") {
  const std::string odd = "+OK\r\nwhat is this?\r\n";
  CHECK(seen(odd, 5) == odd);
  const std::string nameless = "+1" + std::string(2000, ' ') + "\r\n";
  CHECK(seen(nameless, 100) == nameless);
}

}  // namespace azimuth::own_command_test
