// The commands that read or replace data: `backup`, `restore` and `losers`.
#include <climits>

#include "proxy/cli/families.h"
#include "proxy/cli/settings_options.h"
#include "proxy/merge/losers_command.h"
#include "proxy/tools/backup_client.h"

namespace azimuth::cli {
namespace {

BackupOptions& add_transfer(Command& command,
                            int (*transfer)(const std::string&, const BackupOptions&)) {
  command.examples = {command.name + " monday.rdb"};
  command.notes = "That user's password is read from the environment variable REDISCLI_AUTH.";
  command.advice = {{{"--password", "--pass", "--auth", "-a"},
                     "The password at Redis is read from the environment variable REDISCLI_AUTH."},
                    {{"--output", "--out", "-o", "--file", "-f", "--rdb"},
                     "Name the file by itself: " + full_name(command) + " FILE"}};
  auto& options = command.keep<BackupOptions>();
  command.text("", "FILE", "The RDB file; - is a pipe", options.file).required();
  ask_node(command,
           [&options, transfer](const std::string& address) { return transfer(address, options); });
  command.text("--user", "NAME", "The user at Redis; without it, default", options.user);
  return options;
}

int list_losers(const Command& command, const SettingsArguments& settings,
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
    wanted.data_dir = usual_data_dir();
  }
  return merge::run_losers(wanted);
}

void add_losers(Commands& commands) {
  Command& losers =
      commands.add("losers", "List or restore the writes that lost a conflict after a failover");
  losers.examples = {"losers --key 'cart:*'", "losers --merge ID --restore | redis-cli --pipe"};
  losers.notes =
      "It reads this node's conflict log, which holds the values that merges gave up.\n"
      "A unit, such as a transaction, is listed or restored whole if one of its lines matches.\n"
      "--restore leaves out the reason inherited, unless --reason asks for it.";
  auto& settings = losers.keep<SettingsArguments>();
  auto& wanted = losers.keep<merge::LosersOptions>();
  wanted.data_dir.clear();
  add_settings_options(losers, settings);
  losers
      .text("--data-dir", "DIR", "The node's data_dir; without it, the one in the settings",
            wanted.data_dir)
      .not_empty();
  losers.text("--key", "PATTERN", "Only keys that match", wanted.key);
  losers.number("--db", "N", "Only this database", wanted.db, 0, INT_MAX);
  losers.text("--merge", "ID", "Only this merge", wanted.merge);
  losers.number("--unit", "N", "Only this unit of that merge", wanted.unit, 1, UINT32_MAX);
  losers.text("--reason", "REASON", "Only this reason, such as superseded or unmerged",
              wanted.reason);
  losers.text("--since", "YYYY-MM-DD[THH:MM:SS]", "Only from this time on, in UTC", wanted.since);
  losers.flag("--json", "Print the file's own lines, with whole values", wanted.json);
  losers.flag("--restore", "Print the commands that bring the values back, for redis-cli --pipe",
              wanted.restore);
  losers.flag("--discard", "Give up the data that this node cannot keep, so that it rejoins",
              wanted.discard);
  losers.action = [&] { return list_losers(losers, settings, wanted); };
}

}  // namespace

void add_data_commands(Commands& commands) {
  Command& backup = commands.add("backup", "Write all data to an RDB file, taken from a replica");
  backup.flag("--from-primary", "Take it from the primary, which then forks",
              add_transfer(backup, run_backup).from_primary);

  Command& restore =
      commands.add("restore", "Replace all data of the running cluster by an RDB file");
  restore.flag("--yes,-y", "Do not ask first", add_transfer(restore, run_restore).yes);

  add_losers(commands);
}

}  // namespace azimuth::cli
