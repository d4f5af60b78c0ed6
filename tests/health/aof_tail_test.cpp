// Tests the search for a crashed primary's unreplicated writes (its tail) in its append-only file,
// against a model that knows which writes were replicated (I6, I10).
#include "health/merge/aof_tail.h"

#include <algorithm>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "health/merge/split.h"
#include "health/merge/timeline.h"
#include "tests/catch.h"

namespace azimuth::merge::aof_tail_test {
namespace {

using Commands = std::vector<Command>;
using Writes = std::vector<std::string>;

Checkpoint naming(std::uint64_t offset) { return {0, {1, offset}, "a", offset}; }
Command library_naming(std::uint64_t offset) {
  return load_checkpoint_library(to_text(naming(offset)));
}

std::string bytes_of(const Commands& commands) {
  std::string bytes;
  for (const Command& command : commands) bytes += encode(command);
  return bytes;
}

std::string describe(int db, const Command& write, bool in_transaction) {
  return std::to_string(db) + (in_transaction ? " multi " : " ") + write[0] + " " + write[1];
}

Writes writes_of(const AofTail& tail) {
  Writes writes;
  int db = tail.db;
  bool open = false;
  replay_aof(tail.commands, 0, [&](const Words& words, std::uint64_t) {
    if (words[0] == "SELECT") read_number(words[1], db);
    if (words.size() == 1) open = words[0] == "MULTI";
    if (!is_bookkeeping(words)) writes.push_back(describe(db, {words.begin(), words.end()}, open));
  });
  return writes;
}

// Whether `tail` has all of `truth`, and nothing else behind its doubtful part.
bool encloses(const AofTail& tail, const Writes& truth) {
  const Writes all = writes_of(tail);
  const std::size_t doubtful = writes_of({tail.commands.substr(0, tail.doubtful)}).size();
  return all.size() >= truth.size() && all.size() - doubtful <= truth.size() &&
         std::equal(truth.rbegin(), truth.rend(), all.rbegin());
}

// A file or a stream. Each selects its databases and wraps its transactions by itself.
struct Output {
  std::string bytes;
  int db = kUnknownDb;

  void add(int to, const Commands& commands) {
    if (commands.empty()) return;
    if (commands.size() > 1) bytes += encode({"MULTI"});
    if (std::exchange(db, to) != to) bytes += encode({"SELECT", std::to_string(to)});
    bytes += bytes_of(commands);
    if (commands.size() > 1) bytes += encode({"EXEC"});
  }
};

// A primary's random history. Most writes look alike, so that only their place tells them apart.
class Model {
 public:
  struct Step {
    std::size_t stream_end, file_end;
    Checkpoint checkpoint;
    Writes writes;
  };

  // The higher the seed, the more writes lie between two checkpoints.
  explicit Model(unsigned seed) : random_(seed), as_key_(seed % 2 == 0), rarity_(2 + seed * seed) {
    store_checkpoint();
    while (steps.size() < 24) take_step();
  }

  std::size_t below(std::size_t limit) { return random_() % limit; }
  Writes writes_between(std::size_t after, std::size_t last) const {
    Writes all;
    for (std::size_t i = after + 1; i <= last; ++i)
      all.insert(all.end(), steps[i].writes.begin(), steps[i].writes.end());
    return all;
  }
  // Whether the file ends with a checkpoint that names an offset before all unreplicated writes.
  bool is_in_last_gap(std::size_t replicated, std::size_t kept) const {
    const Checkpoint& last = steps[kept].checkpoint;
    for (std::size_t i = replicated + 1; i <= kept; ++i) {
      const bool is_outside = steps[i].checkpoint == last || steps[i].stream_end <= last.offset;
      if (is_outside && !steps[i].writes.empty()) return false;
    }
    return true;
  }

  Output stream, file;
  std::vector<Step> steps;

