// Helpers that many commands share. They find and load the settings, and find the admin address of
// the node to query.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "proxy/cli/command.h"
#include "proxy/control/run.h"
#include "proxy/tools/doctor_machine.h"

namespace azimuth::cli {

inline constexpr const char* kUsualSettingsFile = "/etc/azimuth/azimuth.toml";
// This environment variable overrides the path of the default settings file.
inline constexpr const char* kSettingsVariable = "AZIMUTH_CONFIG";
// Each line of this environment variable acts like one --set option.
inline constexpr const char* kOverridesVariable = "AZIMUTH_SET";

// Returns the non-blank lines of the environment variable AZIMUTH_SET.
std::vector<std::string> overrides_in_environment();

// Returns the default settings file: the value of AZIMUTH_CONFIG if set, else kUsualSettingsFile if
// it is readable, else "".
std::string usual_settings_file();

// An option that stands for one setting, such as --redis for redis.address. The "+" in a key such
// as "listen.+.address" appends a new listener.
struct Shorthand {
  std::string option, key, value;
};

struct SettingsArguments {
  std::string config_file;             // empty if there is no settings file
  std::vector<Shorthand> shorthands;   // these override the file
  std::vector<std::string> overrides;  // the --set values, which override everything else
};

// Adds the options --config and --set. Returns the --config option, so that the caller can also
// make it a positional argument with Option::bare().
Option& add_settings_options(Command& command, SettingsArguments& arguments);

// Adds the option --durability, for a command that writes settings.
void add_durability_option(Command& command, InitialDurability& into);

// Parses the settings file and applies `arguments`. Ignores errors, which load_settings() reports
// later.
Settings unchecked_settings(SettingsArguments arguments);
// Like unchecked_settings(), but also returns the errors, and the place (a line of the file, or an
// override) at which each file path was set.
SettingsResult parse_unchecked(SettingsArguments arguments);
// Parses `file` without resolving "env:NAME" values or applying AZIMUTH_SET. Ignores errors.
Settings settings_as_written(const std::string& file);
// Makes later admin requests send the admin.password of `settings`. `file` is the file from which
// the settings were read.
void offer_admin_password(const Settings& settings, const std::string& file);

// Loads the settings into `options`, along with the certificates, passwords and keys that they
// refer to. Returns 0, or prints the errors and returns an exit code. If `key_may_lack` is set, a
// missing cluster.key_file is not an error.
int load_settings(const SettingsArguments& arguments, bool key_may_lack, RunOptions& options);

// Returns the node's systemd state and user account. Returns nullopt unless `options` were loaded
// from the default settings file.
std::optional<Installation> installation_of(const RunOptions& options);

struct NodeArguments {
  std::string address, config_file;  // the values of --addr and --config; empty if not given
};

// Returns the node's admin address. That is --addr if given, else admin.address from the settings
// file (--config or the default file), else 127.0.0.1:9380. On failure, prints why and returns "".
//
// Later requests send that file's admin.password, unless the environment sets one
// (tools/status_client.h).
std::string node_address(const Command& command, const NodeArguments& arguments);

// ask_node() sets up a command that queries a running node. It adds --addr and --config, and an
// action that calls `ask` with node_address(). `ask` may throw Reported. Returns the --addr option,
// so that the caller can also make it a positional argument with Option::bare().
using AskNode = std::function<int(const std::string& address)>;
Option& ask_node(Command& command, NodeArguments& arguments, AskNode ask);
Option& ask_node(Command& command, AskNode ask);

}  // namespace azimuth::cli
