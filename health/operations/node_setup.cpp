#include "health/operations/node_setup.h"

#include <algorithm>
#include <variant>

#include "conf/names.h"
#include "conf/settings_table.h"
#include "health/base/wire.h"

namespace azimuth {
namespace {

constexpr std::array<std::string_view, 4> kSetupRoleNames = {"member", "witness", "sidecar",
                                                             "removed"};

PortSetup port_of(const ListenSettings& listener) {
  return {.address = to_string(listener.address),
          .protocol = listener.protocol,
          .tls = !listener.tls_cert_file.empty(),
          .needs_certificate =
              !listener.tls_ca_file.empty() && listener.tls_client_auth == TlsClientAuth::kRequired,
          .is_local = is_loopback(listener.address),
          .durability = listener.durability};
}

void add_cluster_key(const SettingRow& row, Settings& settings, NodeSetup& setup) {
  const std::string by_default = default_text(row);
  for (std::size_t i = 0; i < find_section(row.section)->count(settings); ++i) {
    const std::string key = full_key(row, i), value = value_text(row, row.field(settings, i));
    if (value != by_default) setup.values[key] = value;
    if (settings.written.contains(key)) setup.own[key] = value;
  }
}

void add_compared(const SettingRow& row, bool is_hidden, Settings& settings, NodeSetup& setup) {
  const Field field = row.field(settings, 0);
  if (std::holds_alternative<std::monostate>(field)) return;
  const bool has_sentinel =
      std::ranges::count(settings.listen, Protocol::kSentinel, &ListenSettings::protocol) != 0;
  if (row.name == "sentinel.password" && !has_sentinel) return;
  std::string value = value_text(row, field);
  if (is_hidden) value = value == default_text(row) ? "not set" : "set";
  setup.values[std::string(row.name)] = std::move(value);
}

}  // namespace

void fields(auto& codec, MaybeConst<PortSetup> auto& m) {
  // A later release may add protocols, so any value is accepted.
  codec.text(m.address, kSetupBytesMax), codec.byte(m.protocol, UINT8_MAX);
  codec(m.tls, m.needs_certificate, m.is_local), codec.byte(m.durability, Durability::kQuorum);
}

void fields(auto& codec, MaybeConst<NodeSetup> auto& m) {
  const auto text = [&](auto& each) { codec.text(each, kSetupBytesMax); };
  codec.byte(m.role, NodeSetup::Role::kRemoved), text(m.release);
  codec.list(m.ports, kAnyCount,
             [&](auto& port) { codec.check(codec.block(port, kSetupBytesMax)); });
  for (auto* map : {&m.values, &m.own})
    codec.list(*map, kAnyCount, [&](auto& each) { text(each.first), text(each.second); });
  for (auto* list : {&m.skipped, &m.awaits_restart, &m.meant}) codec.list(*list, kAnyCount, text);
  codec(m.values_version.epoch, m.values_version.number, m.last_backup_unix_s);
  codec.list(m.certificates, kAnyCount, [&](auto& each) { text(each.first), codec(each.second); });
  if (codec.more(!m.refused_secrets.empty())) codec.list(m.refused_secrets, kAnyCount, text);
}

std::string_view to_string(NodeSetup::Role role) { return name_of(kSetupRoleNames, role); }

std::string key_of_port(std::string_view key, std::size_t index) {
  return "listen." + std::to_string(index) + std::string(key.substr(key.find('.')));
}

NodeSetup setup_of(const Settings& settings, const ClusterValues& values) {
  NodeSetup setup;
  if (!settings.redis)
    setup.role = votes(settings) ? NodeSetup::Role::kWitness : NodeSetup::Role::kSidecar;
  for (const ListenSettings& each : settings.listen) setup.ports.push_back(port_of(each));
  Settings copy = settings;  // the table hands out pointers that may be written through
  for (const SettingRow& row : setting_rows()) {
    if (row.cluster_wide) add_cluster_key(row, copy, setup);
    const auto* const compared =
        std::ranges::find(kComparedSettings, row.name, &ComparedSetting::key);
    if (compared != kComparedSettings.end()) add_compared(row, compared->is_hidden, copy, setup);
  }
  for (const auto& [key, value] : values) {
    if (!value.empty() && !settings.from_cluster.contains(key)) setup.skipped.push_back(key);
  }
  setup.meant = settings.cluster->meant_differences;
  return setup;
}

std::string encode(const NodeSetup& setup) { return to_wire(setup); }

std::optional<NodeSetup> decode_setup(std::string_view bytes) {
  return from_wire<NodeSetup>(bytes);
}

}  // namespace azimuth
