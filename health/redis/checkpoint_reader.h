// Reads the checkpoints (session/checkpoint.h) that a Redis holds. RedisPilot sends the reader's
// commands.
//
// Invariants: the commands leave the connection in database 0, and Redis's settings unchanged. The
// same data is read only once, unless Redis answers with a temporary error. Pure.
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

  // Whether found() is up to date: `info` shows that Redis's data has not changed since the last
  // read.
  bool has_read(const InfoFields& info) const;
  // Returns the commands that read the checkpoints of the data that `info` describes. They look for
  // the checkpoint key in the databases from `first_database` upwards, and in each database above 0
  // that has a single key.
  Commands ask(const InfoFields& info, int first_database);
  void on_reply(const RedisReply& reply);
  bool waits() const { return unanswered_ != 0; }
  // Whether Redis has refused the last read for now, and another read can succeed.
  bool should_retry() const { return should_retry_; }

  // Returns one checkpoint for each function library or key that holds one. A restored backup may
  // contain checkpoints of another cluster.
  const std::vector<Checkpoint>& found() const { return found_; }
  void forget();
  // If the last read failed with NOPERM, allows another read, since the ACL may have changed.
  void retry_if_denied();

 private:
  std::string read_;  // identifies the data that was read
  std::size_t unanswered_ = 0;
  std::vector<Checkpoint> found_;
  bool serves_no_stale_data_ = false, denied_ = false, should_retry_ = false;
  bool allows_stale_data_ = false;  // the last read began by allowing stale reads
};

}  // namespace azimuth
