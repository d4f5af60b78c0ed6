#include "health/replication/checkpoints.h"

#include <map>

#include "health/merge/command.h"
#include "health/redis/checkpoint_reader.h"
#include "session/own_command.h"
#include "tests/catch.h"

namespace azimuth::checkpoints_test {
namespace {

using Command = std::vector<std::string>;

constexpr std::string_view kPing = "*1\r\n$4\r\nPING\r\n";
constexpr std::string_view kWrite = "*2\r\n$3\r\nDEL\r\n$1\r\na\r\n";

RedisReply text_reply(std::string text) {
  return {RedisReply::Kind::kText, std::move(text), 0, {}};
}
RedisReply error_reply(std::string text) {
  return {RedisReply::Kind::kError, std::move(text), 0, {}};
}

// Models a primary's Redis together with the Checkpoints state machine under test. The state
// machine is given Redis's replication stream one byte at a time.
struct Primary {
  Instant now{1000};
  std::uint64_t offset = 100;
  Checkpoints machine{{7, 3, {}, "abc", "run"}, offset};
  std::string run_id = "run";
  // Maps a command's name to the error with which Redis refuses that command.
  std::map<std::string, std::string> refusals;
  std::string library;
  std::map<int, std::string> keys;  // the checkpoint key's value in each database that has it
  std::map<int, int> client_keys;   // the number of other keys in each database
  int database = 0;
  int stored = 0;

  Primary() { machine.set_needs({.wanted = true}); }

