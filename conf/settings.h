// The settings of one node: text in, plain values or every error with its position out.
//
// Invariants: settings that parse without errors are complete and consistent: each value is in its
// range, each required key is there, and what one table needs of another holds. Defaults are the
// initialisers below and nowhere else; what a key means is a row of conf/settings_table.cpp.
// Durations and sizes are plain integers, their unit is the end of the key's name. Pure.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "conf/consistency.h"
#include "conf/endpoint.h"
#include "conf/limits.h"
#include "conf/outside_values.h"

namespace azimuth {

// How workers wait for their sockets.
enum class Io : std::uint8_t { kAuto, kEpoll, kIoUring };
inline constexpr std::array<std::string_view, 3> kIoNames = {"auto", "epoll", "io_uring"};

struct NodeSettings {
  std::string id;  // never empty once parsed
  std::string region;
  std::string zone;
  std::string data_dir = "/var/lib/azimuth";
  std::uint32_t workers = 1;
  Io io = Io::kAuto;

  friend bool operator==(const NodeSettings&, const NodeSettings&) = default;
};

struct RedisSettings {
  Endpoint address;                  // empty with [follow] or [shards]
  std::vector<std::string> command;  // empty: somebody else runs Redis
  std::string username;
  std::string password;
  std::string password_file;  // read into `password` before the settings are used
  std::uint32_t connect_timeout_ms = 1000;
  bool tls = false;
  std::string tls_ca_file;    // empty: the system's authorities
  std::string tls_cert_file;  // with tls_key_file, or neither
  std::string tls_key_file;
  std::string tls_server_name;  // empty: the host that is connected to
  // Certificates that are trusted as they are; as written (conf/fingerprint.h).
  std::vector<std::string> tls_fingerprints;
  std::vector<std::string> unshared_users;  // may differ between followed servers

  friend bool operator==(const RedisSettings&, const RedisSettings&) = default;
};

// One server of a followed group.
struct FollowedNode {
  Endpoint address;
  std::string zone;  // empty: not known

  friend bool operator==(const FollowedNode&, const FollowedNode&) = default;
};

// A group whose failover somebody else does. It has `sentinels` and `name`, or `nodes`, or both.
// Settings::redis is then present too, with the login, TLS and timeout for all of its servers.
struct FollowSettings {
  std::vector<Endpoint> sentinels;
  std::string name;
  std::string sentinel_username;
  std::string sentinel_password;
  bool sentinel_tls = false;  // with the files of [redis]
  std::vector<FollowedNode> nodes;
  std::uint32_t poll_interval_ms = 20;

  friend bool operator==(const FollowSettings&, const FollowSettings&) = default;
};

// A Redis Cluster. Settings::redis is then present too, as with FollowSettings.
struct ShardSettings {
  // The default of HoldSettings::timeout_ms. With the default cluster-node-timeout of 15 s, a
  // failover takes up to about 25 s.
  static constexpr std::uint32_t kHoldTimeoutMs = 30'000;

  std::vector<FollowedNode> nodes;  // at least one; the others are found through these

  friend bool operator==(const ShardSettings&, const ShardSettings&) = default;
};

// What the clients of a listener speak.
enum class Protocol : std::uint8_t { kResp, kRest, kSentinel };
inline constexpr std::array<std::string_view, 3> kProtocolNames = {"resp", "rest", "sentinel"};

// Whether a client must show a certificate, on a listener that has a tls_ca_file.
enum class TlsClientAuth : std::uint8_t { kRequired, kOptional };
inline constexpr std::array<std::string_view, 2> kTlsClientAuthNames = {"required", "optional"};

struct ListenSettings {
  Endpoint address;
  Consistency consistency = Consistency::kCausal;
  std::uint32_t staleness_ms = 1000;  // of bounded-staleness
  Durability durability = Durability::kAsync;
  OnLoss on_loss = OnLoss::kDisconnect;
  SessionScope session_scope = SessionScope::kNodeReads;  // see session_scope()
  std::optional<bool> allow_sync;                         // see allows_sync()
  bool cluster_mode = false;                              // it poses as a Redis Cluster of one node
  std::uint32_t unix_mode = 0660;
  std::optional<Endpoint> advertise;
  Protocol protocol = Protocol::kResp;
  std::vector<std::string> cors_origins;  // "*" or "scheme://host[:port]" in lower case; REST only
  std::string tls_cert_file;              // with tls_key_file; neither: plain text
  std::string tls_key_file;
  std::string tls_ca_file;  // empty: clients are not asked for certificates
  TlsClientAuth tls_client_auth = TlsClientAuth::kRequired;
  std::string username;       // empty: the default user
  std::string password_file;  // this or password_command: see logs_in()
  std::vector<std::string> password_command;
  std::uint32_t password_refresh_ms = 300'000;
  std::uint32_t connection_age_ms_max = 0;  // 0: connections are kept for as long as they last

