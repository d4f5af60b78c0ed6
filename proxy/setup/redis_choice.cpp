#include "proxy/setup/redis_choice.h"

#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <optional>

#include "conf/outside_values.h"
#include "conf/quoted.h"
#include "conf/url.h"
#include "health/config/change.h"
#include "health/redis/lazy_free.h"
#include "health/redis/server_release.h"
#include "proxy/base/base64.h"
#include "proxy/base/random.h"
#include "proxy/control/reload/reload.h"
#include "proxy/group/redis/blocking_socket.h"
#include "proxy/merge/redis.h"
#include "proxy/net/host_addresses.h"
#include "proxy/setup/prompt.h"
#include "proxy/setup/refusal.h"
#include "proxy/tools/doctor_redis.h"
#include "session/own_command.h"

namespace azimuth::setup {
namespace {

constexpr std::string_view kOrOwn = "; or pass --own-redis, and azimuth runs another beside it";

// The facts gathered about an existing Redis on this machine.
struct Found {
  Endpoint address;
  bool closed = false;  // true if this Redis requires a login
  Login login;
  merge::Info info;
  Findings rights;
  std::vector<std::string> lazy_free_off;
  RedisConf access;
  std::optional<DirectClients::ByHost> sentinels;
  std::string or_own;  // kOrOwn, or empty where that advice does not apply