 private:
  void take_step() {
    if (below(8) == 0) file.bytes += "#TS:1700000000\r\n";
    if (below(8) == 0) file.db = kUnknownDb;    // a rewrite begins
    if (below(8) == 0) stream.db = kUnknownDb;  // a full copy begins
    if (below(8) == 0) stream.bytes += encode({"PING"});
    if (below(8) == 0) stream.bytes += encode({"REPLCONF", "GETACK", "*"});
    if (below(rarity_) == 0) return store_checkpoint();
    const Commands choices = {{"INCR", "n"},
                              {"INCR", "n"},
                              {"DEL", "k"},
                              {"SET", "k", "v", "PXAT", "1"},
                              {"SET", "k", bytes_of({library_naming(named_), {"INCR", "n"}})},
                              {"PUBLISH", "news", std::string(below(300), '*')}};
    Commands commands(1 + below(3));
    for (Command& command : commands) command = choices[below(choices.size())];
    const int db = below(4) == 0 ? 3 : 0;
    stream.add(db, commands);
    std::erase(commands, choices.back());
    file.add(db, commands);
    end_step();
    for (const Command& each : commands)
      steps.back().writes.push_back(describe(db, each, commands.size() > 1));
  }

  void store_checkpoint() {
    named_ = stored_at_ + below(stream.bytes.size() - stored_at_ + 1);
    const Command command =
        as_key_ ? set_checkpoint_key(to_text(naming(named_))) : library_naming(named_);
    for (Output* output : {&stream, &file}) output->add(as_key_ ? 15 : 0, {command});
    stored_at_ = stream.bytes.size();
    end_step();
  }

  void end_step() { steps.push_back({stream.bytes.size(), file.bytes.size(), naming(named_), {}}); }

