// The commands that change a running cluster: `switchover`, `elect`, `member`, `region`, `align`
// and `takeover`.
#include "conf/text.h"
#include "proxy/cli/families.h"
#include "proxy/cli/settings_options.h"
#include "proxy/tools/status_client.h"

namespace azimuth::cli {
namespace {

void add_member_change(Command& command, bool add) {
  command.examples = {command.name + " c1"};
  auto& node = command.keep<std::string>();
  command.text("", "NODE", "The node's id, as azimuth status shows it", node).required();
  ask_node(command, [&node, add](const std::string& address) {
    return run_member_change(address, add, node);
  });
}

void add_member_lost(Commands& commands) {
  Command& command = commands.add(
      "member lost", "Go on without voters that are lost for good; writes may be lost");
  command.examples = {"member lost b1 c1", "member lost eu --yes  # all members of the region eu"};
  command.notes =
      "Run it at a surviving member. It shows what may be lost, and asks for confirmation.\n"
      "The former name, azimuth region lost, still works.";
  auto& names = command.keep<std::vector<std::string>>();
  auto& confirmed = command.keep<bool>();
  command.list("", "NAME", "A lost node or region", names).required().not_empty();
  command.flag("--yes", "Do not ask", confirmed);
  ask_node(command, [&](const std::string& address) {
    return run_region_lost(address, joined(names, " "), confirmed);
  });
}

void add_member_commands(Commands& commands) {
  Command& member =
      commands.add("member", "List, remove or add members, or go on without lost ones");
  member.examples = {"member list", "member remove c1"};
  member.advice = {{{"rm", "delete", "del", "forget"}, "Did you mean: azimuth member remove"},
                   {{"ls", "show", "status"}, "Did you mean: azimuth member list"}};

  Command& list = commands.add("member list", "Show the members and their addresses");
  list.examples = {"member list"};
  auto& as_json = list.keep<bool>();
  ask_node(list, [&](const std::string& address) { return run_status(address, as_json, true); });
  list.flag("--json", "Print the JSON of GET /status", as_json);

  add_member_change(commands.add("member remove",
                                 "Remove a member, even a dead one; a primary switches over first"),
                    false);
  add_member_change(
      commands.add("member add",
                   "Let a removed member join again; a new one needs only azimuth join"),
      true);
  add_member_lost(commands);
}

void add_region_commands(Commands& commands) {
  commands.add("region", "Change the primary region").examples = {"region move us"};

  Command& command = commands.add(
      "region move", "Move the votes and the primary to a region, without loss or an error");
  command.examples = {"region move us"};
  command.notes = "Afterwards only that region's members vote, whatever cluster.voter says.";
  auto& region = command.keep<std::string>();
  auto& fewer_voters = command.keep<bool>();
  command.text("", "REGION", "The node.region of the members that are to vote", region).required();
  command.flag("--fewer-voters", "Even if it has fewer members than vote now", fewer_voters);
  ask_node(command, [&](const std::string& address) {
    return run_region_move(address, region, fewer_voters);
  });

  Command& reset =
      commands.add("region reset", "Let cluster.voter decide again which members vote");
  reset.examples = {"region reset"};
  ask_node(reset, run_region_reset);
}

void add_takeover(Commands& commands) {
  Command& command =
      commands.add("takeover", "Stop copying from the [source], and serve its data from here");
  command.examples = {"takeover"};
  command.notes = "Writes are held for a moment. Afterwards the source refuses writes.";
  auto& terms = command.keep<TakeoverTerms>();
  command.flag("--force", "Even if clients still use the source directly, or could not log in here",
               terms.force);
  command.flag("--keep-source", "Leave the source writable", terms.keep_source);
  command.flag("--without-source", "The source is lost; so are writes that were not copied",
               terms.without_source);
  ask_node(command, [&terms](const std::string& address) { return run_takeover(address, terms); });
}

}  // namespace

void add_cluster_commands(Commands& commands) {
  Command& switchover =
      commands.add("switchover", "Make another member the primary, without loss or an error");
  switchover.examples = {"switchover  # azimuth chooses the member", "switchover b1"};
  auto& successor = switchover.keep<std::string>();
  switchover
      .text("--to", "NAME", "A member, zone or region; without it, azimuth chooses", successor)
      .bare();
  ask_node(switchover,
           [&](const std::string& address) { return run_switchover(address, successor); });

  Command& elect =
      commands.add("elect", "Force a member to be the primary, though writes may be lost");
  elect.examples = {"elect --force b1"};
  elect.notes = "While there is a primary, azimuth switchover changes it without loss.";
  auto& forced = elect.keep<std::string>();
  elect.text("--force", "NODE", "The member; acknowledged writes that it lacks are lost", forced)
      .required();
  ask_node(elect, [&](const std::string& address) { return run_elect_force(address, forced); });

  add_member_commands(commands);
  add_region_commands(commands);

  Command& align = commands.add("align", "Give all members the primary's users and Redis settings");
  align.examples = {"align"};
  ask_node(align, run_align);

  add_takeover(commands);
}

}  // namespace azimuth::cli
