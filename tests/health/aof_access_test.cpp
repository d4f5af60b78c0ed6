// Tests which files count as the AOF of a Redis, and the advice if azimuth cannot read them.
#include "health/operations/aof_access.h"

#include <string>

#include "health/operations/aof_findings.h"
#include "tests/catch.h"

namespace azimuth::aof_access_test {
namespace {

using State = AofAccess::State;

bool advises(const AofAccess& access, const AofReader& reader, const std::string& words) {
  const Finding found = aof_unreadable("127.0.0.1:6379", access, reader).value_or(Finding());
  return found.level == Finding::Level::kWarning && found.advice.find(words) != std::string::npos;
}

TEST_CASE("An AOF has the size that Redis has counted, less a write that it has cut off") {
  AofSizes sizes{.said_before = 500, .said_after = 600, .said_base = 89, .found_base = 89};
  for (const std::uint64_t found : {499U, 500U, 600U, 601U}) {
    sizes.found = found;
    CHECK(sizes.match() == (found == 500 || found == 600));
  }
  sizes.may_be_cut_at_load = true;
  CHECK_FALSE(sizes.match());
  sizes.found = 480;
  CHECK(sizes.match());
  sizes.cut_max = 19;
  CHECK_FALSE(sizes.match());
  sizes.cut_max = 20;
  CHECK(sizes.match());
  sizes.found_base = 90;
  CHECK_FALSE(sizes.match());
}

TEST_CASE("A new Redis need not count its empty base file") {
  AofSizes sizes{.said_before = 208, .said_after = 208, .found = 297, .found_base = 89};
  CHECK(sizes.match());
  sizes.found = 298;
  CHECK_FALSE(sizes.match());
  sizes.found = 5208, sizes.found_base = 5000;
  CHECK_FALSE(sizes.match());
}

TEST_CASE("The advice for an unreadable AOF fits the way in which the node runs") {
  for (const State state : {State::kUnknown, State::kOff, State::kReadable})
    CHECK_FALSE(aof_unreadable("127.0.0.1:6379", {state}, {}).has_value());

  AofAccess access{State::kDenied, "/srv/my redis", "/srv/my redis/a.aof"};
  CHECK(advises(access, {.is_service = true, .lacks_group = true}, "allow-aof '/srv/my redis' &&"));
  CHECK(advises(access, {.in_pod = true}, "runAsUser"));
  CHECK(advises(access, {.user = 7, .lacks_group = true}, "-m u:7:x,d:u:7:r '/srv/my redis' &&"));
  access.folder = "/srv/parts";
  CHECK(advises(access, {.user = 7, .is_service = true}, "-R -m u:7:rX,d:u:7:rX /srv/parts`"));
  access.dir = "/home/redis";
  CHECK(advises(access, {.is_service = true}, "home folders"));

  for (const State state : {State::kAbsent, State::kForeign}) {
    CHECK(advises({state, "/data"}, {.in_pod = true}, "read-only at /data"));
    CHECK(advises({state, "/data"}, {.is_service = true}, "BindReadOnlyPaths=FOLDER:/data"));
  }
  CHECK(advises({State::kNoPreamble}, {}, "aof-use-rdb-preamble yes"));
}

}  // namespace
}  // namespace azimuth::aof_access_test
