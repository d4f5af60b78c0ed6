// Checks that each blocking or writing command of router/commands.inc is known wherever it needs to
// be. router/README.md says what to add if a new command fails here.
#include <algorithm>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "proxy/redis/blocked_command.h"
#include "proxy/shards/commands.h"
#include "proxy/shards/waiter.h"
#include "router/command_table.h"
#include "router/route.h"
#include "session/request_framer.h"
#include "tests/catch.h"

namespace azimuth::command_rows_test {
namespace {

using Args = std::vector<std::string_view>;

// Encodes `args` with `timeout` in place of "T".
std::string request_with(Args args, std::string_view timeout) {
  std::ranges::replace(args, std::string_view("T"), timeout);
  return encode_request(args);
}

TEST_CASE("rows: a blocked command moves to a new primary with the rest of its timeout") {
  const std::vector<Args> samples = {
      {"BLMOVE", "7", "8", "LEFT", "LEFT", "T"},
      {"BLMOVEM", "7", "8", "LEFT", "LEFT", "T", "COUNT", "9", "BULK"},
      {"BLMPOP", "T", "2", "7", "8", "LEFT", "COUNT", "9"},
      {"BLPOP", "7", "8", "T"},
      {"BRPOP", "7", "8", "T"},
      {"BRPOPLPUSH", "7", "8", "T"},
      {"BZMPOP", "T", "2", "7", "8", "MIN", "COUNT", "9"},
      {"BZPOPMAX", "7", "8", "T"},
      {"BZPOPMIN", "7", "8", "T"},
      {"XREAD", "BLOCK", "T", "STREAMS", "7", "8"},
      {"XREADGROUP", "GROUP", "block", "9", "BLOCK", "T", "STREAMS", "7", ">"},
  };
  // These two are never sent again once they have blocked.
  std::set<std::string_view> covered = {"waitaof", "ts.read"};
  for (const Args& args : samples) {
    const CommandRow& row = *find_command(args[0]);
    CAPTURE(row.name);
    covered.insert(row.name);
    CHECK(asks_to_block(row, args));
    Entry entry;
    entry.command = row.id;
    BlockedCommand blocked;
    blocked.begin(0);
    const bool in_seconds = row.handling == Handling::kBlocking;
    CHECK(blocked.rest_of(entry, request_with(args, in_seconds ? "5" : "5000"), 2000) ==
          request_with(args, in_seconds ? "3.000000" : "3000"));
  }
  for (const CommandRow& row : all_commands()) {
    CAPTURE(row.name);
    const bool blocks = is_handled_as(row, Handling::kBlocking, Handling::kBlockingIfAsked);
    CHECK(blocks == has_flag(row, kBlocking));
    CHECK(blocks == covered.contains(row.name));
  }
}

TEST_CASE("rows: a command that blocks on any number of keys can poll them over shards") {
  for (const CommandRow& row : all_commands()) {
    CAPTURE(row.name);
    const bool has_many_keys = row.last_key < 0 || has_flag(row, kMovableKeys);
    if (has_flag(row, kBlocking) && has_many_keys) CHECK(shards::is_search(row));
    if (!shards::is_search(row)) continue;
    const CommandRow& poll = command_row(row.polls_with);
    CHECK(row.name.ends_with(poll.name));
    CHECK(poll.handling != Handling::kBlocking);
  }
}

TEST_CASE("rows: a write without keys reaches all shards, or is refused") {
  for (const CommandRow& row : all_commands()) {
    if (!has_flag(row, kWrite) || row.first_key != 0 || has_flag(row, kMovableKeys)) continue;
    CAPTURE(row.name);
    // A Redis Cluster itself refuses SWAPDB.
    const bool refused = row.handling == Handling::kRefused || is(row, CommandId::kSwapdb);
    CHECK((refused || shards::concerns_all_shards(row)));
  }
}

TEST_CASE("rows: the flags agree with the position of the key count") {
  for (const CommandRow& row : all_commands()) {
    CAPTURE(row.name);
    if (row.key_count_at != 0) CHECK(has_flag(row, kMovableKeys));
    // is_script() looks only at two flags, which a new blocking command could have as well.
    CHECK(is_script(row) == (row.name.starts_with("eval") || row.name.starts_with("fcall")));
  }
}

}  // namespace
}  // namespace azimuth::command_rows_test
