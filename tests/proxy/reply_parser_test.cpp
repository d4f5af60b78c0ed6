// Tests ReplyParser, which must behave the same whether it is built on hiredis 0.14 or 1.x.
#include "proxy/base/reply_parser.h"

#include "tests/catch.h"

namespace azimuth::reply_parser_test {
namespace {

using Kind = ParsedReply::Kind;

bool is_refused(std::string_view bytes) {
  ReplyParser parser(3);
  parser.feed(bytes);
  parser.feed("+OK\r\n");
  return !parser.next() && !parser.next() && !parser.error().empty();
}

TEST_CASE("a reply is parsed when its last byte has come") {
  const std::string_view bytes = "*3\r\n+OK\r\n*3\r\n:-7\r\n$-1\r\n$2\r\n\r\n\r\n-ERR no\r\n";
  ReplyParser parser(3);
  for (const char& byte : bytes) {
    REQUIRE_FALSE(parser.next());
    parser.feed({&byte, 1});
  }
  const ParsedReply reply = parser.next().value();
  CHECK(reply.kind == Kind::kArray);
  CHECK(reply.elements.at(0).kind == Kind::kText);
  CHECK(reply.elements.at(1).elements.at(0).integer == -7);
  CHECK(reply.elements.at(1).elements.at(1).kind == Kind::kNil);
  CHECK(reply.elements.at(2).kind == Kind::kError);
  CHECK(flattened(reply, 9) == std::vector<std::string>{"OK", "-7", "", "\r\n", "ERR no"});
  CHECK(flattened(reply, 2) == std::vector<std::string>{"OK", "-7"});
  CHECK(parser.error().empty());
}

TEST_CASE("an array that is too long or too deep is refused at its header") {
  CHECK(is_refused("*4\r\n"));
  CHECK(is_refused("*1\r\n*2000000000\r\n"));
  std::string nested;
  for (int i = 0; i < 100'000; ++i) nested += "*1\r\n";
  CHECK(is_refused(nested));
}

TEST_CASE("what is not RESP2 is refused") {
  for (const char* bytes : {"HTTP/1.1 400\r\n", "%1\r\n:1\r\n:2\r\n", "*1\r\n#t\r\n", ",1.5\r\n"}) {
    CAPTURE(bytes);
    CHECK(is_refused(bytes));
  }
}

}  // namespace
}  // namespace azimuth::reply_parser_test
