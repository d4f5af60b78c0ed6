// Tests the cluster's versioned record of users and settings (Record), and how a node saves that
// record to a file (Store).
#include <algorithm>
#include <random>

#include "health/config/cluster_config.h"
#include "health/config/store.h"
#include "tests/catch.h"
#include "tests/health/effort.h"

namespace azimuth::config_store_test {

namespace {

using config::Kind;
using config::Name;
using config::Record;
using config::RecordVersion;
using config::Store;

Name user(std::string name) { return {Kind::kUser, std::move(name)}; }

void put(Record& record, const Name& name, config::Value value, std::uint64_t epoch = 1) {
  const RecordVersion record_version = record.next_version(epoch);
  record.put(name, {std::move(value), record_version, record_version});
}

std::string bytes_of(const Record& record) {
  WireWriter out;
  Encoder{out}(record.whole());
  return out.take();
}

// Returns a toy cipher that XORs each byte with `key` and prepends `key`. Decryption fails if the
// first byte is not `key`.
config::Cipher cipher(char key) {
  const auto turned = [key](std::string_view text) {
    std::string bytes(text);
    for (char& each : bytes) each = static_cast<char>(each ^ key);
    return bytes;
  };
  return {[=](std::string_view text) { return key + turned(text); },
          [=](std::string_view sealed) {
            return sealed.starts_with(key) ? std::optional(turned(sealed.substr(1))) : std::nullopt;
          }};
}

struct File {
  std::string bytes;
  config::Save last;
  bool full = false;

