#include "conf/url.h"

#include <algorithm>

#include "conf/letters.h"
#include "conf/limits.h"
#include "conf/outside_values.h"
#include "conf/plain_text.h"
#include "conf/text.h"

namespace azimuth {
namespace {

constexpr std::string_view kSchemeEnd = "://";
constexpr std::string_view kPasswordOption = "password=";
constexpr std::size_t kNowhere = std::string_view::npos;

struct Scheme {
  std::string_view name;
  Url::Kind kind;
  bool tls;
  std::uint16_t port;
};
constexpr Scheme kSchemes[] = {
    {"redis", Url::Kind::kRedis, false, 6379},
    {"rediss", Url::Kind::kRedis, true, 6379},
    {"valkey", Url::Kind::kRedis, false, 6379},
    {"valkeys", Url::Kind::kRedis, true, 6379},
    {"unix", Url::Kind::kUnix, false, 0},
    {"redis+unix", Url::Kind::kUnix, false, 0},
    {"sentinel", Url::Kind::kSentinel, false, 26379},
    {"redis+sentinel", Url::Kind::kSentinel, false, 26379},
    {"redis-sentinel", Url::Kind::kSentinel, false, 26379},
    {"rediss+sentinel", Url::Kind::kSentinel, true, 26379},
    {"rediss-sentinel", Url::Kind::kSentinel, true, 26379},
    {"cluster", Url::Kind::kCluster, false, 6379},
    {"redis+cluster", Url::Kind::kCluster, false, 6379},
    {"rediss+cluster", Url::Kind::kCluster, true, 6379},
    {"http", Url::Kind::kHttp, false, 80},
    {"https", Url::Kind::kHttp, true, 443},
};

// Whether the text has a "?name=" in it.
bool holds_option(std::string_view text) {
  take_until(text, '?');
  while (!text.empty()) {
    const std::string_view part = take_until(text, '?');
    const std::size_t equals = part.find('=');
    if (equals != kNowhere && is_name(part.substr(0, equals))) return true;
  }
  return false;
}

// Parses the part of a URL after "scheme://". If there are several mistakes, only the first is
// reported.
class UrlReader {
 public:
  explicit UrlReader(const Scheme& scheme) : default_port_(scheme.port) {
    url_.kind = scheme.kind;
    url_.tls = scheme.tls;
  }

  Result<Url> read(std::string_view rest) {
    const bool is_socket = url_.kind == Url::Kind::kUnix;
    // The last @ ends the login, so that a pasted password may hold @, /, ? and # unescaped.
    const std::size_t at = is_socket ? rest.rfind("@/") : rest.rfind('@');
    if (at != kNowhere) {
      read_login(rest.substr(0, at));
      rest.remove_prefix(at + 1);
    }
    if (rest.find('#') != kNowhere) {
      fail("has a # behind its host: write a master name as /mymaster, and # in an option as %23");
    }
    std::string_view place = take_until(rest, '?');
    if (is_socket) {
      add_address("unix:" + decoded(place));
    } else {
      read_hosts(take_until(place, '/'));
      read_path(place);
    }
    while (!rest.empty()) read_option(take_until(rest, '&'));
    if (!mistake_.empty()) return make_error(ErrorCode::kInvalid, Fault::kSelf, mistake_);
    return url_;
  }

 private:
  void fail(std::string_view message) {
    if (mistake_.empty()) mistake_ = message;
  }

  std::string decoded(std::string_view text) {
    if (!has_valid_escapes(text)) {
      fail("has a % without two hexadecimal digits behind it: write % itself as %25");
    }
    return percent_decoded(text);
  }

  // A login without a colon is a password, as for redis-cli.
  void read_login(std::string_view login) {
    if (login.find(kSchemeEnd) != kNowhere) {
      fail("holds more than one URL: write one, such as \"sentinel://s1,s2/mymaster\"");
    }
    // The last @ may be inside an option, as in "host?password=a@b". Reject such a URL, because
    // azimuth would take "b" for the host and send it part of the password.
    if (holds_option(login) || login.find(kPasswordOption) != kNowhere) {
      fail("has an @ behind an option: write @ in an option as %40, and ? in a password as %3F");
    }
    if (login.find(':') != kNowhere) url_.username = decoded(take_until(login, ':'));
    url_.password = decoded(login);
  }

