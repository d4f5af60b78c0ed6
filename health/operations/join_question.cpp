#include "health/operations/join_question.h"

#include <algorithm>
#include <array>
#include <utility>
#include <variant>

#include "conf/cluster_values.h"
#include "conf/limits.h"
#include "health/base/wire.h"

namespace azimuth::joining {
namespace {

constexpr std::string_view kJoinQuestionPrefix = "join 1\n";
constexpr std::size_t kJoinTextBytesMax = kMiB;

// These describe one machine, although their types do not show it.
constexpr std::array<std::string_view, 9> kMachineSettings = {
    "node.id",
    "node.io",
    "cluster.name",
    "cluster.voter",
    "cluster.stateful_set",
    "cluster.bootstrap_expect",
    "peer.plaintext",  // a token has it, since no link can be made without it
    "listen.username",
    "listen.connection_age_ms_max"};  // these go with a password file

bool is_address(const Field& field) {
  return std::holds_alternative<Endpoint*>(field) ||
         std::holds_alternative<std::optional<Endpoint>*>(field) ||
         std::holds_alternative<std::vector<Endpoint>*>(field);
}

bool is_address(const SettingRow& row) {
  Settings settings;
  find_section(row.section)->add(settings);
  return is_address(row.field(settings, 0));
}

// Whether the table is about the servers behind a node.
bool is_about_servers(std::string_view table) {
  return table == "redis" || table == "source" || table == "follow" || table == "shards";
}

// Takes a time that does not depend on where the two differ.
bool is_same_password(std::string_view given, std::string_view right) {
  std::size_t differs = given.size() ^ right.size();
  for (std::size_t i = 0; i < right.size(); ++i)
    differs |= static_cast<unsigned char>(right[i] ^ (i < given.size() ? given[i] : 0));
  return differs == 0;
}

// Returns the copied settings, and the addresses that a new member finds its own by.
std::string member_text(Settings settings) {
  std::string text;
  for (const SectionRow& section : section_rows()) {
    for (std::size_t i = 0; i < section.count(settings); ++i) {
      std::string lines = copied_lines(settings, section.name, i);
      for (const std::string_view key : {"address", "advertise"}) {
        const SettingRow* const row = find_setting(section.name, key);
        if (row == nullptr || is_about_servers(section.name)) continue;
        const std::string value = value_text(*row, row->field(settings, i));
        if (!value.empty()) lines.append(key).append(" = " + value + "\n");
      }
      if (!lines.empty()) text += in_brackets(section) + "\n" + lines;
    }
  }
  return text;
}

}  // namespace

bool is_copied(const SettingRow& row) {
  if (is_about_servers(row.section)) return row.name == "redis.connect_timeout_ms";
  if (row.text == TextRule::kPath) return row.name.starts_with("listen.tls_");
  return row.text != TextRule::kFolder && row.text != TextRule::kPlace &&
         row.text != TextRule::kArgument && !is_address(row) &&
         std::ranges::count(kMachineSettings, row.name) == 0;
}

std::string copied_lines(const Settings& settings, std::string_view table, std::size_t index,
                         const std::vector<std::string_view>& except) {
  Settings copy = settings;  // the table hands out pointers that may be written through
  // Once the cluster has a durability, the initial one has done its job.
  if (copy.cluster && copy.from_cluster.contains(kDurabilityKey))
    copy.cluster->initial_durability = InitialDurability::kNone;
  std::string text;
  for (const SettingRow& row : setting_rows()) {
    if (row.section != table || !is_copied(row) || std::ranges::count(except, row.key) != 0)
      continue;
    const std::string value = value_text(row, row.field(copy, index));
    // A default that is written down still overrides the cluster's value.
    const bool is_own =
        row.cluster_wide ? copy.written.contains(full_key(row, index)) : value != default_text(row);
    if (is_own && !value.empty()) text.append(row.key).append(" = " + value + "\n");
  }
  return text;
}

Answer answer_to(const Question& question, const Settings& settings, bool password_is_recorded) {
  AZIMUTH_CHECK(settings.cluster && settings.redis);
  const RedisSettings& redis = *settings.redis;
  std::string asked = password_is_recorded ? "" : redis.password;
  if (asked.empty() && settings.admin) asked = settings.admin->password;
  const auto is_right = [&](const std::string& each) { return is_same_password(each, asked); };
  Answer answer{settings.from_cluster};
  answer.withheld = !asked.empty() && std::ranges::none_of(question.passwords, is_right);
  if (answer.withheld) return answer;
  answer.settings = member_text(settings);
  answer.username = redis.username;
  answer.password = redis.password;
  answer.configured = redis.command.size() != 1;
  for (std::size_t i = 0; i < settings.listen.size(); ++i) {
    const ListenSettings& each = settings.listen[i];
    if (!each.logs_in()) continue;
    answer.uncopied.push_back(
        "listen." + std::to_string(i) +
        (each.password_file.empty() ? ".password_command" : ".password_file"));
  }
  if (!settings.cluster->users_dir.empty()) answer.uncopied.emplace_back("cluster.users_dir");
  return answer;
}

Result<Settings> member_settings(std::string_view text) {
  // Settings are not valid without these.
  const std::array<std::string, 4> required = {"redis.address=unix:/unknown",
                                               "cluster.name=unknown", "cluster.key_file=/unknown",
                                               "cluster.bootstrap_expect=0"};
  SettingsResult result = parse_settings(text, "member", required);
  if (result.ok()) return std::move(result.settings);
  return make_error(ErrorCode::kInvalid, Fault::kSelf, result.errors.front().message);
}

void fields(auto& codec, MaybeConst<Question> auto& m) {
  codec.list(m.passwords, Question::kPasswordsMax,
             [&](auto& each) { codec.text(each, kJoinTextBytesMax); });
}

void fields(auto& codec, MaybeConst<Answer> auto& m) {
  const auto text = [&](auto& each) { codec.text(each, kJoinTextBytesMax); };
  codec.list(m.values, kAnyCount, [&](auto& each) {
    text(each.first);
    text(each.second);
  });
  codec(m.withheld);
  text(m.settings);
  text(m.username);
  text(m.password);
  codec(m.configured, m.daily_backups);
  codec.list(m.uncopied, kAnyCount, text);
  codec.list(m.awaits_restart, kAnyCount, text);
}

bool is_question(std::string_view bytes) { return bytes.starts_with(kJoinQuestionPrefix); }

std::string encode(const Question& question) { return to_wire(question, kJoinQuestionPrefix); }

std::string encode(const Answer& answer) { return to_wire(answer); }

std::optional<Question> decode_question(std::string_view bytes) {
  return from_wire<Question>(bytes, kJoinQuestionPrefix);
}

std::optional<Answer> decode_answer(std::string_view bytes) { return from_wire<Answer>(bytes); }

}  // namespace azimuth::joining
