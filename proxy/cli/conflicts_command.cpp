// `azimuth conflicts`: the conflict log of merges.
#include <climits>

#include "proxy/cli/families.h"
#include "proxy/cli/settings_options.h"
#include "proxy/control/reload/reload.h"
#include "proxy/merge/losers_command.h"

namespace azimuth::cli {
namespace {

int list_conflicts(const Command& command, const SettingsArguments& settings,
                   merge::LosersOptions wanted) {
  if (wanted.unit != 0 && wanted.merge.empty()) {
    return mistake(command, "--unit counts within one merge: add --merge ID");
  }
  if (wanted.discard && (wanted.merge.empty() || wanted.restore)) {
    return mistake(command, "--discard takes the --merge ID that status names, and no --restore");
  }
  if (wanted.restore && wanted.json) {
    return mistake(command, "--restore prints commands and --json prints lines: choose one");
  }
  if (!wanted.data_dir.empty() && !settings.config_file.empty()) {
    return mistake(command, "--data-dir and --config both name the folder: choose one");
  }
  if (!settings.config_file.empty()) {
    RunOptions options;
    if (const int wrong = load_settings(settings, true, options); wrong != 0) return wrong;
    wanted.data_dir = options.settings.node.data_dir;
  } else if (wanted.data_dir.empty()) {
    const std::string text = read_settings_file(usual_settings_file()).value_or("");
    wanted.data_dir = parse_settings(text, {}).settings.node.data_dir;
  }
  return merge::run_losers(wanted);
}

}  // namespace

void add_conflicts_command(Commands& commands) {
  Command& command =
      commands.add("conflicts", "List or restore the writes that a merge did not keep");
  command.examples = {"conflicts --key 'cart:*'",
                      "conflicts --merge ID --restore | redis-cli --pipe"};
  command.notes =
      "It reads this node's conflict log. The former name, azimuth losers, still works.\n"
      "A unit, such as a transaction, is listed or restored whole if one of its lines matches.\n"
      "--restore leaves out the reason inherited, unless --reason asks for it.";
  auto& settings = command.keep<SettingsArguments>();
  auto& wanted = command.keep<merge::LosersOptions>();
  add_settings_options(command, settings);
  command
      .text("--data-dir", "DIR", "The node's data_dir; without it, the one in the settings",
            wanted.data_dir)
      .not_empty();
  command.text("--key", "PATTERN", "Only keys that match", wanted.key);
  command.number("--db", "N", "Only this database", wanted.db, 0, INT_MAX);
  command.text("--merge", "ID", "Only this merge", wanted.merge);
  command.number("--unit", "N", "Only this unit of that merge", wanted.unit, 1, UINT32_MAX);
  command.text("--reason", "REASON", "Only this reason, such as superseded or unmerged",
               wanted.reason);
  command.text("--since", "YYYY-MM-DD[THH:MM:SS]", "Only from this time on, in UTC", wanted.since);
  command.flag("--json", "Print the file's own lines, with whole values", wanted.json);
  command.flag("--restore", "Print the commands that bring the values back, for redis-cli --pipe",
               wanted.restore);
  command.flag("--discard", "Discard the data that this node cannot save, so that it rejoins",
               wanted.discard);
  command.action = [&] { return list_conflicts(command, settings, wanted); };
}

}  // namespace azimuth::cli