  RedisChoice choice(const RedisOptions& options) const {
    return {address, {}, login, closed, {}, lazy_free_off, options.link, access, sentinels};
  }
  std::string name() const { return "the Redis at " + to_string(address); }
  bool is_replica() const { return info.text("role") != "master"; }
  bool is_unused() const {
    return !closed && !is_replica() && info.keyspace().empty() &&
           info.number("connected_clients") <= 1 && info.number("connected_slaves") == 0 &&
           info.number("keyspace_hits") + info.number("keyspace_misses") == 0 &&
           info.number("rdb_changes_since_last_save") + info.number("expired_keys") == 0;
  }
};

// Returns the first server that is on the PATH, or "" if none is. The last name is Amazon Linux's.
std::string installed_server() {
  for (const char* program : {"redis-server", "valkey-server", "redis6-server"}) {
    if (can_be_run(program)) return program;
  }
  return {};
}

// Returns a Found with only the address and the login filled in, as the operator gave them.
Found wanted_by(const RedisOptions& options) {
  Found wanted;
  if (options.may_be_own) wanted.or_own = kOrOwn;
  wanted.address = tcp_endpoint("127.0.0.1", 6379);
  if (const char* const password = std::getenv("REDISCLI_AUTH")) wanted.login.password = password;
  if (is_url(options.address)) {
    const Url url = must<Mistake>(parse_url(options.address), "--redis ");
    if (url.tls || url.names_group() || url.kind == Url::Kind::kHttp) {
      throw Mistake("--redis names the one Redis on this machine, without TLS: write HOST:PORT");
    }
    wanted.address = url.addresses.front();
    if (url.has_login()) wanted.login = {url.username, url.password};
  } else if (!options.address.empty()) {
    if (may_hold_password(options.address)) throw Mistake("--redis: write HOST:PORT, or a URL");
    wanted.address = must<Mistake>(parse_endpoint(options.address), "--redis ");
  }
  if (!is_this_machine(wanted.address)) {
    throw Mistake(wanted.name() +
                  " is on another machine: run this command there, or copy from it with " +
                  "`azimuth init --from`");
  }
  if (!options.user.empty()) wanted.login.username = options.user;
  if (!options.password_file.empty()) wanted.login.password = password_from(options.password_file);
  if (wanted.login.username.empty() && wanted.login.password.empty())
    wanted.login = options.usual_login;
  return wanted;
}

// Runs `command` and returns Redis's error, or "" on success.
std::string error_of(merge::Redis& redis, const merge::Command& command) {
  const merge::Reply reply = redis.reply_to(command);
  return reply.error ? printable(reply.text.value_or("ERR"), kQuotedInErrorBytesMax) : "";
}

// Logs in to Redis, or throws. Tries the cluster's Redis login (`clusters`) first, then the login
// that the operator gave (`found.login`). If neither has a password, prompts for a password on the
// terminal.
void log_in(merge::Redis& redis, Found& found, const Login& clusters) {
  const Login given = std::exchange(found.login, {});
  const std::string user = given.username.empty() ? clusters.username : given.username;
  if (!found.closed && user.empty()) return;
  const auto accepts = [&](const Login& login) {
    found.login = login;
    return !login.password.empty() &&
           error_of(redis, auth_words(login.username, login.password)).empty();
  };
  if (accepts(clusters) || accepts({user, given.password})) return;
  const bool asks = clusters.password.empty() && given.password.empty() && ::isatty(0) != 0;
  if (asks && accepts({user, read_secret("Password of " + found.name() + ": ")})) return;
  if (!clusters.password.empty()) {
    throw Refusal(found.name() + " refuses the cluster's login, which all members need alike: " +
                  "give it that password" + found.or_own +
                  ". If the cluster's has changed, name the new one with --password-file FILE");
  }
  throw Refusal(found.name() + (found.login.password.empty() ? " wants a" : " refuses that") +
                " password: name the right one with --password-file FILE, or in REDISCLI_AUTH");
}

// Returns RedisChoice::access. Directives without a value are left out.
RedisConf access_directives(merge::Redis& redis) {
  RedisConf conf;
  for (const char* pattern : {"bind", "dir", "tls-*"}) {
    const merge::Reply reply = redis.reply_to({"CONFIG", "GET", pattern});
    for (std::size_t i = 0; i + 1 < reply.elements.size(); i += 2) {
      const std::string name = reply.elements[i].text.value_or("");
      const std::string value = reply.elements[i + 1].text.value_or("");
      if (value.empty()) continue;
      conf.push_back(name == "bind" ? config::split("bind " + value, ' ') : Directive{name, value});
    }
  }
  return conf;
}

// Whether the process that was found also answers at `other`.
bool also_answers_at(const Endpoint& other, const Found& found, const RedisSettings& link) {
  const SocketAddress address = must(address_to_dial(other));
  const TlsTarget tls = tls_towards(other, link);
  const auto open = [&](RedisSocket& socket) { return socket.open(address, tls); };
  try {
    merge::Redis redis(blocking_server(found.name(), {}, open, seconds(5), found.login.username,
                                       found.login.password));
    return redis.info().text("run_id") == found.info.text("run_id");
  } catch (const merge::Failure&) {
    return false;
  }
}

// Connects to Redis and fills in `found`. Returns nullopt if --redis was not given and nothing
// listens at the default address. Throws on other failures.
std::optional<Found> look_at_redis(const RedisOptions& options, Found found,
                                   const Login& clusters) {
  std::string why;
  const SocketAddress address = must(address_to_dial(found.address), found.name() + ": ");
  const TlsTarget tls = tls_towards(found.address, options.link);
  const auto open = [&](RedisSocket& socket) { return socket.open(address, tls); };
  bool absent = false;
  try {
    merge::Redis redis(blocking_server(found.name(), {}, open, seconds(5)));
    found.closed = error_of(redis, {"PING"}).starts_with("NOAUTH");
    log_in(redis, found, clusters);
    why = error_of(redis, {"INFO", "server"});
    if (!why.empty()) throw merge::Failure("it refuses INFO: " + why);
    found.info = redis.info();
    found.rights = rights_at(redis, to_string(found.address), found.login.username);
    for (const std::string_view name : kLazyFreeSettings) {
      const merge::Reply reply = redis.reply_to({"CONFIG", "GET", std::string(name)});
      if (reply.elements.size() == 2 && reply.elements[1].text == "no")
        found.lazy_free_off.emplace_back(name);
    }
    found.access = access_directives(redis);
    const merge::Reply list = redis.reply_to({"CLIENT", "LIST"});
    if (!list.error)
      found.sentinels = read_direct_clients(list.text.value_or(""), {}, false).sentinels;
    return found;
  } catch (const ConnectionFailure& failure) {
    why = failure.what();
    if (failure.error == RedisSocket::kUntrusted)
      throw Refusal(why + ".\nTo verify another name, add --tls-server-name NAME");
    absent = failure.error == -ECONNREFUSED;
  } catch (const merge::Failure& failure) {
    why = failure.what();
    if (!found.login.username.empty()) {
      throw Refusal(
          found.name() + " cannot be used as the user " + printable(found.login.username) + ": " +
          why + ". If that user lacks rights, name another with --user NAME --password-file FILE");
    }
  }
  if (absent && options.address.empty()) return std::nullopt;
  if (!absent) why = found.name() + " cannot be used: " + why;
  throw Refusal(why + "; start it, name another with --redis ADDR" + found.or_own);
}

void check_fit(const Found& found) {
  const merge::Info& info = found.info;
  std::string why = why_unsupported(server_release(
      info.text("redis_version"), info.text("server_name"), info.text("valkey_version")));
  if (!why.empty()) throw Refusal(found.name() + ": " + why);
  // Detect a Redis that another azimuth node already manages. Such a node keeps a replication
  // connection to its Redis (the "tap"), which INFO lists as a replica with port=0.
  const bool tapped = std::ranges::any_of(info.all(), [](const auto& field) {
    return field.first.starts_with("slave") && field.second.find(",port=0,") != std::string::npos;
  });
  if (info.number("loading") != 0) why = " is loading its data: wait until it has";
  if (tapped) why = " belongs to another azimuth already: stop that one";
  if (info.number("cluster_enabled") != 0 || info.text("role").empty()) {
    why = " is a Sentinel or part of a Redis Cluster: name a plain one with --redis ADDR";
  }
  if (!why.empty()) throw Refusal(found.name() + why + found.or_own);
  for (const Finding& each : found.rights) {
    if (each.level != Finding::Level::kProblem) continue;
    throw Refusal(found.name() + " cannot be used: " + each.text + ": " + each.advice);
  }
}

// Returns the running Redis that the node should use, or nullopt if azimuth should start its own.
std::optional<Found> existing_redis(const RedisOptions& options, const Found& wanted,
                                    const Login& clusters) {
  if (options.own) return std::nullopt;
  std::optional<Found> found = look_at_redis(options, wanted, clusters);
  if (!found) return found;
  if (options.address.empty() && found->is_unused() && !installed_server().empty()) {
    if (options.suggests_stop) {
      std::printf("Leaving %s alone: it is empty and unused, and you may switch it off.\n",
                  found->name().c_str());
    }
    return std::nullopt;
  }
  check_fit(*found);
  const Endpoint loopback = tcp_endpoint("127.0.0.1", found->address.port);
  if (options.prefers_loopback && also_answers_at(loopback, *found, options.link))
    found->address = loopback;
  return found;
}

RedisChoice own_redis(const Login& login) {
  const std::string program = installed_server();
  if (program.empty()) {
    throw Refusal(
        "there is no redis-server on the PATH: install your system's package of Redis or Valkey, "
        "or name a running one with --redis ADDR. Note that sudo may have a shorter PATH");
  }
  return {std::nullopt, program, login, !login.password.empty()};
}

}  // namespace

std::string password_from(const std::string& file) {
  return must(password_in_file(must(read_settings_file(file))), printable(file) + ": ");
}

TlsTarget tls_towards(const Endpoint& address, const RedisSettings& link) {
  SettingsResult read;
  read.settings.redis = link;
  std::vector<SettingsError> errors;
  const TlsContexts contexts = read_tls_contexts(read, errors);
  if (!errors.empty()) throw Refusal(errors.front().message);
  return contexts.target(address);
}

std::string unused_redis_pid() {
  Found found = wanted_by({});
  const SocketAddress address = must(address_to_dial(found.address));
  const auto open = [&](RedisSocket& socket) { return socket.open(address, {}); };
  try {
    found.info = merge::Redis(blocking_server(found.name(), {}, open, seconds(5))).info();
    return found.is_unused() ? std::to_string(found.info.number("process_id")) : "";
  } catch (const merge::Failure&) {
    return {};
  }
}

RedisChoice choose_first_redis(const RedisOptions& options) {
  const Found wanted = wanted_by(options);
  const std::optional<Found> found = existing_redis(options, wanted, {});
  if (!found) {
    if (!wanted.login.username.empty()) throw Mistake("--user is for an existing Redis");
    if (!wanted.login.password.empty()) return own_redis(wanted.login);
    std::string password = to_base64(random_bytes(18));
    std::ranges::replace_if(password, [](char c) { return c == '+' || c == '/'; }, 'x');
    return own_redis({{}, password});
  }
  if (found->is_replica()) {
    throw Refusal(found->name() + " is a replica of " + printable(found->info.text("master_host")) +
                  ": run `azimuth init` beside its primary, and then `azimuth join` here");
  }
  return found->choice(options);
}

Url source_named(const std::string& from, const RedisOptions& options) {
  if (!is_url(from) && may_hold_password(from)) throw Mistake("--from: write HOST:PORT, or a URL");
  Url url = must<Mistake>(parse_url(is_url(from) ? from : "redis://" + from), "--from ");
  if (url.kind != Url::Kind::kRedis) throw Mistake("--from names one primary: write HOST:PORT");
  if (url.password.empty()) url.password = wanted_by(options).login.password;
  return url;
}

RedisChoice choose_copying_redis(const RedisOptions& options, const Url& source) {
  const bool as_default = source.username.empty() || source.username == "default";
  if (as_default && options.address.empty()) return own_redis({{}, source.password});
  RedisOptions chosen = options;
  chosen.own = options.address.empty();
  return choose_first_redis(chosen);
}

std::string given_password(const RedisOptions& options) {
  return wanted_by(options).login.password;
}

RedisChoice choose_next_redis(const RedisOptions& options, const Login& clusters, bool is_exposed,
                              const std::vector<std::string>& replids) {
  const std::optional<Found> found = existing_redis(options, wanted_by(options), clusters);
  if (!found) return own_redis(clusters);
  if (found->is_replica()) {
    if (std::ranges::find(replids, found->info.text("master_replid")) == replids.end()) {
      throw Refusal(found->name() + " is a replica of " +
                    printable(found->info.text("master_host")) +
                    ", and has no copy of this cluster's data: start it empty, without replicaof" +
                    found->or_own);
    }
  } else if (!found->info.keyspace().empty()) {
    throw Refusal(found->name() + " holds other data, which joining would erase: start it empty" +
                  found->or_own);
  }
  if (!found->closed && (is_exposed || found->login.password.empty()) &&
      !clusters.password.empty()) {
    throw Refusal(found->name() + " has no password, and the cluster has one: set the same " +
                  "requirepass there" + found->or_own);
  }
  return found->choice(options);
}

}  // namespace azimuth::setup
