#include "conf/since.h"

#include <algorithm>
#include <array>
#include <format>
#include <optional>

#include "conf/letters.h"
#include "conf/plain_text.h"
#include "conf/units.h"

namespace azimuth {
namespace {

constexpr std::int64_t kSecondsPerDay = 86'400;
constexpr std::int64_t kEndOf9999 = 253'402'300'799;
constexpr std::string_view kDecimalDigits = "0123456789";
// In a shape, 0 stands for any digit.
constexpr std::string_view kTimeShape = "0000-00-00t00:00:00";
constexpr std::size_t kEndOfHour = kTimeShape.find(':');

struct ParsedTime {
  std::int64_t unix_s = 0;
  std::string_view doubt = {};  // why the user may have meant another time
};

// Returns how many characters at the start of `text` have that shape.
std::size_t shaped_length(std::string_view text, std::string_view shape) {
  const auto fits = [](char given, char form) {
    return form == '0' ? is_digit(given) : given == form || (form == 't' && given == ' ');
  };
  return static_cast<std::size_t>(std::ranges::mismatch(text, shape, fits).in1 - text.begin());
}

// `digits` has at most 18 digits, and nothing else.
std::int64_t decimal_value(std::string_view digits) {
  std::int64_t value = 0;
  for (const char digit : digits) value = value * 10 + (digit - '0');
  return value;
}

// Returns the days from 1970 to the first of a month. `month` counts from 1, and may exceed 12.
std::int64_t first_day_of(std::int64_t year, std::int64_t month) {
  if (month > 12) return first_day_of(year + 1, month - 12);
  constexpr std::array kDaysBefore = {0, 31, 59, 90, 120, 151, 181, 212, 243, 273, 304, 334};
  const auto leap_years_to = [](std::int64_t last) { return last / 4 - last / 100 + last / 400; };
  return (year - 1970) * 365 + leap_years_to(month > 2 ? year : year - 1) - leap_years_to(1969) +
         kDaysBefore[static_cast<std::size_t>(month - 1)];
}

std::string utc_time_text(std::int64_t unix_s) {
  const std::int64_t day = unix_s / kSecondsPerDay;
  std::int64_t year = 1970 + day / 365, month = 12;
  while (first_day_of(year, 1) > day) --year;
  while (first_day_of(year, month) > day) --month;
  return std::format("{:04}-{:02}-{:02}T{:02}:{:02}:{:02}Z", year, month,
                     day - first_day_of(year, month) + 1, unix_s / 3600 % 24, unix_s / 60 % 60,
                     unix_s % 60);
}

// Returns the first real time whose text sorts at or after `start`, a beginning of kTimeShape. So
// "2027-1" is October, and February 31 is March 1: `conflicts` has always compared times as text.
ParsedTime first_time_from(std::string_view start) {
  const std::string whole = std::string(start).append(kTimeShape.substr(start.size()));
  const auto field = [&](std::size_t at) { return decimal_value(whole.substr(at, 2)); };
  const std::int64_t year = decimal_value(whole.substr(0, 4));
  const std::int64_t month = std::clamp<std::int64_t>(field(5), 1, 13);
  const std::int64_t first_day = first_day_of(year, month);
  struct Part {
    std::size_t at;
    std::int64_t least, count, seconds;
  };
  const std::array<Part, 5> parts = {
      {{5, 1, 12, 0},
       {8, 1, first_day_of(year, month + 1) - first_day, kSecondsPerDay},
       {11, 0, 24, 3600},
       {14, 0, 60, 60},
       {17, 0, 60, 1}}};
  ParsedTime moment{first_day * kSecondsPerDay};
  for (const Part& part : parts) {
    if (start.size() <= part.at) break;
    const std::int64_t passed = field(part.at) - part.least;
    moment.unix_s += std::clamp<std::int64_t>(passed, 0, part.count) * part.seconds;
    if (passed < 0 || passed >= part.count || start.size() == part.at + 1) {
      moment.doubt = "is incomplete or not in the calendar";
      break;
    }
  }
  return moment;
}

// Returns the seconds east of UTC for "+02:00", "+0200" or "+02".
std::optional<std::int64_t> zone_offset_s(std::string_view zone) {
  if (!zone.starts_with('+') && !zone.starts_with('-')) return std::nullopt;
  const std::string_view clock = zone.substr(1);
  const auto has = [&](std::string_view shape) {
    return clock.size() == shape.size() && shaped_length(clock, shape) == shape.size();
  };
  if (!has("00:00") && !has("0000") && !has("00")) return std::nullopt;
  const std::int64_t hours = decimal_value(clock.substr(0, 2));
  const std::int64_t minutes = has("00") ? 0 : decimal_value(clock.substr(clock.size() - 2));
  if (hours > 23 || minutes > 59) return std::nullopt;
  return (hours * 3600 + minutes * 60) * (zone.front() == '-' ? -1 : 1);
}

std::optional<ParsedTime> calendar_moment(std::string_view text) {
  const std::size_t length = shaped_length(text, kTimeShape);
  if (length < 4) return std::nullopt;
  ParsedTime moment = first_time_from(text.substr(0, length));
  std::string_view rest = text.substr(length);
  if (length == kTimeShape.size() && (rest.starts_with('.') || rest.starts_with(',')))
    rest.remove_prefix(std::min(rest.size(), rest.find_first_not_of(kDecimalDigits, 1)));
  rest = trimmed(rest);
  if (rest.empty() || rest == "z" || rest == "utc") return moment;
  const std::optional<std::int64_t> offset_s = zone_offset_s(rest);
  if (!offset_s || length < kEndOfHour) return std::nullopt;
  moment.unix_s -= *offset_s;
  return moment;
}

// Reads one number and its unit. The settings' units end with the hour, so days and weeks are
// counted in hours.
std::optional<std::int64_t> age_part_ms(std::string_view number, std::string_view unit) {
  const bool is_days = unit == "d" || unit == "day" || unit == "days";
  const bool is_weeks = unit == "w" || unit == "week" || unit == "weeks";
  const std::int64_t factor = is_weeks ? 7 * 24 : is_days ? 24 : 1;
  const std::optional<std::uint64_t> count =
      count_with_unit("age_ms", std::string(number).append(factor == 1 ? unit : "h"));
  if (!count) return std::nullopt;
  return static_cast<std::int64_t>(*count) * factor;  // A count is at most 2^53.
}

std::optional<std::int64_t> whole_age_ms(std::string_view text) {
  if (text.ends_with(" ago")) text = trimmed(text.substr(0, text.rfind(' ')));
  std::int64_t sum = 0;
  do {
    const auto unit = std::ranges::find_if(text, is_letter);
    const auto end = std::find_if_not(unit, text.end(), is_letter);
    const std::optional<std::int64_t> part = age_part_ms({text.begin(), unit}, {unit, end});
    if (!part) return std::nullopt;
    sum = std::min(sum + *part, kEndOf9999 * 1000);
    text = {end, text.end()};
  } while (!text.empty());
  return sum;
}

// A number alone is a year, or a Unix time as in the metrics (seconds) and in JSON (milliseconds).
std::optional<ParsedTime> numbered_moment(std::string_view digits) {
  if (digits.size() == 4 && digits >= "1970") return first_time_from(digits);
  if (digits.size() == 10 || digits.size() == 13)
    return ParsedTime{decimal_value(digits.substr(0, 10))};
  return std::nullopt;
}

// Other programs read "1M" as a month.
bool has_capital_m_unit(std::string_view typed) {
  const std::size_t at = typed.find('M');
  return at != typed.npos && (at + 1 == typed.size() || !is_letter(typed[at + 1]));
}

Result<ParsedTime> moment_of(std::string_view typed, std::int64_t now_unix_s) {
  const auto refused = [](std::string why) {
    return make_error(ErrorCode::kInvalid, Fault::kClient, std::move(why));
  };
  const std::string text = lower_case(typed);
  if (!text.empty() && text.find_first_not_of(kDecimalDigits) == text.npos) {
    if (const std::optional<ParsedTime> moment = numbered_moment(text)) return *moment;
    return refused(
        std::format("is ambiguous: add a unit, as in {0}m, {0}h or {0}d, or write a "
                    "time such as 2027-01-02T03:00",
                    text.size() <= 6 ? text : "24"));
  }
  if (const std::optional<ParsedTime> moment = calendar_moment(text)) return *moment;
  if (const std::optional<std::int64_t> age_ms = whole_age_ms(text)) {
    return ParsedTime{(now_unix_s * 1000 - *age_ms) / 1000,
                      has_capital_m_unit(typed) ? "takes M for minutes, not months" : ""};
  }
  return refused(
      "takes an age such as 12h, 1h30m or '2 days', or a time such as 2027-01-02T03:00 (UTC) or "
      "2027-01-02T03:00+02:00");
}

}  // namespace

Result<Since> read_since(std::string_view typed, std::int64_t now_unix_s) {
  if (typed.empty()) return Since{};
  typed = without_quotes(trimmed(typed));
  if (typed.starts_with("ts=")) typed.remove_prefix(3);  // as a line of the log begins
  const Result<ParsedTime> moment = moment_of(typed, now_unix_s);
  if (!moment) return moment.error();
  Since since;
  since.unix_s = std::clamp<std::int64_t>(moment->unix_s, 0, kEndOf9999);
  since.utc = utc_time_text(since.unix_s);
  if (since.unix_s > now_unix_s) {
    since.warning = since.utc + " is in the future: it is now " + utc_time_text(now_unix_s) +
                    ". A time without an offset, such as +02:00, is in UTC";
  } else if (!moment->doubt.empty()) {
    since.warning = std::string(moment->doubt) + ", and is read as " + since.utc;
  }
  return since;
}

}  // namespace azimuth
