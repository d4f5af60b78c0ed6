// Tests the files that are used to merge a former primary's unreplicated writes (invariant I10).
// The cases cover crashes, damaged files and size limits.
#include <chrono>
#include <cstdint>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <functional>
#include <iterator>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "proxy/merge/apply.h"
#include "proxy/merge/losers.h"
#include "proxy/merge/losers_advice.h"
#include "proxy/merge/losers_entries.h"
#include "proxy/merge/losers_settle.h"
#include "proxy/merge/save.h"
#include "proxy/merge/spool.h"
#include "proxy/merge/tail_file.h"
#include "tests/catch.h"

namespace azimuth::merge::merge_files_test {
namespace {

struct MergeFolder {
  MergeFolder() {
    std::string name = std::filesystem::temp_directory_path() / "azimuth-merge-XXXXXX";
    REQUIRE(::mkdtemp(name.data()) != nullptr);
    path = name;
  }
  ~MergeFolder() { std::filesystem::remove_all(path); }

  std::vector<std::string> keys_in(const char* name) const {
    std::vector<std::string> keys;
    std::ifstream file(path / name);
    for (std::string line; std::getline(file, line);) {
      const auto loser = loser_from(line);
      keys.push_back(loser ? loser->key : "damaged");
    }
    return keys;
  }