  // Whether azimuth logs in for the listener's clients.
  bool logs_in() const { return !password_file.empty() || !password_command.empty(); }
  // Whether only this machine, or the holder of a certificate, can connect.
  bool is_guarded() const {
    return is_loopback(address) ||
           (!tls_ca_file.empty() && tls_client_auth == TlsClientAuth::kRequired);
  }

  friend bool operator==(const ListenSettings&, const ListenSettings&) = default;
};

// Whether what crosses to another zone is compressed.
enum class Compression : std::uint8_t {
  kOff,
  kAuto,  // as hard as the CPU and the network make sense of, where it shrinks
  kOn,    // all of it, as hard as is allowed
};
inline constexpr std::array<std::string_view, 3> kCompressionNames = {"off", "auto", "on"};

struct PeerSettings {
  Endpoint address;
  Endpoint advertise;  // `address` where not set
  bool plaintext = false;
  Compression compression = Compression::kAuto;
  std::uint32_t compression_level_min = 1;
  // The values in effect: as the user wrote them, or these defaults.
  std::uint32_t compression_level_max = 6;
  std::uint32_t compression_delay_ms = 5;
  // The same two settings, empty unless the user wrote them. By default, a link inside a region
  // saves CPU by compressing less, and does not delay replication. Writing a setting makes it apply
  // there as it does between regions (proxy/peer/README.md).
  std::optional<std::uint32_t> written_level_max, written_delay_ms;
  // All three or none; none: links are made by the cluster key alone.
  std::string tls_cert_file;
  std::string tls_key_file;
  std::string tls_ca_file;

  friend bool operator==(const PeerSettings&, const PeerSettings&) = default;
};

struct AdminSettings {
  Endpoint address;
  std::string password = {};  // empty: there is no login
  // Without a password: an operation needs proof of the cluster key, unless Redis is open.
  bool protect_operations = false;
  // What a request to a loopback address may name as its Host, beside loopback. Empty: anything.
  std::vector<std::string> hosts = {};

  friend bool operator==(const AdminSettings&, const AdminSettings&) = default;
};

// What clients that ask for a Sentinel are told.
struct SentinelSettings {
  std::string name;  // empty: the group's name, and "mymaster"
  // The login at listeners with Protocol::kSentinel, which are open without a password.
  std::string username = "default";
  std::string password;
  bool names_itself = false;  // as the master, and not the node that the others name

  friend bool operator==(const SentinelSettings&, const SentinelSettings&) = default;
};

// The DNS listener, which answers one name with the nodes that are ready.
struct DnsSettings {
  Endpoint address;
  std::string name;  // a domain name as it was written: in any case, perhaps with a final dot
  std::uint32_t ttl_s = 3;
  std::vector<std::string> nameservers;

  friend bool operator==(const DnsSettings&, const DnsSettings&) = default;
};

enum class Partition : std::uint8_t {
  kPause,  // only the side with a majority takes writes
  kMerge,  // each side goes on; the writes are merged on healing
};
inline constexpr std::array<std::string_view, 2> kPartitionNames = {"pause", "merge"};

// The durability that a node asks its cluster to take (health/config/cluster_values.md).
enum class InitialDurability : std::uint8_t { kNone, kAsync, kQuorum };
inline constexpr std::array<std::string_view, 3> kInitialDurabilityNames = {"none", "async",
                                                                            "quorum"};

struct ClusterSettings {
  std::string name;
  std::vector<Endpoint> seeds;
  std::uint32_t bootstrap_expect = 1;
  std::string key_file;
  std::uint32_t old_key_ms = 0;  // 0: a replaced key is accepted until all nodes have the new one
  std::string users_dir;         // empty: users do not follow files
  InitialDurability initial_durability = InitialDurability::kNone;
  std::vector<std::string> meant_differences;  // what this node differs in on purpose
  Partition partition = Partition::kPause;
  std::optional<bool> voter;  // see votes()
  std::uint32_t lease_ms = 1000;
  std::uint32_t probe_interval_ms = 200;
  std::uint32_t suspicion_ms = 600;
  std::optional<std::uint32_t> redis_silence_ms;  // unset: by what the process is seen to do
  std::optional<std::uint32_t> force_after_ms;  // 0: only an operator gives up who is away
  // The backlog of each member's Redis is sized by what is written in `backlog_outage_ms`.
  std::uint32_t backlog_outage_ms = 60'000;
  std::uint64_t backlog_bytes_min = 16 * kMiB;
  std::uint64_t backlog_bytes_max = 0;  // 0: by the size of the data (backlog_size.h)
  bool tunnel_tree = true;
  bool avoid_impaired = true;
  std::vector<std::string> prefer;  // nodes, zones or regions for the primary, the best first
  std::uint32_t prefer_after_ms = 10'000;
  std::string stateful_set;  // empty: members are added and removed by hand
  std::string service_account_dir = "/var/run/secrets/kubernetes.io/serviceaccount";

