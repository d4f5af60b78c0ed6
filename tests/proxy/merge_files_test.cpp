// The files of a merge after crashes and damage, and at their bounds (I10).
#include <catch2/catch.hpp>
#include <cstdint>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <string>
#include <vector>

#include "proxy/merge/losers.h"
#include "proxy/merge/spool.h"
#include "proxy/merge/tail_file.h"

namespace azimuth::merge {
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

TEST_CASE("merge: the file of losers survives a torn line and repeats none") {
  const MergeFolder folder;
  LosersFile(folder.path, "id").add(0, "\xff\n", 1, some_loss());
  std::ofstream(folder.path / kLosersName, std::ios::app) << "{\"time\":";
  LosersFile again(folder.path, "id");
  for (const char* key : {"\xff\n", "b", "b"}) again.add(0, key, 1, some_loss());
  again.sync();
  CHECK(folder.keys_in(kLosersName) == Names{"\xff\n", "damaged", "b"});
}

TEST_CASE("merge: a full file of losers replaces the one before") {
  const MergeFolder folder;
  LosersFile losers(folder.path, "id", 1);
  for (const char* key : {"a", "b", "c"}) losers.add(0, key, 1, some_loss());
  losers.sync();
  CHECK(folder.keys_in(kOlderLosersName) == Names{"b"});
  CHECK(folder.keys_in(kLosersName) == Names{"c"});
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
  writer.add(change);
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

}  // namespace
}  // namespace azimuth::merge