  void read_hosts(std::string_view hosts) {
    do {
      const std::string host(trimmed(take_until(hosts, ',')));
      const bool has_port = host.find(':') != kNowhere && !host.ends_with(']');
      add_address(has_port ? host : host + ":" + std::to_string(default_port_));
    } while (!hosts.empty());
    if (url_.addresses.size() > 1 && !url_.names_group()) {
      fail("names more than one host: write one, or list them as nodes under [follow] or [shards]");
    }
  }

  void add_address(const std::string& text) {
    const Result<Endpoint> address = parse_endpoint(text);
    if (address.ok()) return url_.addresses.push_back(*address);
    fail(url_.kind == Url::Kind::kUnix ? "has no valid path: write \"unix:///run/redis/redis.sock\""
                                       : "has no valid host and port: write host:port or "
                                         "[IPv6]:port, behind an @ if there is a login");
  }

  void read_path(std::string_view path) {
    if (path.ends_with('/')) path.remove_suffix(1);
    if (url_.kind == Url::Kind::kSentinel) {
      url_.master_name = decoded(take_until(path, '/'));
      if (url_.master_name.empty()) {
        fail("lacks the master name: write \"sentinel://s1:26379,s2:26379/mymaster\"");
      }
    }
    read_database(path);
  }

  // Refuses any database but 0. Ignoring the number would silently put the keys into database 0.
  void read_database(std::string_view number) {
    if (number.empty() || number == "0") return;
    fail(std::all_of(number.begin(), number.end(), is_digit)
             ? "names a database, which each client selects for itself: write the number in the "
               "clients' URLs, and none here"
             : "has a path that means nothing here: write the URL without it");
  }

  void read_option(std::string_view value) {
    const std::string_view name = take_until(value, '=');
    const bool sentinel = url_.kind == Url::Kind::kSentinel;
    if (name == "db") {
      read_database(value);
    } else if (name == "username") {
      url_.username = decoded(value);
    } else if (name == "password") {
      url_.password = decoded(value);
    } else if (name == "sentinel_username" && sentinel) {
      url_.sentinel_username = decoded(value);
    } else if (name == "sentinel_password" && sentinel) {
      url_.sentinel_password = decoded(value);
    } else {
      fail(
          "has an unknown option behind its ?: write only db, username and password there, and "
          "with sentinel:// also sentinel_username and sentinel_password");
    }
  }

  std::uint16_t default_port_;
  Url url_;
  std::string mistake_;
};

}  // namespace

bool is_url(std::string_view text) {
  if (!text.starts_with("unix:")) return text.find(kSchemeEnd) != kNowhere;
  // A "unix:" address counts as a URL only if it has a login or options. Otherwise its path is
  // taken literally, without percent-decoding.
  return text.starts_with("unix://") && (text.find("@/") != kNowhere || text.find('?') != kNowhere);
}

Result<Url> parse_url(std::string_view text) {
  if (text.size() > kSettingTextBytesMax) {
    return Error{.message = "is longer than " + std::to_string(kSettingTextBytesMax) +
                            " bytes: write a shorter URL"};
  }
  const std::size_t end = text.find(kSchemeEnd);
  for (const Scheme& scheme : kSchemes) {
    if (end == kNowhere || !equal_ignoring_case(text.substr(0, end), scheme.name)) continue;
    return UrlReader(scheme).read(text.substr(end + kSchemeEnd.size()));
  }
  return Error{
      .message =
          "does not begin with a known scheme: write redis://, rediss://, unix://, cluster:// or "
          "sentinel://, or "
          "host:port alone"};
}

bool may_hold_password(std::string_view text) {
  if (text.find('@') != kNowhere || with_passwords_masked(text) != text) return true;
  // If the user forgot the @, as in "redis://user:secret", the password looks like a port. So any
  // URL with a port or with options may hold a password.
  const std::size_t scheme = text.find(kSchemeEnd);
  return scheme != kNowhere && text.find_first_of(":?", scheme + 1) != kNowhere;
}

std::string with_passwords_masked(std::string_view argument) {
  std::string masked(argument);
  const auto mask = [&](std::size_t from, std::size_t to) {
    masked.replace(from, to - from, to - from, '*');
  };
  const std::size_t at = argument.rfind('@');
  const std::size_t scheme = argument.find(kSchemeEnd);
  if (at != kNowhere && scheme < at) mask(scheme + kSchemeEnd.size(), at);
  if (const std::size_t key = lower_case(argument).find(kPasswordOption); key != kNowhere) {
    mask(key + kPasswordOption.size(), argument.size());
  }
  return masked;
}

}  // namespace azimuth
