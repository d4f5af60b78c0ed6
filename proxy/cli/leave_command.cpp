// `azimuth leave`: the way back from a cluster to plain Redis.
#include "proxy/cli/families.h"
#include "proxy/cli/settings_options.h"
#include "proxy/tools/backup_client.h"

namespace azimuth::cli {

void add_leave_command(Commands& commands) {
  Command& leave =
      commands.add("leave", "Dissolve the cluster into a plain Redis with plain replicas");
  leave.examples = {"leave  # at any node; it says what will happen, and asks"};
  leave.notes =
      "That user's password is read from the environment variable REDISCLI_AUTH.\n"
      "To take only one node out of the cluster: azimuth member remove NODE";
  auto& options = leave.keep<BackupOptions>();
  ask_node(leave, [&options](const std::string& address) { return run_leave(address, options); });
  leave.flag("--yes,-y", "Do not ask first", options.yes);
  leave.text("--user", "NAME", "The user at Redis; without it, default", options.user);
}

}  // namespace azimuth::cli
