#include "tests/sim/fake_users.h"

#include <utility>

namespace azimuth::sim {

namespace {

using config::Kind;

config::Reply list_of(std::vector<config::Reply> elements) { return {{}, std::move(elements)}; }

ChangeId change_in(const std::string& text) { return static_cast<ChangeId>(std::stoul(text)); }

}  // namespace

config::Command command_that_sets(const config::Name& name, std::optional<ChangeId> value) {
  if (!value) return {"ACL", "DELUSER", name.text};
  if (name.kind == Kind::kSetting) return {"CONFIG", "SET", name.text, std::to_string(*value)};
  return {"ACL", "SETUSER", name.text, "reset", "on", "~" + std::to_string(*value)};
}

void FakeUsers::start() {
  table_ = files_;
  acl_saves_ = rewrites_ = 0;
}

void FakeUsers::lose_files() {
  files_ = {{{Kind::kUser, "default"}, 0},
            {{Kind::kUser, "ann"}, 0},
            {{Kind::kSetting, "maxmemory"}, 0},
            {{Kind::kSetting, "timeout"}, 0}};
}

config::Command FakeUsers::save_command() const {
  return has_acl_file_ ? config::Command{"ACL", "SAVE"} : config::Command{"CONFIG", "REWRITE"};
}

void FakeUsers::save(Kind kind) {
  std::erase_if(files_, [kind](const auto& each) { return each.first.kind == kind; });
  for (const auto& each : table_) {
    if (each.first.kind == kind) files_.insert(each);
  }
}

bool FakeUsers::knows(const config::Command& command) const {
  if (command[0] != "CONFIG") return command[0] == "ACL";
  return command.size() < 3 || command[2] == "*" || command[2] == "aclfile" ||
         table_.contains({Kind::kSetting, command[2]});
}

std::optional<config::Reply> FakeUsers::execute(const config::Command& command) {
  return command[0] == "ACL" ? acl(command) : configure(command);
}

std::string FakeUsers::command_stats() const {
  return "# Commandstats\r\ncmdstat_acl|save:calls=" + std::to_string(acl_saves_) +
         "\r\ncmdstat_config|rewrite:calls=" + std::to_string(rewrites_) + "\r\n";
}

std::optional<config::Reply> FakeUsers::acl(const config::Command& command) {
  const std::string& verb = command.at(1);
  const auto keys = std::ranges::find_if(command, [](auto& word) { return word.starts_with('~'); });
  config::Reply reply;
  if (verb == "USERS") {
    for (const auto& each : table_) {
      if (each.first.kind == Kind::kUser) reply.elements.push_back({each.first.text});
    }
  } else if (verb == "GETUSER") {
    const auto found = table_.find({Kind::kUser, command.at(2)});
    if (found == table_.end()) return reply;
    reply =
        list_of({{"flags"}, list_of({{"on"}}), {"keys"}, {"~" + std::to_string(found->second)}});
  } else if (verb == "SETUSER" && keys != command.end()) {
    table_[{Kind::kUser, command.at(2)}] = change_in(keys->substr(1));
  } else if (verb == "LIST") {
    for (const auto& [name, value] : table_) {
      if (name.kind == Kind::kUser)
        reply.elements.push_back({"user " + name.text + " on ~" + std::to_string(value)});
    }
  } else if (verb == "CAT") {
    return reply;
  } else if (verb == "DELUSER") {
    table_.erase({Kind::kUser, command.at(2)});
  } else if (verb == "SAVE" && has_acl_file_) {
    ++acl_saves_;
    save(Kind::kUser);
  } else {
    return std::nullopt;
  }
  return reply;
}

std::optional<config::Reply> FakeUsers::configure(const config::Command& command) {
  const std::string& verb = command.at(1);
  config::Reply reply;
  if (verb == "GET" && command.at(2) == "aclfile") {
    reply = list_of({{"aclfile"}, {has_acl_file_ ? "users.acl" : ""}});
  } else if (verb == "GET") {
    for (const auto& [name, value] : table_) {
      if (name.kind != Kind::kSetting || (command[2] != "*" && command[2] != name.text)) continue;
      reply.elements.push_back({name.text});
      reply.elements.push_back({std::to_string(value)});
    }
  } else if (verb == "SET") {
    table_[{Kind::kSetting, command.at(2)}] = change_in(command.at(3));
  } else if (verb == "REWRITE") {
    ++rewrites_;
    save(Kind::kSetting);
    if (!has_acl_file_) save(Kind::kUser);
  } else {
    return std::nullopt;
  }
  return reply;
}

}  // namespace azimuth::sim