  std::mt19937 random_;
  const bool as_key_;
  const std::size_t rarity_;
  std::size_t named_ = 0, stored_at_ = 0;
};

// Replication ends after the step `replicated`, and the file after the step `kept`.
void check_crash(Model& model, std::size_t replicated, std::size_t kept) {
  const std::size_t fork = model.steps[replicated].stream_end, end = model.steps[kept].file_end;
  const std::string stream = model.stream.bytes.substr(0, fork);
  const Writes truth = model.writes_between(replicated, kept);
  const std::size_t expiries = model.below(3);
  const std::size_t torn =
      expiries == 0 ? model.below(model.steps[kept + 1].file_end - end + 1) : 0;
  Output disk{model.file.bytes.substr(0, end + std::max<std::size_t>(torn, 1) - 1)};
  disk.add(0, Commands(expiries, {"DEL", "k"}));
  AofEnd file{
      .checkpoint = model.steps[kept].checkpoint, .bytes = disk.bytes, .expiries = expiries};
  const auto is_true = [&](const std::optional<AofTail>& tail) {
    return tail && tail->exact() && !tail->by_offsets && writes_of(*tail) == truth;
  };

  CAPTURE(stream, disk.bytes, expiries, truth);
  const std::optional<SharedEnd> shared = shared_end_of(stream, fork);
  REQUIRE(is_true(find_aof_tail(file, fork, shared)));

  // Without the stream, no shared write is replayed, and no other is left out. But a file that ends
  // with a checkpoint is trusted to have no write between that and the offset that it names.
  if (const auto tail = find_aof_tail(file, fork, {}); tail && !tail->commands.empty())
    REQUIRE((tail->by_offsets && encloses(*tail, truth)));
  else if (tail)
    REQUIRE((truth.empty() || model.is_in_last_gap(replicated, kept)));

  // After an election from files, the winner's checkpoint bounds the doubt, and its file ends it.
  const Model::Step& elected = model.steps[replicated];
  const auto bounded = find_aof_tail(file, fork, SharedEnd{"a", elected.checkpoint.offset});
  REQUIRE((bounded && encloses(*bounded, truth)));
  Output its_disk{model.file.bytes.substr(0, elected.file_end)};
  its_disk.add(0, Commands(expiries, {"DEL", "k"}));
  const auto loaded = loaded_end_of(
      {.checkpoint = elected.checkpoint, .bytes = its_disk.bytes, .expiries = expiries});
  if (loaded) REQUIRE(is_true(find_aof_tail(file, fork, loaded)));
  if (!elected.writes.empty() && !elected.writes.back().ends_with("DEL k"))
    REQUIRE(loaded == shared);

  // A part of the stream or of the file gives the same answer, or none.
  const auto from_part = shared_end_of(stream.substr(model.below(fork)), fork);
  if (from_part) REQUIRE(is_true(find_aof_tail(file, fork, from_part)));
  file.has_more = model.below(2) == 0;  // or else a rewrite has removed the file's beginning
  file.bytes.remove_prefix(file.has_more ? model.below(end)
                                         : model.steps[model.below(kept + 1)].file_end);
  if (const auto tail = find_aof_tail(file, fork, shared)) REQUIRE(is_true(tail));
}

TEST_CASE("aof tail: it is exactly the unreplicated writes, wherever stream and file end") {
  for (unsigned seed = 1; seed <= 6; ++seed) {
    Model model(seed);
    for (std::size_t replicated = 0; replicated < model.steps.size(); ++replicated) {
      for (std::size_t kept = 0; kept + 1 < model.steps.size(); ++kept) {
        CAPTURE(seed, replicated, kept);
        check_crash(model, replicated, kept);
      }
    }
  }
}

// Both lists of commands follow the same checkpoint.
AofTail tail_of(const Commands& replicated, const Commands& appended, std::uint64_t expiries = 0) {
  const std::string first = encode(library_naming(0));
  const std::string stream = first + bytes_of(replicated), bytes = first + bytes_of(appended);
  const auto tail = find_aof_tail({.checkpoint = naming(0), .bytes = bytes, .expiries = expiries},
                                  stream.size(), shared_end_of(stream, stream.size()));
  REQUIRE(tail.has_value());
  return tail.value_or(AofTail{});
}

TEST_CASE("aof tail: a file that differs from the stream is never replayed") {
  const Command n = {"INCR", "n"}, other = {"INCR", "other"}, multi = {"MULTI"}, exec = {"EXEC"};
  const Command select = {"SELECT", "0"}, expiry = {"DEL", "k"};
  // A script has used redis.set_repl().
  CHECK_FALSE(tail_of({n}, {other, n}).exact());
  CHECK_FALSE(tail_of({other, n}, {n, n}).exact());
  CHECK_FALSE(tail_of({n}, {multi, n, other, exec}).exact());
  // A Redis that has crashed again had appended expiries to a short file, or to a torn transaction.
  CHECK_FALSE(tail_of({n, n}, {n, select, expiry}).exact());
  CHECK_FALSE(tail_of({}, {multi, n, select, multi, expiry, expiry, exec}).exact());
  CHECK(writes_of(tail_of({}, {other, multi, n, select, expiry}, 1)) == Writes{"0 INCR other"});
}

TEST_CASE("aof tail: a file that ends early is checked as far as it goes") {
  const Command n = {"INCR", "n"}, other = {"INCR", "other"};
  Commands many(1000, n), few(500, n);
  CHECK(tail_of(many, few).commands.empty());
  few[400] = other;
  CHECK_FALSE(tail_of(many, few).exact());
  CHECK_FALSE(tail_of({n, n, n}, {n, other}).exact());
}

TEST_CASE("aof tail: only the writes before the next checkpoint are doubtful") {
  const Command n = {"INCR", "n"}, other = {"INCR", "other"};
  const auto tail_in = [&](const Commands& replicated, const Commands& doubtful) {
    const std::string first = encode(library_naming(0)), stream = first + bytes_of(replicated);
    const std::string bytes = first + bytes_of(doubtful) + bytes_of({library_naming(9), other});
    return find_aof_tail({.checkpoint = naming(9), .bytes = bytes}, stream.size(),
                         shared_end_of(stream, stream.size()))
        .value_or(AofTail{});
  };
  CHECK(tail_in({n}, {other}).doubtful == bytes_of({other, library_naming(9)}).size());
  // Too few writes for the first hash. The checkpoint shows that the file does not end early.
  CHECK(writes_of(tail_in(Commands(1000, n), {n})).size() == 2);
}

TEST_CASE("aof tail: the forms in which Redis 6 appends TTLs match the stream's") {
  const Command set = {"SET", "k", "v"}, ttl = {"PEXPIREAT", "k", "1700000000000"};
  const Commands replicated = {
      {"set", "k", "v", "nx", "ex", "9"}, {"setex", "k", "9", "v"}, {"expire", "k", "9"}};
  const AofTail tail = tail_of(replicated, {set, ttl, set, ttl, ttl, ttl});
  CHECK((tail.exact() && writes_of(tail) == Writes{"0 PEXPIREAT k"}));
  CHECK_FALSE(tail_of({set}, {{"SET", "k", "v", "PXAT", "1"}}).exact());
}

TEST_CASE("aof tail: what describes the shared writes is bounded, and depends on no value") {
  const auto describing = [](const Commands& commands) {
    const std::string stream = encode(library_naming(0)) + bytes_of(commands);
    return shared_end_of(stream, stream.size()).value_or(SharedEnd{}).rest.value_or(SharedWrites{});
  };
  CHECK(describing({{"HSET", "h", "pin", "1234"}}) == describing({{"HSET", "h", "tan", "9876"}}));
  CHECK(describing({{"HSET", "h", "pin", "1234"}}) != describing({{"HSET", "i", "pin", "1234"}}));
  for (const std::size_t count : {0U, 1U, 16U, 17U, 33U, 10'000U}) {
    const SharedWrites writes = describing(Commands(count, {"INCR", "n"}));
    CHECK((writes.count == count && writes.is_whole()));
    CHECK(writes.hashes.size() <= SharedWrites::kHashesMax);
  }
}

TEST_CASE("aof tail: deletions that may be the expiries of an earlier restart give no record") {
  const std::string bytes =
      bytes_of({library_naming(0), {"INCR", "n"}, {"SELECT", "0"}, {"DEL", "k"}});
  CHECK_FALSE(loaded_end_of({.checkpoint = naming(0), .bytes = bytes}));
  CHECK(loaded_end_of({.checkpoint = naming(0), .bytes = bytes, .expiries = 1}));
}

TEST_CASE("aof tail: expiries of hash fields are counted by field") {
  const Command zero = {"SELECT", "0"}, one = {"SELECT", "1"}, two = {"HDEL", "h", "f", "g"};
  CHECK(tail_of({}, {zero, two, one, two}, 4).commands.empty());
  CHECK(writes_of(tail_of({}, {zero, two, one, two}, 2)) == Writes{"0 HDEL h"});
}

TEST_CASE("aof tail: only the deletions at its very end may be expiries behind the last write") {
  using Deletions = std::vector<Deletion>;
  const auto in = [](const Commands& commands, bool fields_expire = true) {
    return possible_expiries({bytes_of(commands), 0}, fields_expire);
  };
  const Command key = {"DEL", "k"}, field = {"HDEL", "h", "f"}, n = {"INCR", "n"};
  const Command multi = {"MULTI"}, exec = {"EXEC"};
  CHECK(in({{"DEL", "sure"}, n, key, {"SELECT", "3"}, multi, field, exec}) ==
        Deletions{{0, "k"}, {3, "h", {"f"}}});
  CHECK(in({multi, n, key, exec, key}) == Deletions{{0, "k"}});
  CHECK(in({key, library_naming(9)}).empty());
  CHECK(in({key, {"DEL", "k", "other"}}).empty());
  CHECK(in({key, field}, false).empty());
}

TEST_CASE("aof tail: a repeated checkpoint repeats no write") {
  const Command n = {"INCR", "n"}, again = library_naming(0);
  CHECK(writes_of(tail_of({n, again}, {n})).empty());
  CHECK(writes_of(tail_of({n, again}, {n, again, n})).size() == 1);
  CHECK(writes_of(tail_of({}, {n, again, n})).size() == 2);
}

// A search that tried each of these values as a command would run for hours.
TEST_CASE("aof tail: values that look like the heads of long commands are read once") {
  const std::string push = encode(Command(500'000, "*9999999")).substr(1);
  const std::string rest = encode({"SELECT", "4"}) + encode(library_naming(0));
  CHECK(shared_end_of(push + rest, 0).has_value());
  CHECK(last_selected(push + rest) == 4);
}

TEST_CASE("aof tail: its estimated end does not prove that a later primary has it") {
  const Split split{1, "a", 100, 200, "a", 100, Evidence::kLog};
  CHECK_FALSE(is_included(split, {{1, "a", 0}, {3, "c", 200}}));
}

}  // namespace
}  // namespace azimuth::merge::aof_tail_test
