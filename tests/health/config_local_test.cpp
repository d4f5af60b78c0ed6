// What the leader reads at its Redis after an ACL LOAD.
#include <memory>

#include "health/config/local_config.h"
#include "tests/catch.h"

namespace azimuth::config_local_test {

namespace {

using config::Command;
using config::LocalConfig;
using config::Reply;

using Users = std::map<std::string, std::string>;  // each with its one flag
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

// A LocalConfig, and a Redis with an ACL file.
class Primary {
 public:
  Users file = {{"default", "on"}, {"changed", "on"}, {"dropped", "on"}};
  Users users = file;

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
    loads_ = 0;
    run_id_ += '+';
    reconnect();
  }

  // Only what was written to the disk is kept.
  void restart_azimuth() {
    WireWriter out;
    memory_.write(out, true);
    const std::string bytes = out.take();
    WireReader in(bytes);
    memory_ = {};
    memory_.read(in);
    local_ = std::make_unique<LocalConfig>(record_, memory_, events_,
                                           [](const config::Name&) { return false; });
    local_->on_connected();
  }

  // Lets a survey become due, and answers until nothing is asked.
  void work() {
    now_ = now_ + seconds(3);
    for (auto batch = local_->take_commands(now_); !batch.empty();
         batch = local_->take_commands(now_)) {
      for (const Command& command : batch) local_->on_reply(now_, answer(command));
    }
  }

  // The leader's reading before or after a client's ACL LOAD.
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

 private:
  Reply answer(const Command& command) const {
    Reply reply;
    if (command == Command{"CONFIG", "GET", "aclfile"}) {
      reply = pair_reply("aclfile", text_reply("users.acl"));
    } else if (command[0] == "INFO") {
      reply.text = "redis_version:7.0.15\r\nrun_id:" + run_id_ +
                   "\r\ncmdstat_acl|load:calls=" + std::to_string(loads_) + ",failed_calls=0\r\n";
    } else if (command == Command{"ACL", "USERS"}) {
      for (const auto& each : users) reply.elements.push_back(text_reply(each.first));
    } else if (command[0] == "ACL" && command[1] == "GETUSER" && users.contains(command[2])) {
      reply.elements = {text_reply(users.at(command[2]))};
      reply = pair_reply("flags", reply);
    }
    return reply;
  }

  config::Record record_;
  config::Memory memory_;
  std::vector<config::Event> events_;
  std::unique_ptr<LocalConfig> local_;
  Instant now_{};
  std::string run_id_ = "run";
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

}  // namespace azimuth::config_local_test
