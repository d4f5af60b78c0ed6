// Builds azimuth's own commands, including its logins. Their names are in lower case with a capital
// last letter, as in "rolE". Redis ignores the case, but preserves it in MONITOR and SLOWLOG. So
// any azimuth node can tell clients' commands from those of any azimuth node. Pure.
#pragma once

#include <cstddef>
#include <initializer_list>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "session/reply_framer.h"

namespace azimuth {

// Returns `name` in azimuth's spelling, for example "rolE" for ROLE.
std::string own_name(std::string_view name);
// Whether `name` is one of the commands that azimuth itself sends, in azimuth's spelling.
bool is_own_name(std::string_view name) noexcept;
// Returns the name under which a client's command is sent to Redis. This is normally `name` itself.
// If the client has used azimuth's spelling, the name is returned in lower case, because the
// command would otherwise be hidden from MONITOR.
std::string_view forwarded_name(std::string_view name) noexcept;

// These encode a request like append_request(), with the command's name in azimuth's spelling.
void append_own_request(std::string& out, std::span<const std::string_view> args);
std::string own_request(std::span<const std::string_view> args);
std::string own_request(std::initializer_list<std::string_view> args);

// Returns the arguments of an AUTH command. All of azimuth's AUTH commands are built here. An empty
// `user` gives `AUTH SECRET`, which logs in as the default user. Unlike `AUTH default SECRET`, that
// form fails if the default user has no password.
inline std::vector<std::string> auth_words(std::string_view user, std::string_view secret) {
  if (user.empty()) return {"AUTH", std::string(secret)};
  return {"AUTH", std::string(user), std::string(secret)};
}

// Encodes auth_words() as a request in azimuth's spelling.
inline std::string auth_request(std::string_view user, std::string_view secret) {
  const std::vector<std::string> words = auth_words(user, secret);
  return own_request(std::vector<std::string_view>(words.begin(), words.end()));
}

// Returns a new connection's AUTH request, or an empty string if there is no secret.
inline std::string login_request(std::string_view user, std::string_view secret) {
  return secret.empty() ? std::string() : auth_request(user, secret);
}

// Leaves azimuth's own commands out of what MONITOR shows.
class MonitorFilter {
 public:
  struct Piece {
    std::size_t size = 0;
    bool shown = true;
  };
  // Returns the size of the next piece of `bytes`, and whether to show it. Size 0 means that more
  // input is needed, so pass the same bytes again with more appended.
  Piece next(std::string_view bytes) noexcept;
  // Whether the stream is between two replies, so that another reply may be inserted.
  bool between_replies() const noexcept { return !begun_; }

 private:
  ReplyCursor cursor_;
  bool begun_ = false;  // A MONITOR line or another reply is partly read. `shown_` applies to it.
  bool shown_ = true;
};

}  // namespace azimuth
