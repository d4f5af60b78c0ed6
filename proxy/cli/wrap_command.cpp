// `azimuth wrap`.
#include <algorithm>
#include <cstdlib>
#include <string>
#include <vector>

#include "conf/quoted.h"
#include "health/base/numbers.h"
#include "health/config/stand_in.h"
#include "proxy/base/log.h"
#include "proxy/cli/families.h"
#include "proxy/cli/settings_options.h"
#include "proxy/control/redis/supervised_redis.h"
#include "proxy/tools/status_client.h"

namespace azimuth::cli {
namespace {

int wrap_server(const Command& command, SettingsArguments arguments,
                const std::vector<std::string>& words) {
  const Result<RedisCommand> server = load_redis_command(words);
  if (!server.ok()) return mistake(command, server.error().message);
  if (arguments.config_file.empty()) arguments.config_file = usual_settings_file();
  const Settings given = unchecked_settings(arguments);
  const Result<StandIn> stand_in = stand_in_for(server->conf, given);
  if (!stand_in.ok()) return mistake(command, stand_in.error().message);

  std::string list;
  for (const std::string& word : words) list += (list.empty() ? "[" : ", ") + azimuth::quoted(word);
  arguments.shorthands.push_back({"SERVER", "redis.command", list + "]"});
  for (const StandIn::Setting& each : stand_in->settings) {
    arguments.shorthands.push_back({each.directive, each.key, each.value});
  }
  // Redis cannot apply these limits to azimuth's clients. Azimuth's own settings win.
  const auto take = [&](const char* name, const char* key, std::uint64_t most) {
    const std::uint64_t value = std::min(leading_number(value_in(server->conf, name)), most);
    if (value != 0) arguments.shorthands.push_back({name, key, std::to_string(value)});
  };
  if (given.limits.client_idle_timeout_s == 0)
    take("timeout", "limits.client_idle_timeout_s", kConfiguredSecondsMax);
  if (given.limits.clients_max == LimitSettings{}.clients_max)
    take("maxclients", "limits.clients_max", kClientsMax);
  RunOptions options;
  options.stands_in = true;
  if (const int wrong = load_settings(arguments, false, options); wrong != 0) return wrong;
  // Containers that share a network cannot all have the usual admin port. Only the image's entry
  // point names a spare socket, because only its tools look there.
  const char* const spare = std::getenv("AZIMUTH_SPARE_ADMIN");
  const auto& admin = options.settings.admin;
  if (spare != nullptr && admin && admin->address == tcp_endpoint("127.0.0.1", kUsualAdminPort))
    options.spare_admin = unix_endpoint(spare);
  if (stand_in->is_protected) {
    log_warning("protected_mode", {{"reason", "there is no password, so only loopback is served"},
                                   {"advice", "give --requirepass, or --protected-mode no"}});
  }
  return run_proxy(options);
}

}  // namespace

void add_wrap_command(Commands& commands) {
  Command& wrap = commands.add("wrap", "Run a redis-server, and serve its ports in its place");
  wrap.examples = {"wrap -- redis-server redis.conf --port 6390  # clients connect to 6390"};
  wrap.notes =
      "The server's port, bind, tls-port and unixsocket become azimuth's listeners, and its data\n"
      "stays where it would be without azimuth. Azimuth's own files go into node.data_dir.";
  auto& settings = wrap.keep<SettingsArguments>();
  auto& words = wrap.keep<std::vector<std::string>>();
  add_settings_options(wrap, settings);
  // Not required(), which would refuse the empty word of `--save ""`.
  wrap.list("", "SERVER", "After --, the server with its file and options", words)
      .secret()
      .is_required = true;
  wrap.action = [&] { return wrap_server(wrap, settings, words); };
}

}  // namespace azimuth::cli
