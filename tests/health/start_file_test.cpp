#include "health/operations/start_file.h"

#include <optional>
#include <string>
#include <vector>

#include "health/operations/snapshot_header.h"
#include "tests/catch.h"

namespace azimuth::start_file_test {
namespace {

using enum StartFile;
using enum OldAof;
using namespace std::string_literals;
using Time = std::optional<std::int64_t>;

constexpr std::int64_t kSecond = 1'000'000'000;
constexpr Time kNoFile;

constexpr Time at(std::int64_t second, std::int64_t ns = 0) { return second * kSecond + ns; }

std::vector<StartFacts> all_facts() {
  std::vector<StartFacts> all(1);
  const auto vary = [&all]<typename T>(T StartFacts::* field, const std::vector<T>& values) {
    std::vector<StartFacts> more;
    for (StartFacts facts : all) {
      for (const T& value : values) {
        facts.*field = value;
        more.push_back(facts);
      }
    }
    all = more;
  };
  vary(&StartFacts::starter, {Starter::kAzimuth, Starter::kPod});
  vary(&StartFacts::last_aof, {AofUse::kUnknown, AofUse::kOn, AofUse::kOff});
  vary(&StartFacts::snapshot_written_ns, {kNoFile, at(90), at(100), at(101), at(110)});
  vary(&StartFacts::aof_written_ns, {kNoFile, at(100)});
  vary(&StartFacts::snapshot_began_s, {Time(), Time(90), Time(110)});
  for (const auto flag :
       {&StartFacts::wants_aof, &StartFacts::has_save_points, &StartFacts::is_last_save,
        &StartFacts::is_snapshot_in_history, &StartFacts::has_room, &StartFacts::is_aof_changed})
    vary(flag, {false, true});
  return all;
}

TEST_CASE("start file: the table for a Redis that azimuth runs") {
  struct Row {
    bool wants_aof;
    AofUse last;
    Time snapshot, aof;
    StartChoice choice, after_last_save;
  };
  constexpr AofUse kOn = AofUse::kOn, kOff = AofUse::kOff, kFirst = AofUse::kUnknown;
  constexpr StartChoice kParked{kSnapshot, kStays, true}, kLate{kSnapshotThenAof, kStays, true};
  constexpr StartChoice kLateAside{kSnapshotThenAof, kSetAside, true};
  const std::vector<Row> rows = {
      {true, kFirst, kNoFile, kNoFile, {kAof}, {kAof}},
      {true, kFirst, at(1), kNoFile, {kSnapshotThenAof}, kLate},
      {true, kFirst, at(9), at(1), {kAof}, kLate},
      {true, kOn, at(1), kNoFile, {kSnapshotThenAof}, kLate},
      {true, kOn, at(1), at(9), {kAof}, kLate},
      {true, kOn, at(9), at(1), {kAof}, kLate},
      {true, kOff, kNoFile, at(1), {kAof}, {kAof}},
      {true, kOff, at(1), kNoFile, {kSnapshotThenAof}, kLate},
      {true, kOff, at(1), at(1, 1), {kAof}, kLate},
      {true, kOff, at(1), at(1), {kSnapshotThenAof, kSetAside}, kLateAside},
      {true, kOff, at(9), at(1), {kSnapshotThenAof, kSetAside}, kLateAside},
      {false, kFirst, at(1), at(9), {kSnapshot}, kParked},
      {false, kOff, at(1), at(9), {kSnapshot}, kParked},
      {false, kOn, kNoFile, kNoFile, {kSnapshot}, {kSnapshot}},
      {false, kOn, kNoFile, at(1), {kRefused}, {kRefused}},
      {false, kOn, at(1), kNoFile, {kSnapshot}, kParked},
      {false, kOn, at(1), at(1), {kSnapshot}, kParked},
      {false, kOn, at(1), at(1, 1), {kRefused}, kParked},
  };
  for (const Row& row : rows) {
    CAPTURE(&row - rows.data());
    StartFacts facts{Starter::kAzimuth, row.wants_aof, true, row.last, row.snapshot, row.aof};
    CHECK(choose_start_file(facts) == row.choice);
    facts.is_last_save = true;
    CHECK(choose_start_file(facts) == row.after_last_save);
  }
}

TEST_CASE(
    "start file: a pod takes the snapshot only if it began well after the AOF's last change") {
  struct Row {
    Time snapshot, began_s, aof;
    StartFile file;
  };
  const std::vector<Row> rows = {
      {kNoFile, {}, kNoFile, kAof},
      {kNoFile, {}, at(100), kAof},
      {at(0), {}, kNoFile, kSnapshotAsAof},
      {at(101, kSecond - 1), {}, at(100), kAof},
      {at(102), {}, at(100, kSecond - 1), kSnapshotAsAof},
      {at(700), 101, at(100), kAof},  // a slow save
      {at(700), 102, at(100), kSnapshotAsAof},
      {at(101), 700, at(100), kAof},  // Redis's clock is ahead of the volume's
  };
  for (const Row& row : rows) {
    for (const AofUse last : {AofUse::kOn, AofUse::kOff}) {
      CAPTURE(&row - rows.data(), last);
      StartFacts facts{Starter::kPod, true, true, last, row.snapshot, row.aof};
      facts.snapshot_began_s = row.began_s;
      CHECK(choose_start_file(facts).file == row.file);
    }
  }
}

TEST_CASE("start file: every combination of facts keeps the rules") {
  const std::vector<StartFacts> all = all_facts();
  for (const StartFacts& facts : all) {
    CAPTURE(&facts - all.data());
    const auto [file, old_aof, parked, forgets_past, sets_snapshot_aside] =
        choose_start_file(facts);
    const bool in_pod = facts.starter == Starter::kPod, had_aof = facts.last_aof == AofUse::kOn;
    const bool is_aof_later = facts.aof_written_ns > facts.snapshot_written_ns;
    const bool replaces_aof = file == kSnapshotThenAof || file == kSnapshotAsAof;

    // Redis gets the persistence that it asks for, in a way that its starter can provide.
    REQUIRE(facts.wants_aof == (file == kAof || replaces_aof));
    REQUIRE(file != (in_pod ? kSnapshotThenAof : kSnapshotAsAof));
    REQUIRE(parked == (!in_pod && facts.is_last_save && facts.snapshot_written_ns));
    if (parked) REQUIRE((file == kSnapshot || file == kSnapshotThenAof));

    // Redis never starts empty beside a snapshot, and only a later snapshot replaces an AOF.
    if (file == kAof && facts.snapshot_written_ns) REQUIRE(facts.aof_written_ns);
    if (replaces_aof) REQUIRE((facts.snapshot_written_ns && (parked || !is_aof_later)));
    REQUIRE((file == kRefused) ==
            (!facts.wants_aof && facts.has_save_points && had_aof && is_aof_later && !parked));

    // An AOF that the last Redis did not write, or not alone, is given up only for lack of room.
    if (!replaces_aof) REQUIRE(old_aof == kStays);
    if (file == kSnapshotAsAof)
      REQUIRE(old_aof == (had_aof || !facts.has_room ? kDeleted : kSetAside));
    if (file == kSnapshotThenAof) REQUIRE(old_aof != kDeleted);

    // A pod loads an AOF that somebody has shortened, and keeps the snapshot that would have won.
    StartFacts unchanged = facts;
    unchanged.is_aof_changed = false;
    REQUIRE(sets_snapshot_aside == (facts.is_aof_changed && facts.aof_written_ns &&
                                    choose_start_file(unchanged).file == kSnapshotAsAof));
    if (sets_snapshot_aside) REQUIRE(file == kAof);

    REQUIRE(forgets_past == (file == kSnapshotAsAof && !had_aof && facts.is_snapshot_in_history));
  }
}

std::string field(const std::string& key, const std::string& stored) {
  return "\xfa"s + static_cast<char>(key.size()) + key + stored;
}

TEST_CASE("snapshot header: a number is read in each of its encodings") {
  const auto offset = [](const std::string& stored) {
    return read_snapshot_header("REDIS0009" + field("repl-offset", stored)).offset;
  };
  CHECK(offset("\xc0\0"s) == 0U);
  CHECK(offset("\xc1\xfa\x01") == 506U);
  CHECK(offset("\xc2\xff\xff\xff\x7f") == 2147483647U);
  CHECK(offset("\n2147483648") == 2147483648U);
  CHECK_FALSE(offset("\2-1"));
  CHECK_FALSE(offset("\xc3\1\1x"));
}

TEST_CASE("snapshot header: only whole fields before the keys are read") {
  const std::string id(40, 'a');
  const std::string head = "VALKEY080" + field("valkey-ver", "\0059.1.0") +
                           field("ctime", "\xc2\0\0\0\x70"s) + field("repl-id", "(" + id) +
                           field("repl-offset", "\xc1\0\1"s);
  const SnapshotHeader whole{0x70000000, id, 256};
  CHECK(read_snapshot_header(head) == whole);
  CHECK(read_snapshot_header(head + "\xfe\0"s + field("ctime", "\xc0\1")) == whole);
  for (std::size_t size = 0; size < head.size(); ++size) {
    const SnapshotHeader part = read_snapshot_header(head.substr(0, size));
    CHECK(part.began_s.value_or(0x70000000) == 0x70000000);
    CHECK((part.replid.empty() || part.replid == id));
    CHECK_FALSE(part.offset);
  }
}

TEST_CASE("snapshot header: a snapshot is in the history up to the fork of its replication id") {
  const std::vector<Fork> forks = {{1, "a", 0}, {2, "b", 100}};
  CHECK(is_in_history({{}, "a", 100}, forks));
  CHECK_FALSE(is_in_history({{}, "a", 101}, forks));
  CHECK(is_in_history({{}, "b", 9999}, forks));
  CHECK_FALSE(is_in_history({{}, "c", 0}, forks));
  CHECK_FALSE(is_in_history({{}, "b", {}}, forks));
  CHECK_FALSE(is_in_history({}, forks));
}

}  // namespace
}  // namespace azimuth::start_file_test
