#include "conf/outside_values.h"

#include <algorithm>

#include "conf/letters.h"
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
  // The file may be binary, so the message shows non-ASCII bytes as '?'.
  std::string shown(found.substr(0, kQuotedInErrorBytesMax + 1));
  std::replace_if(shown.begin(), shown.end(), [](char c) { return (c & 0x80) != 0; }, '?');
  return Error{.message = "it holds " + quoted_in_error(shown) +
                          ", which is not a valid name: 1 to " + std::to_string(kNameBytesMax) +
                          " letters (a to z), digits, dots, underscores and hyphens"};
}

Result<std::string> from_environment(std::string_view text, Environment environment,
                                     bool may_be_literal) {
  const auto source = place_source(text);
  if (!source || source->kind != PlaceSource::Kind::kEnvironment || !fault_of(*source).empty()) {
    return std::string(text);
  }
  const std::string name(source->name);
  const char* const value = environment != nullptr ? environment(name.c_str()) : nullptr;
  if (value == nullptr) {
    const auto is_lower = [](char c) { return c >= 'a' && c <= 'z'; };
    if (may_be_literal && std::any_of(name.begin(), name.end(), is_lower)) return std::string(text);
    return Error{.message =
                     "names the environment variable " + name + ", which is not set: set it"};
  }
  // A Kubernetes Secret that was made with `echo` ends in a newline, so trim line ends.
  const std::string_view found = trimmed(value, "\r\n");
  if (!found.empty()) return std::string(found);
  return Error{.message = "names the environment variable " + name + ", which is empty: set it"};
}

Result<std::string> password_in_file(std::string_view bytes, std::size_t bytes_max) {
  const std::string text = utf8_text(bytes);
  const std::string_view line = trimmed(text);
  if (line.empty()) return Error{.message = "it is empty: write the password into it"};
  if (line.size() > bytes_max) {
    return Error{.message = "it is longer than " + std::to_string(bytes_max) +
                            " bytes: write the password alone into it"};
  }
  if (line.find_first_of("\r\n") != std::string_view::npos) {
    return Error{.message = "it has more than one line: write the password alone into it"};
  }
  const auto start = static_cast<std::size_t>(line.data() - text.data());
  const auto is_blank = [](char c) { return c == ' ' || c == '\t'; };
  if ((start > 0 && is_blank(text[start - 1])) || is_blank(text[start + line.size()])) {
    return Error{
        .message =
            "it has blanks around the password: take them away, or if they are part of it, set "
            "password instead (a listener's password_command)"};
  }
  return std::string(line);
}

}  // namespace azimuth
