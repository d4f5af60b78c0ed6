// The commands that change a running cluster: `switchover`, `elect`, `member`, `align` and
// `takeover`.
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

void add_member_commands(Commands& commands) {
  Command& member = commands.add("member", "List the members, take one out, or let it in again");
  member.examples = {"member list", "member remove c1"};
  member.advice = {{{"rm", "delete", "del", "forget"}, "Did you mean: azimuth member remove"},
                   {{"ls", "show", "status"}, "Did you mean: azimuth member list"}};

  Command& list = commands.add("member list", "Show the members, as azimuth status does");
  list.examples = {"member list"};
  auto& as_json = list.keep<bool>();
  ask_node(list, [&](const std::string& address) { return run_status(address, as_json); });
  list.flag("--json", "Print the document itself, as GET /status gives it", as_json);

  add_member_change(
      commands.add("member remove",
                   "Take a member or a witness out, a dead one too; the primary hands over first"),
      false);
  add_member_change(
      commands.add("member add", "Let one that was taken out in again; a new one joins by itself"),
      true);
}

void add_takeover(Commands& commands) {
  Command& command =
      commands.add("takeover", "Stop copying from the [source], and serve its data from here");
  command.examples = {"takeover"};
  command.notes = "Writes are held for a moment. Afterwards the source refuses writes.";
  auto& terms = command.keep<TakeoverTerms>();
  command.flag("--force", "In spite of clients that go straight to the source, or could not log in",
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
  switchover.examples = {"switchover  # to the fittest member", "switchover b1"};
  auto& successor = switchover.keep<std::string>();
  switchover.text("--to", "NAME", "A member, zone or region; without it, the fittest", successor)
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

  Command& align = commands.add("align", "Give all members the primary's users and Redis settings");
  align.examples = {"align"};
  ask_node(align, run_align);

  add_takeover(commands);
}

}  // namespace azimuth::cli
