// Addresses written as URLs, the way Redis clients and hosting services spell them:
//
//   redis://[[user:]password@]host[:port][/0]         rediss:// is the same with TLS
//   unix://[[user:]password@]/path
//   sentinel://[[user:]password@]host[:port],.../name[/0][?sentinel_password=...]
//   cluster://[[user:]password@]host[:port],...       rediss+cluster:// is the same with TLS
//   http://host[:port]                                https:// is the same with TLS
//
// Invariant: no error quotes any part of a URL, since a mistyped one may have its password
// anywhere. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "conf/endpoint.h"
#include "conf/result.h"

namespace azimuth {

// A parsed URL. All strings are percent-decoded. A string is empty if the URL lacks that part.
struct Url {
  enum class Kind : std::uint8_t { kRedis, kUnix, kSentinel, kCluster, kHttp };

  Kind kind = Kind::kRedis;
  bool tls = false;
  std::vector<Endpoint> addresses;  // exactly one address, unless names_group() is true
  std::string username, password;
  std::string master_name, sentinel_username, sentinel_password;  // set only for kSentinel

  bool names_group() const { return kind == Kind::kSentinel || kind == Kind::kCluster; }
  bool has_login() const { return !username.empty() || !password.empty(); }
};

// Whether the text is for parse_url() rather than for parse_endpoint().
bool is_url(std::string_view text);

// Parses a URL in one of the forms above. An error's message is worded to be printed after the
// setting's name, and says what to write instead.
Result<Url> parse_url(std::string_view text);

// Returns true if `text`, typed as an address or a setting, may contain a password. Messages must
// not quote such text.
bool may_hold_password(std::string_view text);

// Returns the command-line `argument` with each character of a password replaced by '*', so that
// its length stays the same.
std::string with_passwords_masked(std::string_view argument);

}  // namespace azimuth