  friend bool operator==(const ClusterSettings&, const ClusterSettings&) = default;
};

// Commands held while their Redis, or the leadership, is away. Written under [cluster], in force
// without a cluster too, so that a restart of a single Redis is latency and not errors.
struct HoldSettings {
  std::uint32_t timeout_ms = 5000;
  std::uint64_t bytes_max = 64 * kMiB;

  friend bool operator==(const HoldSettings&, const HoldSettings&) = default;
};

// The writes that only a former primary has.
struct MergeSettings {
  // What may be merged: selects() in conf/key_patterns.h. Unset: see merged_keys().
  std::optional<std::vector<std::string>> keys;

  friend bool operator==(const MergeSettings&, const MergeSettings&) = default;
};

// What happens to a session of which a failover has lost something that it had written or read.
enum class OnLostWrite : std::uint8_t { kDisconnect, kError, kContinue };
inline constexpr std::array<std::string_view, 3> kOnLostWriteNames = {"disconnect", "error",
                                                                      "continue"};

// Reads at the replica next door, in a cluster.
struct ReadSettings {
  std::uint32_t wait_ms = 5;
  std::uint32_t lag_ms_max = 1000;
  std::uint64_t lag_bytes_max = 16 * kMiB;
  OnLostWrite on_lost_write = OnLostWrite::kDisconnect;
  bool scripts = false;

  friend bool operator==(const ReadSettings&, const ReadSettings&) = default;
};

// In a cluster: how the primary slows writes down while a replica does not keep up with them.
struct BackPressureSettings {
  std::uint64_t start_bytes = 4 * kMiB;
  std::uint64_t full_bytes = 48 * kMiB;
  std::uint32_t start_ms = 500;
  std::uint32_t full_ms = 5000;
  std::optional<std::uint32_t> delay_ms_max;  // unset: by the cause of the delay (back_pressure.h)
  std::uint32_t give_up_ms = 30'000;

  friend bool operator==(const BackPressureSettings&, const BackPressureSettings&) = default;
};

struct LimitSettings {
  std::uint32_t clients_max = 10'000;
  std::uint64_t client_output_bytes_max = 64 * kMiB;
  std::uint64_t pipeline_bytes_max = 384 * kMiB;
  std::uint64_t buffered_bytes_max = 512 * kMiB;
  std::uint32_t peer_connections_max = 8'000;
  std::uint32_t client_idle_timeout_s = 0;
  std::uint32_t tcp_keepalive_s = 300;
  std::uint32_t drain_timeout_ms = 10'000;
  std::vector<std::string> shared_commands;  // selects() in conf/key_patterns.h, in lower case

  friend bool operator==(const LimitSettings&, const LimitSettings&) = default;
};

enum class LogLevel : std::uint8_t { kDebug, kInfo, kWarn, kError };
inline constexpr std::array<std::string_view, 4> kLogLevelNames = {"debug", "info", "warn",
                                                                   "error"};

struct LogSettings {
  LogLevel level = LogLevel::kInfo;

  friend bool operator==(const LogSettings&, const LogSettings&) = default;
};

struct SlowlogSettings {
  std::uint64_t threshold_us = 10'000;
  std::uint32_t entries_max = 128;

