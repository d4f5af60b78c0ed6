// Tests how a client id identifies its node, and how CLIENT LIST, KILL and UNBLOCK are encoded for
// other nodes.
#include "proxy/command/client_query.h"

#include "tests/catch.h"

namespace azimuth::client_query_test {
namespace {

ClientQuery query_of(const std::vector<std::string_view>& words) {
  return *parse_client_query(words, 7, 3);
}

TEST_CASE("client query: an id fits a JavaScript number and leads to its node") {
  for (const std::uint64_t boot : {std::uint64_t{0}, std::uint64_t{1} << 50U, UINT64_MAX}) {
    const std::uint64_t id = first_client_id(boot) + 1'000'000'000'000;
    CHECK(id < std::uint64_t{1} << 53U);
    const ClientQuery query = query_of({"CLIENT", "LIST", "ID", std::to_string(id), "-1"});
    CHECK(query.concerns_node(boot));
    CHECK_FALSE(query.concerns_node(std::uint64_t{1} << 51U));
    CHECK_FALSE(query_of({"CLIENT", "UNBLOCK", "5"}).concerns_node(boot));
    CHECK(query_of({"CLIENT", "LIST"}).concerns_node(boot));
  }
}

TEST_CASE("client query: the format between nodes stays, and may grow at its end") {
  const std::string bytes = "\2\7\3\4\6CLIENT\4KILL\4USER\3bob";
  CHECK(encode(query_of({"CLIENT", "KILL", "USER", "bob"})) == bytes);
  const ClientQuery read = decode_client_query(bytes + "more").value_or(ClientQuery{});
  CHECK(encode(read) == bytes);
  CHECK(read.filter.user == "bob");
  for (std::size_t n = 0; n < bytes.size(); ++n)
    CHECK_FALSE(decode_client_query(bytes.substr(0, n)));
}

TEST_CASE("client query: what is not understood kills nobody") {
  CHECK_FALSE(decode_client_query("\2\7\3\4\6CLIENT\4KILL\4MOOD\3bad"));
  CHECK_FALSE(decode_client_query("\6\7\3\4\6CLIENT\4KILL\4USER\3bob"));
  CHECK_FALSE(decode_client_query("\2\7\3\2\6CLIENT\4LIST"));
  CHECK_FALSE(decode_client_query("\2\7\3\1\6CLIENT"));
}

TEST_CASE("client query: lines are ordered by id, or as they were named") {
  const std::string_view lines = "id=10 a\nid=9 b\nid=11 unfinished";
  CHECK(order_client_list(lines, {}) == "id=9 b\nid=10 a\n");
  CHECK(order_client_list(lines, std::vector<std::int64_t>{10, 4, 9, 10}) ==
        "id=10 a\nid=9 b\nid=10 a\n");
}

}  // namespace
}  // namespace azimuth::client_query_test
