#include "proxy/control/admin/config_route.h"

#include <cstddef>
#include <utility>

#include "conf/cluster_values.h"
#include "conf/quoted.h"
#include "conf/text.h"
#include "health/base/lookup.h"
#include "health/config/change.h"

namespace azimuth {
namespace {

constexpr std::size_t kOperatorNameBytesMax = 80;

Error bad_change(std::string why) {
  return make_error(ErrorCode::kInvalid, Fault::kClient, std::move(why));
}

// The TOML of a setting is also JSON, except for some rare escapes. "" becomes null.
Json json_of_toml(const std::string& toml) {
  if (toml.empty()) return nullptr;
  const Json value = Json::parse(toml, nullptr, false);
  return value.is_discarded() ? Json(toml) : value;
}

Json overrides_json(const std::string& key, const NodeSetups& setups) {
  constexpr std::string_view kListen = "listen.";
  Json list = Json::array();
  for (const auto& each : setups) {
    const NodeSetup& setup = each.second;
    const auto add = [&](const std::string& setting, const Json& port) {
      const auto own = setup.own.find(setting);
      if (own == setup.own.end()) return;
      list.push_back({{"node", each.first},
                      {"port", port},
                      {"setting", setting},
                      {"value", json_of_toml(own->second)}});
    };
    add(key, nullptr);
    for (std::size_t i = 0; key.starts_with(kListen) && i < setup.ports.size(); ++i) {
      if (setup.ports[i].protocol == Protocol::kSentinel) continue;
      add(std::string(key).insert(kListen.size(), std::to_string(i) + "."), setup.ports[i].address);
    }
  }
  return list;
}

Json cluster_setting_json(const std::string& key, const ConfigSight& sight) {
  std::string value = default_value(key);
  const char* source = "default";
  const InitialDurability initial = sight.settings.cluster->initial_durability;
  if (const auto set = sight.values.find(key); set != sight.values.end()) {
    if (!set->second.empty()) value = set->second, source = "cluster";
  } else if (key == kDurabilityKey && initial != InitialDurability::kNone) {
    value = azimuth::quoted(name_of(kInitialDurabilityNames, initial)), source = "initial";
  }
  Json skipping = Json::array();
  for (const auto& [node, setup] : sight.setups) {
    if (is_in(key, setup.skipped)) skipping.push_back(node);
  }
  return {{"key", key},
          {"value", json_of_toml(value)},
          {"source", source},
          {"default", json_of_toml(default_value(key))},
          {"overrides", overrides_json(key, sight.setups)},
          {"skipped_by", std::move(skipping)}};
}

}  // namespace

Result<ClusterValues> read_typed_values(const std::vector<TypedValue>& typed) {
  if (typed.empty()) return bad_change("POST /config?KEY=VALUE, or /config?unset=KEY");
  ClusterValues values;
  for (const TypedValue& each : typed) {
    const Result<std::string> key = cluster_key(each.key);
    if (!key.ok()) return key.error();
    const Result<std::string> value = each.value ? cluster_value(*key, *each.value) : std::string();
    if (!value.ok()) return value.error();
    if (!values.emplace(*key, *value).second) return bad_change(*key + " is given more than once");
  }
  return values;
}

Result<config::ValuesChange> change_in_query(std::string_view query, const std::string& node) {
  std::vector<TypedValue> typed;
  std::string by;
  for (const std::string& part : config::split(query, '&')) {
    const std::size_t equals = part.find('=');
    const std::string name = percent_decoded(part.substr(0, equals));
    if (equals == std::string::npos) return bad_change(quoted_in_error(name) + " needs a value");
    const std::string value = percent_decoded(part.substr(equals + 1));
    if (name == "by") {
      by = value;
    } else {
      typed.push_back(name == "unset" ? TypedValue{value} : TypedValue{name, value});
    }
  }
  const Result<ClusterValues> values = read_typed_values(typed);
  if (!values.ok()) return values.error();
  // Escapes can make a name several times as long, which would push `node` out of the history.
  by = printable(by, kOperatorNameBytesMax).substr(0, kOperatorNameBytesMax + 10);
  return config::ValuesChange{*values, (by.empty() ? "an HTTP client" : by) + " at " + node};
}

Json config_document(const ConfigSight& sight) {
  Json settings = Json::array(), older = Json::array(), unknown = Json::array();
  for (const std::string& key : cluster_keys())
    settings.push_back(cluster_setting_json(key, sight));
  for (const auto& [node, setup] : sight.setups) {
    if (setup.is_older()) older.push_back(node);
  }
  for (const Member& each : sight.topology.members) {
    if (!sight.setups.contains(each.id)) unknown.push_back(each.id);
  }
  return {{"node", sight.settings.node.id},
          {"settings", std::move(settings)},
          {"ignored_by", std::move(older)},
          {"unknown", std::move(unknown)},
          {"knows_client_nodes", sight.settings.redis.has_value() || votes(sight.settings)},
          {"remarks", config::split(sight.remarks, '\n')}};
}

}  // namespace azimuth
