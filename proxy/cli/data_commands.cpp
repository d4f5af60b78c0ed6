// The commands for a cluster's data: `backup`, `restore`, `conflicts` and `leave`. `conflicts`
// lists local files. For all other work, the commands ask a running node (a "job"), and give that
// node a Redis login to use.
#include <climits>
#include <cstdio>
#include <cstdlib>

#include "conf/outside_values.h"
#include "proxy/cli/families.h"
#include "proxy/cli/settings_options.h"
#include "proxy/cli/since_option.h"
#include "proxy/control/admin/status_reader.h"
#include "proxy/control/reload/reload.h"
#include "proxy/merge/losers_command.h"
#include "proxy/tools/backup_client.h"

namespace azimuth::cli {
namespace {

// Sets the Redis login in `options`. If the user gave no login, falls back to the login in the
// node's settings, because REDISCLI_AUTH is not set under sudo or cron. Anyone who can read those
// settings may use that login. With --addr, the login (like the admin password) is taken from the
// settings only if --config is given too.
void find_redis_login(const NodeArguments& node, BackupOptions& options) {
  const char* const given = std::getenv("REDISCLI_AUTH");
  if (given != nullptr) options.password = given;
  const bool is_named = !node.config_file.empty();
  if (given != nullptr || !options.user.empty() || (!is_named && !node.address.empty())) return;
  const std::string file = is_named ? node.config_file : usual_settings_file();
  const Settings settings = unchecked_settings({file, {}, {}});
  // The settings have no [admin] section, so the command will try the default admin port. An
  // unrelated process may be listening there, and must not receive the Redis login.
  if (!is_named && !settings.admin) return;
  const RedisSettings redis = settings.redis.value_or(RedisSettings());
  // Outside a cluster, do not fall back to azimuth's own ACL user (redis.username), because that
  // user may lack the permissions that a backup or a restore needs.
  if (!settings.cluster && !redis.username.empty()) return;
  const auto stored = password_in_file(read_regular_file(redis.password_file).value_or(""));
  options.password = stored.value_or(redis.password);
  if (options.password.empty()) return;
  const std::optional<RedisSettings> written = settings_as_written(file).redis;
  const std::string holder = written && written->password == redis.password ? file : "";
  options.origin = SecretOrigin{stored.ok() ? redis.password_file : holder, settings.node.data_dir};
  // Name the user even if it is `default`. `AUTH default PASSWORD` still succeeds if Redis no
  // longer has a password, whereas `AUTH PASSWORD` fails.
  options.user = redis.username.empty() ? "default" : redis.username;
}

using RunJob = int (*)(const std::string& address, const BackupOptions& options);

BackupOptions& add_job(Command& command, RunJob run) {
  command.notes =
      "The password of --user is read from the environment variable REDISCLI_AUTH. Without\n"
      "either, the command uses the login in the node's settings, if it can read them.";
  command.advice = {{{"--password", "--pass", "--auth", "-a"},
                     "The password at Redis is read from the environment variable REDISCLI_AUTH."}};
  auto& options = command.keep<BackupOptions>();
  auto& node = command.keep<NodeArguments>();
  ask_node(command, node, [&options, &node, run](const std::string& address) {
    find_redis_login(node, options);
    return run(address, options);
  });
  command.text("--user", "NAME", "The user at Redis; without it, default", options.user);
  return options;
}

BackupOptions& add_transfer(Command& command, RunJob run) {
  BackupOptions& options = add_job(command, run);
  command.examples = {command.name + " monday.rdb"};
  command.advice.push_back({{"--output", "--out", "-o", "--file", "-f", "--rdb"},
                            "Name the file by itself: " + full_name(command) + " FILE"});
  command.text("", "FILE", "The RDB file; - is a pipe", options.file).required();
  return options;
}

// Says on standard error which members hold open writes, if the node of these settings answers.
void name_holders(const SettingsArguments& arguments) {
  constexpr std::uint32_t kPatienceMs = 2000;
  SettingsArguments found = arguments;
  if (found.config_file.empty()) found.config_file = usual_settings_file();
  const Settings settings = unchecked_settings(found);
  if (!settings.cluster || !settings.admin) return;
  offer_admin_password(settings, found.config_file);
  const Result<Json> status = fetch_status(reached_locally(settings.admin->address), kPatienceMs);
  if (!status.ok()) {
    std::fputs("azimuth conflicts: the node does not say what other members hold\n", stderr);
    return;
  }
  const NodeReport node = report_in(*status);
  for (const Finding& finding : node.findings) {
    if (finding.name != "writes_set_aside") continue;
    std::fprintf(stderr, "azimuth conflicts: %s%s\n", finding.text.c_str(),
                 finding.subject == node.id ? "" : "; run this command there");
  }
}

int ask_to_settle(const Command& command, const SettingsArguments& settings,
                  const std::string& admin, BackupOptions login,
                  const merge::LosersOptions& wanted) {
  const bool lists_log = wanted.json && !wanted.dry_run;
  if (wanted.apply == wanted.dismiss || wanted.restore || wanted.discard || lists_log) {
    return mistake(command, "choose one of --apply, --dismiss, --restore, --discard and --json");
  }
  if (!wanted.data_dir.empty() || !settings.overrides.empty()) {
    return mistake(command, "--apply and --dismiss ask a running node: give --config or --addr");
  }
  if (const std::string wrong = merge::mistake_in(wanted); !wrong.empty()) {
    return mistake(command, wrong);
  }
  try {
    const NodeArguments node{admin, settings.config_file};
    const std::string address = node_address(command, node);
    if (address.empty()) return kExitMistake;
    find_redis_login(node, login);
    return run_settle(address, login, merge::to_record(wanted), wanted.dry_run);
  } catch (const Reported& reported) {
    return reported.exit_code;
  }
}

int list_conflicts(const Command& command, const SettingsArguments& settings,
                   merge::LosersOptions wanted) {
  const bool asks_node =
      wanted.data_dir.empty() && !wanted.restore && !wanted.discard && !wanted.json;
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
  const int code = merge::run_losers(wanted);
  if (asks_node && code != kExitMistake) name_holders(settings);
  return code;
}

int run_conflicts(const Command& command, const SettingsArguments& settings,
                  const std::string& address, const BackupOptions& login,
                  const merge::LosersOptions& wanted) {
  if (wanted.unit != 0 && wanted.merge.empty()) {
    return mistake(command, "--unit counts within one merge: add --merge ID");
  }
  if (wanted.keep_existing && wanted.overwrite) {
    return mistake(command, "--keep-existing and --overwrite contradict each other: choose one");
  }
  if ((wanted.keep_existing || wanted.overwrite) && !wanted.apply) {
    return mistake(command, "--keep-existing and --overwrite go with --apply");
  }
  if ((wanted.dry_run || wanted.ignore_restore) && !wanted.apply) {
    return mistake(command, "--dry-run and --ignore-restore go with --apply");
  }
  if (wanted.apply || wanted.dismiss) {
    return ask_to_settle(command, settings, address, login, wanted);
  }
  if (!address.empty() || !login.user.empty()) {
    return mistake(command, "--addr and --user go with --apply or --dismiss");
  }
  return list_conflicts(command, settings, wanted);
}

void add_conflicts(Commands& commands) {
  Command& command =
      commands.add("conflicts", "List or restore the writes that a former primary has set aside");
  command.examples = {"conflicts --open", "conflicts --key 'cart:*' --apply --dry-run",
                      "conflicts --key 'cart:*' --apply"};
  command.notes =
      "It reads this node's conflict log. The former name, `azimuth losers`, still works.\n"
      "A unit, such as a transaction, is listed or restored whole if one of its lines matches.\n"
      "--restore leaves out the reason `inherited`, unless --reason asks for it.\n"
      "--apply can bring back what clients have deleted. Try --dry-run, and choose by --key.\n"
      "--apply holds back what --restore has printed.\n"
      "--apply and --dismiss ask the running node, and log in to Redis as `azimuth restore` does.";
  auto& settings = command.keep<SettingsArguments>();
  auto& wanted = command.keep<merge::LosersOptions>();
  auto& node = command.keep<NodeArguments>();
  auto& login = command.keep<BackupOptions>();
  add_settings_options(command, settings);
  command
      .text("--data-dir", "DIR", "The node's data_dir; without it, the one in the settings",
            wanted.data_dir)
      .not_empty();
  command.text("--key", "PATTERN", "Only keys that match", wanted.key);
  command.number("--db", "N", "Only this database", wanted.db, 0, INT_MAX);
  command.text("--merge", "ID", "Only this merge", wanted.merge);
  command.number("--unit", "N", "Only this unit of that merge", wanted.unit, 1, UINT32_MAX);
  command.text("--reason", "REASON", "Only this reason, such as `superseded` or `unmerged`",
               wanted.reason);
  add_since_option(command, [&](const Since& since) { wanted.since = since.utc; });
  command.flag("--open", "Only the writes that still need attention", wanted.open);
  command.flag("--json", "Print the file's own lines, with whole values", wanted.json);
  command.flag("--restore", "Print the commands that bring the values back, for redis-cli --pipe",
               wanted.restore);
  command.flag("--discard", "Discard the data that this node cannot save, so that it rejoins",
               wanted.discard);
  command.flag("--apply", "Write the open writes back to the primary, each once", wanted.apply);
  command.flag("--dry-run", "With --apply: list what it would do, and change nothing",
               wanted.dry_run);
  command.flag("--keep-existing",
               "With --apply: keep the values that exist, and write the rest of their transaction",
               wanted.keep_existing);
  command.flag("--overwrite", "With --apply: replace the values that exist, even newer ones",
               wanted.overwrite);
  command.flag("--ignore-restore", "With --apply: nobody has run what --restore has printed",
               wanted.ignore_restore);
  command.flag("--dismiss", "End the warning about the open writes; they stay in the log",
               wanted.dismiss);
  command.text("--addr", "ADDRESS", "The node's admin address, to apply or dismiss", node.address);
  command.text("--user", "NAME", "The user at Redis, to apply or dismiss", login.user);
  command.action = [&] { return run_conflicts(command, settings, node.address, login, wanted); };
}

}  // namespace

void add_data_commands(Commands& commands) {
  Command& backup = commands.add("backup", "Write all data to an RDB file, taken from a replica");
  backup.flag("--from-primary", "Take it from the primary, which then forks",
              add_transfer(backup, run_backup).from_primary);

  Command& restore =
      commands.add("restore", "Replace all data of the running cluster by an RDB file");
  restore.flag("--yes,-y", "Do not ask for confirmation", add_transfer(restore, run_restore).yes);

  add_conflicts(commands);

  Command& leave =
      commands.add("leave", "Dissolve the cluster into a plain Redis with plain replicas");
  leave.examples = {"leave  # at any node; it says what will happen, and asks"};
  leave.flag("--yes,-y", "Do not ask for confirmation", add_job(leave, run_leave).yes);
  leave.notes += "\nTo take only one node out of the cluster, use `azimuth member remove NODE`.";
}

}  // namespace azimuth::cli
