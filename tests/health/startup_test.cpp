// Tests the comparison of two Redis servers' start-up options, such as databases and modules.
// tests/faults/join_test.py does the same with real servers.
#include "health/config/startup.h"

#include <algorithm>

#include "tests/catch.h"

namespace azimuth::startup_test {

namespace {

using config::Reply;
using Weight = config::Difference::Weight;
using Words = std::vector<std::string>;

Reply list_of(const Words& words) {
  Reply reply;
  for (const std::string& word : words) reply.elements.push_back({word});
  return reply;
}

// A fake server that answers azimuth's queries about its start-up options in the format of Redis 7
// and later.
struct Server {
  std::string name = "redis", version = "7.0.15", databases = "16", keyspace;
  Words known = {"config", "del", "flushall", "keys"}, disabled, renamed;
  std::vector<Words> modules;  // name, version, path, arguments
  std::string refuses;

  Reply hello() const {
    Reply reply = list_of({"server", name, "version", version, "modules", ""});
    for (const Words& each : modules) {
      Reply module = list_of({"name", each[0], "ver", each[1], "path", each[2], "args"});
      module.elements.push_back(list_of({each.begin() + 3, each.end()}));
      reply.elements.back().elements.push_back(module);
    }
    return reply;
  }

  Reply answer(const Words& command) const {
    if (command[0] == refuses) return {"NOPERM", {}, true};
    if (command[0] == "HELLO") return hello();
    if (command[0] == "CONFIG") return list_of({"databases", databases});
    if (command[0] == "INFO") return {keyspace};
    if (command[0] == "ACL") return list_of(command[2] == "slow" ? known : Words());
    Reply reply;
    const bool by_name = command.size() > 1;
    for (const std::string& each : by_name ? Words(command.begin() + 2, command.end()) : known) {
      const bool has = std::ranges::count(known, each) > std::ranges::count(disabled, each) &&
                       !(by_name && std::ranges::count(renamed, each) != 0);
      if (has || by_name) reply.elements.push_back(has ? list_of({each}) : Reply());
    }
    return reply;
  }

  config::Startup startup() const {
    std::vector<Reply> replies;
    for (const Words& command : config::startup_questions()) replies.push_back(answer(command));
    return config::read_startup(replies);
  }
};

config::Differences between(const Server& own, const Server& model) {
  return config::differences(own.startup(), model.startup(), "the primary");
}

}  // namespace

TEST_CASE("one difference in a Redis's start has its weight, and its line if that is known") {
  Server own, model;
  CHECK(between(own, model).empty());
  Weight weight = Weight::kLack;
  std::string line;
  SECTION("fewer databases") {
    model.databases = "32";
    line = "databases 32";
  }
  SECTION("keys in a database that it lacks") {
    model.databases = "32";
    model.keyspace = "db0:keys=1\r\ndb16:keys=1\r\n";
    weight = Weight::kFatal;
    line = "databases 32";
  }
  SECTION("more databases") {
    own.databases = "32";
    weight = Weight::kExtra;
    line = "databases 16";
  }
  SECTION("a missing module") {
    model.modules = {{"ft", "1", "/ft.so", "--key", "s3cret word"}};
    line = "loadmodule /ft.so --key \"s3cret word\"";
  }
  SECTION("a module of another version") {
    model.modules = {{"ft", "1", "/ft.so"}};
    own.modules = {{"ft", "2", "/opt/ft.so"}};
    weight = Weight::kExtra;
  }
  SECTION("one more module") {
    own.modules = {{"ft", "1", "/ft.so"}};
    weight = Weight::kExtra;
  }
  SECTION("a disabled command") {
    model.disabled = {"keys"};
    line = "rename-command KEYS \"\"";
  }
  SECTION("a renamed command") { model.renamed = {"flushall"}; }
  SECTION("a renamed read, as a managed source has") {
    model.renamed = {"keys"};
    weight = Weight::kExtra;
  }
  SECTION("a write that only it hides") { own.disabled = {"del"}; }
  SECTION("a read that only it hides") {
    own.renamed = {"keys"};
    weight = Weight::kExtra;
  }
  SECTION("new names that may differ") {
    own.renamed = model.renamed = {"flushall"};
    weight = Weight::kRemark;
  }
  const config::Differences all = between(own, model);
  REQUIRE(all.size() == 1);
  CHECK(all[0].weight == weight);
  CHECK(all[0].line == line);
  CHECK(all[0].text.find("s3cret") == std::string::npos);
}

TEST_CASE("an upgrade of Redis is no difference, whichever side has the new version") {
  Server older, newer;
  older.disabled = newer.disabled = {"flushall"};
  newer.known.insert(newer.known.end(), {"hexpire", "hgetdel"});
  newer.disabled.emplace_back("hgetdel");
  SECTION("Redis 8") {
    newer.version = "8.0.2";
    newer.modules = {{"vectorset", "1", ""}};
  }
  SECTION("Valkey") {
    newer.name = "valkey";
    newer.modules = {{"lua", "1", "lua"}};
  }
  CHECK(config::summary("b", between(older, newer), Weight::kExtra).empty());
  newer.modules.push_back({"search", "8", "/search.so"});
  CHECK(config::summary("b", between(newer, older), Weight::kExtra).empty());
  CHECK(between(older, newer).at(0).weight == Weight::kLack);
}

TEST_CASE("what a Redis does not tell is a remark, and what azimuth needs is never hidden") {
  Server own, model;
  model.disabled = {"config"};
  CHECK(between(own, model).empty());
  for (const char* const command : {"HELLO", "CONFIG", "ACL", "COMMAND"}) {
    model.refuses = command;
    for (const config::Differences& all : {between(own, model), between(model, own)}) {
      REQUIRE(all.size() == 1);
      CHECK(all[0].weight == Weight::kRemark);
    }
  }
  CHECK(config::summary("b", config::differences({}, own.startup(), "a"), Weight::kExtra).empty());
}

}  // namespace azimuth::startup_test
