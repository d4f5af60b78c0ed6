#include "conf/settings.h"

#include <algorithm>
#include <charconv>
#include <utility>

#include "conf/letters.h"
#include "conf/nearest.h"
#include "conf/plain_text.h"
#include "conf/quoted.h"
#include "conf/settings_assign.h"
#include "conf/settings_check.h"
#include "conf/settings_document.h"
#include "conf/settings_table.h"
#include "conf/settings_url.h"
#include "conf/text.h"
#include "conf/url.h"

namespace azimuth {
namespace {

// Overrides come after everything in a file.
constexpr std::uint64_t kOverrideOrder = std::uint64_t{1} << 63U;

bool is_key_character(char c) noexcept {
  return is_letter(c) || is_digit(c) || c == '.' || c == '_';
}

std::string node_id_for(std::string_view host_name) {
  std::string id = "node";
  for (const char c : host_name.substr(0, kNameBytesMax - 5)) {
    if (id.size() == 4) id += '-';
    id += is_key_character(c) ? c : '-';
  }
  return id;
}

std::vector<std::string_view> secret_keys() {
  std::vector<std::string_view> keys;
  for (const SettingRow& row : setting_rows()) {
    if (is_secret(row)) keys.push_back(row.key);
  }
  return keys;
}

std::vector<std::string_view> keys_of(std::string_view section) {
  std::vector<std::string_view> keys;
  for (const SettingRow& row : setting_rows()) {
    if (row.section == section) keys.push_back(row.key);
  }
  return keys;
}

std::string unknown_section(std::string_view name) {
  std::vector<std::string_view> names;
  for (const SectionRow& row : section_rows()) names.push_back(row.name);
  const std::string start = "unknown table [" + printable(name, kQuotedInErrorBytesMax) + "]: ";
  const std::string_view meant = nearest(name, names);
  if (!meant.empty()) return start + "write " + in_brackets(*find_section(meant));
  return start + "the tables are " + joined(names);
}

// The section that `key` belongs to, if there is just one such key.
const SettingRow* only_setting(std::string_view key) {
  const SettingRow* found = nullptr;
  for (const SettingRow& row : setting_rows()) {
    if (row.key != key) continue;
    if (found != nullptr) return nullptr;
    found = &row;
  }
  return found;
}

std::string unknown_key(const SectionRow& section, std::string_view key) {
  const std::string start =
      "unknown key " + quoted_in_error(key) + " in " + in_brackets(section) + ": ";
  const std::vector<std::string_view> keys = keys_of(section.name);
  const std::string_view meant = nearest(key, keys);
  if (const SettingRow* elsewhere = only_setting(key)) {
    return start + "write it under " + in_brackets(*find_section(elsewhere->section));
  }
  if (!meant.empty()) return start + "write " + std::string(meant);
  return start + "the keys are " + joined(keys);
}

// An override taken apart: section.key=value or section.index.key=value.
struct Override {
  std::string_view section;
  std::string_view key;
  std::string_view value;
  bool indexed = false;
  std::size_t index = 0;
};

std::optional<Override> split_override(std::string_view text) {
  const std::size_t equals = text.find('=');
  if (equals == std::string_view::npos) return std::nullopt;
  const std::string_view name = text.substr(0, equals);
  const std::size_t first = name.find('.');
  if (first == std::string_view::npos) return std::nullopt;
  Override parts;
  parts.value = text.substr(equals + 1);
  parts.section = name.substr(0, first);
  parts.key = name.substr(first + 1);
  const std::size_t second = parts.key.find('.');
  if (second != std::string_view::npos) {
    const std::string_view digits = parts.key.substr(0, second);
    const char* end = digits.data() + digits.size();
    const auto [stop, fault] = std::from_chars(digits.data(), end, parts.index);
    if (fault != std::errc{} || stop != end) return std::nullopt;
    parts.indexed = true;
    parts.key.remove_prefix(second + 1);
  }
  return parts;
}

class Parser {
 public:
  Parser(std::string_view file_name, Environment environment)
      : environment_(environment),
        file_name_(file_name.empty() ? "settings" : printable(file_name)),
        origins_(file_name.empty() ? Origin{0, "settings"} : at(TextPosition{})) {}

  void read(std::string_view text) {
    const SettingsDocument document = read_document(text, secret_keys(), explain_value);
    unread_ = !document.errors.empty();
    for (const DocumentError& error : document.errors) say(at(error.at), error.message);
    for (const DocumentSection& section : document.sections) read_section(section, document);
    for (const DocumentEntry& entry : document.entries) read_entry(entry);
  }

