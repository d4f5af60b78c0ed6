#include "proxy/base/log.h"

#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <ctime>
#include <map>
#include <mutex>
#include <set>
#include <utility>
#include <vector>

#include "conf/text.h"
#include "proxy/base/clock.h"

namespace azimuth {

namespace {

// This event has a stricter rate limit than the others. Every connection to a replica logs it
// separately, so one stalled replica would produce dozens of identical lines. The log therefore
// shows each distinct reason once a minute, and only counts the repetitions.
constexpr std::string_view kFoldedName = "replica_given_up";
constexpr std::chrono::seconds kWindow{1}, kFoldedWindow{60};

bool forces_quotes(char c) { return c <= ' ' || c >= 0x7f || c == '"' || c == '\\' || c == '='; }

// Writes `line` with one write(2), and only if poll(2) says that it will not block. A line is
// shorter than PIPE_BUF, so a writable pipe takes all of it.
bool write_at_once(int fd, std::string_view line) {
  pollfd ready{fd, POLLOUT, 0};
  if (poll(&ready, 1, 0) != 1 || (ready.revents & POLLOUT) == 0) return false;
  ssize_t n = 0;
  do {
    n = ::write(fd, line.data(), line.size());
  } while (n < 0 && errno == EINTR);
  return n == static_cast<ssize_t>(line.size());
}

// The field that begins a line: "ts=2025-01-31T23:59:59.999Z ".
std::string timestamp_field() {
  timespec now{};
  ::clock_gettime(CLOCK_REALTIME, &now);
  tm utc{};
  ::gmtime_r(&now.tv_sec, &utc);
  char text[64];
  const size_t size = std::strftime(text, sizeof text, "ts=%Y-%m-%dT%H:%M:%S", &utc);
  std::snprintf(text + size, sizeof text - size, ".%03ldZ ", now.tv_nsec / 1'000'000);
  return text;
}

}  // namespace

void append_log_value(std::string& line, std::string_view text) {
  const bool clipped = text.size() > kLogValueBytesMax;
  if (clipped) text = text.substr(0, kLogValueBytesMax);
  if (!clipped && !text.empty() && std::ranges::none_of(text, forces_quotes)) {
    line += text;
    return;
  }
  line += '"';
  for (const char c : text) {
    const auto byte = static_cast<unsigned char>(c);
    if (c == '"' || c == '\\') {
      line += '\\';
      line += c;
    } else if (c == '\n') {
      line += "\\n";
    } else if (c == '\r') {
      line += "\\r";
    } else if (c == '\t') {
      line += "\\t";
    } else if (byte < 0x20 || byte >= 0x7f) {
      line += "\\x" + to_hex({&c, 1});
    } else {
      line += c;
    }
  }
  line += clipped ? "...\"" : "\"";
}

void LogValue::append_to(std::string& line) const {
  if (kind_ == Kind::kText) return append_log_value(line, text_);
  line += plain();
}

std::string LogValue::plain() const {
  if (kind_ == Kind::kText) return std::string(text_.substr(0, kLogValueBytesMax));
  if (kind_ == Kind::kSigned) return std::to_string(static_cast<int64_t>(number_));
  return std::to_string(number_);
}

std::string_view LoggedEvent::field(std::string_view key) const {
  for (const auto& each : fields) {
    if (each.first == key) return each.second;
  }
  return {};
}

// Rate-limits, formats and writes events, under one mutex.
class EventLog::Sink {
 public:
  Sink(Write write, Now now) : write_(std::move(write)), now_(std::move(now)) {}
  void fold_repeats() { folds_ = true; }

  void write(LogLevel level, std::string_view event, LogFields fields) {
    const std::lock_guard lock(mutex_);
    if (!admit(level, event, fields)) return;
    std::string line;
    line.reserve(256);
    line += "level=";
    line += to_string(level);
    line += " event=";
    append_log_value(line, event);
    for (const LogField& field : fields) {
      const size_t before = line.size();
      line += ' ';
      line += field.key;
      line += '=';
      field.value.append_to(line);
      if (line.size() > kLogLineBytesMax - 64) {  // leave room for the timestamp and "clipped"
        line.resize(before);
        line += " clipped=true";
        break;
      }
    }
    emit(line);
  }

