#include "health/operations/damaged_data.h"

#include <string_view>
#include <vector>

#include "conf/split_epoch.h"
#include "tests/catch.h"

namespace azimuth::damaged_data_test {
namespace {

constexpr std::string_view kBadFormat = "1:M # Bad file format reading the append only file a.aof";
constexpr std::string_view kShortRead = "1:M # Short read or OOM loading DB. Unrecoverable error";

bool blames(const std::vector<std::string_view>& log, bool valkeys_format = false) {
  LoadEvidence evidence;
  for (const std::string_view line : log) evidence.on_line(line);
  return evidence.blames_files(valkeys_format);
}

TEST_CASE("files are damaged if Redis refuses them, or crashes while it loads them") {
  CHECK(blames({kBadFormat}));
  CHECK(blames({kShortRead}));
  CHECK(blames({"loading:1\r", "role:master\r"}));
  CHECK(blames({"Valkey is starting", kBadFormat}, true));
}

TEST_CASE("files are not blamed for a kill, settings, memory, or a later crash") {
  CHECK(!blames({}));
  CHECK(!blames({"*** FATAL CONFIG FILE ERROR ***"}));
  CHECK(!blames({"module data I can't load: no matching module type 'x'", kShortRead}));
  CHECK(!blames({kBadFormat}, true));
  CHECK(!blames({"rdbGenericLoadStringObject failed allocating 9 bytes", kShortRead}));
  CHECK(!blames({"Out Of Memory allocating 9 bytes!", "loading:1\r", "role:master\r"}));
  CHECK(!blames({"loading:0\r", "async_loading:1\r", "role:master\r"}));
  CHECK(!blames({"loading:1\r", "role:slave\r"}));
  CHECK(!blames({"Ready to accept connections", kShortRead}));
}

TEST_CASE("only another member that leads a majority replaces damaged files") {
  GroupView view;
  view.epoch = 2;
  view.leader = "a";
  view.leader_ready = true;
  GroupState state;
  state.node = "b";
  state.adopted = true;
  REQUIRE(has_primary_to_copy(view, state));
  SECTION("none") { view.leader.clear(); }
  SECTION("itself") { view.leader = "b"; }
  SECTION("not promoted") { view.leader_ready = false; }
  SECTION("in a split") { view.epoch = kFirstSplitEpoch; }
  SECTION("removed") { view.removed = true; }
  SECTION("foreign data") { state.adopted = false; }
  CHECK(!has_primary_to_copy(view, state));
}

TEST_CASE("damaged files are set aside rarely, and overwrite nothing") {
  constexpr std::size_t kStay = 99;
  const AsideFolder unused, old{true, true, seconds(3600)}, recent{true, true, seconds(3599)};
  const AsideFolder begun{true, false, seconds(1)}, future{true, true, seconds(-9999)};
  const auto chosen = [&](const std::vector<AsideFolder>& folders) {
    return choose_aside_folder(2, true, folders).value_or(kStay);
  };
  CHECK(chosen({unused, unused}) == 0);
  CHECK(chosen({old, future, unused}) == 2);
  CHECK(chosen({unused, recent}) == kStay);
  CHECK(chosen({old, old}) == kStay);
  CHECK(chosen({old, begun}) == 1);
  CHECK(!choose_aside_folder(1, true, {begun}).ok());
  CHECK(!choose_aside_folder(9, false, {begun}).ok());
}

}  // namespace
}  // namespace azimuth::damaged_data_test
