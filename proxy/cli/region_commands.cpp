// The commands about the primary region.
#include "conf/text.h"
#include "proxy/cli/families.h"
#include "proxy/cli/settings_options.h"
#include "proxy/tools/status_client.h"

namespace azimuth::cli {
namespace {

void add_region_move(Commands& commands) {
  Command& command = commands.add(
      "region move", "Move the votes and the primary to a region, without loss or an error");
  command.examples = {"region move us"};
  command.notes =
      "From then on that region's members vote and no others, whatever cluster.voter says.";
  auto& region = command.keep<std::string>();
  auto& fewer_voters = command.keep<bool>();
  command.text("", "REGION", "The node.region of the members that are to vote", region).required();
  command.flag("--fewer-voters", "Even if it has fewer members than vote now", fewer_voters);
  ask_node(command, [&](const std::string& address) {
    return run_region_move(address, region, fewer_voters);
  });
}

void add_region_lost(Commands& commands) {
  Command& command = commands.add(
      "region lost", "Go on without voters that are lost for good; writes may be lost");
  command.examples = {"region lost eu", "region lost eu-1 eu-2 --yes"};
  command.notes =
      "Ask a member that has survived. It says what may be missing, and then asks whether to go "
      "on.";
  auto& names = command.keep<std::vector<std::string>>();
  auto& confirmed = command.keep<bool>();
  command.list("", "NAME", "A region or a node that is lost", names).required().not_empty();
  command.flag("--yes", "Do not ask", confirmed);
  ask_node(command, [&](const std::string& address) {
    return run_region_lost(address, joined(names, " "), confirmed);
  });
}

}  // namespace

void add_region_commands(Commands& commands) {
  Command& region = commands.add("region", "Change the primary region");
  region.examples = {"region move us"};
  add_region_move(commands);
  add_region_lost(commands);

  Command& reset =
      commands.add("region reset", "Let each member's cluster.voter say again whether it votes");
  reset.examples = {"region reset"};
  ask_node(reset, run_region_reset);
}

}  // namespace azimuth::cli
