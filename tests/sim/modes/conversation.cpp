#include "tests/sim/modes/conversation.h"

#include <iostream>
#include <iterator>
#include <sstream>

#include "tests/sim/modes/front_world.h"
#include "tests/sim/traffic/redis_session.h"
#include "tests/sim/traffic/resp.h"

namespace azimuth::sim {
namespace {

class Talk {
 public:
  Talk(Simulation& simulation, std::size_t machine) : session_(simulation, machine, 1) {}

  void play(RedisSession::Words command) {
    const bool reads = command.empty() || command.back() != "&";
    if (!reads) command.pop_back();
    unread_ += session_.poll();
    if (!command.empty()) unread_ += session_.execute(std::move(command), 1, false);
    std::string_view rest = unread_;
    resp::Value frame;
    if (reads) resp::parse(rest, frame);
    const std::size_t size = unread_.size() - rest.size();
    std::cout << unread_.substr(0, size);
    unread_.erase(0, size);
  }

 private:
  RedisSession session_;
  std::string unread_;
};

Obstacles obstacles_named(const RedisSession::Words& names) {
  static const std::map<std::string, Obstacle> all = {
      {"busy", Obstacle::kBusy},          {"memory", Obstacle::kOutOfMemory},
      {"exec", Obstacle::kExecRevoked},   {"keys", Obstacle::kKeysRevoked},
      {"multi", Obstacle::kMultiRevoked}, {"fence", Obstacle::kFenced},
      {"renamed", Obstacle::kExecRenamed}};
  std::set<Obstacle> named;
  for (const std::string& name : names) named.insert(all.at(name));
  return [named](Obstacle each, const auto&) { return named.contains(each); };
}

}  // namespace

int converse(Mode mode) {
  FrontWorld world(mode, 1, false);
  std::map<std::string, Talk> connections;
  for (std::string line; world.going() && std::getline(std::cin, line);) {
    world.pass(seconds_of(3));
    std::istringstream input(line);
    std::string first;
    input >> first;
    const RedisSession::Words words(std::istream_iterator<std::string>(input), {});
    if (first == "begin_move") {
      world.sharding->begin_move(std::stoul(words[0]), std::stoul(words[1]));
    } else if (first == "move_key") {
      world.sharding->move_key(std::stoul(words[0]));
    } else if (first == "end_move") {
      world.sharding->end_move();
    } else if (first == "obstacles") {
      world.obstacles = obstacles_named(words);
    } else if (first == "park") {
      std::erase_if(connections, [&](const auto& each) { return each.first[0] == words[0][0]; });
      RedisServer& server = world.server(std::stoul(words[0]));
      server.shut_down(true);
      server.start({.parked = true});
    } else if (first == "aof") {
      world.server(std::stoul(words[0])).switch_aof_on();
    } else if (first == "promote") {
      const std::size_t old = world.shards[0].primary();
      world.fail_over(0, std::stoul(words[0]));
      world.shards[0].rejoin(old);
    } else {
      const std::size_t machine = std::stoul(first);
      RedisSession::Words command = words;
      for (std::string& word : command) {
        if (word == "''") word.clear();
        if (word[0] == '#') word = value_of(static_cast<WriteId>(std::stoul(word.substr(1))));
      }
      connections.try_emplace(first, world, machine).first->second.play(std::move(command));
    }
  }
  if (!world.going()) std::cerr << world.failure()->what << "\n";
  return world.going() ? 0 : 1;
}

}  // namespace azimuth::sim
