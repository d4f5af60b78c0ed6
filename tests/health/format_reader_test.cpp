// Tests how a server that is newer than any listed release is asked for its RDB version.
#include "health/redis/format_reader.h"

#include <map>
#include <string>
#include <vector>

#include "tests/catch.h"
#include "tests/health/pilot_fake_redis.h"

namespace azimuth::format_reader_test {

namespace {

using Kind = RedisReply::Kind;

RedisReply dump(char format) {
  return {Kind::kText, std::string{'v', format, '\0'} + "checksum", 0, {}};
}

struct Server {
  std::string info = "redis_version:12.0.0\r\nrun_id:first\r\n";
  std::map<std::string, RedisReply> replies;  // by command; any other is denied
  FormatReader reader;
  Instant now{1000};
  Words heard;

  RedisState state() const {
    RedisState state;
    apply_info(state, info);
    return state;
  }
  // Answers until the reader asks no more, and returns the version that it has learned.
  unsigned poll() {
    heard.clear();
    for (FormatReader::Commands asked;
         !(asked = reader.ask(now, state(), InfoFields(info))).empty();) {
      for (const Words& words : asked) {
        const auto found = replies.find(heard.emplace_back(text_of(words)));
        reader.on_reply(found != replies.end()
                            ? found->second
                            : RedisReply{Kind::kError, "NOPERM no such right", 0, {}});
      }
    }
    now = now + seconds(10);
    return reader.release(state()).format;
  }
};

}  // namespace

TEST_CASE("a newer server is asked for its RDB version once in each of its processes") {
  Server server;
  server.replies["FUNCTION DUMP"] = dump(17);
  CHECK(server.poll() == 17);
  CHECK(server.poll() == 17);
  CHECK(server.heard.empty());

  server.info = "redis_version:12.2.0\r\nrun_id:second\r\nloading:1\r\n";
  server.replies["FUNCTION DUMP"] = dump(18);
  CHECK(server.poll() == 0);
  server.info = "redis_version:12.2.0\r\nrun_id:second\r\nloading:0\r\n";
  CHECK(server.poll() == 18);
}

TEST_CASE("a server of a listed release is not asked for its RDB version") {
  for (const char* const version : {"6.0.16", "8.8.0", "7.2.4\r\nvalkey_version:9.2.0", "df-1.2"}) {
    Server server;
    server.info = "run_id:first\r\nredis_version:" + std::string(version) + "\r\n";
    server.poll();
    CHECK(server.heard.empty());
  }
}

TEST_CASE("without the right to FUNCTION DUMP, a small key gives the RDB version") {
  Server server;
  server.replies = {{"SELECT 3", {Kind::kText, "OK", 0, {}}},
                    {"SELECT 0", {Kind::kText, "OK", 0, {}}},
                    {"RANDOMKEY", {Kind::kText, "k", 0, {}}},
                    {"MEMORY USAGE k", {Kind::kInteger, "", 1 << 30, {}}},
                    {"DUMP k", dump(82)}};
  CHECK(server.poll() == 0);
  CHECK(server.heard == Words{"FUNCTION DUMP"});

  server.info += "db3:keys=1,expires=0,avg_ttl=0\r\n";
  CHECK(server.poll() == 0);
  CHECK(server.heard == Words{"FUNCTION DUMP", "SELECT 3", "RANDOMKEY", "SELECT 0", "SELECT 3",
                              "MEMORY USAGE k", "SELECT 0"});

  server.replies["MEMORY USAGE k"].integer = 100;
  CHECK(server.poll() == 82);
  CHECK(server.heard.back() == "SELECT 0");
}

TEST_CASE("the question for the RDB version is repeated on a new connection") {
  Server server;
  server.replies["FUNCTION DUMP"] = dump(17);
  REQUIRE_FALSE(server.reader.ask(Instant{}, server.state(), InfoFields(server.info)).empty());
  server.now = server.now + seconds(10);
  CHECK(server.poll() == 0);
  server.reader.on_connected();
  CHECK(server.poll() == 17);
}

}  // namespace azimuth::format_reader_test
