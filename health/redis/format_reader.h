// Asks a server for its RDB version. RedisPilot sends the reader's commands.
//
// The replies to FUNCTION DUMP and to DUMP end with that version. FUNCTION DUMP needs no data, but
// azimuth's user may lack the right to it. The reader then picks a key, and dumps it if it is
// small:
//
//   FUNCTION DUMP -> RANDOMKEY -> MEMORY USAGE -> DUMP
//
// Invariants: a server is asked only if copy_format() does not know its release. The commands only
// read, and leave the connection in database 0. An attempt that fails is repeated after a pause.
// An answer holds for one server process. Pure. Sources: createDumpPayload in Redis's cluster.c,
// and functionDumpCommand in functions.c.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "conf/instant.h"
#include "health/redis/redis_state.h"
#include "health/redis/server_release.h"
#include "session/info_fields.h"

namespace azimuth {

class FormatReader {
 public:
  using Commands = std::vector<std::vector<std::string>>;

  // Returns the commands of the next step, or none if no step is due. `state` and `info` come from
  // the server's last INFO.
  Commands ask(Instant now, const RedisState& state, const InfoFields& info);
  void on_reply(const RedisReply& reply);
  // Call for each new connection, since the replies on the old one will never come.
  void on_connected();

  // Returns the release of the server in `state`, with the RDB version that the server has given.
  ServerRelease release(const RedisState& state) const;

 private:
  enum class Step : std::uint8_t { kFunctions, kPick, kMeasure, kDump };

  std::vector<std::string> command() const;

  std::string run_id_;   // the process that is being asked, or that has answered
  unsigned format_ = 0;  // the answer; 0 until there is one
  Step step_ = Step::kFunctions;
  Instant next_attempt_{};
  std::size_t unanswered_ = 0;
  int database_ = 0;  // the database of `key_`
  std::string key_;
};

}  // namespace azimuth