  void stream(std::string_view bytes, std::size_t piece = 1) {
    for (std::size_t at = 0; at < bytes.size(); at += piece) {
      const std::string_view read = bytes.substr(at, piece);
      machine.on_stream(offset += read.size(), read);
    }
  }
  std::string keyspace() const {
    std::map<int, int> counts = client_keys;
    for (const auto& entry : keys) ++counts[entry.first];
    std::string text = "# Keyspace\r\n";
    for (const auto& [number, count] : counts)
      text += "db" + std::to_string(number) + ":keys=" + std::to_string(count) + "\r\n";
    return text;
  }
  // Lets a client write, and returns the one database that holds the checkpoint key afterwards.
  int database_after_write() {
    stream(kWrite);
    pass(seconds(1));
    REQUIRE(keys.size() == 1);
    CHECK(machine.covered(offset) == offset);
    return keys.begin()->first;
  }
  RedisReply run(Command words) {
    if (refusals.contains(words[0])) return error_reply(refusals[words[0]]);
    if (words == Command{"INFO", "keyspace"}) return text_reply(keyspace());
    if (words[0] == "INFO") return text_reply("run_id:" + run_id + "\r\n");
    if (words[0] == "SELECT") database = std::stoi(words[1]);
    if (words[0] == "GET")
      return keys.contains(database) ? text_reply(keys[database]) : RedisReply{};
    if (words[0] == "ROLE")
      return {RedisReply::Kind::kList, {}, 0, {"master", std::to_string(offset)}};
    if (words[0] == "EVAL") words = set_checkpoint_key(words.back());
    if (words[0] == "SET" || words[1] == "LOAD") {
      (words[0] == "SET" ? keys[database] : library) = words.back();
      ++stored;
    } else if (words[0] != "DEL" || keys.erase(database) == 0) {
      return text_reply("OK");
    }
    stream(own_request(std::vector<std::string_view>(words.begin(), words.end())));
    return text_reply("OK");
  }
  void pass(Duration time) {
    const Instant until = now + time;
    while (machine.due_at(now) <= until) {
      now = later_of(now, machine.due_at(now));
      for (const Command& words : machine.take(now))
        if (!machine.on_reply(now, run(words))) machine.on_lost(now, "of no use");
    }
    now = until;
  }
};

}  // namespace

TEST_CASE("a checkpoint's text comes back, and no other text is one") {
  const Checkpoint checkpoint{UINT32_MAX, {3, UINT64_MAX}, "abc", 9};
  CHECK(checkpoint_from(to_text(checkpoint)) == checkpoint);
  CHECK(checkpoint_from(to_text(checkpoint) + "_later") == checkpoint);
  for (const char* text : {"", kCheckpointLibrary, "azimuth_1_2_3_abc", "azimuth_1_2_-3_abc_4",
                           "other_1_2_3_abc_4", "azimuth_4294967296_2_3_abc_4"})
    CHECK_FALSE(checkpoint_from(text));
}

TEST_CASE("an idle primary writes one checkpoint, which covers its pings") {
  Primary primary;
  for (int i = 0; i < 10; ++i) {
    primary.machine.hurry(kNever);
    primary.pass(seconds(10));
    primary.stream(kPing);
  }
  CHECK(primary.stored == 1);
  CHECK(primary.machine.covered(primary.offset) == primary.offset);
}

TEST_CASE("published messages need no checkpoint, and a write behind them gets one") {
  std::string messages;
  for (const Command& each : {Command{"PUBLISH", "news", ""},
                              {"SELECT", "3"},
                              {"MULTI"},
                              {"spublisH", std::string(kWrite), std::string(kWrite)},
                              {"publish", "news", std::string(70'000, '*') + std::string(kWrite)},
                              {"EXEC"}})
    messages += merge::encode(each);
  for (const std::size_t piece : {1U, 2U, 7U, 61U, 4096U, 65'536U, 1'000'000U}) {
    CAPTURE(piece);
    Primary primary;
    primary.machine.hurry(kNever);
    primary.pass({});
    primary.stream(messages, piece);
    primary.pass(seconds(1));
    CHECK(primary.stored == 1);
    CHECK(primary.machine.covered(primary.offset) == primary.offset);

    primary.stream(messages + std::string(kWrite), piece);
    CHECK(primary.machine.covered(primary.offset) == primary.offset - kWrite.size());
    primary.pass(seconds(1));
    CHECK(primary.stored == 2);
    CHECK(primary.machine.covered(primary.offset) == primary.offset);
  }
}

TEST_CASE("a checkpoint is repeated when messages have moved the stream far beyond it") {
  Primary primary;
  primary.pass({});
  const std::string message =
      merge::encode({"PUBLISH", "news", std::string(Checkpoints::kQuietBytesMax / 10, '.')});
  for (int i = 0; i < 35; ++i) {
    primary.stream(message, 4096);
    primary.pass(seconds(1));
    CHECK(primary.machine.covered(primary.offset) == primary.offset);
    CHECK(primary.offset - primary.machine.confirmed().offset <= Checkpoints::kQuietBytesMax);
  }
  CHECK(primary.stored == 4);
}

TEST_CASE("I5: a value that looks like the head of a message hides no write") {
  // The watch begins inside a value. That value ends with the head, and two real commands follow.
  const Command own = set_checkpoint_key("text");
  const std::string after = "\r\n" + std::string(kWrite) + merge::encode(own);
  for (const std::size_t length : {kWrite.size(), after.size() - 2, std::size_t{1'000'000}}) {
    const std::string head =
        "*3\r\n$7\r\nPUBLISH\r\n$1\r\nc\r\n$" + std::to_string(length) + "\r\n";
    QuietStream at_once(0, own), in_pieces(0, own);
    CHECK_FALSE(at_once.feed(head.size() + after.size(), head + after));
    CHECK(in_pieces.feed(head.size(), head));
    CHECK_FALSE(in_pieces.feed(head.size() + after.size(), after));
    CHECK(at_once.end() + in_pieces.end() == 0);
  }
}

TEST_CASE("I5: a write is covered only once the checkpoint behind it is copied") {
  Primary primary;
  primary.pass({});
  CHECK_FALSE(primary.machine.covered(primary.offset - 1));
  const std::uint64_t before = primary.offset;
  primary.stream(kWrite);
  const std::uint64_t written = primary.offset;
  CHECK(primary.machine.covered(written) == before);
  CHECK(primary.machine.last_covering(written) == Position{});
  primary.pass(Checkpoints::kEvery);
  CHECK(primary.machine.covered(primary.offset - 1) == before);
  CHECK(primary.machine.covered(primary.offset) == primary.offset);
  CHECK(primary.machine.last_covering(written) == Position{3, written});
}

TEST_CASE("a checkpoint is confirmed once it is copied, and pings do not move it") {
  Primary primary;
  primary.pass({});
  primary.stream(kWrite);
  const Position written{3, primary.offset};
  primary.pass(Checkpoints::kEvery);
  primary.machine.covered(primary.offset - 1);
  CHECK(primary.machine.confirmed() < written);
  primary.stream(kPing);
  primary.machine.covered(primary.offset);
  CHECK(primary.machine.confirmed() == written);
}

TEST_CASE("bytes that the tap has missed count as writes") {
  Primary primary;
  primary.pass({});
  primary.machine.on_stream(primary.offset += kPing.size(), {});
  primary.pass(seconds(1));
  CHECK(primary.stored == 2);
}

TEST_CASE("checkpoints hurry only for waiting replies, and no faster than they are copied") {
  Primary primary;
  primary.pass({});
  const auto after_ten_writes = [&](bool copied) {
    primary.stored = 0;
    for (int i = 0; i < 10; ++i) {
      primary.stream(kWrite);
      primary.pass(milliseconds(1));
      if (copied) primary.machine.covered(primary.offset);
    }
    return primary.stored;
  };
  CHECK(after_ten_writes(true) == 0);
  primary.machine.hurry(kNever);
  CHECK(after_ten_writes(true) == 10);
  CHECK(after_ten_writes(false) == 2);
}

TEST_CASE("the key serves while the library is refused, and is deleted afterwards") {
  Primary primary;
  SECTION("no right") { primary.refusals = {{"FUNCTION", "NOPERM"}}; }
  SECTION("full memory") { primary.refusals = {{"FUNCTION", "OOM"}, {"SET", "OOM"}}; }
  primary.pass({});
  CHECK(checkpoint_from(primary.keys[15]) == Checkpoint{7, {3, 100}, "abc", 100});
  primary.refusals.clear();
  primary.pass(seconds(600));
  primary.stream(kWrite);
  primary.pass(seconds(60));
  CHECK(primary.keys.empty());
  CHECK_FALSE(primary.library.empty());
  CHECK(primary.stored == 3);
}

TEST_CASE("the key moves out of each database that a client uses, and does not return") {
  Primary primary;
  primary.refusals = {{"FUNCTION", "NOPERM"}};
  CHECK(primary.database_after_write() == 15);
  primary.client_keys = {{15, 1}, {14, 1}, {13, 9}};
  CHECK(primary.database_after_write() == 12);
  primary.client_keys.clear();
  CHECK(primary.database_after_write() == 12);
  for (int database = 1; database <= 15; ++database) primary.client_keys[database] = 1;
  CHECK(primary.database_after_write() == 15);
}

TEST_CASE("a new primary takes over the key that it finds, and deletes any other") {
  Primary primary;
  const std::string old = "azimuth_7_2_50_abc_50";
  primary.keys = {{15, old}, {9, old}, {0, old}};
  primary.client_keys = {{15, 1}};
  SECTION("as a key") {
    primary.refusals = {{"FUNCTION", "NOPERM"}};
    CHECK(primary.database_after_write() == 9);
  }
  SECTION("as a library") {
    primary.pass(seconds(1));
    CHECK(primary.keys.empty());
  }
}

TEST_CASE("a pause of writes is trouble only if a reply waits, and a slow Redis is none") {
  Primary primary;
  primary.pass({});
  primary.stream(kWrite);
  const auto batch = primary.machine.take(primary.now);
  const auto writes_after = [&](Duration time) {
    primary.now = primary.now + time;
    primary.machine.on_awaited(primary.now);
    return primary.machine.writes();
  };
  CHECK(writes_after(milliseconds(500)));
  REQUIRE(primary.machine.on_reply(primary.now, primary.run(batch[0])));
  CHECK(writes_after({}));
  CHECK_FALSE(writes_after(Checkpoints::kPausedAfter));
  for (std::size_t i = 1; i < batch.size(); ++i)
    REQUIRE(primary.machine.on_reply(primary.now, primary.run(batch[i])));
  CHECK(writes_after(seconds(1)));
}

TEST_CASE("a lasting refusal of checkpoints is trouble, and the fence is none") {
  Primary primary;
  primary.refusals = {{"FUNCTION", "NOREPLICAS Not enough good replicas to write."}};
  primary.pass(seconds(60));
  CHECK(primary.machine.writes());
  primary.refusals = {{"FUNCTION", "NOPERM"}, {"GET", "NOPERM get"}};
  primary.pass(seconds(60));
  CHECK(primary.machine.trouble() == "NOPERM get");
  CHECK(primary.stored == 0);
  primary.refusals.clear();
  primary.pass(Checkpoints::kRetryAfter);
  CHECK(primary.machine.writes());
}

TEST_CASE("I5: a Redis that has restarted gets no checkpoint") {
  Primary primary;
  primary.pass({});
  primary.stream(kWrite);
  primary.machine.on_lost(primary.now, "reset");
  primary.run_id = "another";
  primary.pass(seconds(60));
  CHECK(primary.stored == 1);
}

TEST_CASE("checkpoints are written where they are of use, in a form that all members take") {
  NodeRecord a, b;
  a.id = "a", b.id = "b";
  a.redis_ready = b.redis_ready = true;
  CHECK_FALSE(checkpoint_needs({&a, &b}, {"a", "b"}, true).wanted);
  CHECK(checkpoint_needs({&a}, {"a", "b"}, true).wanted);
  b.needs_checkpoints = true;
  CHECK_FALSE(checkpoint_needs({&b}, {"b"}, false).wanted);
  CHECK(checkpoint_needs({&a, &b}, {"a"}, false) == CheckpointNeeds{true, true, 15});
  b.release = 6U << 8U;
  b.needs.databases = 4;
  CHECK(checkpoint_needs({&a, &b}, {"a"}, false) == CheckpointNeeds{true, false, 3});
}

TEST_CASE("the key is looked for wherever it may be alone") {
  const InfoFields info("db0:keys=1\r\ndb3:keys=2\r\ndb9:keys=1\r\n");
  CHECK(CheckpointReader().ask(info, kCheckpointDatabaseMax) ==
        CheckpointReader::Commands{{"SELECT", "9"}, {"GET", kCheckpointKey}, {"SELECT", "0"}});
}

TEST_CASE("a replica that serves no stale data is read all the same") {
  const InfoFields info("run_id:a\r\ndb0:keys=1\r\n");
  CheckpointReader reader;
  REQUIRE(reader.ask(info, 0).size() == 1);
  reader.on_reply(error_reply("MASTERDOWN Link with MASTER is down"));
  CHECK_FALSE(reader.has_read(info));
  const auto again = reader.ask(info, 0);
  REQUIRE(again.size() == 3);
  CHECK(again.back() == Command{"CONFIG", "SET", "replica-serve-stale-data", "no"});
  for (const char* text : {"OK", "azimuth_7_3_100_abc_100", "OK"})
    reader.on_reply(text_reply(text));
  CHECK(reader.has_read(info));
  CHECK(reader.found().size() == 1);
}

}  // namespace azimuth::checkpoints_test