  void keep(LogLevel level, std::string_view event, LogFields fields) {
    const std::lock_guard lock(mutex_);
    const auto alike = static_cast<size_t>(std::ranges::count(recent_, event, &LoggedEvent::name));
    if (recent_.size() >= kLogRecentMax || alike >= kLogLinesPerEventAndSecondMax) return;
    recent_.push_back({clock_now(), level, std::string(event), {}});
    for (const LogField& field : fields) {
      recent_.back().fields.emplace_back(field.key, field.value.plain());
    }
  }

  std::vector<LoggedEvent> take_recent() {
    const std::lock_guard lock(mutex_);
    return std::exchange(recent_, {});
  }

  void report_suppressed(bool even_open_windows) {
    const std::lock_guard lock(mutex_);
    const auto now = now_();
    for (auto& [name, bucket] : buckets_) {
      if (even_open_windows || now >= bucket.end) report_bucket(name, bucket);
    }
  }

 private:
  // The current rate-limit window of one event name.
  struct Bucket {
    Clock::time_point end;
    unsigned lines = 0;
    uint64_t suppressed = 0;
    LogLevel level = LogLevel::kDebug;   // the highest level among the suppressed lines
    std::set<std::string> reasons = {};  // reasons logged in this window, for kFoldedName only
  };

  bool admit(LogLevel level, std::string_view event, LogFields fields) {
    const auto now = now_();
    const bool folded = folds_ && event == kFoldedName && fields.size() != 0;
    auto it = buckets_.find(event);
    if (it == buckets_.end()) {
      // Event names are normally a small fixed set. In case a caller generates names at run time,
      // all names beyond kLogEventNamesMax share one bucket, so that the map stays bounded.
      if (buckets_.size() >= kLogEventNamesMax) event = "other";
      it = buckets_.try_emplace(std::string(event), Bucket{now}).first;
    }
    Bucket& bucket = it->second;
    if (now >= bucket.end) {
      report_bucket(it->first, bucket);
      bucket = {now + (folded ? kFoldedWindow : kWindow)};
    }
    const auto most =
        event == kRedisLogEvent ? kRedisLogLinesPerSecondMax : kLogLinesPerEventAndSecondMax;
    if (bucket.lines >= most ||
        (folded && !bucket.reasons.insert(fields.begin()->value.plain()).second)) {
      ++bucket.suppressed;
      bucket.level = std::max(bucket.level, level);
      return false;
    }
    ++bucket.lines;
    return true;
  }

  void report_bucket(std::string_view name, Bucket& bucket) {
    if (bucket.suppressed == 0) return;
    std::string line =
        "level=" + std::string(to_string(bucket.level)) + " event=log_suppressed name=";
    append_log_value(line, name);
    emit(line + " count=" + std::to_string(std::exchange(bucket.suppressed, 0)));
  }

  // Writes a line with the time, or counts it as dropped. Earlier drops are reported first.
  void emit(const std::string& line) {
    const std::string time = timestamp_field();
    if (dropped_ > 0 &&
        write_(time + "level=warn event=log_dropped count=" + std::to_string(dropped_) + '\n')) {
      dropped_ = 0;
    }
    if (dropped_ > 0 || !write_(time + line + '\n')) ++dropped_;
  }

  std::mutex mutex_;
  Write write_;
  Now now_;
  std::map<std::string, Bucket, std::less<>> buckets_;
  std::vector<LoggedEvent> recent_;
  uint64_t dropped_ = 0;
  bool folds_ = false;
};

EventLog::EventLog(int fd)
    : EventLog([fd](std::string_view line) { return write_at_once(fd, line); },
               [] { return Clock::now(); }) {
  sink_->fold_repeats();
}

EventLog::EventLog(Write write, Now now)
    : sink_(std::make_unique<Sink>(std::move(write), std::move(now))) {}

EventLog::~EventLog() = default;

void EventLog::write(LogLevel level, std::string_view event, LogFields fields) {
  if (enabled(level)) sink_->write(level, event, fields);
  if (level > LogLevel::kDebug && event != kRedisLogEvent &&
      keeps_recent_.load(std::memory_order_relaxed)) {
    sink_->keep(level, event, fields);
  }
}

std::vector<LoggedEvent> EventLog::take_recent() { return sink_->take_recent(); }

void EventLog::on_tick() { sink_->report_suppressed(false); }

void EventLog::flush() { sink_->report_suppressed(true); }

EventLog& event_log() {
  static auto* const log = new EventLog(STDERR_FILENO);  // leaked on purpose, see the header
  return *log;
}

}  // namespace azimuth
