#include "conf/place.h"

#include <algorithm>

#include "conf/letters.h"
#include "conf/limits.h"
#include "conf/plain_text.h"
#include "conf/quoted.h"

namespace azimuth {

std::optional<PlaceSource> place_source(std::string_view text) {
  const std::string_view name = text.substr(text.find(':') + 1);
  if (text.starts_with("env:")) return PlaceSource{PlaceSource::Kind::kEnvironment, name};
  if (text.starts_with("file:")) return PlaceSource{PlaceSource::Kind::kFile, name};
  return std::nullopt;
}

std::string_view fault_of(const PlaceSource& source) {
  if (source.kind == PlaceSource::Kind::kFile) {
    return source.name.starts_with('/')
               ? ""
               : "names no file: write its whole path, such as \"file:/etc/podinfo/zone\"";
  }
  const bool sound = !source.name.empty() && !is_digit(source.name.front()) &&
                     std::all_of(source.name.begin(), source.name.end(),
                                 [](char c) { return is_letter(c) || is_digit(c) || c == '_'; });
  return sound ? ""
               : "names no environment variable: write letters, digits and underscores, such as "
                 "\"env:AZ\"";
}

bool is_name(std::string_view text) noexcept {
  const bool sound = std::all_of(text.begin(), text.end(), [](char c) {
    return is_letter(c) || is_digit(c) || c == '.' || c == '_' || c == '-';
  });
  return sound && !text.empty() && text.size() <= kNameBytesMax;
}

Result<std::string> place_name(std::string_view bytes) {
  const std::string text = utf8_text(bytes);
  const std::string_view found = trimmed(text);
  const std::string_view name = found.substr(found.rfind('/') + 1);
  if (is_name(name)) return std::string(name);
  if (found.empty()) return Error{.message = "it is empty"};
  // (Not every file is a text.)
  std::string shown(found.substr(0, kQuotedInErrorBytesMax + 1));
  std::replace_if(
      shown.begin(), shown.end(), [](char c) { return (c & 0x80) != 0; }, '?');
  return Error{.message = "it holds " + quoted_in_error(shown) +
                          ", which is not a valid name: 1 to " + std::to_string(kNameBytesMax) +
                          " letters (a to z), digits, dots, underscores and hyphens"};
}

}  // namespace azimuth
