#include "conf/units.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>
#include <format>
#include <string>

#include "conf/letters.h"
#include "conf/limits.h"
#include "conf/plain_text.h"

namespace azimuth {
namespace {

struct Unit {
  std::string_view name;
  std::uint64_t size;
};

constexpr std::uint64_t kGiB = 1024 * kMiB;

constexpr Unit kTimes[] = {{"us", 1},
                           {"ms", 1000},
                           {"s", 1'000'000},
                           {"sec", 1'000'000},
                           {"m", 60'000'000},
                           {"min", 60'000'000},
                           {"h", 3'600'000'000},
                           {"second", 1'000'000},
                           {"minute", 60'000'000},
                           {"hour", 3'600'000'000}};
constexpr Unit kSizes[] = {
    {"b", 1},         {"byte", 1},  {"k", 1000},   {"kb", kKiB},         {"kib", kKiB},
    {"m", 1'000'000}, {"mb", kMiB}, {"mib", kMiB}, {"g", 1'000'000'000}, {"gb", kGiB},
    {"gib", kGiB},    {"ki", kKiB}, {"mi", kMiB},  {"gi", kGiB}};

template <std::size_t N>
std::uint64_t size_of(const Unit (&units)[N], std::string_view name) {
  // Accept plurals, such as "seconds" and "bytes".
  if (name.size() > 3 && name.ends_with('s')) name.remove_suffix(1);
  const auto* found = std::find_if(std::begin(units), std::end(units),
                                   [name](const Unit& unit) { return unit.name == name; });
  return found == std::end(units) ? 0 : found->size;
}

// Removes the thousands separators from numbers such as "10,000" and "1 000 000".
std::string without_separators(std::string_view typed) {
  constexpr std::string_view kSeparators = ",_' ";
  std::string digits(typed);
  const std::size_t last = typed.find_last_of(kSeparators);
  const bool grouped = typed.find_first_not_of("0123456789,_' ") == std::string_view::npos &&
                       last != std::string_view::npos && typed.size() - last == 4;
  if (grouped) std::erase_if(digits, [&](char c) { return !is_digit(c); });
  return digits;
}

// Returns true if `word` is one of the underscore-separated parts of `key`. For example, "ms" is a
// part of "lag_ms_max".
bool has_word(std::string_view key, std::string_view word) {
  while (!key.empty()) {
    if (take_until(key, '_') == word) return true;
  }
  return false;
}

}  // namespace

std::optional<std::uint64_t> count_of(std::string_view key, std::string_view text) {
  const std::string typed = without_separators(trimmed(text));
  if (typed.empty() || !is_digit(typed.front())) return std::nullopt;
  double number = 0;
  const auto [rest, fault] =
      std::from_chars(typed.data(), typed.data() + typed.size(), number, std::chars_format::fixed);
  if (fault != std::errc{}) return std::nullopt;
  std::string_view behind(rest, typed.data() + typed.size());
  // A value that was pasted from a web page may have a no-break space between the number and its
  // unit. Skip that space.
  for (const std::string_view blank : {"\u00A0", "\u202F"}) {
    if (behind.starts_with(blank)) behind.remove_prefix(blank.size());
  }
  const std::string unit = lower_case(trimmed(behind));
  if (!unit.empty()) {
    std::uint64_t own = 0;
    for (const std::string_view word : {"us", "ms", "s"}) {
      if (has_word(key, word)) own = size_of(kTimes, word);
    }
    const bool is_size = has_word(key, "bytes");
    const std::uint64_t given = own != 0  ? size_of(kTimes, unit)
                                : is_size ? size_of(kSizes, unit)
                                          : 0;
    if (given == 0) return std::nullopt;
    number = number * static_cast<double>(given) / static_cast<double>(is_size ? 1 : own);
  }
  constexpr double kExact = 1ULL << 53U;
  const double whole = std::round(std::min(number, kExact));
  // Reject fractions, but tolerate floating-point error, so that "1.1 s" gives 1100 ms.
  if (std::abs(whole - number) > whole * 1e-14) return std::nullopt;
  return static_cast<std::uint64_t>(whole);
}

std::optional<std::uint64_t> count_with_unit(std::string_view key, std::string_view text) {
  return std::any_of(text.begin(), text.end(), is_letter) ? count_of(key, text) : std::nullopt;
}

std::string size_text(std::uint64_t bytes, SizeStyle style) {
  constexpr std::array kSymbols = {"B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"};
  const bool is_long = style == SizeStyle::kLong;
  if (is_long && bytes < kKiB) return std::format("{} bytes", bytes);
  auto size = static_cast<double>(bytes);
  std::size_t unit = 0;
  for (; size >= (is_long ? 1024 : 999.5); ++unit) size /= 1024;
  const bool has_decimal = is_long || (size < 9.95 && size != std::floor(size));
  return std::format("{:.{}f} {}", size, has_decimal ? 1 : 0, kSymbols[unit]);
}

}  // namespace azimuth
