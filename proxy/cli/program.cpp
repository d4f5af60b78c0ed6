// Describes the top-level command: the head of `azimuth --help`, and hints for commands that users
// expect but that do not exist.
#include "proxy/cli/families.h"
#include "proxy/cli/settings_options.h"

namespace azimuth::cli {

void add_program(Commands& commands) {
  Command& program = commands.add(
      "", "Azimuth gives stock Redis and Valkey automatic failover, and reads in the local zone.");
  program.examples = {
      "dev --zones 3  # try a cluster on this machine",
      "init  # create a cluster; it prints the line for the other machines",
      "run --redis 127.0.0.1:6379  # serve clients in front of one Redis",
      "status  # show the state of the node and its cluster",
      "switchover b1  # make b1 the primary",
  };
  program.notes = std::string("A command without --config or --addr reads ") + kUsualSettingsFile +
                  ", if it can;\n" + kSettingsVariable + " names another file.\n" +
                  "azimuth help COMMAND says more. The manual is examples/manual/README.md; "
                  "see also man azimuth.";
  program.advice = {
      {{"start", "serve", "server", "up", "proxy"}, "To start a node: azimuth run"},
      {{"stop", "down", "shutdown", "restart"},
       "SIGTERM stops a node, and a primary switches over first: systemctl stop azimuth"},
      {{"reload"}, "SIGHUP makes a node read its settings again: systemctl reload azimuth"},
      {{"log", "logs"}, "A node logs to standard error: journalctl -u azimuth"},
      {{"failover", "promote"}, "To change the primary: azimuth switchover NODE"},
      {{"info", "ping", "health", "list", "ls", "ps", "nodes", "members", "cluster"},
       "To see the node and its cluster: azimuth status"},
      {{"validate", "test", "verify", "configtest"}, "To check settings: azimuth check FILE"},
      {{"settings", "edit-config"}, "To see or change the cluster's settings: azimuth config"},
      {{"defaults"}, "To see all settings: azimuth run --print-defaults"},
      {{"merge", "merges"}, "To see the writes that merges did not keep: azimuth conflicts"},
      {{"get", "set", "cli"}, "Send Redis commands with any client: redis-cli -p 6380"},
  };
}

}  // namespace azimuth::cli
