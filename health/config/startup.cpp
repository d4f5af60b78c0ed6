#include "health/config/startup.h"

#include <algorithm>

#include "conf/letters.h"
#include "conf/quoted.h"
#include "health/base/numbers.h"
#include "health/config/redis_conf.h"
#include "router/command_table.h"
#include "session/info_fields.h"

namespace azimuth::config {
namespace {

using Weight = Difference::Weight;

// Keys of Startup::facts, present only if Redis reports that information. kDatabases maps to the
// number of databases, kModules to the server's version, and kHidden to "". In addition, "module
// NAME" maps to the module's version, and "command NAME" to kDisabled, kRenamed or "".
constexpr const char *kDatabases = "databases", *kModules = "modules",
                     *kHidden = "disabled commands";
constexpr const char *kDisabled = " \"\"", *kRenamed = " ITS-NEW-NAME";
// A summary that has reached this length lists no further differences.
constexpr std::size_t kSummaryBytes = 120;
// These commands are left out when two servers are compared. A managed Redis service disables or
// renames them, but a cluster member must not do the same, because azimuth needs them.
constexpr std::string_view kNeverHidden[] = {"acl",   "config",   "hello",     "info",
                                             "psync", "replconf", "replicaof", "role"};
// The commands that a primary sends to its replicas, although the command table flags them neither
// as kWrite nor as kMayReplicate.
constexpr std::string_view kAlsoReplicated[] = {"exec",   "function", "multi", "ping",
                                                "script", "select",   "xgroup"};

const Reply& part_of(std::span<const Reply> replies, std::size_t index) {
  static const Reply none;
  return index < replies.size() ? replies[index] : none;
}

const Reply& field_of(const Reply& fields, std::string_view name) {
  const auto found = std::ranges::find(fields.elements, name, &Reply::text);
  return part_of(fields.elements, static_cast<std::size_t>(found - fields.elements.begin()) + 1);
}

std::string fact_of(const Startup& startup, const std::string& key) {
  return startup.facts.contains(key) ? startup.facts.at(key) : "";
}

Difference of_databases(std::uint64_t own, const Startup& model, const std::string& name) {
  const std::uint64_t used = model.databases_used;
  const std::uint64_t wanted = std::max(leading_number(fact_of(model, kDatabases)), used);
  const std::string line = "databases " + std::to_string(wanted);
  const std::string has =
      own < used ? "keys in database " + std::to_string(used - 1) : std::to_string(wanted);
  return {own < used     ? Weight::kFatal
          : own < wanted ? Weight::kLack
                         : Weight::kExtra,
          "it has " + std::to_string(own) + " databases, and " + name + " has " + has + " (add `" +
              line + "`)",
          line};
}

Difference of_missing_module(const std::string& module, const Startup& model) {
  const std::string lacks = "it lacks the " + module + " (add `loadmodule ";
  if (!model.modules.contains(module)) return {Weight::kLack, lacks + "FILE`)"};
  const Directive& line = model.modules.at(module);
  return {Weight::kLack, lacks + printable(line[1]) + (line.size() > 2 ? " ARGUMENTS`)" : "`)"),
          directive_text(line), line[1]};
}

// Describes a difference in the version of the server or of a module. If the servers' versions
// differ, a different module is only a remark, since each version may bundle its own modules.
Difference of_version(const std::string& key, const Startup& own, const Startup& model,
                      const std::string& name) {
  const std::string has = fact_of(own, key), wanted = fact_of(model, key);
  if (key == kModules) return {Weight::kRemark, "it is " + has + ", and " + name + " is " + wanted};
  return {fact_of(own, kModules) == fact_of(model, kModules) ? Weight::kExtra : Weight::kRemark,
          "it has the " + key + " in version " + has + ", and " + name +
              (wanted.empty() ? " lacks it" : " in version " + wanted)};
}

Difference of_command(const std::string& command, const std::string& own, const std::string& model,
                      const std::string& name) {
  std::string line = "rename-command ";
  for (const char c : command) line += is_letter(c) ? static_cast<char>(c - 'a' + 'A') : c;
  if (own == model) return {Weight::kRemark, "see that its `" + line + "` is that of " + name};
  const CommandRow* const row = find_command(command);
  const bool replicated = row == nullptr || (row->flags & (kWrite | kMayReplicate)) != 0 ||
                          std::ranges::count(kAlsoReplicated, command) != 0;
  if (!model.empty()) {
    // The other server has disabled or renamed this command. Normally this Redis should do the
    // same, with two exceptions. Azimuth itself needs CLIENT and SHUTDOWN. And a managed service
    // renames commands such as MIGRATE to secret names, which the operator cannot copy.
    const bool needed = command == "client" || command == "shutdown";
    const bool lacks = !needed && (model == kDisabled || (replicated && command != "migrate"));
    return {lacks ? Weight::kLack : Weight::kExtra,
            name + " hides a command (add `" + line + model + "`)",
            lacks && model == kDisabled ? line + model : ""};
  }
  return {replicated ? Weight::kLack : Weight::kExtra,
          "it hides a command that " + name + " has (remove `" + line + "`)"};
}

}  // namespace

// Disabled and renamed commands are found by comparing three lists. ACL CAT fast and ACL CAT slow
// together list every command of the server's version. COMMAND lists the commands that are not
// disabled, under their original names. COMMAND INFO finds only those that are not renamed.
std::vector<std::vector<std::string>> startup_questions() {
  std::vector<std::string> by_name = {"COMMAND", "INFO"};
  for (const CommandRow& row : all_commands()) {
    const bool whole = row.name.find('|') == row.name.npos;
    if (whole && std::ranges::count(kNeverHidden, row.name) == 0) by_name.emplace_back(row.name);
  }
  return {{"HELLO", "2"},
          {"CONFIG", "GET", kDatabases},
          {"INFO", "keyspace"},
          {"ACL", "CAT", "fast"},
          {"ACL", "CAT", "slow"},
          {"COMMAND"},
          by_name};
}

Startup read_startup(std::span<const Reply> replies) {
  Startup startup;
  const Reply& hello = part_of(replies, 0);
  if (const std::string& version = field_of(hello, "version").text; !version.empty()) {
    const std::string server = field_of(hello, "server").text + " " + version;
    startup.facts[kModules] = printable(server.substr(0, server.rfind('.')), kNameBytesMax);
  }
  for (const Reply& each : field_of(hello, "modules").elements) {
    const std::string module = "module " + printable(field_of(each, "name").text, kNameBytesMax);
    Directive line = {"loadmodule", field_of(each, "path").text};
    // Skip built-in modules, which need no `loadmodule` line. Redis reports them with an empty
    // path, and Valkey lists its Lua engine as a module.
    if (module == "module lua" || (line[1].empty() && each.elements.size() > 4)) continue;
    startup.facts[module] = std::to_string(leading_number(field_of(each, "ver").text));
    for (const Reply& word : field_of(each, "args").elements) line.push_back(word.text);
    if (!line[1].empty()) startup.modules[module] = line;
  }
  if (const Value count = setting_of(part_of(replies, 1))) startup.facts[kDatabases] = *count;
  for (const auto& each : InfoFields(part_of(replies, 2).text).keyspace()) {
    startup.databases_used = static_cast<std::uint64_t>(each.first) + 1;
  }
  const std::vector<std::string> asked = startup_questions().back();
  const std::vector<Reply>&listed = part_of(replies, 5).elements,
        &found = part_of(replies, 6).elements;
  if (listed.empty() || found.size() + 2 != asked.size()) return startup;
  std::map<std::string, std::string> all;
  for (const std::size_t index : {3U, 4U}) {
    for (const Reply& each : part_of(replies, index).elements) all[each.text] = kDisabled;
  }
  if (!all.empty()) startup.facts[kHidden] = "";
  for (const Reply& each : listed) all[part_of(each.elements, 0).text] = kRenamed;
  for (std::size_t i = 0; i < found.size(); ++i) {
    const std::string& name = asked[i + 2];
    if (part_of(found[i].elements, 0).text == name) all[name].clear();
    if (all.contains(name)) startup.facts["command " + name] = all[name];
  }
  return startup;
}

Startup without_file(Startup model) {
  std::erase_if(model.facts, [](const auto& each) { return each.first.starts_with("module "); });
  for (auto& [key, value] : model.facts) {
    if (key.starts_with("command ")) value.clear();
  }
  model.facts[kDatabases] = "16";
  return model;
}

Differences differences(const Startup& own, const Startup& model, const std::string& name) {
  Differences all;
  for (const char* const key : {kDatabases, kModules, kHidden}) {
    const bool told = model.facts.contains(key);
    if (told && own.facts.contains(key)) continue;
    all.push_back({Weight::kRemark, (told ? "it" : name) + " does not tell its " + key});
  }
  const bool modules = own.facts.contains(kModules) && model.facts.contains(kModules);
  for (const auto& [key, value] : model.facts) {
    const bool lacks = modules && key.starts_with("module ") && !own.facts.contains(key);
    if (lacks) all.push_back(of_missing_module(key, model));
  }
  for (const auto& [key, value] : own.facts) {
    const std::string wanted = fact_of(model, key);
    const bool differs = model.facts.contains(key) && value != wanted;
    if (key == kDatabases && (differs || leading_number(value) < model.databases_used)) {
      all.insert(all.begin(), of_databases(leading_number(value), model, name));
    } else if (key.starts_with("command ") && (differs || wanted == kRenamed)) {
      all.push_back(of_command(key.substr(key.find(' ') + 1), value, wanted, name));
    } else if (modules && value != wanted && key.starts_with("module")) {
      all.push_back(of_version(key, own, model, name));
    }
  }
  std::ranges::stable_sort(all, std::greater(), &Difference::weight);
  return all;
}

std::string summary(const std::string& node, const Differences& all, Weight least) {
  std::string text;
  for (const Difference& each : all) {
    if (each.weight < least) break;
    const bool full = text.size() >= kSummaryBytes;
    text += (text.empty() ? "" : "; ") + (full ? "and more" : each.text);
    if (full) break;
  }
  if (text.empty()) return text;
  return "the Redis of " + node + " differs: " + text +
         ": run it with a changed redis.conf or arguments";
}

}  // namespace azimuth::config
