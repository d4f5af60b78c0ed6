// What commands share: finding and loading the settings, and finding the node to ask.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "proxy/cli/command.h"
#include "proxy/control/run.h"
#include "proxy/tools/doctor_machine.h"

namespace azimuth::cli {

inline constexpr const char* kUsualSettingsFile = "/etc/azimuth/azimuth.toml";
inline constexpr const char* kSettingsVariable = "AZIMUTH_CONFIG";  // names another usual file
inline constexpr const char* kOverridesVariable = "AZIMUTH_SET";    // each line is like a --set

// The lines of kOverridesVariable that are not blank.
std::vector<std::string> overrides_in_environment();

// The file for a command that names none: that of kSettingsVariable, or kUsualSettingsFile if it
// can be read. Otherwise "".
std::string usual_settings_file();

// An option that stands for one setting, such as --redis for redis.address. A key such as
// "listen.+.address" is of one more listener.
struct Shorthand {
  std::string option, key, value;
};

struct SettingsArguments {
  std::string config_file;             // empty: none
  std::vector<Shorthand> shorthands;   // they win over the file
  std::vector<std::string> overrides;  // of --set; they win over both
};

// Adds --config and --set. Returns --config, for `.bare()`.
Option& add_settings_options(Command& command, SettingsArguments& arguments);

// What the arguments and their file say so far. Mistakes are left for load_settings() to report.
Settings unchecked_settings(SettingsArguments arguments);
// Only what `file` itself holds, without "env:NAME" and AZIMUTH_SET. Errors are ignored.
Settings settings_as_written(const std::string& file);
// Makes the admin.password of `settings`, which were read from `file`, the one that requests carry.
void offer_admin_password(const Settings& settings, const std::string& file);

// Puts the settings, and what the files hold that they name, into `options`. Returns 0, or the exit
// code after it has printed the errors. `key_may_lack`: a missing cluster.key_file is no error.
int load_settings(const SettingsArguments& arguments, bool key_may_lack, RunOptions& options);

// How the node is run on this machine, if `options` were loaded from the usual file.
std::optional<Installation> installation_of(const RunOptions& options);

struct NodeArguments {
  std::string address, config_file;  // each may be empty
};

// The admin address to ask: --addr; else admin.address of --config or of the usual file; else
// 127.0.0.1 with the usual port. That file's admin.password becomes the one that requests carry,
// unless the environment has one (tools/status_client.h). Returns "" after it has printed why there
// is no address.
std::string node_address(const Command& command, const NodeArguments& arguments);

// For a command that asks a running node: adds --addr and --config, and an action that calls `ask`
// with node_address(). `ask` may throw Reported. Returns --addr, for `.bare()`.
using AskNode = std::function<int(const std::string& address)>;
Option& ask_node(Command& command, NodeArguments& arguments, AskNode ask);
Option& ask_node(Command& command, AskNode ask);

}  // namespace azimuth::cli
