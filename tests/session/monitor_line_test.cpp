#include "session/monitor_line.h"

#include <string>
#include <vector>

#include "session/own_command.h"
#include "tests/catch.h"

namespace azimuth::monitor_line_test {

TEST_CASE("a monitor's line is Redis's, whatever bytes the command has") {
  const std::vector<std::string_view> args = {"GET", "a\"\\\r\n\t\a\b\x1b\x7f\xff z", ""};
  std::string line;
  append_monitor_line(line, 1'700'000'000'000'042, 3, "[::1]:5000", args);
  CHECK(line == R"(+1700000000.000042 [3 [::1]:5000] "GET" "a\"\\\r\n\t\a\b\x1b\x7f\xff z" "")"
                "\r\n");
  line.clear();
  append_monitor_line(line, 1'000'000, 0, "/run/a.sock:0", std::span(args).first(1));
  CHECK(line == "+1.000000 [0 unix:/run/a.sock] \"GET\"\r\n");
}

}  // namespace azimuth::monitor_line_test
