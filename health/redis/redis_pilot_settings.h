// Tracks the Redis settings that a cluster needs, with their current and original values. Also
// explains refused commands to the operator.
//
// Invariants: a setting is changed only after its value was read and found wrong. A setting that
// this Redis lacks is skipped. Original values are remembered, so that the pilot can restore them.
// Pure; owned by a RedisPilot.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "health/base/lookup.h"
#include "health/base/why.h"

namespace azimuth {

// Returns why Redis has refused the command or setting `what`, with advice. The result is empty
// for a temporary error, such as LOADING or BUSY.
RedisTrouble explain_refusal(std::string_view what, std::string_view error);

class PilotSettings {
 public:
  enum class Rule : std::uint8_t {
    kEqual,
    kAtLeast,  // a larger number is fine too
    kAtMost,   // a smaller number is fine too
  };
  struct Change {
    std::string name, value;
    std::string text;  // for the log: the setting's name, its old value and its new value
  };

  void need(std::string name, std::string value, Rule rule = Rule::kEqual, bool secret = false);

  std::vector<std::string> names() const;
  // Records CONFIG GET's reply. `value` is nullopt if this Redis has no such setting.
  void on_value(std::string_view name, std::optional<std::string_view> value);
  // Call when the CONFIG SET for one of the changes from due() has succeeded.
  void on_changed(std::string_view name);
  // Returns a change for each setting that was read and has the wrong value.
  std::vector<Change> due() const;
  // Whether the setting was read and has exactly the needed value.
  bool holds(std::string_view name) const;
  // Takes the settings' original values from `found`. Call this if an earlier azimuth process has
  // left its own values in Redis, so that the originals can no longer be read there.
  void recall(const std::map<std::string, std::string>& found);
  // Returns the changes that restore the original values.
  std::vector<Change> former() const;
  // Forgets all values read. Call when Redis has restarted, and so has reloaded its configuration.
  void forget();

 private:
  struct Setting {
    std::string name, needed;
    Rule rule = Rule::kEqual;
    bool secret = false;
    std::optional<std::string> value;   // the value that was last read from Redis
    std::optional<std::string> former;  // the value before azimuth first changed it
  };
  Setting* find(std::string_view name) { return find_by(settings_, &Setting::name, name); }

  std::vector<Setting> settings_;
};

}  // namespace azimuth
