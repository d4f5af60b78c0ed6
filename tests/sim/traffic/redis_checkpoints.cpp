// The simulated Redis's side of the commands with which azimuth writes, reads and deletes its
// checkpoints.
#include <algorithm>

#include "session/checkpoint.h"
#include "tests/sim/simulation.h"
#include "tests/sim/traffic/redis_session.h"
#include "tests/sim/traffic/resp.h"

namespace azimuth::sim {
namespace {

std::string list_of_libraries(const std::string& function) {
  using resp::bulk;
  if (function.empty()) return resp::array_head(0);
  return "*1\r\n*6\r\n" + bulk("library_name") + bulk(kCheckpointLibrary) + bulk("engine") +
         bulk("LUA") + bulk("functions") + "*1\r\n*6\r\n" + bulk("name") + bulk(function) +
         bulk("description") + "$-1\r\n" + bulk("flags") + "*0\r\n";
}

}  // namespace

bool RedisSession::is_for_checkpoints(const Words& words) {
  if (words[0] == "FUNCTION") return words.at(1) != "STATS";
  return std::ranges::count(words, std::string_view(kCheckpointKey)) != 0;
}

std::string RedisSession::checkpoint_refusal(const std::string& verb, const Words& words) const {
  const bool stores = verb == "LOAD" || verb == "SET" || verb == "EVAL";
  const RefusedCheckpoints refused = simulation_.refused_checkpoints;
  if ((stores && refused == RefusedCheckpoints::kAll) ||
      (verb == "LOAD" && refused == RefusedCheckpoints::kLibrary))
    return "NOPERM this user has no permissions to run this command";
  if (verb != "LIST" && verb != "GET" && !write_refusal().empty()) return write_refusal();
  if (redis().loading()) return "LOADING Redis is loading the dataset in memory";
  std::string busy = error_if(Obstacle::kBusy, words, "BUSY Redis is busy running a script.");
  if (!busy.empty() || !stores || verb == "EVAL") return busy;
  return error_if(Obstacle::kOutOfMemory, words,
                  "OOM command not allowed when used memory > 'maxmemory'.");
}

std::string RedisSession::checkpoint(const Words& words) {
  const std::string& verb = words[0] == "FUNCTION" ? words[1] : words[0];
  if (const std::string why = checkpoint_refusal(verb, words); !why.empty())
    return resp::error(why);
  const DataSet& data = redis().data();
  const bool is_its_database = context_.database == kCheckpointDatabaseMax;
  const bool has_key = is_its_database && !data.checkpoint_value.empty();
  if (verb == "LIST") return list_of_libraries(data.checkpoint_function);
  if (verb == "GET") return has_key ? resp::bulk(data.checkpoint_value) : nil();
  if (verb == "DEL" && !has_key) return resp::integer(0);
  if (verb == "DELETE" && data.checkpoint_function.empty())
    return resp::error("ERR Library not found");
  const bool sets = is_its_database && (verb == "SET" || verb == "EVAL");
  if (!sets && verb != "LOAD" && verb != "DELETE" && verb != "DEL") return unknown(words);
  if ((sets || verb == "LOAD") && epoch_ == 0)
    simulation_.fail(machine_, "I2", "a checkpoint goes to Redis without the lease");
  redis().change_checkpoint(sets ? Words{"SET", kCheckpointKey, words.back()} : words,
                            context_.database);
  if (verb == "LOAD") return resp::bulk(kCheckpointLibrary);
  return verb == "DEL" ? resp::integer(1) : "+OK\r\n";
}

}  // namespace azimuth::sim
