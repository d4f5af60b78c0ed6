// Values that are kept out of the settings file: a node's place (its zone and region), and
// passwords. Instead of a name, node.zone and node.region may say where the name is found.
//
//   "use1-az1"                 the name itself
//   "env:AZ"                   an environment variable
//   "file:/etc/podinfo/zone"   a file that is mounted in
//
// A password may also be in the environment, or in its own file. No error shows a password. The
// caller reads the files (proxy/control/reload/reload.h), and passes their content here. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "conf/limits.h"
#include "conf/result.h"

namespace azimuth {

struct PlaceSource {
  enum class Kind : std::uint8_t { kEnvironment, kFile };
  Kind kind = Kind::kEnvironment;
  std::string_view name;  // The variable's name or the file's path. It points into the parsed text.
};

// Parses "env:NAME" or "file:PATH". Returns nothing for other text, which counts as a literal name.
std::optional<PlaceSource> place_source(std::string_view text);

// Returns why the variable's name or the path is malformed, or an empty string if it is valid.
std::string_view fault_of(const PlaceSource& source);

bool is_name(std::string_view text) noexcept;

// Extracts a zone's or region's name from the content of a variable or file. Trims white space, and
// keeps only the last part of a path such as "projects/1234/zones/europe-west1-b". Returns an error
// if the result is not a valid name.
Result<std::string> place_name(std::string_view bytes);

// Looks a variable up and returns null if it is not set, like getenv.
using Environment = char* (*)(const char* name);

// Returns the value of the environment variable if `text` is "env:NAME", and otherwise `text`
// itself. An empty or unset variable is normally an error. The exception serves passwords that
// happen to begin with "env:", such as "env:x7ab". `text` is returned unchanged if `may_be_literal`
// is true, the variable is unset, and its name has lower-case letters.
Result<std::string> from_environment(std::string_view text, Environment environment,
                                     bool may_be_literal);

// Returns the password in a file whose content is `bytes`. The file must have exactly one line, and
// may use any encoding that utf8_text() knows.
Result<std::string> password_in_file(std::string_view bytes,
                                     std::size_t bytes_max = kSettingTextBytesMax);

}  // namespace azimuth
