// Tests which users the leader reads from its Redis after an ACL LOAD, and which users and settings
// Redis has after a restart.
#include <memory>

#include "health/config/local_config.h"
#include "health/config/record.h"
#include "tests/catch.h"

namespace azimuth::config_local_test {

namespace {

using config::Command;
using config::LocalConfig;
using config::Reply;

using Users = std::map<std::string, std::string>;  // maps a user's name to its only flag
using Results = std::map<std::string, config::Value>;

Reply text_reply(std::string text) {
  Reply reply;
  reply.text = std::move(text);
  return reply;
}

Reply pair_reply(std::string name, Reply value) {
  Reply reply;
  reply.elements = {text_reply(std::move(name)), std::move(value)};
  return reply;
}

// Connects the LocalConfig under test to a fake Redis that keeps its users in an ACL file.
class Primary {
 public:
  Users file = {{"default", "on"}, {"changed", "on"}, {"dropped", "on"}};
  Users users = file;
  std::string version = "7.0.15";
  std::vector<std::string> set_users;  // the users that ACL SETUSER was sent for
  int direct_changes = 0;
  std::string hz = "10";
  int rewrites = 0;
  std::set<std::string> added;  // the directives that the operator has added to redis.conf

  Primary() { restart_azimuth(); }

  void load() {
    users = file;
    ++loads_;
  }

  void reconnect() {
    local_->on_disconnected();
    local_->on_connected();
  }

  void restart_redis() {
    users = file;
    loads_ = rewrites = 0;
    run_id_ += '+';
    reconnect();
  }

  // Simulates a restart of azimuth. `memory_` is serialized and read back, so that only its
  // persistent fields survive.
  void restart_azimuth() {
    WireWriter out;
    memory_.write(out, true);
    const std::string bytes = out.take();
    WireReader in(bytes);
    memory_ = {};
    memory_.read(in);
    local_ = std::make_unique<LocalConfig>(record_, memory_, events_,
                                           [](const config::Name&) { return false; });
    local_->learn_edits_from([this] { return std::exchange(added, {}); });
    local_->allow(LocalConfig::Allowed::kAll);
    local_->on_connected();
  }

  void order(const config::Name& name, const std::string& value) {
    const config::RecordVersion record_version = record_.next_version(1);
    record_.put(name, {value, record_version, record_version});
    local_->on_item(name);
    work();
  }

  void forget(const std::string& user) {
    forgotten_ =
        config::with_forgotten(forgotten_, {{config::Kind::kUser, user}}, record_.next_version(1));
    order({config::Kind::kForgotten, {}}, forgotten_);
  }

  bool has_users() const { return local_->has_users(run_id_); }

  // Advances time so that LocalConfig polls Redis, and answers its commands until it sends no more.
  void work(Duration after = seconds(3)) {
    now_ = now_ + after;
    for (auto batch = local_->take_commands(now_); !batch.empty();
         batch = local_->take_commands(now_)) {
      for (const Command& command : batch) local_->on_reply(now_, answer(command));
    }
  }

  // Returns the users that the leader reads from Redis for a client's ACL LOAD. The leader reads
  // them twice: before the command runs (`has_run` is false) and afterwards (`has_run` is true).
  Results read(bool has_run) {
    config::Change change;
    change.all_users = true;
    Results results;
    local_->read(change, has_run, [&](const LocalConfig::Values& values) {
      for (const auto& [name, value] : values) results[name.text] = value;
    });
    work();
    return results;
  }

  // Makes the leader read a setting, as it does after a client's CONFIG SET. On purpose, the fake
  // Redis does not count that CONFIG SET in its INFO command statistics.
  void read_setting() {
    config::Change change;
    change.names = {{config::Kind::kSetting, "hz"}};
    local_->read(change, true, [](const LocalConfig::Values&) {});
    work({});
  }

  bool has_seen(const std::string& user) const {
    return local_->present().contains({config::Kind::kUser, user});
  }

 private:
  Reply answer(const Command& command) {
    Reply reply;
    if (command == Command{"CONFIG", "GET", "aclfile"}) {
      reply = pair_reply("aclfile", text_reply("users.acl"));
    } else if (command == Command{"CONFIG", "GET", "*"} ||
               command == Command{"CONFIG", "GET", "hz"}) {
      reply = pair_reply("hz", text_reply(hz));
    } else if (command[0] == "CONFIG" && command[1] == "SET") {
      hz = command[3];
    } else if (command[0] == "INFO") {
      reply.text = "redis_version:" + version + "\r\nrun_id:" + run_id_ +
                   "\r\ncmdstat_acl|load:calls=" + std::to_string(loads_) + ",failed_calls=0" +
                   "\r\ncmdstat_config|rewrite:calls=" + std::to_string(rewrites) +
                   ",failed_calls=0" +
                   "\r\ncmdstat_acl|setuser:calls=" + std::to_string(direct_changes) + "\r\n";
    } else if (command == Command{"ACL", "USERS"}) {
      for (const auto& each : users) reply.elements.push_back(text_reply(each.first));
    } else if (command[0] == "ACL" && command[1] == "GETUSER" && users.contains(command[2])) {
      reply.elements = {text_reply(users.at(command[2]))};
      reply = pair_reply("flags", reply);
    } else if (command[0] == "ACL" && command[1] == "DELUSER") {
      for (std::size_t i = 2; i < command.size(); ++i) users.erase(command[i]);
    } else if (command[0] == "ACL" && command[1] == "SETUSER") {
      users[command[2]] = command.back();
      set_users.push_back(command[2]);
    }
    return reply;
  }

