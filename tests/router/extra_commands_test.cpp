#include "router/extra_commands.h"

#include <string>
#include <string_view>
#include <vector>

#include "tests/catch.h"

namespace azimuth::extra_commands_test {
namespace {

using Args = std::vector<std::string_view>;

std::vector<BackendCommand> newer_server() {
  return {
      {"get", 2, {"readonly", "fast"}, 1, 1, 1},
      {"GET", 99, {"write"}, 0, 0, 0},
      {"client|list", -2, {"admin"}, 0, 0, 0},
      {"hshine", -6, {"write", "fast", "denyoom"}, 1, 1, 1},
      {"HGLOW", -5, {"readonly", "fast"}, 1, 1, 1},
      {"waitmore", 4, {"blocking"}, 0, 0, 0},
      {"client|shine", 3, {"noscript", "loading", "stale"}, 0, 0, 0},
      {"cluster|slot-glow", -4, {"stale", "loading"}, 0, 0, 0},
      {"cluster|moveslots", -4, {"admin"}, 0, 0, 0},
      {"ft.cursor|read", -4, {"readonly"}, 0, 0, 0},
      {"ft.cursor", -2, {}, 0, 0, 0},
      {"get|nonsense", 3, {"write"}, 0, 0, 0},
      {"", 1, {}, 0, 0, 0},
      {std::string(200, 'x'), 1, {}, 0, 0, 0},
      {"json.get", -2, {"readonly", "something-new"}, 1, 1, 100'000},
  };
}

TEST_CASE("only what the table does not know is kept") {
  const auto commands = newer_server();
  const ExtraCommands extra(commands);
  CHECK(extra.size() == 9);
  CHECK(extra.find("get") == nullptr);
  CHECK(extra.lists(CommandId::kGet));
  CHECK(extra.lists(CommandId::kClientList));
  CHECK_FALSE(extra.lists(CommandId::kClientSetinfo));
  CHECK(extra.find("set") == nullptr);
  CHECK(extra.find("") == nullptr);
  CHECK(extra.find(std::string(200, 'x')) == nullptr);
  CHECK(extra.find(std::string(100'000, 'x')) == nullptr);
  CHECK(extra.find("ft.cursor|read") == nullptr);
  CHECK(extra.find("nonsense", find_command("get")) == nullptr);
}

TEST_CASE("a command is found in any case, with COMMAND's facts") {
  const auto commands = newer_server();
  const ExtraCommands extra(commands);
  const CommandRow* found = extra.find("HShine");
  REQUIRE(found != nullptr);
  CHECK(found->name == "hshine");
  CHECK(found->arity == -6);
  CHECK(found->first_key == 1);
  CHECK(found->id == kExtraCommandId);
  CHECK(found->flags == (kWrite | kFast | kDenyOom | kExtra | kUnfamiliar));
  REQUIRE(extra.find("hglow") != nullptr);
  CHECK(extra.find("json.get")->key_step == 32767);
}

TEST_CASE("nothing is assumed of a command that we do not know") {
  const auto commands = newer_server();
  const ExtraCommands extra(commands);
  for (std::string_view name : {"hshine", "hglow", "waitmore", "ft.cursor", "json.get"}) {
    INFO(name);
    REQUIRE(extra.find(name) != nullptr);
    CHECK(extra.find(name)->place == Place::kPrimary);
    CHECK_FALSE(repeatable(*extra.find(name)));
  }
  CHECK(extra.find("hglow")->handling == Handling::kPinned);
  CHECK(extra.find("json.get")->handling == Handling::kForward);
  for (std::string_view name : {"ft.cursor|read", "phset", "config|info"}) CHECK(is_familiar(name));
  for (std::string_view name : {"", "config|other", "json.", "ts.wait", "bf.add bf.card"})
    CHECK(!is_familiar(name));
  CHECK(extra.find("waitmore")->handling == Handling::kBlocking);
}

TEST_CASE("new subcommands of containers, ours and theirs") {
  const auto commands = newer_server();
  const ExtraCommands extra(commands);
  const CommandRow& client = *find_command("client");
  const CommandRow& cluster = *find_command("cluster");
  REQUIRE(extra.find("SHINE", &client) != nullptr);
  CHECK(extra.find("SHINE", &client)->handling == Handling::kPinned);
  CHECK(extra.find("SHINE", &client)->container == client.id);
  CHECK(extra.find("slot-glow", &cluster)->handling == Handling::kPinned);
  CHECK(extra.find("moveslots", &cluster)->handling == Handling::kRefused);
  CHECK(extra.find("list", &client) == nullptr);

  const CommandRow* cursor = extra.find("FT.CURSOR");
  REQUIRE(cursor != nullptr);
  CHECK(cursor->has_subcommands);
  REQUIRE(extra.find("READ", cursor) != nullptr);
  CHECK(extra.find("READ", cursor)->name == "ft.cursor|read");
  CHECK(extra.find(std::string(1000, 'r'), cursor) == nullptr);
  CHECK_FALSE(extra.find("hglow")->has_subcommands);
}

TEST_CASE("resolve finds the row that a request is about") {
  const auto commands = newer_server();
  const ExtraCommands extra(commands);
  const auto name = [&](Args args, const ExtraCommands* set) {
    const CommandRow* found = resolve(args, set);
    return found == nullptr ? std::string_view("-") : found->name;
  };
  CHECK(name({"GET", "k"}, nullptr) == "get");
  CHECK(name({"CLIENT"}, nullptr) == "client");
  CHECK(name({"CLIENT", "LIST"}, nullptr) == "client|list");
  CHECK(name({"CLIENT", "SHINE", "on"}, nullptr) == "client");
  CHECK(name({"CLIENT", "SHINE", "on"}, &extra) == "client|shine");
  CHECK(name({"CLIENT", "NOSUCH"}, &extra) == "client");
  CHECK(name({"COMMAND"}, &extra) == "command");
  CHECK(name({"COMMAND", "docs", "get"}, &extra) == "command|docs");
  CHECK(name({"hglow", "k"}, nullptr) == "-");
  CHECK(name({"hglow", "k"}, &extra) == "hglow");
  CHECK(name({"ft.cursor", "read", "i", "1"}, &extra) == "ft.cursor|read");
  CHECK(name({"ft.cursor", "nosuch"}, &extra) == "ft.cursor");
  CHECK(name({"nosuch", "list"}, &extra) == "-");
}

TEST_CASE("a backend that lists without end is cut short") {
  std::vector<BackendCommand> many;
  for (std::size_t i = 0; i < ExtraCommands::kCommandsMax + 10; ++i) {
    many.push_back({"m." + std::to_string(i), 1, {}, 0, 0, 0});
  }
  const ExtraCommands extra(many);
  CHECK(extra.size() == ExtraCommands::kCommandsMax);
}

TEST_CASE("flags have COMMAND's names") {
  CHECK(command_flag("write") == kWrite);
  CHECK(command_flag("no_async_loading") == kNoAsyncLoading);
  CHECK(command_flag("Write") == 0);
  CHECK(command_flag("") == 0);
}

}  // namespace
}  // namespace azimuth::extra_commands_test
