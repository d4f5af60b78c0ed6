#include "conf/secret.h"

#include <algorithm>

#include "conf/place.h"
#include "conf/plain_text.h"

namespace azimuth {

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
  // `echo` adds a line end on the way into a Kubernetes Secret.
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