  config::Record record_;
  config::Memory memory_;
  std::vector<Event> events_;
  std::unique_ptr<LocalConfig> local_;
  Instant now_{};
  std::string run_id_ = "run", forgotten_;
  int loads_ = 0;
};

}  // namespace

TEST_CASE("the result of ACL LOAD has the users that it has added, changed and dropped") {
  Primary primary;
  primary.users["unsaved"] = "on";
  primary.read(false);
  primary.file = {{"default", "on"}, {"changed", "off"}, {"added", "on"}};
  primary.load();

  SECTION("it is read at once") {}
  SECTION("a survey comes first") { primary.work(); }
  SECTION("it is read again on a new connection") {
    primary.read(true);
    primary.reconnect();
  }
  SECTION("azimuth restarts") {
    primary.restart_azimuth();
    primary.work();
  }
  SECTION("Redis restarts, and the client repeats the command") {
    primary.restart_redis();
    primary.read(false);
    primary.load();
  }

  CHECK(primary.read(true) == Results{{"default", "on"},
                                      {"changed", "off"},
                                      {"added", "on"},
                                      {"dropped", std::nullopt},
                                      {"unsaved", std::nullopt}});
}

TEST_CASE("the result of ACL LOAD has a dropped user that only the old file had") {
  Primary primary;
  primary.work();
  primary.users.erase("dropped");
  primary.work();
  primary.read(false);
  primary.file.erase("dropped");
  primary.load();
  primary.work();
  CHECK(primary.read(true) ==
        Results{{"default", "on"}, {"changed", "on"}, {"dropped", std::nullopt}});
}

TEST_CASE("a client's change that Redis has not counted hides no direct change") {
  Primary primary;
  primary.work();
  primary.read_setting();
  primary.users["direct"] = "on";
  ++primary.direct_changes;
  primary.work();
  CHECK(primary.has_seen("direct"));
}

TEST_CASE("a forgotten user is deleted at each start, and the other users of the file stay") {
  Primary member;
  member.forget("dropped");
  member.forget("another");
  for (int start = 0; start < 3; ++start) {
    CHECK(member.users == Users{{"default", "on"}, {"changed", "on"}});
    CHECK(member.has_users());
    member.restart_azimuth();
    member.restart_redis();
    member.work();
  }
}

TEST_CASE("a forgotten name can be used again") {
  Primary member;
  member.forget("dropped");
  SECTION("directly, while Redis runs") { member.users["dropped"] = "off"; }
  SECTION("through azimuth") {
    member.order({config::Kind::kUser, "dropped"}, "off");
    member.restart_redis();
  }
  member.work();
  member.forget("another");
  CHECK(member.users["dropped"] == "off");
}

TEST_CASE("a full list of forgotten users loses the oldest") {
  std::string list = config::with_forgotten({}, {{config::Kind::kUser, "old"}}, {1, 1});
  list.resize(config::kForgottenBytesMax);
  list = config::with_forgotten(list, {{config::Kind::kUser, "new"}}, {1, 2});
  CHECK(list.size() == config::kForgottenBytesMax);
  CHECK(config::forgotten_among(list, {"old", "new"}, {}) == Command{"new"});
}

TEST_CASE("an upgraded Redis gets a saved user again, unless its file was edited") {
  Primary member;
  member.order({config::Kind::kUser, "changed"}, "on");
  member.order({config::Kind::kUser, "dropped"}, "on");
  member.set_users.clear();
  member.version = "8.8.0";
  SECTION("the user is disabled there") { member.file["dropped"] = "off"; }
  SECTION("the user is removed there") { member.file.erase("dropped"); }
  member.restart_redis();
  member.work();
  CHECK(member.set_users == Command{"changed"});
  CHECK(member.users == member.file);
}

TEST_CASE("an added directive overrides an earlier CONFIG SET, also in an upgraded Redis") {
  Primary member;
  member.work();
  member.order({config::Kind::kSetting, "hz"}, "50");
  REQUIRE(member.hz == "50");
  member.rewrites = GENERATE(0, 1);
  member.work();
  member.version = GENERATE("7.0.15", "8.8.0");
  member.added = {"hz"};
  member.hz = "20";
  member.restart_redis();
  member.work();
  CHECK(member.hz == "20");
}

}  // namespace azimuth::config_local_test