  std::filesystem::path path;
};

using Names = std::vector<std::string>;
Loss some_loss() { return {{Kind::kString, "", "value"}, "superseded"}; }

TEST_CASE("merge: the writes of a cache are open, but raise no warning") {
  const MergeFolder folder;
  LosersFile log(folder.path, "m");
  const Loss unmerged{{Kind::kString, "", "value"}, "unmerged"};
  log.add(0, "before", 1, unmerged);
  log.set_cache(true);
  log.add(0, "cached", 2, unmerged);
  log.sync();
  const LosersTally tally = tally_losers(folder.path, LosersLedger(folder.path));
  CHECK(tally.open == 2);
  CHECK(tally.warned == 1);
}

TEST_CASE("merge: open writes form entries, and stay settled after damage and rotation") {
  const MergeFolder folder;
  LosersFile log(folder.path, "m");
  const Loss unmerged{{Kind::kString, "", "value"}, "unmerged"};
  log.add(0, "replaced", 1, some_loss());
  log.add(0, "appended", 2, {unmerged.write, "superseded", false, true});
  log.add(0, "k", 3, unmerged);
  log.add(0, "k", 3, {{Kind::kTtl}, "unmerged"});
  log.add(0, "k", 4, unmerged);
  log.add(0, "k", 5, unmerged, 1);
  log.add(0, "other", 5, unmerged, 1);
  log.add(0, "k", 6, unmerged);
  log.sync();
  std::ofstream(folder.path / kLosersName, std::ios::app) << "{\"time";
  std::ofstream(folder.path / kLedgerName) << "dismissed 12";
  const auto tally = [&] { return tally_losers(folder.path, LosersLedger(folder.path)); };
  CHECK(tally().open == 7);
  CHECK(tally().replaced == 1);

  LosersOptions wanted;
  wanted.data_dir = folder.path;
  LosersReader reader(folder.path);
  Names sizes;
  for (const OpenEntry& entry : open_entries(reader, LosersLedger(folder.path), wanted, [] {}))
    sizes.push_back(std::to_string(entry.places.size()) + (entry.may_be_incomplete ? "?" : ""));
  CHECK(sizes == Names{"1", "3", "2", "1?", "1"});

  wanted.key = "other";
  CHECK(dismiss_losers(wanted, [](std::uint64_t) {}).writes == 2);
  std::filesystem::rename(folder.path / kLosersName, folder.path / kOlderLosersName);
  CHECK(tally().open == 5);
  wanted.key.clear();
  CHECK(dismiss_losers(wanted, [](std::uint64_t) {}).writes == 5);
  CHECK(tally().open == 0);
}

TEST_CASE("merge: the advice names the reason that --apply needs, and never applies a comparison") {
  const auto advice = [](const char* why, std::uint64_t second_offset) {
    const MergeFolder folder;
    LosersFile log(folder.path, "m");
    log.add(0, "ann", 1, {{Kind::kString, "", "70"}, why});
    log.add(0, "bob", second_offset, {{Kind::kString, "", "30"}, why});
    log.sync();
    return how_to_restore(folder.path, "m");
  };
  constexpr auto kNowhere = std::string::npos;
  CHECK(advice("unmerged", 2).find("--merge m --apply --dry-run") != kNowhere);
  CHECK(advice("excluded", 2).find("--merge m --reason excluded --apply") != kNowhere);
  CHECK(advice("quorum-listeners", 2).find("--reason quorum-listeners --apply") != kNowhere);
  CHECK(advice("quorum-listeners", 1).find("--apply") == kNowhere);
  CHECK(advice("unverified", 1).find("--apply") == kNowhere);
}

TEST_CASE("merge: a line names the reason that release 0.6.0 gave, if that differs") {
  const auto formerly = [](const char* why, Evidence evidence, const std::optional<Names>& keys) {
    const MergeFolder folder;
    LosersFile log(folder.path, "m");
    log.set_formerly_compared({.replid = "a", .evidence = evidence}, keys);
    log.add(0, "k", 1, {some_loss().write, why});
    log.sync();
    std::string line;
    std::getline(std::ifstream(folder.path / kLosersName), line);
    return loser_from(line).value_or(Loser{}).formerly;
  };
  CHECK(formerly("unmerged", Evidence::kLog, std::nullopt) == "unverified");
  CHECK(formerly("excluded", Evidence::kNone, Names{}) == "unverified");
  CHECK(formerly("unverified", Evidence::kLog, Names{}) == "excluded");
  CHECK(formerly("excluded", Evidence::kLog, Names{}).empty());
  CHECK(formerly("quorum-listeners", Evidence::kNone, std::nullopt).empty());
}

TEST_CASE("merge: the file of losers survives a torn line and repeats none") {
  const MergeFolder folder;
  LosersFile(folder.path, "id").add(0, "\xff\n", 1, some_loss());
  std::ofstream(folder.path / kLosersName, std::ios::app) << "{\"time\":";
  LosersFile again(folder.path, "id");
  for (const char* key : {"\xff\n", "b", "b"}) again.add(0, key, 1, some_loss());
  again.sync();
  CHECK(folder.keys_in(kLosersName) == Names{"\xff\n", "b"});
}

TEST_CASE("merge: a full file of losers replaces the one before") {
  const MergeFolder folder;
  for (const char* key : {"a", "b", "c"}) {
    LosersFile(folder.path, key, 1).add(0, key, 1, some_loss());
  }
  CHECK(folder.keys_in(kOlderLosersName) == Names{"b"});
  CHECK(folder.keys_in(kLosersName) == Names{"c"});
}

TEST_CASE("merge: a merge drops none of its own losers, also when it is repeated") {
  const MergeFolder folder;
  for (const Names& attempt : {Names{"a", "b", "c"}, Names{"a", "b", "c", "d"}}) {
    LosersFile losers(folder.path, "id", 1);
    for (const std::string& key : attempt) losers.add(0, key, 1, some_loss());
  }
  CHECK(folder.keys_in(kOlderLosersName) == Names{"a"});
  CHECK(folder.keys_in(kLosersName) == Names{"b", "c", "d"});
}

TEST_CASE("merge: a spool keeps only whole commands of the present history") {
  const MergeFolder folder;
  const std::filesystem::path path = folder.path / "spool";
  const std::string command = encode({"SET", "k", std::string(700'000, 'x')});
  const auto behind = [&](std::uint64_t commands) { return 100 + commands * command.size(); };
  std::vector<Fork> forks = {{2, "b", 100}};
  {
    Spool spool(path, forks, 100);
    for (int i = 0; i < 3; ++i) spool.append(command);
    spool.flush();
    spool.set_notes({5, behind(1), behind(3)});
  }
  CHECK(Spool(path, forks, 100).end() == behind(3));
  CHECK(Spool(path, forks, 100).notes().finished == behind(3));
  std::filesystem::resize_file(path, std::filesystem::file_size(path) - 1);
  CHECK(Spool(path, forks, 100).end() == behind(2));

  forks.push_back({3, "c", behind(1)});
  const Spool after_failover(path, forks, 100);
  CHECK(after_failover.end() == behind(1));
  CHECK(after_failover.notes().first_db == 5);
  CHECK(after_failover.notes().finished == 0);

  SECTION("another history") { forks = {{9, "x", 100}}; }
  SECTION("a damaged header") { std::fstream(path) << "damage"; }
  CHECK(Spool(path, forks, 100).end() == 100);
}

TEST_CASE("merge: a tail file is read back whole or is refused") {
  const MergeFolder folder;
  const Split split{1, "a", 100, 200, "a", 100};
  Change change;
  change.key = "k";
  change.writes = {{Kind::kHash, "f", std::string(300'000, 'x')}, {Kind::kHash, "removed"}};
  TailWriter writer(folder.path, {split});
  writer.add(encode(to_record(change)));
  CHECK(pending_tails(folder.path).empty());
  writer.commit();

  const std::filesystem::path path = pending_tails(folder.path).at(0);
  const auto read_all = [&] {
    std::vector<Command> records;
    TailReader reader(path);
    while (const auto each = reader.next()) records.push_back(to_record(*each));
    return records;
  };
  CHECK((read_all() == std::vector<Command>{to_record(change)}));
  for (auto size = std::filesystem::file_size(path); size-- > 0;) {
    std::filesystem::resize_file(path, size);
    CHECK_THROWS_AS(read_all(), DamagedFile);
  }
}

TEST_CASE("merge: files are taken in the order in which they were saved") {
  const MergeFolder folder;
  std::vector<std::filesystem::path> paths;
  auto time = std::filesystem::last_write_time(folder.path);
  for (const std::uint64_t begin : {90U, 100U, 130U, 1000U, 2000U}) {
    const Split split{1, "a", begin};
    TailWriter(folder.path, {split}).commit();
    paths.push_back(tail_path(folder.path, split));
    std::filesystem::last_write_time(paths.back(), time += std::chrono::seconds(1));
  }
  CHECK(pending_tails(folder.path) == paths);
}

// --- with a fake Redis

// A fake connection to Redis. The callback `answer` supplies the reply to each command, and
// receive() returns the replies a few bytes at a time.
class PlayedRedis final : public Channel {
 public:
  using Answer = std::function<std::string(const Words&)>;
  static Server server(const Answer& answer) {
    return {[answer] { return std::make_unique<PlayedRedis>(answer); }, "", ""};
  }
  explicit PlayedRedis(Answer answer) : answer_(std::move(answer)) {}

  void send(std::string_view bytes) override {
    for (Words words; !bytes.empty(); unread_ += answer_(words)) {
      bytes.remove_prefix(parse_command(bytes, words));
    }
  }
  std::string receive() override {
    if (unread_.empty()) throw Failure("the connection is closed");
    std::string some = unread_.substr(0, 7);
    unread_.erase(0, some.size());
    return some;
  }

 private:
  Answer answer_;
  std::string unread_;
};

TEST_CASE("merge: a long stream is read although Redis disconnects a silent replica") {
  // This Redis's repl-timeout ends after 300 commands, unless an acknowledgement renews it.
  const std::string write = encode(Command{"SET", "key", std::string(1000, 'v')});
  struct ImpatientRedis final : Channel {
    void send(std::string_view) override { sent_since_ack = 0; }
    std::string receive() override {
      if (++sent_since_ack > 300) throw Failure("the connection is closed");
      return std::exchange(next, repeated);
    }
    std::string next = "+CONTINUE\r\n", repeated;
    int sent_since_ack = 0;
  };
  const auto open = [&] {
    auto redis = std::make_unique<ImpatientRedis>();
    redis->repeated = write;
    return redis;
  };
  std::size_t commands = 0;
  Feed feed(Server{open, "", ""}, "b", 0);
  feed.read_commands(1000 * write.size(), [&](const Words&, std::uint64_t) { ++commands; });
  CHECK(commands == 1000);
}

// Returns the INFO reply of a primary with the replication id "b", whose backlog holds the whole
// stream up to `offset`.
std::string info_reply(std::uint64_t offset) {
  const std::string text =
      "run_id:process\r\nrole:master\r\nmaster_replid:b\r\nrepl_backlog_active:1\r\n"
      "repl_backlog_first_byte_offset:1\r\nmaster_repl_offset:" +
      std::to_string(offset) + "\r\n";
  return "$" + std::to_string(text.size()) + "\r\n" + text + "\r\n";
}

FormerPrimary played_loser(const Split& split, const PlayedRedis::Answer& answer) {
  return {PlayedRedis::server(answer), "process", split, false, {}, {}};
}

TEST_CASE("merge: a tail's file stays until a quorum has its writes") {
  const MergeFolder folder;
  const Split split{1, "a", 100, 130, "a", 100};
  const std::filesystem::path file = tail_path(folder.path, split);
  TailWriter writer(folder.path, {split});
  writer.add(encode(to_record(Change{})));
  writer.commit();

  std::string copies = ":0\r\n";
  Primary primary{PlayedRedis::server([&](const Words& words) -> std::string {
                    if (words[0] == "INFO") return info_reply(200);
                    if (words[0] == "EXEC") return "*2\r\n+OK\r\n:1\r\n";
                    return words[0] == "WAIT" ? copies : "+OK\r\n";
                  }),
                  {},
                  1};
  SECTION("the loser was elected after all") { primary.forks = {{1, "a", 0}, {3, "b", 130}}; }
  SECTION("it was merged") {
    primary.forks = {{1, "a", 0}, {3, "b", 100}};
    Spool(std::filesystem::path(file).replace_extension(".spool"), primary.forks, 100)
        .set_notes({0, 150, 200, {0, 1}});
  }
  Progress progress;
  apply_tail(file, primary, true, progress);
  REQUIRE(std::filesystem::exists(file));
  CHECK(progress.get().last.stage == Stage::kConfirming);
  copies = "-ERR WAIT cannot be used with replica instances\r\n";
  CHECK_THROWS_AS(apply_tail(file, primary, false, progress), Failure);
  REQUIRE(std::filesystem::exists(file));
  copies = ":1\r\n";
  apply_tail(file, primary, true, progress);
  CHECK(std::filesystem::remove(folder.path / kLedgerName));
  CHECK(std::filesystem::is_empty(folder.path));
  CHECK(progress.get().done == 1);
}

TEST_CASE("merge: inherited writes are filed, also without time marks") {
  const MergeFolder folder;
  const std::string inherited = encode({"SELECT", "0"}) + encode({"INCR", "k"});
  const std::string stream = inherited + encode({"PING"});
  const Split split{2, "b", 100 + inherited.size(), 100 + stream.size(), "a", 100};
  const FormerPrimary loser = played_loser(split, [&](const Words& words) -> std::string {
    if (words[0] == "INFO") return info_reply(split.end);
    if (words[0] != "PSYNC") return "";
    return "+CONTINUE\r\n" + stream.substr(std::stoul(std::string(words[2])) - 101);
  });
  Progress progress;
  save_tail(loser, folder.path, progress);
  CHECK(folder.keys_in(kLosersName) == Names{"k"});
}

TEST_CASE("merge: only whole snapshots are kept, and only the last ones") {
  const MergeFolder folder;
  Progress progress;
  const auto kept_of = [&](std::uint64_t begin, const std::string& copy) {
    const Split split{2, "b", begin};
    const FormerPrimary loser = played_loser(split, [&](const Words& words) -> std::string {
      if (words[0] == "INFO") return info_reply(900);
      return words[0] == "PSYNC" ? "\n+FULLRESYNC b 900\r\n\n\n" + copy : "+OK\r\n";
    });
    keep_snapshot(loser, folder.path, "why", progress);
    std::ifstream file(folder.path / ("merge-" + split.id() + ".rdb"));
    return std::string(std::istreambuf_iterator<char>(file), {});
  };
  const auto files = [&] {
    return std::distance(std::filesystem::directory_iterator(folder.path), {});
  };
  const std::string mark(40, 'm'), data = "REDIS\r\n" + mark.substr(1) + "!";
  const std::string broken = "$EOF:" + mark + "\r\n" + data, whole = broken + mark;
  CHECK_THROWS_AS(kept_of(1, broken), Failure);
  CHECK(files() == 0);
  CHECK(kept_of(1, "$47\r\n" + data + encode({"PING"})) == data);
  for (std::uint64_t begin = 2; begin <= kSnapshotsKept + 1; ++begin) {
    CHECK(kept_of(begin, whole) == data);
  }
  CHECK(std::cmp_equal(files(), kSnapshotsKept));
}

TEST_CASE("merge: a snapshot that Redis was already writing is not the one that is kept") {
  const MergeFolder folder;
  const Split split{2, "b", 1};
  bool saving = true;
  const FormerPrimary loser = played_loser(split, [&](const Words& words) -> std::string {
    const std::string info = "run_id:process\r\nrole:master\r\nrdb_bgsave_in_progress:" +
                             std::string(saving ? "1" : "0");
    if (words[0] == "INFO") return "$" + std::to_string(info.size()) + "\r\n" + info + "\r\n";
    if (words[0] != "PSYNC") return "+OK\r\n";
    return std::exchange(saving, false) ? "+FULLRESYNC b 5\r\n$3\r\nold"
                                        : "+FULLRESYNC b 9\r\n$3\r\nnew";
  });
  Progress progress;
  keep_snapshot(loser, folder.path, "why", progress);
  std::ifstream file(folder.path / ("merge-" + split.id() + ".rdb"));
  CHECK(std::string(std::istreambuf_iterator<char>(file), {}) == "new");
}

}  // namespace
}  // namespace azimuth::merge::merge_files_test
