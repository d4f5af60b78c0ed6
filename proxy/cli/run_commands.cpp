// The commands that start a node, or check its settings first: `run`, `check`, `wrap` and `dev`.
#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <string>
#include <vector>

#include "conf/quoted.h"
#include "conf/settings.h"
#include "conf/settings_table.h"
#include "health/base/numbers.h"
#include "health/config/stand_in.h"
#include "proxy/base/log.h"
#include "proxy/cli/families.h"
#include "proxy/cli/settings_options.h"
#include "proxy/cli/wrap_folder.h"
#include "proxy/control/redis/supervised_redis.h"
#include "proxy/control/run.h"
#include "proxy/tools/dev.h"
#include "proxy/tools/dev_zone.h"
#include "proxy/tools/doctor_redis.h"
#include "proxy/tools/status_client.h"

namespace azimuth::cli {
namespace {

constexpr std::uint16_t kUsualClientPort = 6380;

struct RunArguments {
  SettingsArguments settings;
  std::string redis, listen, rest, admin, password, workers;
  bool print_defaults = false;
};

std::vector<Shorthand> shorthands_of(const RunArguments& given) {
  const std::string password = given.password.empty() ? "" : azimuth::quoted(given.password);
  std::vector<Shorthand> all = {
      {"--listen", "listen.0.address", given.listen},
      {"--rest", "listen.+.address", given.rest},
      {"--rest", "listen.+.protocol", given.rest.empty() ? "" : "rest"},
      {"--redis", "redis.address", given.redis},
      {"--password", "redis.password", password},
      {"--admin", "admin.address", given.admin},
      {"--workers", "node.workers", given.workers},
  };
  std::erase_if(all, [](const Shorthand& each) { return each.value.empty(); });
  return all;
}

// Adds the default client and admin ports on loopback, unless the command line names a listener.
// This is called only when there is no settings file. A node with an explicit listener gets no
// default admin port on purpose, because another node on this machine may be configured to use that
// port.
void add_usual_ports(SettingsArguments& arguments) {
  const Settings named = unchecked_settings(arguments);
  if (!named.listen.empty()) return;
  Endpoint clients = tcp_endpoint("127.0.0.1", kUsualClientPort);
  if (named.redis && reaches(named.redis->address, clients)) ++clients.port;
  arguments.shorthands.push_back({"--listen", "listen.0.address", to_string(clients)});
  if (named.admin && named.admin->address != Endpoint{}) return;
  const Endpoint admin = tcp_endpoint("127.0.0.1", kUsualAdminPort);
  if (port_is_free(admin.port)) {
    arguments.shorthands.push_back({"--admin", "admin.address", to_string(admin)});
  } else if (port_is_free(clients.port)) {
    std::fprintf(stderr,
                 "azimuth run: %s is in use, so azimuth status cannot ask this node: give it "
                 "another --admin ADDRESS\n",
                 to_string(admin).c_str());
  }
}

int run_node(const Command& command, const RunArguments& given) {
  if (given.print_defaults) {
    std::fputs(annotated_defaults().c_str(), stdout);
    return 0;
  }
  SettingsArguments settings = given.settings;
  settings.shorthands = shorthands_of(given);
  if (settings.config_file.empty() && settings.shorthands.empty() && settings.overrides.empty()) {
    settings.config_file = usual_settings_file();
    if (settings.config_file.empty()) {
      return mistake(
          command,
          "say where Redis is, or name a settings file:\n"
          "  azimuth run --redis 127.0.0.1:6379\n"
          "  azimuth run --config FILE    (azimuth run --print-defaults writes a sample)");
    }
  }
  if (settings.config_file.empty()) add_usual_ports(settings);
  RunOptions options;
  const int wrong = load_settings(settings, false, options);
  return wrong != 0 ? wrong : run_proxy(options);
}

// Prints each setting as a KEY=VALUE line, in the format that --set accepts.
void print_settings(Settings settings) {
  for (const SectionRow& section : section_rows()) {
    for (size_t i = 0; i < std::max<size_t>(section.count(settings), 1); ++i) {
      for (const SettingRow& row : setting_rows()) {
        if (row.section != section.name) continue;
        const std::string value = shown_text(row, row.field(settings, i));
        if (!value.empty()) std::printf("%s=%s\n", full_key(row, i).c_str(), value.c_str());
      }
    }
  }
}

// Checks that the node can access its files and run its Redis. If not, prints the problems and
// returns false. The check runs only for this machine's default settings file, because any other
// settings file may be meant for another machine.
bool can_start(const RunOptions& options) {
  const std::optional<Installation> installed = installation_of(options);
  if (!installed) return true;
  Findings faults = installed->account ? denied_files(options, *installed->account) : Findings{};
  if (runs_redis(options.settings) && !can_be_run(options.settings.redis->command.front())) {
    faults.push_back(own_redis_down(options.settings.redis->command.front(), false, false));
  }
  for (const Finding& each : faults) {
    std::fprintf(
        stderr, "%s\n",
        without_controls(options.config_file + ": " + each.text + ": " + each.advice).c_str());
  }
  return faults.empty();
}

int check_file(const Command& command, SettingsArguments arguments, bool print) {
  if (arguments.config_file.empty()) arguments.config_file = usual_settings_file();
  if (arguments.config_file.empty()) {
    return mistake(command, std::string(kUsualSettingsFile) +
                                " cannot be read. Name the settings file: azimuth check FILE");
  }
  RunOptions options;
  if (load_settings(arguments, true, options) != 0 || !can_start(options)) return kExitMistake;
  if (print) {
    print_settings(options.settings);
    return 0;
  }
  const auto& cluster = options.settings.cluster;
  const std::string missing = cluster && !options.keys
                                  ? ", but there is no " + printable(cluster->key_file) +
                                        " (cluster.key_file) on this machine"
                                  : "";
  std::printf("%s: ok%s\n", printable(arguments.config_file).c_str(), missing.c_str());
  return 0;
}

void add_run(Commands& commands) {
  Command& run = commands.add("run", "Start a node, and serve clients until SIGTERM");
  run.examples = {"run --redis 127.0.0.1:6379  # clients connect to 127.0.0.1:6380",
                  "run --config azimuth.toml", "run --print-defaults > azimuth.toml"};
  run.notes =
      "Without a file and a listener, clients connect to 127.0.0.1:6380 and the admin port is at\n"
      "127.0.0.1:9380. With --listen there is an admin port only if --admin names one.";
  auto& given = run.keep<RunArguments>();
  add_settings_options(run, given.settings).bare();
  run.text("--redis", "ADDRESS",
           "The redis-server: HOST:PORT, unix:PATH, env:NAME, or a URL with redis://, rediss://, "
           "cluster:// or sentinel:// (redis.address)",
           given.redis);
  run.text("--password", "PASSWORD",
           "Azimuth's own password at Redis; env:NAME keeps it off the command line "
           "(redis.password)",
           given.password)
      .secret();
  run.text("--listen", "ADDRESS",
           "Where clients connect: HOST:PORT or unix:PATH (listen.0.address)", given.listen);
  run.text("--rest", "ADDRESS",
           "Where HTTP clients connect; adds a listener with protocol = \"rest\"", given.rest);
  run.text("--admin", "ADDRESS", "The address of the admin port (admin.address)", given.admin);
  run.text("--workers", "N", "Worker threads (node.workers)", given.workers);
  run.flag("--print-defaults", "Print every setting with its meaning and default, and exit",
           given.print_defaults);
  run.advice.insert(
      run.advice.end(),
      {{{"--port", "-p", "--bind", "--host", "--addr"},
        "Clients connect to --listen HOST:PORT, and Redis is at --redis HOST:PORT."},
       {{"--daemon", "--daemonize", "--detach", "-d"},
        "Azimuth stays in the foreground; the package's systemd unit runs it as a service."},
       {{"--verbose", "-v", "--debug", "--log-level", "--loglevel"},
        "For a longer log: --set log.level=debug"},
       {{"-a", "--auth", "--requirepass"}, "Did you mean: --password"}});
  run.action = [&] { return run_node(run, given); };
}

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
  // Clients connect to azimuth, so Redis cannot enforce its `timeout` and `maxclients` on them.
  // Copy both into azimuth's limits, unless the user has set those limits.
  const auto take = [&](const char* name, const char* key, std::uint64_t most) {
    const std::uint64_t value = std::min(leading_number(value_in(server->conf, name)), most);
    if (value != 0) arguments.shorthands.push_back({name, key, std::to_string(value)});
  };
  if (given.limits.client_idle_timeout_s == 0)
    take("timeout", "limits.client_idle_timeout_s", kConfiguredSecondsMax);
  if (given.limits.clients_max == LimitSettings{}.clients_max)
    take("maxclients", "limits.clients_max", kClientsMax);
  if (const Outcome chosen = choose_wrap_folder(server->conf, arguments); !chosen.ok()) {
    std::fprintf(stderr, "azimuth wrap: %s\n", chosen.error().message.c_str());
    return kExitFault;
  }
  RunOptions options;
  options.stands_in = true;
  if (const int wrong = load_settings(arguments, false, options); wrong != 0) return wrong;
  // Containers that share a network namespace cannot all bind the default admin port, so the node
  // may fall back to a UNIX socket. AZIMUTH_SPARE_ADMIN names that socket. Only the container
  // image's entry point sets the variable, because only the tools in that image look for the
  // socket.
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

void add_wrap(Commands& commands) {
  Command& wrap = commands.add("wrap", "Run a redis-server, and serve its ports in its place");
  wrap.examples = {"wrap -- redis-server redis.conf --port 6390  # clients connect to 6390"};
  wrap.notes =
      "The server's `port`, `bind`, `tls-port` and `unixsocket` become listeners, and its data\n"
      "stays where it would be without azimuth. Azimuth's own files go into node.data_dir: by\n"
      "default /var/lib/azimuth, or if that is not writable, .azimuth-PORT beside the data.";
  auto& settings = wrap.keep<SettingsArguments>();
  auto& words = wrap.keep<std::vector<std::string>>();
  add_settings_options(wrap, settings);
  // Set is_required directly. required() would also reject empty arguments, as in `--save ""`.
  wrap.list("", "SERVER", "After --, the server with its file and options", words)
      .secret()
      .is_required = true;
  wrap.action = [&] { return wrap_server(wrap, settings, words); };
}

void add_dev(Commands& commands) {
  Command& dev = commands.add("dev", "Try azimuth on this machine, with redis-servers of its own");
  dev.examples = {"dev  # one Redis and one azimuth", "dev --zones 3  # a cluster of three"};
  auto& options = dev.keep<DevOptions>();
  dev.number("--zones", "N", "How many zones; two or more make a cluster (default 1)",
             options.zones, 1, kDevZonesMax)
      .bare();
  dev.number("--base-port,--port", "PORT",
             "Where clients connect: this port, and up (default " +
                 std::to_string(options.base_port) + ")",
             options.base_port, 1, UINT16_MAX);
  add_durability_option(dev, options.durability);
  dev.flag("--verbose,-v", "Show the logs instead of writing them to files", options.verbose);
  dev.text("--dir", "DIR", "Keep the data there; without it, in memory only", options.directory)
      .check([](const std::string& directory) {  // a shell does not expand the ~ in --dir=~/x
        return directory.starts_with('~') ? "takes the whole path, without ~" : "";
      });
  dev.advice = {{{"--nodes", "--replicas", "--members", "--cluster", "-n"},
                 "For a cluster of three: azimuth dev --zones 3"}};
  dev.action = [&] { return run_dev(options); };
}

}  // namespace

void add_run_commands(Commands& commands) {
  add_run(commands);

  Command& check = commands.add("check", "Check a settings file, and list all its errors");
  check.examples = {"check azimuth.toml", "check --print  # every setting in force"};
  auto& settings = check.keep<SettingsArguments>();
  add_settings_options(check, settings).bare().not_empty();
  auto& print = check.keep<bool>();
  check.flag("--print", "Print every setting, after overrides and defaults; secrets are hidden",
             print);
  check.action = [&] { return check_file(check, settings, print); };

  add_wrap(commands);
  add_dev(commands);
}

}  // namespace azimuth::cli
