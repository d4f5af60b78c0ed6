// Parses the "key:value" lines of INFO, with or without the RESP header. Other lines are skipped.
// If a key appears twice, the first value is used. Pure.
#pragma once

#include <concepts>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "session/words.h"

namespace azimuth {

// Returns the value of `key`, or an empty view if it is missing. Does not allocate.
std::string_view info_value(std::string_view info, std::string_view key) noexcept;

// Returns the value of `name` in a list of name=value pairs, such as "keys=2,expires=0" or a line
// of CLIENT LIST. Returns an empty view if the name is missing.
std::string_view named_part(std::string_view list, std::string_view name, char separator) noexcept;

// Parses an INFO reply once, for looking up many fields. Keeps a copy of the reply.
class InfoFields {
 public:
  using Field = std::pair<std::string_view, std::string_view>;

  InfoFields() = default;
  explicit InfoFields(std::string_view info);

  const std::vector<Field>& all() const { return fields_; }
  bool has(std::string_view key) const { return find(key) != nullptr; }
  // For a missing field, text() returns "" and number() returns 0. number() parses the value's
  // leading digits.
  std::string text(std::string_view key) const { return has(key) ? std::string(*find(key)) : ""; }
  std::uint64_t number(std::string_view key) const;
  // keyspace() returns the key count of each non-empty database, and keys() returns the total.
  std::map<int, std::uint64_t> keyspace() const;
  std::uint64_t keys() const;

  // These store the field `key` in `out`, and leave `out` unchanged if the field is missing. read()
  // truncates the text to 256 bytes. read_flag() stores whether the value equals `yes`.
  void read(std::string_view key, std::string& out) const;
  void read_flag(std::string_view key, bool& out, std::string_view yes = "1") const;
  // Returns false if the field is missing, or is not an integer that fits T.
  template <std::integral T>
  bool read(std::string_view key, T& out) const {
    const std::optional<std::int64_t> value = parse_integer(text(key));
    if (!value || !std::in_range<T>(*value)) return false;
    out = static_cast<T>(*value);
    return true;
  }

 private:
  const std::string_view* find(std::string_view key) const;

  std::shared_ptr<const std::string> reply_;  // `fields_` points into this text.
  std::vector<Field> fields_;
};

}  // namespace azimuth
