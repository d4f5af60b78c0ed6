// What azimuth asks Redis for itself is spelled as nobody else spells it: "rolE". Redis looks a
// name up whatever its case, and shows it as it came. So every azimuth can tell in MONITOR, SLOWLOG
// and the like what a client has asked and what azimuth has, its own or another one.
// Azimuth's logins are built here too. Pure.
#pragma once

#include <cstddef>
#include <initializer_list>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "session/reply_framer.h"

namespace azimuth {

// ROLE: "rolE".
std::string own_name(std::string_view name);
// Whether azimuth asks this, and spells it so.
bool is_own_name(std::string_view name) noexcept;
// The name under which a client's command goes to Redis: in lower case if the client has copied
// azimuth's spelling, which would hide the command from MONITOR. Any other name is unchanged.
std::string_view forwarded_name(std::string_view name) noexcept;

// A request as append_request() writes it, with its first word so spelled.
void append_own_request(std::string& out, std::span<const std::string_view> args);
std::string own_request(std::span<const std::string_view> args);
std::string own_request(std::initializer_list<std::string_view> args);

// The one place that builds AUTH.
// An empty `user` gives the form with one argument. That logs in as the default user, and unlike
// `AUTH default SECRET` it fails where this user has no password.
inline std::vector<std::string> auth_words(std::string_view user, std::string_view secret) {
  if (user.empty()) return {"AUTH", std::string(secret)};
  return {"AUTH", std::string(user), std::string(secret)};
}

// The same as a request in azimuth's own spelling.
inline std::string auth_request(std::string_view user, std::string_view secret) {
  const std::vector<std::string> words = auth_words(user, secret);
  return own_request(std::vector<std::string_view>(words.begin(), words.end()));
}

// What a new connection begins with: that request, or nothing if there is no secret.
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
  // The first of `bytes`, all of one kind. Size 0: too few have come to tell, and they are to come
  // again with the next.
  Piece next(std::string_view bytes) noexcept;
  // No reply is under way, so another one may be put in.
  bool between_replies() const noexcept { return !begun_; }

 private:
  ReplyCursor cursor_;
  bool begun_ = false;  // a line, or a reply to something else, which is `shown_`
  bool shown_ = true;
};

}  // namespace azimuth
