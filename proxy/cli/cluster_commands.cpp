// The commands that change a running cluster: `switchover`, `elect`, `member`, `region`, `align`
// and `takeover`. Each exits with 0 once the new primary is ready, or once a majority of the voters
// knows the change. On failure a command prints the reason and exits with 1, or with 2 if the
// address is invalid.
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "conf/limits.h"
#include "conf/text.h"
#include "health/base/lookup.h"
#include "health/config/messages.h"
#include "health/leadership/leadership_messages.h"
#include "health/operations/takeover.h"
#include "proxy/cli/families.h"
#include "proxy/cli/settings_options.h"
#include "proxy/control/admin/status_table.h"
#include "proxy/tools/status_client.h"

namespace azimuth::cli {
namespace {

// The timeout for a region move, which transfers the primary and the votes to another region. It is
// longer than the node's own timeout, so that the node can report the outcome before the command
// gives up.
constexpr uint32_t kMoveTimeoutMs = 75'000;

void print_primary(const Json& status) {
  // The new primary may have lost its lease again before the node wrote `status`.
  if (!member(status, "primary").is_string()) {
    std::puts("done, but there is no primary at this moment; azimuth status shows why");
    return;
  }
  std::printf("%s is the primary, epoch %s\n", text_of(status, "primary").c_str(),
              text_of(status, "epoch").c_str());
}

// Returns a callback that prints `text` and the list of voters. The list is omitted if the node
// does not know it, as with a sidecar (a node that has neither a Redis nor a vote).
AskedNode::TakeStatus print_with_voters(const std::string& text) {
  return [text](const Json& status) {
    const std::string voters = names_of(member(status, "cluster"), "voters");
    std::puts((without_controls(text) + (voters == "-" ? "" : "; voters: " + voters)).c_str());
  };
}

// Prints how `status` differs from the earlier status `seen`, and updates `seen`. The lines follow
// the order in which a cluster moves to another region: added voters, the new primary, then removed
// voters.
void print_move_steps(Json& seen, const Json& status) {
  const auto print_only_in = [](const Json& one, const Json& other, const char* what) {
    const std::vector<std::string> others = texts_of(member(other, "cluster"), "voters");
    for (const std::string& each : texts_of(member(one, "cluster"), "voters")) {
      if (!is_in(each, others)) std::printf("%s %s\n", each.c_str(), what);
    }
  };
  if (!member(status, "primary").is_string()) return;
  print_only_in(status, seen, "votes");
  if (member(status, "primary") != member(seen, "primary")) print_primary(status);
  print_only_in(seen, status, "votes no more");
  std::fflush(stdout);
  seen = status;
}

// Warns of two problems that clients could hit once the primary changes. Members may have different
// users or settings, and some clients may connect directly to Redis.
void warn_of_differences(const AskedNode& node, const Json& status) {
  node.warn(member(member(status, "cluster"), "config"), "differences");
  node.warn(member(status, "cluster"), "bypass");
}

// Runs `azimuth member lost` and returns the exit code. Prints which writes may be lost, and then
// asks for confirmation on the terminal unless `confirmed` is set.
int go_on_without(const AskedNode& node, const std::vector<std::string>& names, bool confirmed) {
  const std::string target = "/region?lost=" + percent_encoded(joined(names, " "));
  std::string outlook;
  const int code = node.run_wish(target, print_primary, {}, AskedNode::kWishTimeoutMs, &outlook);
  if (outlook.empty()) return code;
  if (!outlook.starts_with(kNotConfirmed)) node.give_up(outlook);
  std::puts(without_controls(outlook.substr(kNotConfirmed.size())).c_str());
  std::fflush(stdout);
  if (!confirmed) {
    if (::isatty(STDIN_FILENO) != 1) node.give_up("nothing was changed; --yes goes on");
    std::fputs("Go on without them? Type yes: ", stderr);
    char typed[8] = {};
    if (std::fgets(typed, sizeof typed, stdin) == nullptr || std::string_view(typed) != "yes\n")
      node.give_up("nothing was changed");
  }
  return node.run_wish(target + "&confirmed=yes", print_primary);
}

void print_aligned(const Json& status) {
  std::vector<std::string> lines = texts_of(member(status, "cluster"), "aligned");
  // After `azimuth align`, a node of an older release does not report which users and settings were
  // changed. Print a general success message in that case.
  if (lines.empty()) lines.emplace_back(config::kAligned);
  for (const std::string& line : lines) std::puts(line.c_str());
}

// Returns the least lag, in bytes, of the replicas in sync that `name` selects. `name` is a member,
// a zone or a region, or empty for all. Returns 0 if there is no such replica.
double successor_lag(const Json& status, const std::string& name) {
  std::optional<double> least;
  for (const Json& each : member(status, "members")) {
    const bool is_named = name.empty() || name == text_of(each, "id") ||
                          name == text_of(each, "zone") || name == text_of(each, "region");
    if (!is_named || !is_true(each, "ready") || member(each, "id") == member(status, "primary"))
      continue;
    if (const double lag = number_of(each, "lag"); !least || lag < *least) least = lag;
  }
  return least.value_or(0);
}

int run_switchover(const AskedNode& node, const std::string& successor) {
  warn_of_differences(node, node.status_before());
  double lag_max = 0;
  const auto show_lag = [&](const Json& status) {
    const double lag = successor_lag(status, successor);
    lag_max = std::max(lag_max, lag);
    if (lag_max <= static_cast<double>(kHandOverLagBytesMax)) return;
    node.bar().show("the successor is catching up",
                    static_cast<uint64_t>(100 * (1 - lag / lag_max)));
  };
  const std::string query = successor.empty() ? "" : "?to=" + percent_encoded(successor);
  return node.run_wish("/switchover" + query, print_primary, show_lag);
}

int take_over(const AskedNode& node, const TakeoverTerms& terms) {
  std::string target = "/takeover?";
  if (terms.force) target += "force=yes&";
  if (terms.without_source) target += "without_source=yes&";
  if (terms.keep_source) target += "keep_source=yes&";
  target.pop_back();
  const Json config = member(member(node.status_before(), "cluster"), "config");
  node.warn(config, "differences");
  node.warn(config, "limits");
  return node.run_wish(target, [](const Json& status) {
    print_primary(status);
    std::puts(text_of(member(member(status, "cluster"), "source"), "text").c_str());
  });
}

void add_member_change(Command& command, bool add) {
  command.examples = {command.name + " c1"};
  auto& id = command.keep<std::string>();
  command.text("", "NODE", "The node's id, as `azimuth status` shows it", id).required();
  ask_node(command, [&id, add](const std::string& address) {
    return AskedNode("member", address)
        .run_wish((add ? "/member?add=" : "/member?remove=") + percent_encoded(id),
                  print_with_voters(id + (add ? " may join again" : " is out of the cluster")));
  });
}

void add_member_lost(Commands& commands) {
  Command& command = commands.add(
      "member lost", "Go on without voters that are lost for good; writes may be lost");
  command.examples = {"member lost b1 c1", "member lost eu --yes  # all members of the region eu"};
  command.notes =
      "Run it at a surviving member. It shows what may be lost, and asks for confirmation.\n"
      "The former name, `azimuth region lost`, still works.";
  auto& names = command.keep<std::vector<std::string>>();
  auto& confirmed = command.keep<bool>();
  command.list("", "NAME", "A lost node or region", names).required();
  command.flag("--yes", "Do not ask for confirmation", confirmed);
  ask_node(command, [&](const std::string& address) {
    return go_on_without({"member lost", address}, names, confirmed);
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
  ask_node(list, [&](const std::string& address) {
    return AskedNode("status", address).print_status(as_json, StatusPart::kMembers);
  });
  list.flag("--json", "Print the JSON of GET /status", as_json);

  add_member_change(commands.add("member remove",
                                 "Remove a member, even a dead one; a primary switches over first"),
                    false);
  add_member_change(
      commands.add("member add",
                   "Let a removed member join again; a new one needs only `azimuth join`"),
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
  command.flag("--fewer-voters", "Move even if that leaves fewer voters", fewer_voters);
  ask_node(command, [&](const std::string& address) {
    const AskedNode node("region", address);
    Json seen = node.status_before();
    warn_of_differences(node, seen);
    return node.run_wish(
        "/region?move=" + percent_encoded(region) + (fewer_voters ? "&fewer_voters=yes" : ""),
        print_with_voters(region + " is the primary region"),
        [&](const Json& status) { print_move_steps(seen, status); }, kMoveTimeoutMs);
  });

  Command& reset =
      commands.add("region reset", "Let cluster.voter decide again which members vote");
  reset.examples = {"region reset"};
  ask_node(reset, [](const std::string& address) {
    return AskedNode("region", address).run_wish("/region?reset=yes", [](const Json&) {
      std::puts("each member's cluster.voter says whether it votes");
    });
  });
}

void add_takeover(Commands& commands) {
  Command& command =
      commands.add("takeover", "Stop copying from the [source], and serve its data from here");
  command.examples = {"takeover"};
  command.notes = "Writes are held for a moment. Afterwards the source refuses writes.";
  auto& terms = command.keep<TakeoverTerms>();
  command.flag("--force",
               "Proceed even if clients use the source directly, or could not log in here",
               terms.force);
  command.flag("--keep-source", "Leave the source writable", terms.keep_source);
  command.flag("--without-source", "The source is lost; so are writes that were not copied",
               terms.without_source);
  ask_node(command,
           [&](const std::string& address) { return take_over({"takeover", address}, terms); });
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
  ask_node(switchover, [&](const std::string& address) {
    return run_switchover({"switchover", address}, successor);
  });

  Command& elect =
      commands.add("elect", "Force a member to be the primary, though writes may be lost");
  elect.examples = {"elect --force b1"};
  elect.notes = "While there is a primary, `azimuth switchover` changes it without loss.";
  auto& forced = elect.keep<std::string>();
  elect.text("--force", "NODE", "The member; acknowledged writes that it lacks are lost", forced)
      .required();
  ask_node(elect, [&](const std::string& address) {
    return AskedNode("elect", address)
        .run_wish("/elect?force=" + percent_encoded(forced), print_primary);
  });

  add_member_commands(commands);
  add_region_commands(commands);

  Command& align = commands.add("align", "Give all members the primary's users and Redis settings");
  align.examples = {"align"};
  ask_node(align, [](const std::string& address) {
    return AskedNode("align", address).run_wish("/align", print_aligned);
  });

  add_takeover(commands);
}

}  // namespace azimuth::cli
