// The commands that create a cluster or add a machine to one: `init`, `join`, `token`, `keygen` and
// `allow-aof`.
#include <cstdio>
#include <cstdlib>

#include "proxy/base/random.h"
#include "proxy/cli/families.h"
#include "proxy/cli/settings_options.h"
#include "proxy/setup/aof_grant.h"
#include "proxy/setup/refusal.h"
#include "proxy/setup/setup.h"

namespace azimuth::cli {
namespace {

void add_sentinel_options(Command& command, setup::SentinelOptions& options) {
  command
      .text("--sentinel-conf", "FILE", "Take the place of the Sentinel with this file",
            options.file)
      .not_empty();
  command.text("--sentinel-user", "NAME",
               "The applications' user at that Sentinel, if it has several", options.user);
  command.text("--sentinel-password-file", "FILE",
               "That user's password, if the Sentinel's file lacks it", options.password_file);
  command.text("--tls-server-name", "NAME", "With --sentinel-conf: a name in Redis's certificate",
               options.tls_server_name);
  command.flag("--no-password", "With --sentinel-conf: serve though Redis has no password",
               options.no_password);
}

void add_new_node_options(Command& command, setup::Options& options) {
  command.text("--redis", "ADDR", "A running Redis on this machine", options.redis.address)
      .not_empty();
  command.flag("--own-redis", "Run a redis-server, whatever runs already", options.redis.own);
  command.text("--user", "NAME", "Azimuth's user at a running Redis", options.redis.user);
  command.text("--password-file", "FILE", "Redis's password; or set REDISCLI_AUTH",
               options.redis.password_file);
  command.text("--name", "NAME", "This node's name; without it, the host's", options.name);
  command.text("--zone", "NAME", "This node's zone", options.zone);
  command.text("--region", "NAME", "This node's region", options.region);
  command.text("--advertise", "HOST", "Where other machines reach this one", options.advertise);
  command.number("--base-port", "PORT", "For clients (6380); +1000 nodes, +3000 admin",
                 options.base_port, 1, 65535 - 3000);
  command.text("--dir", "DIR", "Keep the settings and the data there", options.folder).not_empty();
  setup::ProductionOptions& production = options.production;
  command
      .text("--tls-cert", "FILE", "This machine's certificate, for clients", production.tls.chain)
      .not_empty();
  command.text("--tls-key", "FILE", "That certificate's private key", production.tls.key)
      .not_empty();
  command.flag("--prepare-host", "Set vm.overcommit_memory; switch off an unused Redis",
               production.prepare_host);
  command.flag("--force",
               "Go on though Redis lacks a module, databases or a rename, or Sentinels seem to run",
               options.force);
  command.flag("--no-start", "Only write the files", options.no_start);
  add_sentinel_options(command, options.move);
  command.notes =
      "A Redis at 127.0.0.1:6379 is used if it has data, clients or a password. Otherwise azimuth\n"
      "runs its own. For root the files go to /etc/azimuth, and the node runs as azimuth.service.\n"
      "For other users they go to ~/.azimuth. Without that service the node runs in the "
      "foreground.";
}

int run_setup(const Command& command, setup::Options options, int (*run)(const setup::Options&)) {
  options.redis.suggests_stop = !options.production.prepare_host;
  if (options.redis.own && !options.redis.address.empty()) {
    return mistake(command, "--redis and --own-redis exclude each other.");
  }
  try {
    return run(options);
  } catch (const setup::Refusal& refusal) {
    std::fflush(stdout);
    std::fprintf(stderr, "%s: %s\n", full_name(command).c_str(), refusal.what());
    return dynamic_cast<const setup::Mistake*>(&refusal) != nullptr ? kExitMistake : kExitFault;
  }
}

int run_allow_aof(const Command& command, const std::string& dir) {
  RunOptions options;
  const int wrong = load_settings({kUsualSettingsFile, {}, {}}, false, options);
  if (wrong != 0) return wrong;
  try {
    setup::allow_aof(options, dir);
    return 0;
  } catch (const setup::Refusal& refusal) {
    std::fprintf(stderr, "%s: %s\n", full_name(command).c_str(), refusal.what());
    return kExitFault;
  }
}

}  // namespace

void add_allow_command(Commands& commands) {
  Command& allow = commands.add("allow-aof", "Let azimuth.service read the AOF of Debian's Redis");
  allow.examples = {"allow-aof  # with sudo, and then restart azimuth"};
  allow.notes =
      "It adds `SupplementaryGroups=` to the unit, for Redis or Valkey. `init`, `join`\n"
      "and an upgrade of the package do that by themselves.";
  auto& dir = allow.keep<std::string>();
  allow.text("", "DIR", "Redis's data folder; without it, Redis is asked", dir);
  allow.action = [&] { return run_allow_aof(allow, dir); };
}

void add_setup_commands(Commands& commands) {
  Command& init =
      commands.add("init", "Create a cluster, and print the command for other machines to join");
  init.examples = {"init", "init --tls-cert server.crt --tls-key server.key --admin 0.0.0.0",
                   "init --redis 127.0.0.1:6379  # with the data of a running Redis",
                   "init --sentinel-conf /etc/redis/sentinel.conf  # in the place of Sentinel"};
  auto& first = init.keep<setup::Options>();
  init.text("--cluster", "NAME", "The cluster's name; without it, main", first.cluster).not_empty();
  init.text("--sentinel", "NAME[:PORT]", "Also answer as a Sentinel, for this master name",
            first.sentinel)
      .not_empty();
  setup::ProductionOptions& production = first.production;
  init.flag("--sentinel-auth", "Make a password for the Sentinel port", production.sentinel_auth);
  init.text("--admin", "HOST[:PORT]", "Open the admin port there, and make its password",
            production.admin)
      .not_empty();
  init.text("--maxmemory", "SIZE", "For each Redis: 2gb, or 60% of this machine's memory",
            production.maxmemory)
      .not_empty();
  init.flag("--daily-backups", "Keep a week of backups on each member", production.daily_backups);
  init.text("--from", "URL", "Copy from a Redis on another machine, until takeover", first.from)
      .not_empty()
      .secret();
  add_durability_option(init, first.durability);
  add_new_node_options(init, first);
  init.action = [&] { return run_setup(init, first, setup::run_init); };

  Command& join = commands.add("join", "Make this machine a member of a cluster");
  join.examples = {"join TOKEN", "join < FILE  # keeps the token out of the shell's history"};
  auto& next = join.keep<setup::Options>();
  join.text("", "TOKEN", "Without it: AZIMUTH_TOKEN, or standard input", next.token).secret();
  join.flag("--reader", "Join as a non-voting replica", next.reader);
  add_new_node_options(join, next);
  join.action = [&] { return run_setup(join, next, setup::run_join); };

  Command& token = commands.add("token", "Print the line that other machines join with");
  token.examples = {"token"};
  auto& member = token.keep<setup::Options>();
  token.text("--config,-c", "FILE", "This member's settings", member.config_file).bare();
  token.text("--dir", "DIR", "As it was given to init or join", member.folder);
  token.action = [&] {
    const char* const usual = std::getenv(kSettingsVariable);
    if (usual != nullptr && member.config_file.empty() && member.folder.empty()) {
      member.config_file = usual;
    }
    member.overrides = overrides_in_environment();
    return run_setup(token, member, setup::run_token);
  };
}

void add_keygen_command(Commands& commands) {
  Command& command = commands.add("keygen", "Print a new cluster key");
  command.examples = {"keygen > cluster.key && chmod 600 cluster.key"};
  command.action = [] {
    std::puts(random_hex(SecretKey::kBytes).c_str());
    return std::fflush(stdout) == 0 ? 0 : 1;
  };
}

}  // namespace azimuth::cli
