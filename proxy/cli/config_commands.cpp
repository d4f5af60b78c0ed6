// `azimuth config`, which shows and changes the settings that a cluster keeps for all of its nodes.
// A change exits with 0 once it is in force, with 1 if the cluster refuses it or does not answer,
// and with 2 if a key or a value is invalid.
#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <optional>
#include <string>
#include <vector>

#include "conf/limits.h"
#include "proxy/cli/families.h"
#include "proxy/cli/settings_options.h"
#include "proxy/control/admin/config_route.h"
#include "proxy/control/admin/config_text.h"
#include "proxy/control/reload/reload.h"
#include "proxy/tools/status_client.h"

namespace azimuth::cli {
namespace {

// The rest of an admin request's size is left for its headers.
constexpr std::size_t kConfigTargetBytesMax = kAdminRequestBytesMax - kKiB;

// Returns USER@HOST of the person who runs this command, even behind sudo.
std::string operator_name() {
  const char* const behind_sudo = std::getenv("SUDO_USER");
  std::string user = behind_sudo != nullptr ? behind_sudo : "";
  if (user.empty()) {
    const auto account = find_account([](const Account& each) { return each.user == ::getuid(); });
    user = account ? account->name : "uid " + std::to_string(::getuid());
  }
  return user + "@" + host_name();
}

int print_config(const Json& document, bool as_json, const std::string& text) {
  std::fputs((as_json ? one_line(document) + "\n" : text).c_str(), stdout);
  return std::fflush(stdout) == 0 ? 0 : 1;
}

int change_config(const Command& command, const std::string& address,
                  const std::vector<TypedValue>& typed, bool as_json) {
  const Result<ClusterValues> change = read_typed_values(typed);
  if (!change.ok()) return mistake(command, change.error().message);
  std::string target = "/config?by=" + percent_encoded(operator_name());
  for (const TypedValue& each : typed) {
    target +=
        each.value ? "&" + each.key + "=" + percent_encoded(*each.value) : "&unset=" + each.key;
  }
  if (target.size() > kConfigTargetBytesMax)
    return mistake(command, "the values are too long for one change");
  const AskedNode node(command.name.c_str(), address);
  const Json before = node.config();
  if (const int code = node.run_wish(target, [](const Json&) {}); code != 0) return code;
  const Json after = node.config();
  return print_config(after, as_json, config_change_text(*change, before, after));
}

// Reads `words` as KEY VALUE or KEY=VALUE, each any number of times. The last key has no value if
// the words end too early.
std::vector<TypedValue> pairs_in_words(const std::vector<std::string>& words) {
  std::vector<TypedValue> pairs;
  for (const std::string& word : words) {
    if (!pairs.empty() && !pairs.back().value) {
      pairs.back().value = word;
    } else if (const std::size_t equals = word.find('='); equals != std::string::npos) {
      pairs.push_back({word.substr(0, equals), word.substr(equals + 1)});
    } else {
      pairs.push_back({word});
    }
  }
  return pairs;
}

const bool& add_config_json_flag(Command& command) {
  auto& as_json = command.keep<bool>();
  command.flag("--json", "Print the JSON of GET /config", as_json);
  return as_json;
}

void add_config_show(Command& command) {
  const bool& as_json = add_config_json_flag(command);
  ask_node(command, [&](const std::string& address) {
    const Json document = AskedNode("config", address).config();
    return print_config(document, as_json, config_text(document));
  });
}

void add_config_set(Commands& commands) {
  Command& command = commands.add("config set", "Change settings at all nodes, without a restart");
  command.examples = {
      "config set durability quorum",
      "config set prefer=a,b prefer_after_ms=5000  # one change, made whole or not"};
  command.notes =
      "`azimuth config` lists the keys. A key may lack its section.\n"
      "A value in a node's own file, flags or environment still wins there.";
  auto& words = command.keep<std::vector<std::string>>();
  command.list("", "KEY VALUE", "A setting and its value, or KEY=VALUE; may be repeated", words)
      .is_required = true;
  const bool& as_json = add_config_json_flag(command);
  ask_node(command, [&](const std::string& address) {
    const std::vector<TypedValue> typed = pairs_in_words(words);
    if (!typed.back().value)
      return mistake(command, shown(typed.back().key) + " needs a value.\n" + short_help(command));
    return change_config(command, address, typed, as_json);
  });
}

void add_config_unset(Commands& commands) {
  Command& command = commands.add("config unset", "Return settings to their defaults at all nodes");
  command.examples = {"config unset prefer"};
  auto& keys = command.keep<std::vector<std::string>>();
  command.list("", "KEY", "A setting; may be repeated", keys).required();
  const bool& as_json = add_config_json_flag(command);
  ask_node(command, [&](const std::string& address) {
    std::vector<TypedValue> typed;
    typed.reserve(keys.size());
    for (const std::string& key : keys) typed.push_back({key});
    return change_config(command, address, typed, as_json);
  });
}

}  // namespace

void add_config_commands(Commands& commands) {
  Command& config = commands.add("config", "Show or change the settings of the whole cluster");
  config.examples = {"config  # each setting, and where its value comes from",
                     "config set durability quorum", "config unset prefer"};
  config.notes =
      "Without a command, it does the same as `azimuth config show`.\n"
      "`azimuth run --print-defaults` explains every setting.";
  config.advice = {
      {{"get", "list", "ls"}, "To see the cluster's settings: azimuth config"},
      {{"edit", "change"}, "Did you mean: azimuth config set"},
      {{"reset", "rm", "remove", "delete", "del"}, "Did you mean: azimuth config unset"}};
  add_config_show(config);

  Command& show = commands.add("config show", "Show each setting, its source and its overrides");
  show.examples = {"config show", "config  # the same"};
  add_config_show(show);
  add_config_set(commands);
  add_config_unset(commands);
}

}  // namespace azimuth::cli
