// Reads the checkpoints (session/checkpoint.h) that a Redis holds. The pilot sends its questions.
//
// Invariants: the questions leave their connection in database 0, and Redis's settings as they
// were. Data is read once, unless Redis refuses that for a passing reason. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "health/redis/redis_state.h"
#include "session/checkpoint.h"
#include "session/info_fields.h"

namespace azimuth {

class CheckpointReader {
 public:
  using Commands = std::vector<std::vector<std::string>>;

  // Whether found() is about the data that `info` describes.
  bool has_read(const InfoFields& info) const;
  // Begins to read that data. The key is looked for from the database `first_database` on.
  Commands ask(const InfoFields& info, int first_database);
  void on_reply(const RedisReply& reply);
  bool waits() const { return unanswered_ != 0; }

  // One for each library or key. A restored backup may have brought some of another cluster.
  const std::vector<Checkpoint>& found() const { return found_; }
  void forget();
  // Has the data read again if a right was missing, since it may have been granted by now.
  void retry_if_denied();

 private:
  std::string read_;  // identifies the data that was read
  std::size_t unanswered_ = 0;
  std::vector<Checkpoint> found_;
  bool serves_no_stale_data_ = false, denied_ = false;
};

}  // namespace azimuth
