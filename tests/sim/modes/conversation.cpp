#include "tests/sim/modes/conversation.h"

#include <iostream>
#include <iterator>
#include <sstream>

#include "tests/sim/modes/front_world.h"
#include "tests/sim/traffic/redis_session.h"

namespace azimuth::sim {

int converse(Mode mode) {
  FrontWorld world(mode, 1, false);
  std::map<std::size_t, RedisSession> connections;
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
    } else if (first == "promote") {
      const std::size_t old = world.shards[0].primary();
      world.fail_over(0, std::stoul(words[0]));
      world.shards[0].rejoin(old);
    } else {
      const std::size_t machine = std::stoul(first);
      RedisSession::Words command = words;
      for (std::string& word : command) {
        if (word[0] == '#') word = value_of(static_cast<WriteId>(std::stoul(word.substr(1))));
      }
      RedisSession& session = connections.try_emplace(machine, world, machine, 1).first->second;
      std::cout << session.execute(command, 1);
    }
  }
  if (!world.going()) std::cerr << world.failure()->what << "\n";
  return world.going() ? 0 : 1;
}

}  // namespace azimuth::sim