  void apply(std::string_view text, std::uint64_t number) {
    const std::optional<Override> parts = split_override(text);
    const SettingRow* row = parts ? find_setting(parts->section, parts->key) : nullptr;
    Origin origin{kOverrideOrder + number, override_name(text, row)};
    if (!parts) {
      say(origin,
          "no setting: write --set section.key=value, such as --set limits.clients_max=500");
      return;
    }
    const SectionRow* section = find_section(parts->section);
    if (section == nullptr) {
      say(origin, unknown_section(parts->section));
    } else if (row == nullptr) {
      say(origin, unknown_key(*section, parts->key));
    } else if (std::string doubt = unclear_patterns(*row, parts->value); !doubt.empty()) {
      say(origin, std::move(doubt));
    } else if (make_room(*section, *row, *parts, origin)) {
      const Field field = row->field(settings_, parts->index);
      set(*row, parts->index, override_value(field, parts->value), std::move(origin));
    }
  }

  SettingsResult finish(std::string_view host_name) {
    for (const auto& [holder, implied] : implied_) {
      const auto [row, index] = holder;
      for (const ImpliedSetting& one : implied) {
        imply(one, index, origins_.of(row->section, index, row->key));
      }
    }
    if (settings_.node.id.empty()) settings_.node.id = node_id_for(host_name);
    if ((settings_.follow || settings_.shards) && !settings_.redis) settings_.redis.emplace();
    if (runs_redis(settings_) && !origins_.given("redis", 0, "address")) {
      settings_.redis->address = unix_endpoint(redis_directory(settings_) + "/redis.sock");
    }
    if (!origins_.given("cluster", 0, "hold_timeout_ms")) {
      if (settings_.shards) settings_.hold.timeout_ms = ShardSettings::kHoldTimeoutMs;
      settings_.hold_suits_sentinels = settings_.follow && !settings_.follow->sentinels.empty();
    }
    if (origins_.given("limits", 0, "client_output_bytes_max") &&
        !origins_.given("limits", 0, "pipeline_bytes_max")) {
      settings_.limits.pipeline_bytes_max = settings_.limits.client_output_bytes_max;
    }
    if (settings_.peer) {
      PeerSettings& peer = *settings_.peer;
      if (peer.advertise == Endpoint{}) peer.advertise = peer.address;
      peer.compression_level_max = peer.written_level_max.value_or(peer.compression_level_max);
      peer.compression_delay_ms = peer.written_delay_ms.value_or(peer.compression_delay_ms);
    }
    for (OriginError& error : check_settings(settings_, origins_, unread_)) {
      errors_.push_back(std::move(error));
    }
    std::stable_sort(errors_.begin(), errors_.end(),
                     [](const auto& a, const auto& b) { return a.at.order < b.at.order; });
    if (settings_.cluster) note_written();
    SettingsResult result{std::move(settings_)};
    for (const SettingRow& row : setting_rows()) {
      const bool names_file = row.text == TextRule::kPath || row.text == TextRule::kFolder ||
                              row.text == TextRule::kPlace || is_secret(row);
      for (std::size_t i = 0; names_file && i < kListenersMax; ++i) {
        if (!origins_.given(row.section, i, row.key)) continue;
        result.file_positions.emplace(full_key(row, i),
                                      origins_.of(row.section, i, row.key).position);
      }
    }
    for (OriginError& error : errors_) {
      if (result.errors.size() == kSettingsErrorsMax) {
        result.errors.push_back(
            {error.at.position,
             "and " + std::to_string(errors_.size() - kSettingsErrorsMax) + " more errors"});
        break;
      }
      result.errors.push_back({std::move(error.at.position), std::move(error.message)});
    }
    return result;
  }

 private:
  void note_written() {
    for (const SettingRow& row : setting_rows()) {
      const std::size_t count = row.cluster_wide ? find_section(row.section)->count(settings_) : 0;
      for (std::size_t i = 0; i < count; ++i) {
        if (origins_.given(row.section, i, row.key)) settings_.written.insert(full_key(row, i));
      }
    }
  }

  Origin at(TextPosition position) const {
    return {
        std::uint64_t{position.line} << 31U | position.column,
        file_name_ + ":" + std::to_string(position.line) + ":" + std::to_string(position.column)};
  }

  void say(Origin origin, std::string message) {
    errors_.push_back({std::move(origin), std::move(message)});
  }

  // As the user wrote it; but what may be a secret, such as what a misspelt key was given or the
  // login in a URL, is not shown.
  static std::string override_name(std::string_view text, const SettingRow* row) {
    const bool open = row != nullptr && !is_secret(*row) && !may_hold_password(text);
    if (open) return "--set " + printable(text, kQuotedInErrorBytesMax);
    const std::size_t equals = text.find('=');
    std::size_t name = 0;
    while (name < text.size() && is_key_character(text[name])) ++name;
    return "--set " + printable(text.substr(0, name), kQuotedInErrorBytesMax) +
           (equals == std::string_view::npos ? "" : "=***");
  }

