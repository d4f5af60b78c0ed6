// Implements how the fake Redis stores azimuth's checkpoints.
#include "session/checkpoint.h"
#include "tests/sim/fake_redis.h"
#include "tests/sim/stream_text.h"

namespace azimuth::sim {

Position DataSet::checkpoint() const {
  return std::max(checkpoint_from(checkpoint_function).value_or(Checkpoint{}).position,
                  checkpoint_from(checkpoint_value).value_or(Checkpoint{}).position);
}

void DataSet::run(const std::string& command) {
  const std::vector<std::string> words = stream_words(command);
  if (words[0] == "FUNCTION") {
    const std::string& code = words.back();
    const std::size_t name = code.find('\'') + 1;
    checkpoint_function = words[1] == "LOAD" ? code.substr(name, code.rfind('\'') - name) : "";
  } else if (words[0] == "SET" || words[0] == "DEL") {
    checkpoint_value = words[0] == "SET" ? words.back() : "";
  } else {
    return;
  }
  changes.push_back({0, std::make_shared<const std::string>(command)});
  bytes += command.size();
}

void FakeRedis::change_checkpoint(const std::vector<std::string>& command, std::size_t database) {
  if (std::exchange(stream_database_, database) != database)
    propagate({"SELECT", std::to_string(database)});
  data_.run(stream_command(command));
  propagate(command);
}

}  // namespace azimuth::sim
