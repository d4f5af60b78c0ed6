// The one reader of INFO: "key:value" lines of whatever sections, with or without RESP's header.
// Other lines are passed over, and of two with one key the first counts. Pure.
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

// One field, without allocating; empty if there is none.
std::string_view info_value(std::string_view info, std::string_view key) noexcept;

// The value of `name` in a list such as "keys=2,expires=0" or a line of CLIENT LIST; or empty.
std::string_view named_part(std::string_view list, std::string_view name, char separator) noexcept;

// For many fields of one reply, of which it keeps a copy.
class InfoFields {
 public:
  using Field = std::pair<std::string_view, std::string_view>;

  InfoFields() = default;
  explicit InfoFields(std::string_view info);

  const std::vector<Field>& all() const { return fields_; }
  bool has(std::string_view key) const { return find(key) != nullptr; }
  // Empty, or 0, if there is no such field. A number is the digits that the value begins with.
  std::string text(std::string_view key) const { return has(key) ? std::string(*find(key)) : ""; }
  std::uint64_t number(std::string_view key) const;
  // The number of keys in each database that has any, and in all.
  std::map<int, std::uint64_t> keyspace() const;
  std::uint64_t keys() const;

  // These leave `out` as it was if there is no such field. A text is cut after 256 bytes.
  void read(std::string_view key, std::string& out) const;
  void read_flag(std::string_view key, bool& out, std::string_view yes = "1") const;
  // False also if the value as a whole is no number that fits.
  template <std::integral T>
  bool read(std::string_view key, T& out) const {
    const std::optional<std::int64_t> value = parse_integer(text(key));
    if (!value || !std::in_range<T>(*value)) return false;
    out = static_cast<T>(*value);
    return true;
  }

 private:
  const std::string_view* find(std::string_view key) const;

  std::shared_ptr<const std::string> reply_;  // which the fields point into
  std::vector<Field> fields_;
};

}  // namespace azimuth
