#include "session/function_filter.h"

#include <cstdint>
#include <string>

#include "session/crc64.h"
#include "tests/catch.h"

namespace azimuth::function_filter_test {
namespace {

std::string dump_of(const std::string& libraries) {
  std::string dump = libraries + '\x0a' + '\0';
  const std::uint64_t crc = crc64(0, dump);
  for (unsigned shift = 0; shift < 64; shift += 8) dump += static_cast<char>(crc >> shift);
  return dump;
}

std::string plain(const std::string& code) {
  return std::string{'\xf5', static_cast<char>(code.size())} + code;
}

// Returns the entry of azimuth's checkpoint library in a FUNCTION DUMP, compressed with LZF. It has
// the first line as a literal run, and then a back reference that repeats nine bytes of that line.
std::string packed() {
  return "\xf5\xc3\x22\x27\x1d#!lua name=azimuth_checkpoint\n\xe0" + std::string{'\0', '\x1d'};
}

}  // namespace

TEST_CASE("a dump loses the checkpoint's library, and no other") {
  CHECK(crc64(0, "123456789") == 0xe9c6d914c4b8d9caU);
  const std::string first = plain("#!lua name=azimuth_checkpoints\n");
  const std::string last = plain("#!lua name=a\n--#!lua name=azimuth_checkpoint\n");
  for (const std::string& own : {plain("#!lua name=azimuth_checkpoint\nx"), packed()}) {
    CHECK(dump_without_checkpoint(dump_of(own)) == dump_of(""));
    CHECK(dump_without_checkpoint(dump_of((first + own).append(last))) == dump_of(first + last));
  }
}

TEST_CASE("a damaged dump is not given a valid checksum") {
  const std::string whole = dump_of(plain("#!lua name=a\n") + packed());
  std::size_t changed = 0;
  for (std::size_t at = 0; at < whole.size(); ++at) {
    changed += dump_without_checkpoint(whole.substr(0, at)) != whole.substr(0, at);
    for (std::string damaged = whole; ++damaged[at] != whole[at];)
      changed += dump_without_checkpoint(damaged) != damaged;
  }
  CHECK(changed == 0);
}

TEST_CASE("counts of functions fall by one, and not below zero") {
  CHECK(info_without_checkpoint("#\r\nnumber_of_functions:10\r\nnumber_of_libraries:0\r\n") ==
        "#\r\nnumber_of_functions:9\r\nnumber_of_libraries:0\r\n");
  CHECK(stats_without_checkpoint("-NOPERM\r\n") == "-NOPERM\r\n");
  CHECK(libraries_without_checkpoint("-NOPERM\r\n") == "-NOPERM\r\n");
}

}  // namespace azimuth::function_filter_test
