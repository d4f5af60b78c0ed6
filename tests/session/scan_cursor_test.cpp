#include "session/scan_cursor.h"

#include <cstdint>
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

// Returns the cursor that a client gets after sending the cursor `sent`, if `server` answers with
// the cursor `own`.
std::string next(const std::string& sent, CursorMark server, const std::string& own) {
  const std::uint32_t state = read_scan_request(sscan(sent), true).state;
  return std::to_string(
      read_scan_head(read_scan_head(head_with(own)).marked(state, server)).cursor);
}

const CursorMark kOne = mark_of_server("a"), kOther = mark_of_server("c");

bool fits_31_bits(const std::string& cursor) { return std::stoull(cursor) <= INT32_MAX; }

bool starts_again(const std::string& cursor) {
  return read_scan_request(sscan(cursor), true).bytes == sscan("0");
}

}  // namespace

TEST_CASE("a cursor keeps its form from release to release") {
  CHECK(mark_of_server("") == 0);
  CHECK(mark_of_server("a") % 16384 == 8963);
  CHECK(mark_of_primary("a", 67) % 16384 == 3971);
  CHECK(next("0", mark_of_primary("a", 67), "7") == "562036743");
  CHECK(next("0", kOne, "7") == "1216348167");
  CHECK(next("26388815937543", 1, "8") == "26388815937544");
  CHECK(next("87960930222080", 16383, "536870911") == "96757023244287");
}

TEST_CASE("a cursor fits 31 bits until the server's needs more than 23") {
  const std::string last = next("0", kOne, "8388607");
  CHECK(fits_31_bits(last));
  CHECK(std::stoull(last) % 8388608 == 8388607);
  const std::string wide = next(last, kOne, "8388608");
  CHECK(read_scan_request(sscan(wide), true).bytes == sscan("8388608"));
  CHECK(std::stoull(next(wide, kOne, "1")) % 536870912 == 1);
  CHECK(starts_again(next(wide, kOther, "1")));
}

TEST_CASE("a scan in a cluster starts again at every move, and still fits 31 bits") {
  std::vector<CursorMark> marks = {kOne, kFormerPrimaryMark, mark_of_primary("a", 100'457'000)};
  for (std::uint64_t epoch = 100; epoch < 164; ++epoch)
    marks.push_back(mark_of_primary("a", epoch));
  std::string cursor = "0";
  for (size_t to = 3; to < marks.size(); ++to) {
    for (size_t from = 0; from < to; ++from) {
      cursor = next(next(cursor, marks[from], "12"), marks[to], "33");
      CHECK((starts_again(cursor) && fits_31_bits(cursor)));
    }
  }
}

TEST_CASE("a scan starts again when a lost region has made the epoch jump") {
  const std::string before = next("0", mark_of_primary("a", 1), "12");
  CHECK(starts_again(next(before, mark_of_primary("b", 2'133'560'000'000'001), "33")));
}

TEST_CASE("another scan starts again seven times, and then goes on unchecked") {
  for (const std::string own : {"12", "8388608"}) {
    std::string cursor = "0";
    for (int i = 0; i < 7; ++i) {
      cursor = next(next(cursor, kOne, own), kOther, "33");
      CHECK(starts_again(cursor));
      CHECK(fits_31_bits(cursor) == (own == "12"));
    }
    CHECK(next(next(cursor, kOne, own), kOther, "33") == "33");
  }
  CHECK(next("33", kOne, "34") == "34");
}

TEST_CASE("a scan goes on at its server, and starts again at another") {
  const std::string first = next("0", kOne, "12");
  CHECK(read_scan_request(sscan(first), true).bytes == sscan("12"));
  CHECK(next(first, kOne, "0") == "0");
  CHECK(next(first, 0, "12") == first);  // 0 means that the server's identity is unknown
  for (const char* own : {"0", "33"}) {
    const std::string again = next(first, kOther, own);
    CHECK(again != "0");
    CHECK(read_scan_request(sscan(again), true).bytes == sscan("0"));
    CHECK(read_scan_request(sscan(next(again, kOne, "12")), true).bytes == sscan("12"));
  }
}

TEST_CASE("a cursor without a mark is left to the server") {
  for (const char* cursor : {"0", "12", "x", "", "-1", "9007199254740992", "99999999999999999999"})
    CHECK(read_scan_request(sscan(cursor), true).bytes.empty());
  CHECK(next("0", 0, "12") == "12");
  CHECK(next(next("0", kOne, "12"), kOne, "2147483648") == "2147483648");
  for (const std::string& lookalike : {next("0", kOne, "12"), next("0", kOne, "8388608")})
    CHECK(read_scan_request(sscan(next("0", kOne, lookalike)), true).bytes == sscan(lookalike));
  CHECK(next("0", kOne, "18446744073709551615") == "18446744073709551615");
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
