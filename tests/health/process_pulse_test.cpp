// Tests how ProcessPulse tells whether an unresponsive redis-server is only busy, or is stopped or
// stuck.
#include "health/redis/process_pulse.h"

#include "tests/catch.h"

namespace azimuth::process_pulse_test {

namespace {

ProcessSight asleep() { return {"redis-server", 'S', 1240, 1'239'000'000}; }

unsigned looks_until_still(ProcessPulse& pulse, const ProcessSight& sight) {
  for (unsigned looks = 1; looks <= 100; ++looks)
    if (pulse.on_look(sight)) return looks;
  return 0;
}

}  // namespace

TEST_CASE("a process that is stopped, or hangs at its disk, stands still") {
  for (const char state : {'T', 't', 'D'}) {
    ProcessPulse pulse;
    ProcessSight sight = asleep();
    sight.state = state;
    CHECK(looks_until_still(pulse, sight) == 5);
    pulse.reset();
    CHECK(looks_until_still(pulse, sight) == 5);
  }
}

TEST_CASE("a process that runs, now and then, or waits for its turn, or sleeps, does not") {
  ProcessPulse pulse;
  ProcessSight sight = asleep();
  CHECK(looks_until_still(pulse, sight) == 0);
  sight.state = 'R';
  CHECK(looks_until_still(pulse, sight) == 0);
  sight.state = 'D';  // the process occasionally waits for a page from swap
  for (int look = 0; look < 100; ++look) {
    if (look % 4 == 0) sight.ran_ns += 20'000;
    CHECK_FALSE(pulse.on_look(sight));
  }
}

TEST_CASE("only the process that answers is looked at") {
  const auto claim = read_process_claim(
      "# Server\r\nredis_version:7.0.15\r\nprocess_id:4711\r\n"
      "executable:/usr/bin/redis-server\r\n# CPU\r\nused_cpu_sys:0.740100\r\n"
      "used_cpu_user:0.512200\r\nused_cpu_sys_children:3.000000\r\n");
  REQUIRE(claim.has_value());
  CHECK(claim->id == 4711);
  CHECK(claim->cpu_ms == 1252);
  CHECK(is_same_process(*claim, asleep()));

  ProcessSight other = asleep();
  other.name = "systemd";
  CHECK_FALSE(is_same_process(*claim, other));
  other = asleep();
  // The CPU time does not match the one in INFO. So this is a different redis-server, which only
  // happens to have the same process id.
  other.cpu_ms += 200;
  CHECK_FALSE(is_same_process(*claim, other));

  CHECK_FALSE(read_process_claim("process_id:4711\r\nexecutable:/usr/bin/redis-server\r\n"));
  CHECK_FALSE(read_process_claim(""));
}

}  // namespace azimuth::process_pulse_test
