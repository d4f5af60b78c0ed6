// What a node tells the other nodes of its own setup, so that they can compare and show it.
//
// Invariant: a setup holds no secret. Of a password, it says only whether one is set. Pure.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "conf/settings.h"
#include "health/config/record.h"

namespace azimuth {

// One of a node's listeners.
struct PortSetup {
  std::string address;  // as in the settings
  Protocol protocol = Protocol::kResp;
  bool tls = false;
  bool needs_certificate = false;  // clients must show one
  bool is_local = false;           // only its own machine can connect: loopback, or a UNIX socket
  Durability durability = Durability::kAsync;

  friend bool operator==(const PortSetup&, const PortSetup&) = default;
};

// A key that concerns a listener includes its index, as in "listen.1.durability". Values are TOML.
struct NodeSetup {
  enum class Role : std::uint8_t { kMember, kWitness, kSidecar, kRemoved };

  Role role = Role::kMember;
  std::string release;                // of azimuth; see is_older()
  std::vector<PortSetup> ports = {};  // in the order of Settings::listen
  // The settings in force that nodes compare: the keys of conf/cluster_values.h that are not at
  // their default, and those of kComparedSettings that the node makes use of.
  std::map<std::string, std::string> values = {};
  // The cluster's keys that the node's file, flags or environment set, and so override.
  std::map<std::string, std::string> own = {};
  std::vector<std::string> skipped = {};         // the cluster's values that the node cannot use
  config::RecordVersion values_version = {};     // of the cluster's values in force there
  std::vector<std::string> awaits_restart = {};  // the keys that a reload could not apply
  std::vector<std::string> meant = {};           // cluster.meant_differences
  // When each certificate expires, in Unix seconds, by use: "listen.N", "redis" or "peer".
  std::map<std::string, std::uint64_t> certificates = {};
  std::uint64_t last_backup_unix_s = 0;  // 0: no backup was taken at this node
  // The secrets whose new files the node has refused, such as "listen.0".
  std::vector<std::string> refused_secrets = {};

  // Whether the node runs 0.6.0 or older. Such a node tells nothing, so only `role` is valid.
  bool is_older() const { return release.empty(); }
  friend bool operator==(const NodeSetup&, const NodeSetup&) = default;
};
using NodeSetups = std::map<std::string, NodeSetup>;  // by node id

// A setting that should be equal, although the cluster does not keep it.
struct ComparedSetting {
  std::string_view key;
  bool is_hidden;           // its value in a setup is "set" or "not set"
  bool concerns_witnesses;  // otherwise, only members are compared
};
inline constexpr std::array<ComparedSetting, 7> kComparedSettings = {{
    {"redis.username", true, false},
    {"peer.plaintext", false, true},
    {"peer.tls_cert_file", true, true},
    {"admin.password", true, true},
    {"sentinel.name", false, false},
    {"sentinel.password", true, false},
    {"dns.name", false, false},
}};

// Stands for the release of a node for which NodeSetup::is_older() holds.
inline constexpr const char* kOlderRelease = "0.6.0 or older";

// Returns "member", "witness", "sidecar" or "removed".
std::string_view to_string(NodeSetup::Role role);

// Returns the key of a listener's setting with its index: "listen.1.durability" for
// "listen.durability".
std::string key_of_port(std::string_view key, std::size_t index);

// Returns what `settings` say of a setup. They are a result of with_cluster_values() for `values`.
// The caller adds the release, `values_version`, `awaits_restart`, the secrets and the backup.
NodeSetup setup_of(const Settings& settings, const ClusterValues& values);

// A longer encoding is not sent.
inline constexpr std::size_t kSetupBytesMax = 128 * kKiB;
std::string encode(const NodeSetup& setup);
// Returns nothing if `bytes` are malformed.
std::optional<NodeSetup> decode_setup(std::string_view bytes);

}  // namespace azimuth
