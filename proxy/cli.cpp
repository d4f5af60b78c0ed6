#include "proxy/cli.h"

#include <sys/random.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <array>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "conf/quoted.h"
#include "conf/settings.h"
#include "conf/settings_assign.h"
#include "conf/settings_table.h"
#include "conf/url.h"
#include "proxy/control/backup_client.h"
#include "proxy/control/dev.h"
#include "proxy/control/places.h"
#include "proxy/control/reload.h"
#include "proxy/control/run.h"
#include "proxy/control/status_client.h"
#include "proxy/control/top.h"
#include "proxy/merge/losers_command.h"
#include "proxy/peer/cluster_key.h"

namespace azimuth {

namespace {

constexpr size_t kKeyBytes = 32;

// What was written for the commands that read settings.
struct SettingsArguments {
  std::string config_file;
  std::vector<std::string> overrides;
  std::string listen, rest, redis;
  std::string workers;
};

int complain(const std::vector<SettingsError>& errors, int exit_code) {
  for (const SettingsError& error : errors) {
    std::fprintf(stderr, "%s\n", to_string(error).c_str());
  }
  return errors.empty() ? 0 : exit_code;
}

// The command line as overrides of the settings in `text`. --set comes last, so it wins.
std::vector<std::string> overrides_of(const SettingsArguments& arguments, std::string_view text) {
  std::vector<std::string> overrides;
  if (!arguments.listen.empty()) overrides.push_back("listen.0.address=" + arguments.listen);
  if (!arguments.rest.empty()) {
    const size_t index = parse_settings(text, {}, overrides).settings.listen.size();
    const std::string listener = "listen." + std::to_string(index);
    overrides.push_back(listener + ".address=" + arguments.rest);
    overrides.push_back(listener + ".protocol=rest");
  }
  if (!arguments.redis.empty()) overrides.push_back("redis.address=" + arguments.redis);
  if (!arguments.workers.empty()) overrides.push_back("node.workers=" + arguments.workers);
  overrides.insert(overrides.end(), arguments.overrides.begin(), arguments.overrides.end());
  return overrides;
}

// The settings, and what the files hold that they name, into `options`. 0, or the exit code: the
// errors are on standard error. `key_may_lack`: settings may be checked where their cluster's key
// is not.
int load(const SettingsArguments& arguments, bool key_may_lack, RunOptions& options) {
  options.config_file = arguments.config_file;
  std::string text;
  if (!options.config_file.empty()) {
    auto file = read_settings_file(options.config_file);
    if (!file.ok()) {
      std::fprintf(stderr, "azimuth: %s\n", file.error().message.c_str());
      return kExitMistake;
    }
    text = std::move(*file);
  }
  options.overrides = overrides_of(arguments, text);
  SettingsResult result =
      parse_settings(text, options.config_file, options.overrides, host_name(), std::getenv);
  if (const int wrong = complain(result.errors, kExitMistake); wrong != 0) return wrong;
  for (const SettingRow& row : setting_rows()) {
    if (row.text != TextRule::kFolder) continue;
    // Releases that took any name have made folders called `~`: one that is there goes on.
    const std::string& folder = result.settings.node.data_dir;
    const std::string odd = std::filesystem::exists(folder) ? "" : odd_path(row, folder);
    const std::vector<SettingsError> error = {{result.file_positions["node.data_dir"], odd}};
    if (!odd.empty()) return complain(error, kExitMistake);
  }
  read_places(result);
  options.stamps = stamp_files(result.settings);
  read_password_file(result);
  if (const int wrong = complain(result.errors, kExitFault); wrong != 0) return wrong;
  CertificatesResult certificates = read_certificates(result);
  options.tls = read_tls_contexts(result, certificates.errors);
  if (const int wrong = complain(certificates.errors, kExitFault); wrong != 0) return wrong;
  options.certificates = std::move(certificates.certificates);
  options.settings = std::move(result.settings);
  if (!options.settings.cluster) return 0;
  Result<KeyList> keys = read_cluster_key(options.settings.cluster->key_file);
  if (keys.ok()) {
    options.keys = std::move(*keys);
    return 0;
  }
  if (keys.error().code == ErrorCode::kUnavailable && key_may_lack) return 0;
  return complain({{result.file_positions["cluster.key_file"], keys.error().message}}, kExitFault);
}

int run(const SettingsArguments& arguments, bool print_defaults) {
  if (print_defaults) {
    std::fputs(annotated_defaults().c_str(), stdout);
    return 0;
  }
  if (arguments.config_file.empty() && arguments.listen.empty() && arguments.rest.empty() &&
      arguments.overrides.empty()) {
    std::fputs(
        "azimuth run: say where clients connect and where Redis is:\n"
        "  azimuth run --listen 127.0.0.1:6380 --redis 127.0.0.1:6379\n"
        "  azimuth run --config FILE    (azimuth run --print-defaults writes a sample)\n",
        stderr);
    return kExitMistake;
  }
  RunOptions options;
  const int wrong = load(arguments, false, options);
  return wrong != 0 ? wrong : run_proxy(options);
}

int check(const SettingsArguments& arguments) {
  RunOptions options;
  if (load(arguments, true, options) != 0) return kExitMistake;
  const auto& cluster = options.settings.cluster;
  const std::string missing = cluster && !options.keys
                                  ? ", but there is no " + printable(cluster->key_file) +
                                        " (cluster.key_file) on this machine"
                                  : "";
  std::printf("%s: ok%s\n", printable(arguments.config_file).c_str(), missing.c_str());
  return 0;
}

int losers(const SettingsArguments& arguments, merge::LosersOptions wanted) {
  if (!arguments.config_file.empty()) {
    RunOptions options;
    if (const int wrong = load(arguments, true, options); wrong != 0) return wrong;
    wanted.data_dir = options.settings.node.data_dir;
  }
  return merge::run_losers(wanted);
}

int keygen() {
  std::array<unsigned char, kKeyBytes> key{};
  size_t have = 0;
  while (have < key.size()) {
    const ssize_t n = getrandom(key.data() + have, key.size() - have, 0);
    if (n < 0 && errno == EINTR) continue;
    if (n <= 0) {
      std::fprintf(stderr, "azimuth keygen: no random numbers: %s\n", std::strerror(errno));
      return 1;
    }
    have += static_cast<size_t>(n);
  }
  for (const unsigned char byte : key) std::printf("%02x", static_cast<unsigned>(byte));
  std::printf("\n");
  return std::fflush(stdout) == 0 ? 0 : 1;
}

void add_settings_options(CLI::App& command, SettingsArguments& arguments, bool config_required) {
  auto* config = command.add_option("--config", arguments.config_file, "Settings file (TOML)");
  config->type_name("FILE");
  if (config_required) config->required();
  command
      .add_option("--set", arguments.overrides,
                  "Override one setting; may be repeated, and wins over the file")
      ->type_name("SECTION.KEY=VALUE")
      ->allow_extra_args(false);
}

struct BackupCommands {
  CLI::App& app;
  BackupOptions options = {};
  CLI::App* backup =
      app.add_subcommand("backup", "Write all data to an RDB file, taken from a replica");
  CLI::App* restore =
      app.add_subcommand("restore", "Replace all data of the running cluster by an RDB file");
};

// What was written, and the commands that may have been written. CLI11 keeps pointers to all of it.
struct CommandLine {
  CLI::App app{"A RESP proxy that gives stock Redis what it lacks across availability zones.",
               "azimuth"};
  SettingsArguments settings;
  bool print_defaults = false;
  DevOptions dev;
  merge::LosersOptions losers;
  std::string address = "127.0.0.1:" + std::to_string(kUsualAdminPort);
  bool as_json = false, once = false;
  std::string successor, forced, member;
  CLI::App* run_command = app.add_subcommand("run", "Serve clients, until SIGTERM");
  CLI::App* check_command = app.add_subcommand("check", "Check a settings file: all its errors");
  CLI::App* dev_command =
      app.add_subcommand("dev", "Start redis-servers of its own and an azimuth before each");
  CLI::App* status_command = app.add_subcommand("status", "Ask a running node how it is");
  CLI::App* top_command =
      app.add_subcommand("top", "Watch the whole cluster, once a second; q quits");
  CLI::App* switchover_command = app.add_subcommand(
      "switchover", "Hand the writes over to another member, without loss and without an error");
  CLI::App* elect_command = app.add_subcommand(
      "elect", "Make a member the primary though it may lack acknowledged writes");
  CLI::App* member_command =
      app.add_subcommand("member", "Take a member out of the group for good, or let it in again");
  CLI::App* remove_command = member_command->add_subcommand(
      "remove", "Take a member or a witness out, a dead one too; the primary hands over first");
  CLI::App* add_command = member_command->add_subcommand(
      "add", "Let one that was taken out in again; a new one joins by itself");
  CLI::App* align_command =
      app.add_subcommand("align", "Give all members the primary's users and Redis settings");
  BackupCommands data{app};
  CLI::App* losers_command =
      app.add_subcommand("losers", "List or restore the values that merges on this node gave up");
  CLI::App* keygen_command =
      app.add_subcommand("keygen", "Print a new cluster key (write it to a file of mode 0600)");
};

void add_node_options(CommandLine& line) {
  CLI::App& run_command = *line.run_command;
  add_settings_options(run_command, line.settings, false);
  run_command
      .add_option("--listen", line.settings.listen,
                  "Where clients connect; stands for listen.0.address")
      ->type_name("ADDR:PORT|unix:PATH");
  run_command
      .add_option("--rest", line.settings.rest,
                  "Where HTTP clients connect; adds a listener with protocol = \"rest\"")
      ->type_name("ADDR:PORT|unix:PATH");
  run_command
      .add_option("--redis", line.settings.redis,
                  "The redis-server, also as redis://, rediss://, cluster:// or sentinel://; "
                  "stands for redis.address")
      ->type_name("ADDR:PORT|unix:PATH|URL|env:NAME");
  run_command
      .add_option("--workers", line.settings.workers, "Worker threads; stands for node.workers")
      ->type_name("N");
  run_command.add_flag("--print-defaults", line.print_defaults,
                       "Print every setting with its meaning and default, and exit");
  add_settings_options(*line.check_command, line.settings, true);
}

void add_dev_options(CommandLine& line) {
  CLI::App& dev_command = *line.dev_command;
  dev_command.add_option("--zones", line.dev.zones, "How many zones; more than one are a cluster")
      ->type_name("N")
      ->check(CLI::Range(1U, kDevZonesMax))
      ->capture_default_str();
  dev_command
      .add_option("--base-port", line.dev.base_port, "Where clients connect: this port, and up")
      ->type_name("PORT")
      ->check(CLI::Range(1, 65535))
      ->capture_default_str();
  dev_command.add_flag("--verbose", line.dev.verbose,
                       "Show the logs instead of writing them to files");
  dev_command
      .add_option("--dir", line.dev.directory, "Keep the data there; without it, in memory only")
      ->type_name("DIR")
      ->check([](const std::string& directory) {  // (a shell leaves the ~ of --dir=~/x as it is)
        return directory.starts_with('~') ? "write the whole path, without ~" : std::string();
      });
}

void add_asking_options(CommandLine& line) {
  for (CLI::App* command : {line.status_command, line.top_command, line.switchover_command,
                            line.elect_command, line.remove_command, line.add_command,
                            line.align_command, line.data.backup, line.data.restore}) {
    command->add_option("--addr", line.address, "The node's admin address")
        ->type_name("ADDR:PORT|unix:PATH")
        ->capture_default_str();
  }
  line.status_command->add_flag("--json", line.as_json,
                                "The document itself, as GET /status gives it");
  line.top_command->add_flag("--once", line.once, "Print one frame and exit");
  line.switchover_command
      ->add_option("--to", line.successor, "Which member, zone or region; without it, the fittest")
      ->type_name("NAME");
  line.member_command->require_subcommand(1);
  for (CLI::App* command : {line.remove_command, line.add_command}) {
    command->add_option("node", line.member, "Which node")->type_name("NODE")->required();
  }
  line.elect_command->add_option("--force", line.forced, "Which member")
      ->type_name("NODE")
      ->required();
}

void add_backup_options(CommandLine& line) {
  for (CLI::App* command : {line.data.backup, line.data.restore}) {
    command->add_option("file", line.data.options.file, "The RDB file; - is a pipe")
        ->type_name("FILE")
        ->required()
        ->check([](const std::string& file) { return file.empty() ? "the name is empty" : ""; });
    command->add_option("--user", line.data.options.user, "The user at Redis; without it, default")
        ->type_name("NAME");
    command->footer("That user's password is read from the environment variable REDISCLI_AUTH.");
  }
  line.data.backup->add_flag("--from-primary", line.data.options.from_primary,
                             "Take it from the primary, which then forks");
  line.data.restore->add_flag("--yes", line.data.options.yes, "Do not ask first");
}

// Overwrites passwords in the arguments themselves, which is what `ps` shows to every user.
void mask_passwords(int argc, char** argv) {
  for (int i = 1; i < argc; ++i) {
    const std::string masked = with_passwords_masked(argv[i]);
    masked.copy(argv[i], masked.size());
  }
}

void add_losers_options(CommandLine& line) {
  CLI::App& command = *line.losers_command;
  merge::LosersOptions& wanted = line.losers;
  add_settings_options(command, line.settings, false);
  command.add_option("--data-dir", wanted.data_dir, "The node's data_dir")
      ->type_name("DIR")
      ->excludes("--config")
      ->capture_default_str();
  command.add_option("--key", wanted.key, "Only keys that match")->type_name("PATTERN");
  command.add_option("--db", wanted.db, "Only this database")
      ->type_name("N")
      ->check(CLI::NonNegativeNumber);
  command.add_option("--merge", wanted.merge, "Only this merge")->type_name("ID");
  command.add_option("--unit", wanted.unit, "Only this unit of that merge")
      ->type_name("N")
      ->needs("--merge")
      ->check(CLI::Range(std::uint32_t{1}, UINT32_MAX).description(""));
  command.add_option("--reason", wanted.reason, "Only this reason, such as superseded or unmerged")
      ->type_name("REASON");
  command.add_option("--since", wanted.since, "Only from this time on, in UTC")
      ->type_name("YYYY-MM-DD[THH:MM:SS]");
  command.add_flag("--json", wanted.json, "Print the file's own lines, with whole values");
  command
      .add_flag("--restore", wanted.restore,
                "Print the commands that bring the values back, for redis-cli --pipe")
      ->excludes("--json");
  command.footer(
      "A unit, such as a transaction, is listed or restored whole if one of its lines matches.\n"
      "--restore leaves out the reason inherited, unless --reason asks for it.");
}

int parse_and_run(int argc, char** argv) {
  CommandLine line;
  CLI::App& app = line.app;
  app.set_version_flag("--version", std::string("azimuth ") + AZIMUTH_VERSION);
  app.require_subcommand(0, 1);  // at least one, too: but an unknown one is told by its name
  app.footer("azimuth COMMAND --help says more.");
  app.failure_message([](const CLI::App*, const CLI::Error& error) {
    return with_passwords_masked(error.what()) + "\nRun with --help for more information.\n";
  });
  add_node_options(line);
  add_dev_options(line);
  add_asking_options(line);
  add_backup_options(line);
  add_losers_options(line);
  try {
    app.parse(argc, argv);
    if (app.get_subcommands().empty()) throw CLI::RequiredError("A subcommand");
  } catch (const CLI::ParseError& error) {
    return app.exit(error) == 0 ? 0 : kExitMistake;  // --help and --version are "errors" of code 0
  }
  mask_passwords(argc, argv);
  if (line.run_command->parsed()) return run(line.settings, line.print_defaults);
  if (line.check_command->parsed()) return check(line.settings);
  if (line.dev_command->parsed()) return run_dev(line.dev);
  if (line.status_command->parsed()) return run_status(line.address, line.as_json);
  if (line.top_command->parsed()) return run_top(line.address, line.once);
  if (line.switchover_command->parsed()) return run_switchover(line.address, line.successor);
  if (line.elect_command->parsed()) return run_elect_force(line.address, line.forced);
  if (line.remove_command->parsed()) return run_member_change(line.address, false, line.member);
  if (line.add_command->parsed()) return run_member_change(line.address, true, line.member);
  if (line.align_command->parsed()) return run_align(line.address);
  if (line.data.backup->parsed()) return run_backup(line.address, line.data.options);
  if (line.data.restore->parsed()) return run_restore(line.address, line.data.options);
  if (line.losers_command->parsed()) return losers(line.settings, line.losers);
  if (line.keygen_command->parsed()) return keygen();
  return kExitMistake;
}

}  // namespace

int run_cli(int argc, char** argv) {
  // How `azimuth dev` starts its children; not for people, so not in the help.
  if (argc >= 2 && std::string_view(argv[1]) == kDevChildCommand) {
    return run_dev_child(argc - 2, argv + 2);
  }
  try {
    return parse_and_run(argc, argv);
  } catch (const std::exception& fault) {
    std::fprintf(stderr, "azimuth: %s\n", fault.what());
    return 1;
  }
}

}  // namespace azimuth
