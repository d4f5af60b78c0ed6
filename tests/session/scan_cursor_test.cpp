#include "session/scan_cursor.h"

#include <cstdint>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "session/request_framer.h"
#include "tests/catch.h"

namespace azimuth::scan_cursor_test {
namespace {

std::string head_with(const std::string& cursor) {
  return "*2\r\n$" + std::to_string(cursor.size()) + "\r\n" + cursor + "\r\n";
}

std::string sscan(const std::string& cursor) {
  return encode_request(std::vector<std::string_view>{"SSCAN", "key", cursor, "COUNT", "5"});
}

// The cursor that a client gets for `sent`, if `server` answers with `own`.
std::string next(const std::string& sent, CursorMark server, const std::string& own) {
  const std::uint32_t state = read_scan_request(sscan(sent), true).state;
  return std::to_string(
      read_scan_head(read_scan_head(head_with(own)).marked(state, server)).cursor);
}

}  // namespace

TEST_CASE("a cursor keeps its form from release to release") {
  CHECK(mark_of_server("") == 0);
  CHECK(mark_of_server("a") == 8963);
  CHECK(mark_of_primary("a", 67) == 3971);
  CHECK(next("0", 1, "7") == "26388815937543");
  CHECK(next("87960930222080", 16383, "536870911") == "96757023244287");
}

TEST_CASE("primaries in a row have different marks") {
  std::set<CursorMark> marks;
  for (std::uint64_t epoch = 100; epoch < 164; ++epoch) marks.insert(mark_of_primary("a", epoch));
  CHECK(marks.size() == 64);
}

TEST_CASE("a scan starts again seven times, and then goes on unchecked") {
  std::string cursor = "0";
  for (int restarts = 0; restarts < 7; ++restarts) {
    cursor = next(next(cursor, 5, "12"), 6, "33");
    CHECK(read_scan_request(sscan(cursor), true).bytes == sscan("0"));
  }
  CHECK(next(next(cursor, 5, "12"), 6, "33") == "33");
  CHECK(next("33", 5, "34") == "34");
}

TEST_CASE("a scan goes on at its server, and starts again at another") {
  const std::string first = next("0", 5, "12");
  CHECK(read_scan_request(sscan(first), true).bytes == sscan("12"));
  CHECK(next(first, 5, "0") == "0");
  CHECK(next(first, 0, "12") == first);  // the server has not told who it is
  for (const char* own : {"0", "33"}) {
    const std::string again = next(first, 6, own);
    CHECK(again != "0");
    CHECK(read_scan_request(sscan(again), true).bytes == sscan("0"));
    CHECK(read_scan_request(sscan(next(again, 5, "12")), true).bytes == sscan("12"));
  }
}

TEST_CASE("a cursor without a mark is left to the server") {
  for (const char* cursor : {"0", "12", "x", "", "-1", "9007199254740992", "99999999999999999999"})
    CHECK(read_scan_request(sscan(cursor), true).bytes.empty());
  CHECK(next("0", 0, "12") == "12");
  CHECK(next(next("0", 5, "12"), 5, "536870912") == "536870912");
  const std::string lookalike = next("0", 5, "12");
  CHECK(read_scan_request(sscan(next("0", 5, lookalike)), true).bytes == sscan(lookalike));
  CHECK(next("0", 5, "18446744073709551615") == "18446744073709551615");
}

TEST_CASE("a reply's cursor is read once it has come whole") {
  const std::string head = head_with("18446744073709551615");
  for (size_t size = 1; size < head.size(); ++size)
    CHECK(read_scan_head(head.substr(0, size)).unfinished);
  CHECK(read_scan_head(head + "*0\r\n").size == head.size());
  for (const std::string& other : {std::string("-ERR\r\n"), std::string("*2\r\n:1\r\n:2\r\n"),
                                   head_with("x"), head_with(std::string(40, '1'))}) {
    const ScanHead found = read_scan_head(other);
    CHECK((found.size == 0 && !found.unfinished));
  }
}

}  // namespace azimuth::scan_cursor_test
