#include "health/redis/redis_pilot_settings.h"

#include <format>
#include <utility>

#include "health/base/numbers.h"
#include "health/redis/redis_state.h"

namespace azimuth {

namespace {

// Redis's error texts appear in the log and in /status, so they are cut to this length.
constexpr std::size_t kErrorBytesMax = 200;

// Each entry has a phrase to look for in an error from Redis, and the remedy for that error.
constexpr std::pair<std::string_view, const char*> kRemedies[] = {
    {"unknown command", "take the rename-command for it out of Redis's configuration"},
    {"protected config", "set enable-protected-configs, or the value itself, in its configuration"},
    {"immutable config", "take that setting out of Redis's configuration, and restart Redis"},
    {"cluster mode", "set cluster-enabled no in its configuration"}};

}  // namespace

RedisTrouble explain_refusal(std::string_view what, std::string_view error) {
  // Redis 6 answers CONFIG SET with this error instead of LOADING. The error is temporary.
  if (error.starts_with("ERR Only CONFIG GET is allowed during loading")) return {};
  // Cut off the command's arguments, which Redis quotes in the error. They do not help the
  // operator, and differ between attempts.
  error = error.substr(0, error.find(", with args"));
  const std::string fact =
      std::format("Redis refuses {} ({})", what, error.substr(0, kErrorBytesMax));
  const auto refused = [&](const char* advice) {
    return RedisTrouble{fact, advice, std::string(what)};
  };
  switch (refusal_of(error)) {
    case RedisRefusal::kLoading:
    case RedisRefusal::kBusy:
    case RedisRefusal::kMasterDown:
    case RedisRefusal::kMisconf:
      return {};
    case RedisRefusal::kNoAuth:
      return refused("set redis.password (and redis.username) to what it accepts");
    case RedisRefusal::kNoPerm:
      return refused(
          "its user needs the ACL rules +config +info +role +replicaof +psync +replconf");
    case RedisRefusal::kNone:
    case RedisRefusal::kOther:
      break;
  }
  for (const auto& [words, remedy] : kRemedies) {
    if (error.find(words) != error.npos) return refused(remedy);
  }
  return refused("azimuth cannot drive this Redis until it takes the command; it tries again");
}

void PilotSettings::need(std::string name, std::string value, Rule rule, bool secret) {
  Setting* setting = find(name);
  if (setting == nullptr) setting = &settings_.emplace_back();
  setting->name = std::move(name);
  setting->needed = std::move(value);
  setting->rule = rule;
  setting->secret = secret;
}

std::vector<std::string> PilotSettings::names() const {
  std::vector<std::string> names;
  for (const Setting& setting : settings_) names.push_back(setting.name);
  return names;
}

void PilotSettings::on_value(std::string_view name, std::optional<std::string_view> value) {
  if (Setting* const setting = find(name)) setting->value = value;
}

void PilotSettings::on_changed(std::string_view name) {
  Setting* setting = find(name);
  if (setting == nullptr) return;
  if (!setting->former) setting->former = setting->value;
  setting->value = setting->needed;
}

std::vector<PilotSettings::Change> PilotSettings::due() const {
  std::vector<Change> changes;
  for (const Setting& setting : settings_) {
    if (!setting.value || *setting.value == setting.needed) continue;
    const std::uint64_t is = leading_number(*setting.value),
                        needed = leading_number(setting.needed);
    if (setting.rule == Rule::kAtLeast && is >= needed) continue;
    if (setting.rule == Rule::kAtMost && is <= needed) continue;
    const auto shown = [&](const std::string& value) {
      if (value.empty()) return std::string("\"\"");
      return setting.secret ? "(secret)" : value;
    };
    changes.push_back({setting.name, setting.needed,
                       setting.name + " " + shown(*setting.value) + " " + shown(setting.needed)});
  }
  return changes;
}

bool PilotSettings::holds(std::string_view name) const {
  const Setting* const setting = find_by(settings_, &Setting::name, name);
  return setting != nullptr && setting->value == setting->needed;
}

void PilotSettings::recall(const std::map<std::string, std::string>& found) {
  for (Setting& setting : settings_) {
    const auto was = found.find(setting.name);
    if (was == found.end()) continue;
    if (was->second != setting.needed || was->second != setting.value) setting.former = was->second;
  }
}

std::vector<PilotSettings::Change> PilotSettings::former() const {
  std::vector<Change> changes;
  for (const Setting& setting : settings_) {
    if (setting.former) changes.push_back({setting.name, *setting.former, setting.name});
  }
  return changes;
}

void PilotSettings::forget() {
  for (Setting& setting : settings_) {
    setting.value.reset();
    setting.former.reset();
  }
}

}  // namespace azimuth
