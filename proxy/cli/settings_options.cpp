#include "proxy/cli/settings_options.h"

#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <iterator>
#include <utility>

#include "conf/plain_text.h"
#include "conf/quoted.h"
#include "conf/settings.h"
#include "conf/settings_assign.h"
#include "conf/settings_table.h"
#include "conf/url.h"
#include "health/config/change.h"
#include "health/config/redis_conf.h"
#include "proxy/control/admin/admin_login.h"
#include "proxy/control/reload/reload.h"
#include "proxy/peer/cluster_key.h"
#include "proxy/tools/status_client.h"

namespace azimuth::cli {
namespace {

int complain(const std::vector<SettingsError>& errors, int exit_code) {
  for (const SettingsError& error : errors) {
    std::fprintf(stderr, "%s\n", to_string(error).c_str());
  }
  return errors.empty() ? 0 : exit_code;
}

// Reads the file `name` into `text`, or does nothing if `name` is empty. On failure, prints why and
// returns false.
bool read_text(const std::string& name, std::string& text) {
  if (name.empty()) return true;
  auto file = read_settings_file(name);
  if (file.ok()) {
    text = std::move(*file);
  } else if (is_url(name) || may_hold_password(name)) {
    std::fputs("azimuth: a URL is no settings file: write --redis URL\n", stderr);
  } else {
    std::fprintf(stderr, "azimuth: %s\n", file.error().message.c_str());
  }
  return file.ok();
}

// Says what to do with `file` if its `text` is a redis.conf or a sentinel.conf. Otherwise returns
// "".
std::string advice_for_redis_file(const std::string& file, std::string_view text) {
  static constexpr std::string_view kCommonDirectives[] = {
      "appendonly",     "bind",       "daemonize",   "dir",
      "include",        "loadmodule", "maxmemory",   "port",
      "protected-mode", "replicaof",  "requirepass", "save",
      "tls-port",       "unixsocket", "user"};
  bool of_redis = false, of_sentinel = false;
  for (const Directive& line : parse_conf(text, file).value_or({})) {
    const bool is_toml = line[0].find_first_of("[=") != std::string::npos ||
                         (line.size() > 1 && line[1].starts_with('='));
    if (is_toml) return "";
    of_redis |= std::ranges::count(kCommonDirectives, line[0]) != 0;
    of_sentinel |= line[0] == "sentinel";
  }
  if (of_sentinel) {
    return "this is a sentinel.conf, not azimuth's settings. To replace that Sentinel: "
           "sudo azimuth init --sentinel-conf " +
           shell_word(file);
  }
  if (!of_redis) return "";
  return "this is a redis.conf, not azimuth's settings. Leave it with Redis, and run `sudo azimuth "
         "init` beside that Redis for a cluster, or `azimuth run --redis HOST:PORT` for a proxy";
}

// The chart does not know its image's release. So it gives `quorum` both as
// cluster.initial_durability and, for an older image, as listeners' overrides with this comment.
bool is_for_older_release(std::string_view assignment) {
  return assignment.ends_with("\" # only up to 0.6.0");
}

// Returns the KEY=VALUE overrides from the environment and the command line. Replaces the "+" in a
// key such as "listen.+.address" with the next free listener index. `text` is the content of the
// settings file.
std::vector<std::string> overrides_of(SettingsArguments& arguments, std::string_view text) {
  std::vector<std::string> overrides = overrides_in_environment();
  std::string added;
  for (Shorthand& each : arguments.shorthands) {
    if (const size_t plus = each.key.find('+'); plus != std::string::npos) {
      if (added.empty()) {
        added = std::to_string(parse_settings(text, {}, overrides).settings.listen.size());
      }
      each.key.replace(plus, 1, added);
    }
    overrides.push_back(each.key + "=" + each.value);
  }
  std::ranges::remove_copy_if(arguments.overrides, std::back_inserter(overrides),
                              is_for_older_release);
  return overrides;
}

// Rewrites `errors` to name the option that the user typed, such as --redis, instead of the
// equivalent --set.
void name_as_typed(const SettingsArguments& arguments, std::vector<SettingsError>& errors) {
  for (const Shorthand& each : arguments.shorthands) {
    const std::string as_set = "--set " + each.key + "=";
    const auto overrides = [&](const std::string& later) {
      return later.starts_with(each.key + "=");
    };
    if (std::ranges::any_of(arguments.overrides, overrides)) continue;
    for (SettingsError& error : errors) {
      if (!error.position.starts_with(as_set)) continue;
      error.position.replace(0, as_set.size(), each.option + " ");
    }
  }
}

Option& add_config_option(Command& command, std::string help, std::string& into) {
  command.advice.push_back({{"-f", "--file", "--settings"}, "Did you mean: --config"});
  return command.text("--config,-c", "FILE", std::move(help), into);
}

// Derives the password for admin operations from the cluster key, for use in later requests. The
// key's path is looked up first in the settings file `named` (or the default file), and then in the
// settings file that `azimuth init` writes for a non-root user.
void find_operations_password(const std::string& named) {
  const char* const home = std::getenv("HOME");
  for (const std::string& file :
       {named.empty() ? usual_settings_file() : named,
        home != nullptr ? home + std::string("/.azimuth/azimuth.toml") : ""}) {
    const Settings settings = unchecked_settings({file, {}, {}});
    const std::string key_file = settings.cluster ? settings.cluster->key_file : "";
    if (const Result<KeyList> keys = read_cluster_key(key_file); keys.ok()) {
      offer_password(kOperationsPasswordVariable, operations_password(keys->front()),
                     {key_file, settings.node.data_dir});
    }
  }
}

}  // namespace

std::vector<std::string> overrides_in_environment() {
  const char* const value = std::getenv(kOverridesVariable);
  std::vector<std::string> lines;
  for (const std::string& line : config::split(value != nullptr ? value : "", '\n')) {
    if (!trimmed(line).empty() && !is_for_older_release(trimmed(line)))
      lines.emplace_back(trimmed(line));
  }
  // These settings have their own environment variables, which an older container image simply
  // ignores. If they were passed in AZIMUTH_SET, that image would reject them as unknown.
  if (const char* const durability = std::getenv("AZIMUTH_INITIAL_DURABILITY")) {
    lines.insert(lines.begin(), std::string("cluster.initial_durability=") + durability);
  }
  if (const char* const protect = std::getenv("AZIMUTH_PROTECT_OPERATIONS")) {
    lines.insert(lines.begin(), std::string("admin.protect_operations=") + protect);
  }
  return lines;
}

std::string usual_settings_file() {
  const char* const named = std::getenv(kSettingsVariable);
  if (named != nullptr) return named;
  return ::access(kUsualSettingsFile, R_OK) == 0 ? kUsualSettingsFile : "";
}

Option& add_settings_options(Command& command, SettingsArguments& arguments) {
  Option& config = add_config_option(command, "The settings file (TOML)", arguments.config_file);
  command.list("--set", "SECTION.KEY=VALUE",
               "Override one setting; may be repeated, and wins over the file",
               arguments.overrides);
  return config;
}

SettingsResult parse_unchecked(SettingsArguments arguments) {
  const Result<std::string> file = read_settings_file(arguments.config_file);
  const std::string text = file.ok() ? *file : "";
  return parse_settings(text, {}, overrides_of(arguments, text), {}, std::getenv);
}

Settings unchecked_settings(SettingsArguments arguments) {
  return parse_unchecked(std::move(arguments)).settings;
}

Settings settings_as_written(const std::string& file) {
  const auto no_variable = [](const char*) -> char* { return nullptr; };
  return parse_settings(read_regular_file(file).value_or(""), {}, {}, {}, no_variable).settings;
}

void offer_admin_password(const Settings& settings, const std::string& file) {
  if (!settings.admin || settings.admin->password.empty()) return;
  const std::optional<AdminSettings> written = settings_as_written(file).admin;
  const bool is_in_file = written && written->password == settings.admin->password;
  offer_password(kAdminPasswordVariable, settings.admin->password,
                 {is_in_file ? file : "", settings.node.data_dir});
}

int load_settings(const SettingsArguments& arguments, bool key_may_lack, RunOptions& options) {
  options.config_file = arguments.config_file;
  std::string text;
  if (!read_text(options.config_file, text)) return kExitMistake;
  if (const std::string advice = advice_for_redis_file(options.config_file, text); !advice.empty())
    return complain({{printable(options.config_file), advice}}, kExitMistake);
  SettingsArguments typed = arguments;
  options.overrides = overrides_of(typed, text);
  SettingsResult result =
      parse_settings(text, options.config_file, options.overrides, host_name(), std::getenv);
  name_as_typed(typed, result.errors);
  if (const int wrong = complain(result.errors, kExitMistake); wrong != 0) return wrong;
  // Reject a data_dir that looks like a mistake, such as one with an unexpanded `~`, but only if
  // the folder does not exist yet. Earlier releases accepted any name and really created folders
  // called `~`. Nodes that use those folders must still start.
  if (const std::string& folder = result.settings.node.data_dir; !std::filesystem::exists(folder)) {
    const std::string odd = odd_path(*find_setting("node", "data_dir"), folder);
    if (!odd.empty())
      return complain({{result.file_positions["node.data_dir"], odd}}, kExitMistake);
  }
  read_places(result);
  options.stamps = file_signatures(result.settings);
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

std::optional<Installation> installation_of(const RunOptions& options) {
  const std::string usual = usual_settings_file();
  std::error_code error;
  if (!std::filesystem::equivalent(options.config_file, usual, error)) return std::nullopt;
  return find_installation(usual, options.settings);
}

std::string node_address(const Command& command, const NodeArguments& arguments) {
  find_operations_password(arguments.config_file);
  const bool is_named = !arguments.config_file.empty();
  if (!is_named && !arguments.address.empty()) return arguments.address;
  const std::string file = is_named ? arguments.config_file : usual_settings_file();
  std::string text;
  if (!read_text(file, text)) return "";
  // Only [admin] is needed here, so errors elsewhere in the file are ignored. The node may have
  // been started with --set, or with variables that this shell lacks.
  const SettingsResult result =
      parse_settings(text, file, overrides_in_environment(), host_name(), std::getenv);
  const AdminSettings admin = result.settings.admin.value_or(AdminSettings{});
  offer_admin_password(result.settings, file);
  if (!arguments.address.empty()) return arguments.address;
  const Endpoint address = reached_locally(admin.address);
  if (address.port != 0 || !address.path.empty()) return to_string(address);
  if (!is_named) return "127.0.0.1:" + std::to_string(kUsualAdminPort);
  if (complain(result.errors, kExitMistake) == 0) {
    mistake(command, printable(file) + " names no admin port: write address = \"127.0.0.1:" +
                         std::to_string(kUsualAdminPort) +
                         "\" under [admin], and restart the node");
  }
  return "";
}

Option& ask_node(Command& command, NodeArguments& arguments, AskNode ask) {
  command.action = [&command, &arguments, ask = std::move(ask)] {
    try {
      const std::string address = node_address(command, arguments);
      return address.empty() ? kExitMistake : ask(address);
    } catch (const Reported& reported) {
      return reported.exit_code;
    }
  };
  Option& address = command.text(
      "--addr,--admin", "ADDRESS",
      "The node's admin address: HOST:PORT, unix:PATH or a URL. Without it, the one in the "
      "settings, or 127.0.0.1:" +
          std::to_string(kUsualAdminPort),
      arguments.address);
  add_config_option(command, "Take the admin address and password from this settings file",
                    arguments.config_file)
      .not_empty();
  command.advice.push_back({{"--host", "--port", "-p", "-H", "--url", "--node"},
                            "Name the node by its admin address: --addr HOST:PORT"});
  command.advice.push_back({{"--password", "--pass", "--auth", "-a"},
                            std::string("The admin password is read from the settings file, or "
                                        "from the environment variable ") +
                                kAdminPasswordVariable + "."});
  return address.not_empty();
}

Option& ask_node(Command& command, AskNode ask) {
  return ask_node(command, command.keep<NodeArguments>(), std::move(ask));
}

void add_durability_option(Command& command, InitialDurability& into) {
  command.option("--durability", "LEVEL", "async (default), or quorum: no write is lost or missed",
                 [&into](const std::string& value) {
                   const std::optional<Durability> level = parse_durability(value);
                   if (!level) return "takes async or quorum";
                   into = level == Durability::kQuorum ? InitialDurability::kQuorum
                                                       : InitialDurability::kAsync;
                   return "";
                 });
}

}  // namespace azimuth::cli
