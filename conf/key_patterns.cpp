#include "conf/key_patterns.h"

#include <algorithm>
#include <cstddef>

namespace azimuth {
namespace {

unsigned char take_pattern_byte(std::string_view& pattern) {
  const auto byte = static_cast<unsigned char>(pattern.front());
  pattern.remove_prefix(1);
  return byte;
}

// Consumes a character class from `pattern`, which starts just after the `[`. Returns whether
// `byte` matches the class.
bool take_pattern_class(std::string_view& pattern, unsigned char byte) {
  const bool negated = pattern.starts_with('^');
  if (negated) pattern.remove_prefix(1);
  bool found = false;
  while (!pattern.empty()) {
    unsigned char first = take_pattern_byte(pattern);
    unsigned char last = first;
    if (first == ']') break;
    if (first == '\\' && !pattern.empty()) {
      first = last = take_pattern_byte(pattern);
    } else if (pattern.size() >= 2 && pattern.front() == '-') {
      pattern.remove_prefix(1);
      last = take_pattern_byte(pattern);  // As in Redis, even a `]` can end a range.
    }
    found = found || (byte >= std::min(first, last) && byte <= std::max(first, last));
  }
  return found != negated;
}

// Takes one element other than `*` off the pattern. Returns whether it matches the byte.
bool take_pattern_element(std::string_view& pattern, unsigned char byte) {
  const unsigned char first = take_pattern_byte(pattern);
  if (first == '?') return true;
  if (first == '[') return take_pattern_class(pattern, byte);
  return byte == (first == '\\' && !pattern.empty() ? take_pattern_byte(pattern) : first);
}

}  // namespace

// After a mismatch, only the latest `*` backtracks, by consuming one more byte. Earlier stars need
// not backtrack, because the latest one can absorb any bytes that they could.
bool matches_pattern(std::string_view pattern, std::string_view key) {
  std::string_view after_star;  // the pattern after the latest `*`; empty before the first
  std::size_t star_end = 0;     // the index in `key` where the match of the latest `*` ends
  for (std::size_t next = 0; next < key.size();) {
    if (pattern.starts_with('*')) {
      pattern.remove_prefix(1);
      if (pattern.empty()) return true;
      after_star = pattern;
      star_end = next;
    } else if (!pattern.empty() &&
               take_pattern_element(pattern, static_cast<unsigned char>(key[next]))) {
      ++next;
    } else if (after_star.empty()) {
      return false;
    } else {
      pattern = after_star;
      next = ++star_end;
    }
  }
  return pattern.find_first_not_of('*') == std::string_view::npos;
}

bool selects(const std::vector<std::string>& patterns, std::string_view key) {
  bool has_plain = false;
  bool matched = false;
  for (const std::string_view pattern : patterns) {
    if (pattern.starts_with('!')) {
      if (matches_pattern(pattern.substr(1), key)) return false;
    } else {
      has_plain = true;
      matched = matched || matches_pattern(pattern, key);
    }
  }
  return has_plain ? matched : !patterns.empty();
}

}  // namespace azimuth