  friend bool operator==(const SlowlogSettings&, const SlowlogSettings&) = default;
};

// The values that a cluster keeps for all nodes (conf/cluster_values.h), as TOML, by keys such as
// "listen.durability". An empty value was unset, and stands for the default.
using ClusterValues = std::map<std::string, std::string>;

struct Settings {
  NodeSettings node;
  std::optional<RedisSettings> redis;    // none: a sidecar
  std::optional<FollowSettings> follow;  // never together with `cluster`
  std::optional<ShardSettings> shards;   // never together with `cluster` or `follow`
  std::vector<ListenSettings> listen;
  std::optional<PeerSettings> peer;
  std::optional<AdminSettings> admin;
  SentinelSettings sentinel;
  std::optional<DnsSettings> dns;
  std::optional<ClusterSettings> cluster;  // none: in front of a single Redis
  std::optional<RedisSettings> source;     // that a new cluster copies from
  HoldSettings hold;
  MergeSettings merge;
  ReadSettings reads;
  BackPressureSettings back_pressure;
  LimitSettings limits;
  LogSettings log;
  SlowlogSettings slowlog;
  // Derived, and no key: the user wrote no hold.timeout_ms, so the followed Sentinels decide it.
  bool hold_suits_sentinels = false;
  // Derived: the keys that the user has written and the cluster may also have a value for, such as
  // "listen.1.durability". Empty without a cluster.
  std::set<std::string> written;
  // Derived: the cluster's values that with_cluster_values() has used, even if overridden.
  ClusterValues from_cluster;

  friend bool operator==(const Settings&, const Settings&) = default;
};

constexpr std::string_view to_string(LogLevel value) noexcept {
  return name_of(kLogLevelNames, value);
}

// Whether redis.address names one server, which this node stands in front of.
bool has_own_redis(const Settings& settings) noexcept;
// Whether this node starts that server itself (redis.command), and where its files are by default.
bool runs_redis(const Settings& settings) noexcept;
std::string redis_directory(const Settings& settings);
// What an unset switch means: SYNC and PSYNC are served in front of a single Redis only, where no
// cluster owns the replication; a member votes and a sidecar does not.
bool allows_sync(const Settings& settings, const ListenSettings& listener) noexcept;
bool votes(const Settings& settings) noexcept;
// The patterns of the keys that this member merges: merge.keys if it is written, else all keys with
// partition = "merge". Returns nothing if nobody has asked for merging.
std::optional<std::vector<std::string>> merged_keys(const Settings& settings);
// Never kByRole: a member's sessions are connections; a sidecar's is the node, since an application
// with a pool of connections has it to itself.
SessionScope session_scope(const Settings& settings, const ListenSettings& listener) noexcept;

struct SettingsError {
  std::string position;  // "file:line:column" or "--set section.key=value"
  std::string message;   // what is wrong, and what to write instead; never a secret
};
std::string to_string(const SettingsError& error);

struct [[nodiscard]] SettingsResult {
  Settings settings;  // to be used only if ok()
  std::vector<SettingsError> errors = {};
  // Where each key that may name a file or a variable was written, by "section.key" or
  // "listen.0.key". Whoever reads the file reports its faults at that position.
  std::map<std::string, std::string> file_positions = {};

  bool ok() const noexcept { return errors.empty(); }
};

// `text` is TOML, `file_name` what its errors are positioned in. Each override is
// "section.key=value" or "listen.0.key=value" (an index one past the last adds a listener); the
// value is TOML, or a bare string where the key takes one. `host_name` makes the default node.id.
// Without a file: an empty text and overrides only. All errors, those of the text first, in its
// order. `environment` resolves "env:NAME" in passwords and in redis.address.
SettingsResult parse_settings(std::string_view text, std::string_view file_name,
                              std::span<const std::string> overrides = {},
                              std::string_view host_name = {}, Environment environment = nullptr);

// `run --listen A --redis B`: one listener, one Redis, every other key at its default.
Settings standalone(Endpoint listen, Endpoint redis, std::uint32_t workers,
                    std::string_view host_name = {});

// The sample file: every key with its meaning, default and range. A settings text itself, which
// parses without errors; the lines that begin with '#' and a letter or bracket may be uncommented.
std::string annotated_defaults();

struct SettingChange {
  std::string key;     // "limits.clients_max", "listen.1.consistency"
  std::string before;  // as TOML; empty: not there; a secret shows as ***
  std::string after;
  bool needs_restart = false;

  friend bool operator==(const SettingChange&, const SettingChange&) = default;
};

// What a reload from `before` to `after` changes, in the order of the sample file.
std::vector<SettingChange> diff(const Settings& before, const Settings& after);
// `running` with every value of `wanted` that needs no restart. An endpoint that has moved in the
// file keeps all of its values: what stands in its place there is another one.
Settings without_restart(const Settings& running, const Settings& wanted);

}  // namespace azimuth
