#include "session/info_fields.h"

#include <algorithm>
#include <charconv>

#include "conf/letters.h"

namespace azimuth {
namespace {

constexpr std::size_t kInfoTextBytesMax = 256;

std::string_view value_among(std::string_view text, char separator, std::string_view name,
                             char sign) noexcept {
  while (!text.empty()) {
    std::string_view piece = take_until(text, separator);
    if (piece.size() <= name.size() || piece[name.size()] != sign) continue;
    if (!piece.starts_with(name)) continue;
    piece.remove_prefix(name.size() + 1);
    return take_until(piece, '\r');
  }
  return {};
}

std::uint64_t first_digits(std::string_view text) {
  std::uint64_t value = 0;
  std::from_chars(text.data(), text.data() + text.size(), value);
  return value;
}

}  // namespace

std::string_view info_value(std::string_view info, std::string_view key) noexcept {
  return value_among(info, '\n', key, ':');
}

std::string_view named_part(std::string_view list, std::string_view name, char separator) noexcept {
  return value_among(list, separator, name, '=');
}

InfoFields::InfoFields(std::string_view info) : reply_(std::make_shared<const std::string>(info)) {
  for (std::string_view rest = *reply_; !rest.empty();) {
    std::string_view line = take_until(rest, '\n');
    if (line.find(':') == std::string_view::npos) continue;
    const std::string_view key = take_until(line, ':');
    fields_.emplace_back(key, take_until(line, '\r'));
  }
}

const std::string_view* InfoFields::find(std::string_view key) const {
  const auto found = std::ranges::find(fields_, key, &Field::first);
  return found != fields_.end() ? &found->second : nullptr;
}

std::uint64_t InfoFields::number(std::string_view key) const { return first_digits(text(key)); }

std::map<int, std::uint64_t> InfoFields::keyspace() const {
  std::map<int, std::uint64_t> sizes;
  for (const auto& [key, value] : fields_) {
    const auto db = key.starts_with("db") ? parse_integer(key.substr(2)) : std::nullopt;
    if (db) sizes[static_cast<int>(*db)] = first_digits(named_part(value, "keys", ','));
  }
  return sizes;
}

std::uint64_t InfoFields::keys() const {
  std::uint64_t sum = 0;
  for (const auto& [db, count] : keyspace()) sum += count;
  return sum;
}

void InfoFields::read(std::string_view key, std::string& out) const {
  if (const std::string_view* const value = find(key)) out = value->substr(0, kInfoTextBytesMax);
}

void InfoFields::read_flag(std::string_view key, bool& out, std::string_view yes) const {
  if (const std::string_view* const value = find(key)) out = *value == yes;
}

}  // namespace azimuth