  void read_section(const DocumentSection& found, const SettingsDocument& document) {
    const SectionRow* section = find_section(found.name);
    const Origin origin = at(found.at);
    if (section == nullptr) {
      if (found.index == 0) say(origin, unknown_section(found.name));
      return;
    }
    origins_.record(found.name, found.index, {}, origin);
    const bool repeats = section->repeated;
    if (repeats != found.repeated && found.index == 0) {
      say(origin, (repeats ? "[" + found.name + "]" : "[[" + found.name + "]]") + " is written " +
                      in_brackets(*section) +
                      (repeats ? ", since there may be more than one" : ", for there is but one"));
    }
    if (repeats && found.index == kListenersMax) {
      say(origin, "more than " + std::to_string(kListenersMax) + " " + in_brackets(*section) +
                      " tables: write fewer");
    }
    if (repeats ? found.index < kListenersMax : found.index == 0 && is_made(*section, document)) {
      section->add(settings_);
    }
  }

  // A table with hold_ keys alone makes no cluster; an empty one, or one with the others, does.
  static bool is_made(const SectionRow& section, const SettingsDocument& document) {
    bool empty = true;
    for (const DocumentEntry& entry : document.entries) {
      if (entry.section != section.name) continue;
      empty = false;
      const SettingRow* row = find_setting(entry.section, entry.key);
      if (row != nullptr && makes_section(*row)) return true;
    }
    return empty;
  }

  void read_entry(const DocumentEntry& entry) {
    if (entry.section.empty()) {
      say(at(entry.key_at), stray_key(entry));
      return;
    }
    const SectionRow* section = find_section(entry.section);
    if (section == nullptr) return;  // said once, of the table
    const SettingRow* row = find_setting(entry.section, entry.key);
    if (row != nullptr) {
      set(*row, entry.index, entry.value, at(entry.value.at));
      return;
    }
    say(at(entry.key_at), unknown_key(*section, entry.key));
    // The key that was meant is not missing on top of that.
    const std::vector<std::string_view> keys = keys_of(section->name);
    const std::string_view meant = nearest(entry.key, keys);
    if (!meant.empty() && !origins_.given(entry.section, entry.index, meant)) {
      origins_.record(entry.section, entry.index, meant, at(entry.key_at));
      origins_.spoil(entry.section, entry.index, meant);
    }
  }

  std::string stray_key(const DocumentEntry& entry) {
    const std::string start = quoted_in_error(entry.key);
    if (const SectionRow* section = find_section(entry.key)) {
      origins_.record(entry.key, 0, {}, at(entry.key_at));
      return start + " is a table: write " + in_brackets(*section) + " and its keys under it";
    }
    if (const SettingRow* row = only_setting(entry.key)) {
      return start + " stands outside its table: write it under " +
             in_brackets(*find_section(row->section));
    }
    return "unknown key " + start +
           " outside of any table: write keys under their tables, such "
           "as [node]";
  }

  // Makes the section that an override writes to; false and an error if it cannot be.
  bool make_room(const SectionRow& section, const SettingRow& row, const Override& parts,
                 const Origin& origin) {
    const bool repeats = section.repeated;
    if (repeats != parts.indexed) {
      const std::string name(section.name);
      say(origin,
          repeats ? "which one is not said: write " + name + ".0." + std::string(row.key)
                  : "there is but one [" + name + "]: write " + name + "." + std::string(row.key));
      return false;
    }
    const std::size_t count = section.count(settings_);
    if (repeats && (parts.index > count || parts.index >= kListenersMax)) {
      say(origin, "there are " + std::to_string(count) + " " + in_brackets(section) +
                      " tables: write an index from 0 to " +
                      std::to_string(std::min(count, kListenersMax - 1)));
      return false;
    }
    if (repeats ? parts.index == count : makes_section(row)) section.add(settings_);
    origins_.record(section.name, parts.index, {}, origin);
    return true;
  }

  void set(const SettingRow& row, std::size_t index, TomlValue value, Origin origin) {
    const Field field = row.field(settings_, index);
    if (std::holds_alternative<std::monostate>(field)) return;  // one listener too many: said
    origins_.record(row.section, index, row.key, origin);
    std::optional<DocumentError> wrong = look_up(row, value);
    if (!wrong) wrong = assign(row, field, value);
    if (wrong) {
      origins_.spoil(row.section, index, row.key);
      say(origin.order < kOverrideOrder ? at(wrong->at) : std::move(origin), wrong->message);
    } else {
      implied_[{&row, index}] = implied_by(row, value);
    }
  }

