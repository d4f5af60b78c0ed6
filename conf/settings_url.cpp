#include "conf/settings_url.h"

#include <utility>

#include "conf/plain_text.h"
#include "conf/url.h"

namespace azimuth {
namespace {

// Returns why `url` is not allowed for the setting `row`, or an empty string if it is.
std::string_view why_unsuitable(const SettingRow& row, const Url& url) {
  const bool http = url.kind == Url::Kind::kHttp;
  if (url.kind == Url::Kind::kSentinel && row.section != "redis") {
    return "cannot be a sentinel:// URL: write host and port alone, or that URL as redis.address";
  }
  if (url.kind == Url::Kind::kCluster && row.section != "redis") {
    return "cannot be a cluster:// URL: write host and port alone, or that URL as redis.address";
  }
  if (row.endpoint == EndpointRule::kConnect) {
    return http ? "is an HTTP URL, and Redis speaks no HTTP: write redis:// or rediss://" : "";
  }
  if (url.has_login())
    return "holds a login, which a listener has none of: write the URL without it";
  if (row.section == "admin" && (!http || url.tls)) return "is for plain HTTP: write http://";
  return {};
}

void add_implied(const SettingRow& row, const Url& url, std::vector<ImpliedSetting>& out) {
  const auto imply = [&](std::string_view section, std::string_view key, std::string value) {
    if (!value.empty()) out.push_back({find_setting(section, key), std::move(value)});
  };
  const std::string tls = url.tls ? "true" : "";
  if (row.name == "listen.address") {
    if (url.kind == Url::Kind::kHttp) imply("listen", "protocol", "rest");
    if (url.tls) out.push_back({find_setting("listen", "tls_cert_file"), ""});
  } else if (row.key == "sentinels") {
    imply("follow", "sentinel_username", url.username);
    imply("follow", "sentinel_password", url.password);
    imply("follow", "sentinel_tls", tls);
  } else if (row.endpoint == EndpointRule::kConnect) {
    const std::string_view section = row.section == "source" ? "source" : "redis";
    imply(section, "username", url.username);
    imply(section, "password", url.password);
    imply(section, "tls", tls);
  }
  if (!url.names_group()) return;
  std::string addresses;
  for (const Endpoint& address : url.addresses) addresses += to_string(address) + ",";
  if (url.kind == Url::Kind::kCluster) return imply("shards", "nodes", addresses);
  imply("follow", "sentinels", addresses);
  imply("follow", "name", url.master_name);
  imply("follow", "sentinel_username", url.sentinel_username);
  imply("follow", "sentinel_password", url.sentinel_password);
  imply("follow", "sentinel_tls", tls);
}

void add_implied(const SettingRow& row, const TomlValue& value, std::vector<ImpliedSetting>& out) {
  for (const TomlValue& element : value.list) add_implied(row, element, out);
  const Result<Url> url = parse_url(trimmed(value.text));
  if (url.ok()) add_implied(row, *url, out);
}

}  // namespace

bool takes_url(const SettingRow& row) {
  return row.endpoint == EndpointRule::kConnect || row.name == "listen.address" ||
         row.name == "listen.advertise" || row.name == "admin.address";
}

Result<Endpoint> address_in_url(const SettingRow& row, std::string_view text) {
  const Result<Url> url = parse_url(text);
  if (!url) return url.error();
  const std::string_view why = why_unsuitable(row, *url);
  if (!why.empty()) return make_error(ErrorCode::kInvalid, Fault::kSelf, std::string(why));
  return url->names_group() ? Endpoint{} : url->addresses.front();
}

std::vector<ImpliedSetting> implied_by(const SettingRow& row, const TomlValue& value) {
  std::vector<ImpliedSetting> implied;
  if (takes_url(row)) add_implied(row, value, implied);
  return implied;
}

}  // namespace azimuth
