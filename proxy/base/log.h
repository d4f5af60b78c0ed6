// The event log. Each event is a line on standard error: `ts=... level=info event=NAME key=value`.
//
// Invariants:
//   - A value cannot forge a line or a field. Values with spaces, quotes or bytes outside printable
//     ASCII are quoted and escaped, and each is clipped to kLogValueBytesMax.
//   - Clients cannot flood the log. Each event name gets at most kLogLinesPerEventAndSecondMax
//     lines a second; the rest are counted and reported in one line (`event=log_suppressed`).
//   - Logging never waits for the log's reader. A line that standard error cannot take at once is
//     dropped and counted (`event=log_dropped`).
//
// Thread-safe. The free functions write to the process's log; tests build their own EventLog.
#pragma once

#include <atomic>
#include <chrono>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <initializer_list>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "conf/instant.h"
#include "conf/limits.h"
#include "conf/settings.h"

namespace azimuth {

// The event upstream_lost is logged with this `reason` while no primary is known. The status page
// does not list events with this reason.
inline constexpr const char* kLostForNoPrimary = "there is no primary";

// Limits that only the log uses. Limits that other code depends on are in conf/limits.h.
inline constexpr size_t kLogLineBytesMax = 4000;  // pipe writes are atomic up to 4096 bytes
// The maximum number of event names that each get their own rate limit.
inline constexpr size_t kLogEventNamesMax = 256;
// The maximum number of events that are buffered for take_recent().
inline constexpr size_t kLogRecentMax = 256;
// The event for one log line of a supervised Redis. Its rate limit is higher, because a crash
// report has hundreds of lines.
inline constexpr std::string_view kRedisLogEvent = "redis_log";
inline constexpr unsigned kRedisLogLinesPerSecondMax = 2000;

// A field's value: text (borrowed for the duration of the call), an integer or a bool.
class LogValue {
 public:
  LogValue(std::string_view text) : text_(text) {}                               // NOLINT
  LogValue(const char* text) : text_(text == nullptr ? "" : text) {}             // NOLINT
  LogValue(const std::string& text) : text_(text) {}                             // NOLINT
  LogValue(bool value) : kind_(Kind::kText), text_(value ? "true" : "false") {}  // NOLINT
  template <std::signed_integral T>
  LogValue(T value) : kind_(Kind::kSigned), number_(static_cast<uint64_t>(value)) {}  // NOLINT
  template <std::unsigned_integral T>
  LogValue(T value) : kind_(Kind::kUnsigned), number_(value) {}  // NOLINT
  void append_to(std::string& line) const;
  // Returns the value as text, clipped to kLogValueBytesMax but not escaped.
  std::string plain() const;

 private:
  enum class Kind : uint8_t { kText, kSigned, kUnsigned };
  Kind kind_ = Kind::kText;
  uint64_t number_ = 0;
  std::string_view text_;
};

struct LogField {
  std::string_view key;
  LogValue value;
};
using LogFields = std::initializer_list<LogField>;

// A copy of an event, for the status page.
struct LoggedEvent {
  Instant at;  // the time of the event, on the clock of clock_now()
  LogLevel level = LogLevel::kInfo;
  std::string name;
  std::vector<std::pair<std::string, std::string>> fields;

  // Returns the value of the field `key`, or an empty view if the event has no such field.
  std::string_view field(std::string_view key) const;
};

// Appends `text`, quoted and escaped where it needs to be, clipped to kLogValueBytesMax.
void append_log_value(std::string& line, std::string_view text);

class EventLog {
 public:
  using Clock = std::chrono::steady_clock;
  using Now = std::function<Clock::time_point()>;
  // Writes one whole line, including its newline. Returns false if the line was dropped.
  using Write = std::function<bool(std::string_view line)>;
  // Creates a log that writes to `fd`. A line is dropped if writing it would block.
  explicit EventLog(int fd);
  EventLog(Write write, Now now);
  ~EventLog();
  EventLog(const EventLog&) = delete;
  EventLog& operator=(const EventLog&) = delete;

  void set_level(LogLevel level) { level_.store(level, std::memory_order_relaxed); }
  LogLevel level() const { return level_.load(std::memory_order_relaxed); }
  bool enabled(LogLevel level) const { return level >= this->level(); }
  // `event` must be a name from the source code: letters, digits and underscores.
  void write(LogLevel level, std::string_view event, LogFields fields);
  // Logs how many lines were suppressed in rate-limit windows that have ended. Call every second.
  void on_tick();
  // Like on_tick(), but includes the windows that are still open. Call before the process exits.
  void flush();

  // From now on, keeps copies of events above debug level, whatever the log's level is.
  void keep_recent() { keeps_recent_.store(true, std::memory_order_relaxed); }
  // Returns the events kept since the last call, at most kLogLinesPerEventAndSecondMax of each
  // name.
  std::vector<LoggedEvent> take_recent();

 private:
  class Sink;
  std::atomic<LogLevel> level_{LogLevel::kInfo};
  std::atomic<bool> keeps_recent_{false};
  std::unique_ptr<Sink> sink_;
};

// The process's log, on standard error. It is never destroyed, so exit handlers can still log.
EventLog& event_log();

inline void log_event(LogLevel level, std::string_view event, LogFields fields = {}) {
  event_log().write(level, event, fields);
}
inline void log_debug(std::string_view event, LogFields fields = {}) {
  log_event(LogLevel::kDebug, event, fields);
}
inline void log_info(std::string_view event, LogFields fields = {}) {
  log_event(LogLevel::kInfo, event, fields);
}
inline void log_warning(std::string_view event, LogFields fields = {}) {
  log_event(LogLevel::kWarn, event, fields);
}
inline void log_error(std::string_view event, LogFields fields = {}) {
  log_event(LogLevel::kError, event, fields);
}
inline void set_log_level(LogLevel level) { event_log().set_level(level); }

}  // namespace azimuth