  // Replaces "env:NAME" with the variable's value, in the keys that may hold a password.
  std::optional<DocumentError> look_up(const SettingRow& row, TomlValue& value) const {
    const bool is_address = row.name == "redis.address" || row.name == "source.address";
    if (!is_secret(row) && !is_address) return std::nullopt;
    // Only redis.password is older than "env:", and may be in use with such a text.
    const bool may_be_literal = row.section == "redis" && is_secret(row);
    const Result<std::string> found = from_environment(value.text, environment_, may_be_literal);
    if (!found) return DocumentError{value.at, std::string(row.key) + " " + found.error().message};
    // The usual error would quote the value, and the wrong variable may well hold a password.
    if (is_address && *found != value.text && !is_url(*found) && !parse_endpoint(trimmed(*found))) {
      return DocumentError{value.at,
                           value.text + " holds no address: set it to a URL or to host:port"};
    }
    value.text = *found;
    return std::nullopt;
  }

  // Sets a key by the URL at `url`. Between overrides the later wins; a file must agree with
  // itself.
  void imply(const ImpliedSetting& implied, std::size_t index, const Origin& url) {
    const SettingRow& row = *implied.row;
    const bool given = origins_.given(row.section, index, row.key);
    const Origin other = origins_.of(row.section, index, row.key);
    if (implied.value.empty()) {
      if (!given) say(url, "this URL needs " + full_key(row, index) + ": write that key too");
      return;
    }
    if (given && other.order >= kOverrideOrder && other.order > url.order) return;
    const SectionRow& section = *find_section(row.section);
    if (section.count(settings_) == 0) section.add(settings_);
    origins_.record(row.section, index, {}, url);
    origins_.record(row.section, index, row.key, url);

    const Field field = row.field(settings_, index);
    const std::string before = value_text(row, field);
    const bool is_text = std::holds_alternative<std::string*>(field);
    const bool wins = url.order >= kOverrideOrder && url.order > other.order;
    if (const auto wrong =
            assign(row, field,
                   is_text ? text_value(implied.value) : override_value(field, implied.value))) {
      origins_.spoil(row.section, index, row.key);
      say(url, wrong->message);
    } else if (given && !wins && value_text(row, field) != before) {
      say(url, "this URL gives another " + full_key(row, index) + " than " + other.position +
                   " does: write it in one place");
    }
  }

  Environment environment_;
  std::string file_name_;
  Settings settings_;
  Origins origins_;
  std::vector<OriginError> errors_;
  // What URLs say about other keys, by the row and index of the key that holds the URL. It is
  // applied last, since an override may still replace that URL.
  std::map<std::pair<const SettingRow*, std::size_t>, std::vector<ImpliedSetting>> implied_;
  bool unread_ = false;
};

}  // namespace

bool has_own_redis(const Settings& settings) noexcept {
  return settings.redis && !settings.follow && !settings.shards;
}

bool runs_redis(const Settings& settings) noexcept {
  return has_own_redis(settings) && !settings.redis->command.empty();
}

std::string redis_directory(const Settings& settings) { return settings.node.data_dir + "/redis"; }

bool allows_sync(const Settings& settings, const ListenSettings& listener) noexcept {
  return listener.allow_sync.value_or(has_own_redis(settings) && !settings.cluster);
}

SessionScope session_scope(const Settings& settings, const ListenSettings& listener) noexcept {
  if (listener.session_scope != SessionScope::kByRole) return listener.session_scope;
  return has_own_redis(settings) ? SessionScope::kConnection : SessionScope::kNode;
}

std::optional<std::vector<std::string>> merged_keys(const Settings& settings) {
  if (settings.merge.keys) return settings.merge.keys;
  if (!settings.cluster || settings.cluster->partition == Partition::kPause) return std::nullopt;
  return std::vector<std::string>{"*"};
}

bool votes(const Settings& settings) noexcept {
  if (!settings.cluster) return false;
  return settings.cluster->voter.value_or(settings.redis.has_value());
}

std::string to_string(const SettingsError& error) { return error.position + ": " + error.message; }

SettingsResult parse_settings(std::string_view text, std::string_view file_name,
                              std::span<const std::string> overrides, std::string_view host_name,
                              Environment environment) {
  Parser parser(file_name, environment);
  parser.read(text);
  std::uint64_t number = 0;
  for (const std::string& one : overrides) parser.apply(one, number++);
  return parser.finish(host_name);
}

Settings standalone(Endpoint listen, Endpoint redis, std::uint32_t workers,
                    std::string_view host_name) {
  Settings settings;
  settings.node.id = node_id_for(host_name);
  settings.node.workers = workers;
  settings.redis.emplace().address = std::move(redis);
  settings.listen.emplace_back().address = std::move(listen);
  return settings;
}

}  // namespace azimuth
