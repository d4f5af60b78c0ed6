#include "proxy/control/reload/places.h"

#include <cstdlib>
#include <filesystem>
#include <string>
#include <string_view>

#include "conf/place.h"
#include "conf/quoted.h"
#include "conf/secret.h"
#include "proxy/control/reload/listener_secrets.h"
#include "proxy/control/reload/reload.h"

namespace azimuth {
namespace {

Result<std::string> look_up(const PlaceSource& source) {
  const std::string name(source.name);
  if (source.kind == PlaceSource::Kind::kFile) return read_regular_file(name);
  const char* const value = std::getenv(name.c_str());
  if (value != nullptr) return std::string(value);
  return make_error(ErrorCode::kInvalid, Fault::kSelf,
                    "there is no such variable in the environment");
}

}  // namespace

Result<std::string> read_regular_file(const std::string& path) {
  std::error_code error;
  const std::filesystem::file_status found = std::filesystem::status(path, error);
  // (A pipe would be waited for, and a device has no end.)
  if (!std::filesystem::exists(found) || std::filesystem::is_regular_file(found)) {
    return read_settings_file(path);
  }
  return make_error(ErrorCode::kInvalid, Fault::kSelf, "it is not a regular file");
}

void read_places(SettingsResult& result) {
  if (!result.ok()) return;
  NodeSettings& node = result.settings.node;
  for (const auto& [key, field] :
       {std::pair<std::string_view, std::string*>{"region", &node.region}, {"zone", &node.zone}}) {
    const std::string text = *field;
    const auto source = place_source(text);
    if (!source) continue;
    Result<std::string> name = look_up(*source);
    if (name.ok()) name = place_name(*name);
    if (name.ok()) {
      *field = *name;
    } else {
      result.errors.push_back(
          {result.file_positions["node." + std::string(key)],
           std::string(key) + " = " + quoted_in_error(text) + ": " + name.error().message});
    }
  }
}

void read_password_file(SettingsResult& result) {
  for (const auto& [server, key] : {std::pair(&result.settings.redis, "redis.password_file"),
                                    std::pair(&result.settings.source, "source.password_file")}) {
    if (!result.ok() || !*server || (*server)->password_file.empty()) continue;
    const std::string_view path = (*server)->password_file;
    Result<std::string> password = look_up({PlaceSource::Kind::kFile, path});
    if (password.ok()) password = password_in_file(*password);
    if (password.ok()) {
      (*server)->password = *password;
    } else {
      result.errors.push_back(
          {result.file_positions[key],
           "password_file = " + quoted_in_error(path) + ": " + password.error().message});
    }
  }
  for (size_t i = 0; result.ok() && i < result.settings.listen.size(); ++i) {
    const std::string_view path = result.settings.listen[i].password_file;
    if (path.empty()) continue;
    const Result<std::string> secret = read_listener_secret(std::string(path));
    if (secret.ok()) continue;
    result.errors.push_back(
        {result.file_positions["listen." + std::to_string(i) + ".password_file"],
         "password_file = " + quoted_in_error(path) + ": " + secret.error().message});
  }
}

}  // namespace azimuth
