// Texts of settings to put mistakes into, and what is said of them.
#pragma once

#include <string>
#include <vector>

#include "conf/settings.h"
#include "tests/catch.h"

namespace azimuth {

inline const std::string kWhole =
    "[redis]\n"
    "address = \"127.0.0.1:6379\"\n"
    "[[listen]]\n"
    "address = \"127.0.0.1:6380\"\n";

inline std::vector<std::string> errors_of(const std::string& text,
                                          const std::vector<std::string>& overrides = {}) {
  std::vector<std::string> errors;
  const SettingsResult result = parse_settings(text, "f", overrides, "host");
  for (const SettingsError& error : result.errors) errors.push_back(to_string(error));
  return errors;
}

using Errors = std::vector<std::string>;

inline Settings parsed(const std::string& text, const std::vector<std::string>& overrides = {}) {
  for (const std::string& error : errors_of(text, overrides)) UNSCOPED_INFO(error);
  const SettingsResult result = parse_settings(text, "f", overrides, "host");
  REQUIRE(result.ok());
  return result.settings;
}

inline const std::string kCluster =
    "[redis]\naddress = \"127.0.0.1:6379\"\n"
    "[[listen]]\naddress = \"127.0.0.1:6380\"\n"
    "[peer]\naddress = \"10.0.1.5:7380\"\n"
    "[cluster]\nname = \"c\"\nkey_file = \"k\"\n";

struct Mistake {
  std::string text;
  std::string error;
};

}  // namespace azimuth
