// Tests Redis Cluster's hash slots, how a request's keys are found, and how redirects are parsed.
// tests/e2e/shard_map_test.py also checks against real servers.
#include "router/slots.h"

#include <iterator>
#include <set>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

#include "router/extra_commands.h"
#include "tests/catch.h"

namespace azimuth::slots_test {
namespace {

// Returns the keys of `request`, each followed by a space. In `request`, two single quotes ('')
// stand for an empty argument.
std::string keys_in(const std::string& request, const CommandRow* row = nullptr) {
  std::istringstream stream(request);
  const std::vector<std::string> words{std::istream_iterator<std::string>(stream), {}};
  std::vector<std::string_view> args(words.begin(), words.end()), keys = {"left over"};
  for (std::string_view& arg : args) arg = arg == "''" ? "" : arg;
  find_keys(row != nullptr ? *row : *resolve(args, nullptr), args, keys);
  std::string text;
  for (const std::string_view key : keys) text.append(key).append(" ");
  return text;
}

TEST_CASE("slots: a key's slot is that of its first hash tag, unless that is empty") {
  CHECK(slot_of("123456789") == 0x31C3);
  CHECK(slot_of("") == 0);
  CHECK(slot_of("foo") == 12182);
  CHECK(slot_of("x{foo}{y}") == 12182);
  CHECK(slot_of("}{foo}") == 12182);
  CHECK(slot_of("x{{foo}}") == slot_of("{foo"));
  CHECK(slot_of("{}{foo}") != 12182);
  CHECK(slot_of("{foo") != 12182);
}

TEST_CASE("slots: the keys of every command whose keys move") {
  std::set<const CommandRow*> covered;
  for (const std::string request : {"MIGRATE h 1 '' 0 9 AUTH keys AUTH2 u keys KEYS a b",
                                    "SORT a BY store GET store STORE x STORE b",
                                    "GEORADIUS a 0 0 1 m STORE x STOREDIST b",
                                    "GEORADIUSBYMEMBER a store 1 m STORE b",
                                    "BLMPOP 1 2 a b LEFT",
                                    "LMPOP 2 a b LEFT",
                                    "BZMPOP 1 2 a b MIN",
                                    "ZMPOP 2 a b MIN",
                                    "EVAL s 2 a b c",
                                    "EVAL_RO s 2 a b",
                                    "EVALSHA s 2 a b",
                                    "EVALSHA_RO s 2 a b",
                                    "FCALL f 2 a b",
                                    "FCALL_RO f 2 a b",
                                    "SINTERCARD 2 a b LIMIT 1",
                                    "SDIFFCARD 2 a b",
                                    "SUNIONCARD 2 a b APPROX",
                                    "ZDIFF 2 a b",
                                    "ZINTER 2 a b",
                                    "ZINTERCARD 2 a b",
                                    "ZUNION 2 a b",
                                    "ZDIFFSTORE a 1 b",
                                    "ZINTERSTORE a 1 b",
                                    "ZUNIONSTORE a 1 b WEIGHTS 1",
                                    "XREAD COUNT 1 MAXSIZE 9 streams a b 0 0",
                                    "XREADGROUP GROUP streams streams NOACK STREAMS a b > >",
                                    "MSETEX 2 a 1 b 2 EX 3"}) {
    CAPTURE(request);
    CHECK(keys_in(request) == "a b ");
    covered.insert(find_command(request.substr(0, request.find(' '))));
  }
  for (const CommandRow& row : all_commands()) {
    CAPTURE(row.name);
    if (has_flag(row, kMovableKeys) && !is(row, CommandId::kSortRo)) CHECK(covered.contains(&row));
    CHECK(keys_in("nothing-but-a-name", &row).empty());
  }
}

TEST_CASE("slots: keys at fixed places, and malformed requests") {
  for (const char* request : {"GET a", "MSET a 1", "BLPOP a 0", "OBJECT FREQ a", "SPUBLISH a m",
                              "SORT_RO a", "SORT a STORE", "RENAME a", "MIGRATE h 1 a 0 9"}) {
    CAPTURE(request);
    CHECK(keys_in(request) == "a ");
  }
  for (const char* request :
       {"EVAL s 0 a", "EVAL s -1 a", "EVAL s 2 a", "EVAL s x a", "PUBLISH a m",
        "MSETEX 9223372036854775807 a 1", "XREAD STREAMS a b 0", "CLUSTERSCAN 0"}) {
    CAPTURE(request);
    CHECK(keys_in(request).empty());
  }
  CommandRow of_module = command_row(CommandId::kMset);
  of_module.id = kExtraCommandId;
  of_module.key_step = 3;
  of_module.flags = kExtra | kMovableKeys;
  CHECK(keys_in("JSON.MSET a $ 1 b $ 2", &of_module) == "a b ");
}

TEST_CASE("slots: keys by COMMAND's key specifications") {
  const auto keys_by = [](const std::string& spec, const std::string& request) {
    std::istringstream stream(spec);
    KeySpecs specs;
    specs.add(std::vector<std::string>{std::istream_iterator<std::string>(stream), {}});
    CommandRow row = unlisted_row(true);
    row.key_specs = &specs;
    return keys_in(request, &row);
  };
  const std::string index = "flags RO begin_search type index spec index 1 find_keys type ";
  const std::string counted = index + "keynum spec keynumidx 0 firstkey 1 keystep ";
  CHECK(keys_by(counted + "2", "X 2 a 1 b 2 c") == "a b ");
  CHECK(keys_by(index + "range spec lastkey 1 keystep 1 limit 0", "X a b c") == "a b ");
  CHECK(keys_by(index + "range spec lastkey -2 keystep 1 limit 0", "X a b c") == "a b ");
  const std::string keyword = "begin_search type keyword spec keyword KEYS startfrom ";
  const std::string rest = " find_keys type range spec lastkey -1 keystep 1 limit ";
  CHECK(keys_by(keyword + "2" + rest + "2", "X keys keys a b 0 0") == "a b ");
  CHECK(keys_by(keyword + "-2" + rest + "0", "X keys x keys a keys") == "a keys ");

  for (const char* request :
       {"X", "X 0 a", "X -1 a", "X 2 a", "X x a", "X 9223372036854775807 a"}) {
    CAPTURE(request);
    CHECK(keys_by(counted + "1", request).empty());
  }
  const std::string no_step = keyword + "1" + rest + "0";
  for (const std::string& odd :
       {counted, counted + "0", counted + "9223372036854775807", "not_key " + counted + "1",
        index + "unknown spec", no_step, std::string()}) {
    CAPTURE(odd);
    CHECK(keys_by(odd, "X 1 a").empty());
  }
}

TEST_CASE("slots: no key can break or inflate the CROSSSLOT reply") {
  const std::string reply = cross_slot_reply("a\r\n+OK", std::string(100'000, 'b'));
  CHECK_THAT(reply, Catch::StartsWith("-CROSSSLOT azimuth:") && Catch::Contains("hash tag") &&
                        Catch::Contains("bbb"));
  CHECK(reply.find_first_of("\r\n") == reply.size() - 2);
  CHECK(reply.size() < 500);
}

TEST_CASE("slots: only a server's own refusal is a redirect") {
  using enum Redirect::Kind;
  for (const auto& [written, host] :
       {std::pair{"h", "h"}, {"::1", "::1"}, {"[::1]", "::1"}, {"", ""}, {"?", ""}}) {
    const std::string reply = std::string("-MOVED 16383 ") + written + ":7\r\n";
    const Redirect moved = redirect_of(reply);
    CAPTURE(reply);
    const bool right =
        moved.kind == kMoved && moved.slot == 16383 && moved.host == host && moved.port == 7;
    CHECK(right);
  }
  CHECK(redirect_of("-ASK 0 h:7\r\n").kind == kAsk);
  for (const char* reply :
       {"", "+MOVED 1 h:7\r\n", "-MOVED 16384 h:7\r\n", "-MOVED 1 h:65536\r\n", "-MOVED 1\r\n",
        "-ASK 1:7\r\n", "-MOVED 1 h:7 script: on @user_script:1\r\n"}) {
    CAPTURE(reply);
    CHECK(redirect_of(reply).kind == kNone);
  }
}

TEST_CASE("slots: a map's owners and gaps") {
  ShardMap map;
  CHECK(slots_text(map.unassigned()) == "0-16383");
  map.shards = {{{}, {}, {{1, 9}, {20, 12182}}}, {{}, {}, {{10, 17}}}};
  CHECK(slots_text(map.unassigned()) == "0, 18-19, 12183-16383");
  CHECK(slots_text({{0, 0}, {2, 2}, {4, 4}, {6, 7}}) == "0, 2, 4, ... (5 in all)");
  CHECK(map.shard_of(17) == 1U);
  const auto reason = [&map](const std::vector<std::string_view>& args) {
    return std::string(route_by_slot(map, find_command(args[0]), args).reason);
  };
  CHECK(reason({"MGET", "foo", "{foo}2"}) == "slot");
  CHECK(reason({"MGET", "foo", "bar"}) == "several-slots");
  CHECK(reason({"GET", ""}) == "unassigned");
  CHECK(reason({"NONSENSE", "foo"}) == "no-key");
}

}  // namespace
}  // namespace azimuth::slots_test