  bool save(Store& store, char key = 'k') {
    last = store.begin_save(cipher(key));
    if (!full) bytes = last.replaces ? last.bytes : bytes + last.bytes;
    store.end_save(!full);
    return !full;
  }
};

Store loaded(std::string_view bytes, char key = 'k') {
  Result<Store> store = Store::load(bytes, cipher(key));
  REQUIRE(store.ok());
  return std::move(*store);
}

}  // namespace

TEST_CASE("a delta brings an older record up to date with what has changed since") {
  Record leader, follower;
  put(leader, user("ann"), "on");
  put(leader, user("bob"), "on");
  REQUIRE(follower.take(leader.since({})));
  put(leader, user("bob"), std::nullopt);
  put(leader, {Kind::kSetting, "maxmemory"}, "100", 2);
  const config::Delta delta = leader.since(follower.version());
  CHECK(delta.items.size() == 2);
  REQUIRE(follower.take(delta));
  CHECK(bytes_of(follower) == bytes_of(leader));
  CHECK(follower.bytes() == leader.bytes());
  CHECK_FALSE(follower.find(user("bob"))->value);
  CHECK(leader.since(leader.version()).items.empty());
}

TEST_CASE("a record with a change that the leader lacks takes only the whole record") {
  Record leader;
  put(leader, user("ann"), "on");
  Record former = leader;
  put(former, user("eve"), "on");
  put(leader, user("bob"), "on", 2);
  const std::string before = bytes_of(former);
  CHECK_FALSE(former.take(leader.since(former.version())));
  CHECK(bytes_of(former) == before);
  REQUIRE(former.take(leader.whole()));
  CHECK(bytes_of(former) == bytes_of(leader));
}

TEST_CASE("stamps grow, also in a group that was founded anew at a lower epoch") {
  Record record;
  put(record, user("ann"), "on", 7);
  CHECK(record.next_version(1) > record.version());
  CHECK(record.next_version(8).epoch == 8);
}

TEST_CASE("a record counts scripts apart, and forgets what is replaced or erased") {
  Record record;
  put(record, user("ann"), "on");
  const std::size_t bytes = record.bytes();
  put(record, user("ann"), "on");
  const std::uint64_t digest = record.digest();
  put(record, {Kind::kScript, "sha"}, std::string(1000, 'x'));
  CHECK(record.bytes() == bytes);
  CHECK(record.script_bytes() > 1000);
  record.erase({Kind::kScript, "sha"});
  CHECK(record.script_bytes() == 0);
  CHECK(record.digest() == digest);
  CHECK(record.since({}).items.size() == 1);
}

TEST_CASE("the hash of a value is stored, so it stays the same function") {
  CHECK(config::hash_of(std::nullopt) == 0);
  CHECK(config::hash_of("") == 0xf52a15e9a9b5e89bU);
  CHECK(config::hash_of("on") == 0x4e31eb77fb0b22adU);
}

TEST_CASE("the store comes back as it was saved, and a change is appended") {
  Store store = loaded({});
  File file;
  for (int i = 0; i < 100; ++i) put(store.record, user("u" + std::to_string(i)), "on");
  REQUIRE(file.save(store));
  CHECK((file.last.replaces && file.last.durable));
  put(store.record, user("u7"), "off");
  CHECK(store.changed());
  REQUIRE(file.save(store));
  CHECK((!file.last.replaces && file.last.durable && file.last.bytes.size() < 100));
  const config::Memory::Entry entry{{1, 101}, 5, 6, true, true};
  store.memory.set(user("u7"), entry);
  store.memory.set_process("run", "7.0");
  store.memory.set_saves({2, 3});
  REQUIRE(file.save(store));
  CHECK_FALSE(store.changed());

  const Store again = loaded(file.bytes);
  CHECK(bytes_of(again.record) == bytes_of(store.record));
  CHECK(again.saved() == store.record.version());
  CHECK(again.memory.get(user("u7")) == entry);
  CHECK(again.memory.run_id() == "run");
  CHECK(again.memory.version() == "7.0");
  CHECK(again.memory.saves() == config::Memory::Saves{2, 3});
  CHECK_FALSE(again.changed());
}

TEST_CASE("a torn frame ends the file, and the next save does not append behind it") {
  Store store;
  File file;
  put(store.record, user("ann"), "on");
  REQUIRE(file.save(store));
  const std::size_t first = file.bytes.size();
  const std::string before = bytes_of(store.record);
  put(store.record, user("bob"), "on");
  REQUIRE(file.save(store));
  for (std::size_t size = first; size < file.bytes.size(); ++size) {
    // After a crash, the file may also have its full length, with zeros for the frame's unwritten
    // part.
    for (const std::size_t zeros : {std::size_t{0}, file.bytes.size() - size}) {
      File torn{file.bytes.substr(0, size) + std::string(zeros, '\0'), {}};
      Store again = loaded(torn.bytes);
      CHECK(bytes_of(again.record) == before);
      put(again.record, user("eve"), "on");
      REQUIRE(torn.save(again));
      CHECK(loaded(torn.bytes).record.find(user("eve")) != nullptr);
    }
  }
}

TEST_CASE("a file whose first frame is cut or altered is refused") {
  Store store;
  File file;
  put(store.record, user("ann"), "on");
  REQUIRE(file.save(store));
  for (std::size_t at = 1; at < file.bytes.size(); ++at) {
    CHECK_FALSE(Store::load(file.bytes.substr(0, at), cipher('k')).ok());
    std::string altered = file.bytes;
    altered[at] = static_cast<char>(altered[at] ^ 1);
    CHECK_FALSE(Store::load(altered, cipher('k')).ok());
  }
}

TEST_CASE("I12: after a failed save nothing counts as saved, and all is written again") {
  Store store;
  File file;
  put(store.record, user("ann"), "on");
  REQUIRE(file.save(store));
  const RecordVersion saved = store.saved();
  put(store.record, user("bob"), "on");
  store.memory.set(user("bob"), {.applied = {1, 2}});
  file.full = true;
  CHECK_FALSE(file.save(store));
  CHECK(store.saved() == saved);
  CHECK(store.changed());
  file.full = false;
  REQUIRE(file.save(store));
  CHECK(file.last.replaces);
  CHECK(loaded(file.bytes).memory.get(user("bob")).applied == RecordVersion{1, 2});
}

TEST_CASE("I12: a change during a save does not count as saved, and the next save has it") {
  Store store;
  File file;
  put(store.record, user("ann"), "on");
  const RecordVersion first = store.record.version();
  file.bytes = store.begin_save(cipher('k')).bytes;
  put(store.record, user("bob"), "on");
  const bool rewrites = GENERATE(false, true);
  if (rewrites) store.rewrite();
  CHECK(store.saved() == RecordVersion{});
  store.end_save(true);
  CHECK(store.saved() == first);
  CHECK(store.changed());
  REQUIRE(file.save(store));
  CHECK(file.last.replaces == rewrites);
  CHECK(loaded(file.bytes).record.digest() == store.record.digest());
}

TEST_CASE("the file stays bounded however often a user changes") {
  Store store;
  File file;
  std::size_t most = 0;
  for (int i = 0; i < 300; ++i) {
    put(store.record, user("ann"), std::string(4 * kKiB, 'x'));
    REQUIRE(file.save(store));
    most = std::max(most, file.bytes.size());
  }
  CHECK(most < 300 * kKiB);
  CHECK(bytes_of(loaded(file.bytes).record) == bytes_of(store.record));
}

TEST_CASE("azimuth's passwords are sealed in the file, and left out under another key") {
  const Name password{Kind::kPassword, {}};
  Store store;
  File file;
  for (const char* each : {"first-secret", "second-secret"}) {
    put(store.record, password, each);
    put(store.record, user("ann"), "on");
    store.passwords.insert(store.passwords.begin(), each);
    REQUIRE(file.save(store));
  }
  CHECK(file.bytes.find("secret") == std::string::npos);
  CHECK(loaded(file.bytes).record.find(password)->value == "second-secret");
  CHECK(loaded(file.bytes).passwords == store.passwords);

  const Store other = loaded(file.bytes, 'x');
  CHECK(other.record.find(password) == nullptr);
  CHECK(other.passwords.empty());
  CHECK(other.record.find(user("ann")) != nullptr);
  CHECK(other.record.version() == store.record.version());
  // Without the password, the record has a different digest. That is intended, because the mismatch
  // makes the node fetch the record again.
  CHECK(other.record.digest() != store.record.digest());

  store.rewrite();
  REQUIRE(file.save(store, 'x'));
  CHECK(loaded(file.bytes, 'x').passwords == store.passwords);
}

TEST_CASE("a file with altered bytes opens as one of its saved states, or not at all") {
  Store store;
  File file;
  std::vector<std::string> states;
  for (int i = 0; i < 6; ++i) {
    put(store.record, user("u" + std::to_string(i % 4)), "on " + std::to_string(i));
    REQUIRE(file.save(store));
    states.push_back(bytes_of(store.record));
  }
  std::mt19937 random(1);
  for (unsigned i = 0; i < cases(2000); ++i) {
    std::string bytes = file.bytes;
    bytes[random() % bytes.size()] = static_cast<char>(random());
    const Result<Store> opened = Store::load(bytes, cipher('k'));
    if (opened.ok()) REQUIRE(std::ranges::count(states, bytes_of(opened->record)) == 1);
  }
}

TEST_CASE("SCRIPT FLUSH ends the node's requests that wait to store a script") {
  config::Settings sidecar;
  sidecar.has_redis = sidecar.keeps_record = false;
  config::ClusterConfig node(sidecar, Store());
  const auto commit = [&](std::uint64_t id, const Name& name, const std::string& script) {
    config::Request request;
    request.step = config::Request::Step::kCommit;
    request.change = {.names = {name}, .script = script};
    node.request(Instant(), id, request, seconds(10));
  };
  commit(1, {Kind::kScript, "before"}, "return 1");
  commit(2, user("app"), "");
  commit(3, {Kind::kCommand, std::string(config::kScriptFlush)}, "");
  commit(4, {Kind::kScript, "after"}, "return 2");
  const auto verdicts = node.turn(Instant(), {}).verdicts;
  REQUIRE(!verdicts.empty());
  CHECK(verdicts[0].first == 1);
  CHECK(std::ranges::count(verdicts, config::Verdict::Kind::kUncertain,
                           [](const auto& each) { return each.second.kind; }) == 1);
}

}  // namespace azimuth::config_store_test
