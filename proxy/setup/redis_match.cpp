#include "proxy/setup/redis_match.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cstdio>
#include <optional>

#include "conf/quoted.h"
#include "proxy/control/reload/reload.h"
#include "proxy/group/config/config_keeper.h"
#include "proxy/group/redis/blocking_socket.h"
#include "proxy/merge/redis.h"
#include "proxy/net/host_addresses.h"
#include "proxy/setup/redis_choice.h"
#include "proxy/setup/refusal.h"
#include "session/own_command.h"

namespace azimuth::setup {
namespace {

constexpr std::size_t kStartupBytesMax = 4 * kMiB;
constexpr std::size_t kStartupElementsMax = 16 * kKiB;
constexpr int kPrimaryTries = 3;

std::string startup_request(const Login& login) {
  std::string bytes = login.password.empty() ? merge::encode({"PING"})
                                             : auth_request(login.username, login.password);
  for (const auto& command : config::startup_questions()) bytes += merge::encode(command);
  return bytes + "QUIT\r\n";
}

config::Startup startup_from(std::string_view bytes) {
  ReplyParser parser(kStartupElementsMax);
  parser.feed(bytes);
  parser.next();  // skip the reply to AUTH or PING
  std::vector<ParsedReply> replies;
  while (std::optional<ParsedReply> reply = parser.next()) replies.push_back(std::move(*reply));
  return startup_in(replies);
}

config::Startup startup_at(const Endpoint& endpoint, const Login& login,
                           const TlsTarget& tls = {}) {
  std::string bytes;
  const Result<SocketAddress> address = address_to_dial(endpoint);
  if (!address.ok()) return {};
  const auto open = [&](RedisSocket& socket) { return socket.open(*address, tls); };
  try {
    BlockingSocket socket("Redis", {}, open, kProbePatience);
    socket.send(startup_request(login));
    while (bytes.size() < kStartupBytesMax) bytes += socket.receive();
    return {};
  } catch (const merge::Failure&) {
    // Success also ends up here, because Redis disconnects after QUIT, which makes receive() throw.
    return startup_from(bytes);
  }
}

void warn_of(const config::Differences& all) {
  for (const config::Difference& each : all) {
    std::fprintf(stderr, "Warning about this machine's Redis: %s.\n", each.text.c_str());
  }
}

// Whether the module at `path` is safe to load. The path comes from another machine, so make sure
// that no other local user has planted the file.
bool is_trusted(const std::string& path) {
  struct stat file{};
  return path.starts_with('/') && ::stat(path.c_str(), &file) == 0 &&
         (file.st_mode & S_IWOTH) == 0 && (file.st_uid == 0 || file.st_uid == ::geteuid());
}

}  // namespace

Model source_model(const Url& source, const Settings& settings) {
  SettingsResult read;
  read.settings = settings;
  std::vector<SettingsError> errors;
  const Endpoint& address = source.addresses.front();
  const TlsTarget tls = read_tls_contexts(read, errors).target(address);
  if (!errors.empty()) throw Refusal(errors.front().message);
  return {"the source", startup_at(address, {source.username, source.password}, tls)};
}

Model primary_model(const Survey& survey, const Login& login, bool force) {
  const NodeRecord& primary = survey.primary;
  std::string bytes;
  for (int i = 0; i < kPrimaryTries && !bytes.ends_with("+OK\r\n"); ++i) {
    bytes = ask_primary(primary.address, primary.epoch, startup_request(login), survey.access);
  }
  if (bytes.starts_with("-WRONGPASS")) {
    throw Refusal("the primary " + primary.id +
                  " refuses the token's Redis password: write the present one into the members' "
                  "settings, run `azimuth token` there, and use that line");
  }
  if (!bytes.empty() || force) return {"the primary", startup_from(bytes)};
  throw Refusal("the primary " + primary.id + " at " + primary.address +
                " does not say what its Redis is like: try again, or go on with --force");
}

void make_alike(Plan& plan, bool force, bool warns_later) {
  using Weight = config::Difference::Weight;
  RedisChoice& redis = plan.redis;
  const config::Startup& model = plan.model.startup;
  const config::Startup own = redis.address ? startup_at(*redis.address, redis.login,
                                                         tls_towards(*redis.address, redis.link))
                                            : config::without_file(model);
  config::Differences left;
  std::string lacks;
  for (const config::Difference& each : config::differences(own, model, plan.model.name)) {
    const bool no_file = !each.file.empty() && !is_trusted(each.file);
    if (!redis.address && !each.line.empty() && !no_file) {
      redis.lines.push_back(each.line);
      if (!each.file.empty())
        std::fprintf(stderr, "Redis will load %s.\n", printable(each.file).c_str());
      continue;
    }
    left.push_back(each);
    if (each.weight < (force ? Weight::kFatal : Weight::kLack)) continue;
    lacks += "\n  " + each.text +
             (no_file ? "; this machine has no such file, or others may write it" : "");
  }
  if (lacks.empty()) return warn_of(warns_later ? config::Differences() : left);
  throw Refusal(
      "this machine's Redis would not be like that of " + plan.model.name + ":" + lacks + "\n" +
      (redis.address ? "Change its redis.conf, and restart it."
                     : "Install what is missing, or start a Redis with these lines and name it "
                       "with --redis ADDR.") +
      (left[0].weight == Weight::kFatal ? ""
                                        : " --force goes on all the same, and may lose writes."));
}

bool warn_of_differences(const Plan& plan, const Endpoint& address) {
  const config::Startup own = startup_at(address, plan.redis.login);
  if (!own.facts.empty()) warn_of(config::differences(own, plan.model.startup, plan.model.name));
  return !own.facts.empty();
}

}  // namespace azimuth::setup
