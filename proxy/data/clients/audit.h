// Logs failed logins, denied commands and operators' commands with the client's address, and counts
// refusals for the status page. Redis cannot do this: it sees only azimuth's connections.
//
// Invariants: no password, rule, value or key is logged. A connection that repeats a mistake is
// logged once in ten seconds, on top of the log's own limit. Owned by one worker.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <string_view>
#include <unordered_set>

#include "proxy/data/clients/client.h"

namespace azimuth {

class Audit {
 public:
  explicit Audit(Worker& worker);

  // Whether a command with this id (at most kExtraCommandId) may be an operator's command to log.
  bool concerns(uint16_t command) const { return concerns_[command]; }
  // Call when a command for which concerns() is true has been forwarded. `frame` describes the
  // request at `begin`.
  void on_command(const Client& client, const RequestFrame& frame, const char* begin);
  // Call when the client gets an error for the command with this id. `reply` begins with that
  // error.
  void on_error(const Client& client, uint16_t command, std::string_view reply);
  // `user` is the name that was tried; it is empty if azimuth cannot tell which argument is the
  // name and which the password.
  void on_failed_login(const Client& client, std::string_view user);

 private:
  bool is_news(const Client& client, size_t mistake);

  std::array<bool, kCommandIdCount> concerns_{};
  Worker& worker_;
  std::unordered_set<size_t> logged_;  // one hash for each logged pair of connection and failure
  uint64_t logged_since_ms_ = 0;
};

}  // namespace azimuth
