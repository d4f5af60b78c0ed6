#include "conf/settings_table.h"

#include <type_traits>

#include "conf/limits.h"

namespace azimuth {
namespace {

constexpr std::string_view kFingerprintSample =
    "[\"9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08\"]";

template <class T>
inline constexpr bool kIsOptional = false;
template <class T>
inline constexpr bool kIsOptional<std::optional<T>> = true;
template <class T>
inline constexpr bool kIsVector = false;
template <class T>
inline constexpr bool kIsVector<std::vector<T>> = true;

// Enumerators are reached as bytes, which C++ lets alias anything.
template <class Enum>
unsigned char* as_byte(Enum& value) {
  static_assert(sizeof(Enum) == 1);
  return reinterpret_cast<unsigned char*>(&value);
}

Field field_of(auto& field) { return &field; }
Field field_of(Io& field) { return ChoiceField{as_byte(field), kIoNames}; }
Field field_of(Protocol& field) { return ChoiceField{as_byte(field), kProtocolNames}; }
Field field_of(TlsClientAuth& field) { return ChoiceField{as_byte(field), kTlsClientAuthNames}; }
Field field_of(Consistency& field) { return ChoiceField{as_byte(field), kConsistencyNames}; }
Field field_of(Durability& field) { return ChoiceField{as_byte(field), kDurabilityNames}; }
Field field_of(OnLoss& field) { return ChoiceField{as_byte(field), kOnLossNames}; }
Field field_of(SessionScope& field) { return ChoiceField{as_byte(field), kSessionScopeNames}; }
Field field_of(OnLostWrite& field) { return ChoiceField{as_byte(field), kOnLostWriteNames}; }
Field field_of(Compression& field) { return ChoiceField{as_byte(field), kCompressionNames}; }
Field field_of(Partition& field) { return ChoiceField{as_byte(field), kPartitionNames}; }
Field field_of(InitialDurability& field) {
  return ChoiceField{as_byte(field), kInitialDurabilityNames};
}
Field field_of(LogLevel& field) { return ChoiceField{as_byte(field), kLogLevelNames}; }

// field<&Settings::redis, &RedisSettings::address>: the way from the settings to one field.
template <auto Section, auto Member>
Field field(Settings& settings, std::size_t index) {
  auto& section = settings.*Section;
  using Holder = std::remove_reference_t<decltype(section)>;
  if constexpr (kIsVector<Holder>) {
    if (index >= section.size()) return std::monostate{};
    return field_of(section[index].*Member);
  } else if constexpr (kIsOptional<Holder>) {
    if (!section) return std::monostate{};
    return field_of((*section).*Member);
  } else {
    return field_of(section.*Member);
  }
}

template <auto Section>
void add(Settings& settings) {
  auto& section = settings.*Section;
  using Holder = std::remove_reference_t<decltype(section)>;
  if constexpr (kIsVector<Holder>) {
    section.emplace_back();
  } else if constexpr (kIsOptional<Holder>) {
    if (!section) section.emplace();
  }
}

template <auto Section>
std::size_t count(const Settings& settings) {
  const auto& section = settings.*Section;
  using Holder = std::remove_cvref_t<decltype(section)>;
  if constexpr (kIsVector<Holder>) return section.size();
  if constexpr (kIsOptional<Holder>) return section ? 1 : 0;
  return 1;
}

template <auto Section>
constexpr SectionRow section_of(std::string_view name, bool active, std::string_view doc) {
  using Holder = std::remove_cvref_t<decltype(Settings().*Section)>;
  return {name, kIsVector<Holder>, active, doc, add<Section>, count<Section>};
}

constexpr SectionRow kSections[] = {
    section_of<&Settings::node>("node", true,
                                "The name and location of this node, and its threads."),
    section_of<&Settings::redis>(
        "redis", true, "This node's Redis. Leave the section out on a witness or a client node."),
    section_of<&Settings::follow>(
        "follow", false,
        "Follow mode: a primary and its replicas, whose failover Sentinel or a managed service "
        "does. The section takes the place of `redis.address`, and the other settings of "
        "`[redis]` apply to every server. `[cluster]` may then have only its `hold_` settings."),
    section_of<&Settings::shards>(
        "shards", false,
        "A Redis Cluster, which clients then see as one Redis. The section takes the place of "
        "`redis.address`, and the other settings of `[redis]` apply to every server. It excludes "
        "`[follow]`, and `[cluster]` may have only its `hold_` settings."),
    section_of<&Settings::listen>(
        "listen", true,
        "A port or UNIX socket at which the node accepts clients. Write one `[[listen]]` section "
        "for each."),
    section_of<&Settings::peer>("peer", false, "The connections between the nodes of a cluster."),
    section_of<&Settings::admin>(
        "admin", true,
        "The admin port, which serves the status page, metrics and health checks by HTTP. Without "
        "a password, keep it where only operators can reach it."),
    section_of<&Settings::sentinel>(
        "sentinel", true,
        "The answers to clients that ask azimuth as if it were a Sentinel. To follow real "
        "Sentinels, see `[follow]`."),
    section_of<&Settings::dns>(
        "dns", false,
        "A DNS server for one name. It answers with the addresses of the nodes that are ready."),
    section_of<&Settings::cluster>(
        "cluster", false,
        "The cluster to which this node belongs. The `hold_` settings also work alone, without a "
        "cluster."),
    section_of<&Settings::source>(
        "source", false,
        "A Redis on another machine, whose data a new cluster copies. The cluster forwards its "
        "clients there until you run `azimuth takeover`. After that, the section has no effect. "
        "It must be the same on every member."),
    section_of<&Settings::merge>(
        "merge", true,
        "What a cluster does with the unreplicated writes of a former primary that returns."),
    section_of<&Settings::reads>("reads", true, "When a replica may answer a read."),
    section_of<&Settings::back_pressure>(
        "back_pressure", true,
        "When a voting replica falls behind, the primary delays writes so that it can catch up. "
        "The lag is measured in bytes and in time, and whichever gives the longer delay counts. "
        "Reads are never delayed."),
    section_of<&Settings::limits>("limits", true, "Limits on clients' connections and memory."),
    section_of<&Settings::log>("log", true, "The log, which goes to standard error."),
    section_of<&Settings::slowlog>(
        "slowlog", true,
        "The node's own slow log, which `AZIMUTH SLOWLOG` shows. It measures the time from the "
        "arrival of a request to its reply."),
};

constexpr SettingRow kRows[] = {
    // [node]
    {.name = "node.id",
     .field = field<&Settings::node, &NodeSettings::id>,
     .doc = "The node's name. It must be unique in the cluster, and must never change. If unset, "
            "it is `node-HOSTNAME`.",
     .sample = "\"a1\"",
     .text = TextRule::kName,
     .needs_restart = true},
    {.name = "node.region",
     .field = field<&Settings::node, &NodeSettings::region>,
     .doc = "The region in which the node runs. It takes the same forms as `zone`.",
     .sample = "\"us-east-1\"",
     .text = TextRule::kPlace,
     .needs_restart = true},
    {.name = "node.zone",
     .field = field<&Settings::node, &NodeSettings::zone>,
     .doc = "The availability zone in which the node runs. Reads stay in it when they can. "
            "`\"env:NAME\"` reads it from the environment, and `\"file:PATH\"` from a file.",
     .sample = "\"use1-az1\"",
     .text = TextRule::kPlace,
     .needs_restart = true},
    {.name = "node.data_dir",
     .field = field<&Settings::node, &NodeSettings::data_dir>,
     .doc = "The folder in which a cluster's node keeps its election history, its membership, the "
            "cluster's users and the conflict log. The Redis of `redis.command` keeps its data "
            "there too.",
     .text = TextRule::kFolder,
     .needs_restart = true},
    {.name = "node.workers",
     .field = field<&Settings::node, &NodeSettings::workers>,
     .doc = "The number of threads that serve clients. One is enough for most loads. More help "
            "with many connections, large values or bulk loads.",
     .range = {1, kWorkersMax},
     .needs_restart = true},
    {.name = "node.io",
     .field = field<&Settings::node, &NodeSettings::io>,
     .doc = "The Linux interface that the node uses for its sockets. `auto` chooses `io_uring`, "
            "which needs fewer system calls, on Linux 6.15 and later, unless it is forbidden, as "
            "in Docker. Set `epoll` if your seccomp policy kills processes that try `io_uring`.",
     .needs_restart = true},

    // [redis]
    {.name = "redis.address",
     .field = field<&Settings::redis, &RedisSettings::address>,
     .doc = "The address of Redis: `host:port`, `[IPv6]:port`, `unix:/path`, or a URL such as "
            "`rediss://user:password@host:port` or `sentinel://s1,s2/name`. `\"env:NAME\"` reads "
            "it from the environment. It is not needed with `command`, `[follow]` or `[shards]`.",
     .sample = "\"127.0.0.1:6379\"",
     .endpoint = EndpointRule::kConnect,
     .required = true,
     .needs_restart = true},
    {.name = "redis.command",
     .field = field<&Settings::redis, &RedisSettings::command>,
     .doc = "The command with which azimuth starts Redis, optionally with a redis.conf and "
            "options. If unset, you run Redis yourself.",
     .sample = "[\"redis-server\"]",
     .text = TextRule::kArgument,
     .needs_restart = true},
    {.name = "redis.username",
     .field = field<&Settings::redis, &RedisSettings::username>,
     .doc = "The user as which azimuth itself logs in, to watch and control Redis. It must be the "
            "same on every member. Clients still log in themselves. If unset, it is the default "
            "user.",
     .sample = "\"azimuth\""},
    {.name = "redis.password",
     .field = field<&Settings::redis, &RedisSettings::password>,
     .doc = "The password of `username`, or `\"env:NAME\"`. It is never logged or shown.",
     .sample = "\"secret\"",
     .text = TextRule::kSecret},
    {.name = "redis.password_file",
     .field = field<&Settings::redis, &RedisSettings::password_file>,
     .doc = "A file that holds the password, instead of `password`. Azimuth watches it for "
            "changes.",
     .sample = "\"/run/secrets/redis-password\"",
     .text = TextRule::kPath},
    {.name = "redis.unshared_users",
     .field = field<&Settings::redis, &RedisSettings::unshared_users>,
     .doc = "With Sentinels or a Redis Cluster, the ACL users that differ on purpose between a "
            "primary and its replicas. `status`, `doctor` and the alerts leave them out.",
     .sample = "[\"reports\"]"},
    {.name = "redis.connect_timeout_ms",
     .field = field<&Settings::redis, &RedisSettings::connect_timeout_ms>,
     .doc = "How long one attempt to connect to Redis may take.",
     .range = {10, 60'000}},
    {.name = "redis.tls",
     .field = field<&Settings::redis, &RedisSettings::tls>,
     .doc = "Whether connections to Redis use TLS. Redis's certificate and host name are verified.",
     .needs_restart = true},
    {.name = "redis.tls_ca_file",
     .field = field<&Settings::redis, &RedisSettings::tls_ca_file>,
     .doc = "A PEM file with the CAs that may sign Redis's certificate. If unset, the system's "
            "CAs apply.",
     .sample = "\"/etc/azimuth/redis-ca.crt\"",
     .text = TextRule::kPath},
    {.name = "redis.tls_cert_file",
     .field = field<&Settings::redis, &RedisSettings::tls_cert_file>,
     .doc = "A PEM file with the client certificate that azimuth shows to Redis.",
     .sample = "\"/etc/azimuth/redis-client.crt\"",
     .text = TextRule::kPath},
    {.name = "redis.tls_key_file",
     .field = field<&Settings::redis, &RedisSettings::tls_key_file>,
     .doc = "A PEM file with the certificate's private key, without a passphrase.",
     .sample = "\"/etc/azimuth/redis-client.key\"",
     .text = TextRule::kPath},
    {.name = "redis.tls_server_name",
     .field = field<&Settings::redis, &RedisSettings::tls_server_name>,
     .doc = "The host name that Redis's certificate must contain. If unset, it is the host of the "
            "address.",
     .sample = "\"redis.example.com\"",
     .needs_restart = true},
    {.name = "redis.tls_fingerprints",
     .field = field<&Settings::redis, &RedisSettings::tls_fingerprints>,
     .doc = "The SHA-256 fingerprints of self-signed certificates. Azimuth trusts them instead of "
            "the system's CAs, whatever their names and dates.",
     .sample = kFingerprintSample,
     .text = TextRule::kSha256},

    // [follow]
    {.name = "follow.sentinels",
     .field = field<&Settings::follow, &FollowSettings::sentinels>,
     .doc = "The Sentinels that watch the followed servers.",
     .sample = "[\"10.0.1.5:26379\", \"10.0.2.5:26379\"]",
     .endpoint = EndpointRule::kConnect,
     .needs_restart = true},
    {.name = "follow.name",
     .field = field<&Settings::follow, &FollowSettings::name>,
     .doc = "The master name under which the Sentinels know the followed servers.",
     .sample = "\"mymaster\"",
     .needs_restart = true},
    {.name = "follow.sentinel_username",
     .field = field<&Settings::follow, &FollowSettings::sentinel_username>,
     .doc = "The user as which azimuth logs in to the Sentinels. If unset, it is the default "
            "user.",
     .sample = "\"azimuth\""},
    {.name = "follow.sentinel_password",
     .field = field<&Settings::follow, &FollowSettings::sentinel_password>,
     .doc = "The password for the Sentinels, if they ask for one. It is never logged or shown.",
     .sample = "\"secret\"",
     .text = TextRule::kSecret},
    {.name = "follow.sentinel_tls",
     .field = field<&Settings::follow, &FollowSettings::sentinel_tls>,
     .doc = "Whether connections to the Sentinels use TLS, with the certificates of `[redis]`.",
     .needs_restart = true},
    {.name = "follow.nodes",
     .field = field<&Settings::follow, &FollowSettings::nodes>,
     .doc = "The primary and its replicas, each with an optional zone. Host names are resolved "
            "for every new connection. Together with `sentinels`, the list gives the servers "
            "their zones.",
     .sample = "[{address = \"10.0.1.5:6379\", zone = \"use1-az1\"}, \"10.0.2.5:6379\"]",
     .endpoint = EndpointRule::kConnect,
     .needs_restart = true},
    {.name = "follow.poll_interval_ms",
     .field = field<&Settings::follow, &FollowSettings::poll_interval_ms>,
     .doc = "How often azimuth asks each server for its role. With a shorter interval, it notices "
            "a failover sooner.",
     .range = {5, 10'000},
     .needs_restart = true},

    // [shards]
    {.name = "shards.nodes",
     .field = field<&Settings::shards, &ShardSettings::nodes>,
     .doc = "Some servers of the Redis Cluster, through which azimuth finds the others. A zone "
            "given here overrides the `availability-zone` that Valkey reports.",
     .sample = "[{address = \"10.0.1.5:6379\", zone = \"use1-az1\"}, \"10.0.2.5:6379\"]",
     .endpoint = EndpointRule::kConnect,
     .needs_restart = true},

    // [[listen]]
    {.name = "listen.address",
     .field = field<&Settings::listen, &ListenSettings::address>,
     .doc = "Where clients connect: `host:port`, `[IPv6]:port` or `unix:/path`. The hosts "
            "`0.0.0.0` and `[::]` mean every interface.",
     .sample = "\"127.0.0.1:6380\"",
     .endpoint = EndpointRule::kListen,
     .required = true,
     .needs_restart = true},
    {.name = "listen.consistency",
     .field = field<&Settings::listen, &ListenSettings::consistency>,
     .doc = "How stale a read may be. With `causal`, a client sees its own writes, and never "
            "reads older data than before. A client can change this with `AZIMUTH CONSISTENCY`.",
     .cluster_wide = true},
    {.name = "listen.staleness_ms",
     .field = field<&Settings::listen, &ListenSettings::staleness_ms>,
     .doc = "How old the data may be that a read returns at the level `bounded-staleness`.",
     .range = {1, 3'600'000},
     .cluster_wide = true},
    {.name = "listen.durability",
     .field = field<&Settings::listen, &ListenSettings::durability>,
     .doc = "When a write is acknowledged. With `async`, that is as soon as the primary has run "
            "it. With `quorum`, enough replicas must have it to survive a failover, and `causal` "
            "reads in a cluster's primary region see all such writes. In front of a single Redis, "
            "both are the same.",
     .cluster_wide = true},
    {.name = "listen.on_loss",
     .field = field<&Settings::listen, &ListenSettings::on_loss>,
     .doc = "What a client sees if Redis fails before it answers, or stays unreachable. "
            "`disconnect` closes the connection, as the loss of Redis itself would. `error` "
            "answers with `-UNCERTAIN` or `-CLUSTERDOWN`. A client can change this with `AZIMUTH "
            "ERRORS`."},
    {.name = "listen.session_scope",
     .field = field<&Settings::listen, &ListenSettings::session_scope>,
     .doc = "Which connections see each other's writes: all of this node (`node-reads`, `node`), "
            "those of one `user` or `client-name`, or each `connection` alone. `by-role` means "
            "`connection` on a member, and `node` elsewhere. If a failover loses a write, "
            "`node-reads` tells the connection that made it, whereas `node`, `user` and "
            "`client-name` tell one connection for all. A client can change this with `AZIMUTH "
            "SESSION`."},
    {.name = "listen.cluster_mode",
     .field = field<&Settings::listen, &ListenSettings::cluster_mode>,
     .doc = "Whether the listener presents itself as a Redis Cluster in which one server has all "
            "slots. Turn it on for clients that expect a Redis Cluster."},
    {.name = "listen.allow_sync",
     .field = field<&Settings::listen, &ListenSettings::allow_sync>,
     .doc = "Whether clients may send SYNC, PSYNC and REPLCONF, as `redis-cli --rdb` and "
            "`--replica` do. If unset, they may only in front of a single Redis.",
     .sample = "true"},
    {.name = "listen.unix_mode",
     .field = field<&Settings::listen, &ListenSettings::unix_mode>,
     .doc = "The permissions of a UNIX socket.",
     .range = {0, 0777},
     .octal = true,
     .needs_restart = true},
    {.name = "listen.advertise",
     .field = field<&Settings::listen, &ListenSettings::advertise>,
     .doc = "The address that azimuth gives for this listener in answers to SENTINEL, CLUSTER and "
            "DNS queries. Set it behind NAT or a port mapping.",
     .sample = "\"10.0.1.5:6380\"",
     .endpoint = EndpointRule::kReached,
     .needs_restart = true},
    {.name = "listen.protocol",
     .field = field<&Settings::listen, &ListenSettings::protocol>,
     .doc = "What the listener serves. `resp` is the protocol of Redis, `rest` is the Upstash "
            "REST API, and `sentinel` answers only what clients ask of a Sentinel.",
     .needs_restart = true},
    {.name = "listen.cors_origins",
     .field = field<&Settings::listen, &ListenSettings::cors_origins>,
     .doc = "The origins of the web pages that may call a `rest` listener. `[\"*\"]` allows all. "
            "If unset, none may.",
     .sample = "[\"https://app.example.com\"]",
     .text = TextRule::kOrigin},
    {.name = "listen.tls_cert_file",
     .field = field<&Settings::listen, &ListenSettings::tls_cert_file>,
     .doc = "A PEM file with the listener's certificate and any intermediate CAs. The listener "
            "then accepts only TLS, and cannot be a UNIX socket. Azimuth watches the TLS files "
            "for changes, but turning TLS on or off needs a restart.",
     .sample = "\"/etc/azimuth/server.crt\"",
     .text = TextRule::kPath},
    {.name = "listen.tls_key_file",
     .field = field<&Settings::listen, &ListenSettings::tls_key_file>,
     .doc = "A PEM file with the certificate's private key, without a passphrase.",
     .sample = "\"/etc/azimuth/server.key\"",
     .text = TextRule::kPath},
    {.name = "listen.tls_ca_file",
     .field = field<&Settings::listen, &ListenSettings::tls_ca_file>,
     .doc = "A PEM file with the CAs that may sign clients' certificates. If unset, clients are "
            "not asked for a certificate.",
     .sample = "\"/etc/azimuth/clients-ca.crt\"",
     .text = TextRule::kPath},
    {.name = "listen.tls_client_auth",
     .field = field<&Settings::listen, &ListenSettings::tls_client_auth>,
     .doc = "Whether a client must show a certificate, if `tls_ca_file` is set. A certificate "
            "that is shown is always verified.",
     .sample = "\"required\""},
    {.name = "listen.username",
     .field = field<&Settings::listen, &ListenSettings::username>,
     .doc = "The Redis user that goes with `password_file` or `password_command`. If unset, it is "
            "the default user.",
     .sample = "\"app\"",
     .needs_restart = true},
    {.name = "listen.password_file",
     .field = field<&Settings::listen, &ListenSettings::password_file>,
     .doc = "A file with the password or token by which azimuth logs in for this listener's "
            "clients, so that they need no AUTH. Azimuth watches it for changes. The listener "
            "must be on loopback or a UNIX socket, or require client certificates.",
     .sample = "\"/run/secrets/token\"",
     .text = TextRule::kPath,
     .needs_restart = true},
    {.name = "listen.password_command",
     .field = field<&Settings::listen, &ListenSettings::password_command>,
     .doc = "A program that prints the password or token, instead of `password_file`. It runs "
            "without a shell.",
     .sample = "[\"gcloud\", \"auth\", \"print-access-token\"]",
     .text = TextRule::kArgument,
     .needs_restart = true},
    {.name = "listen.password_refresh_ms",
     .field = field<&Settings::listen, &ListenSettings::password_refresh_ms>,
     .doc = "How often `password_command` runs. It also runs when a server refuses the password.",
     .range = {100, 86'400'000}},
    {.name = "listen.connection_age_ms_max",
     .field = field<&Settings::listen, &ListenSettings::connection_age_ms_max>,
     .doc = "The age at which azimuth replaces a connection to Redis that has logged in by "
            "`password_file` or `password_command`. If your service closes connections at a fixed "
            "age, set a lower one. 0 means never.",
     .range = {0, 2'592'000'000}},

    // [peer]
    {.name = "peer.address",
     .field = field<&Settings::peer, &PeerSettings::address>,
     .doc = "Where this node listens for the other nodes, by TCP and UDP.",
     .sample = "\"0.0.0.0:7380\"",
     .endpoint = EndpointRule::kPeer,
     .required = true,
     .needs_restart = true},
    {.name = "peer.advertise",
     .field = field<&Settings::peer, &PeerSettings::advertise>,
     .doc = "The address or host name at which the other nodes reach this one. If unset, it is "
            "`address`.",
     .sample = "\"10.0.1.5:7380\"",
     .endpoint = EndpointRule::kReached,
     .needs_restart = true},
    {.name = "peer.plaintext",
     .field = field<&Settings::peer, &PeerSettings::plaintext>,
     .doc = "Whether commands and replication travel between nodes without encryption. Gossip and "
            "elections are always encrypted. Set the same on every node.",
     .needs_restart = true},
    {.name = "peer.compression",
     .field = field<&Settings::peer, &PeerSettings::compression>,
     .doc = "Whether traffic to other zones is compressed with zstd. `auto` adapts the level to "
            "the load, and skips data that does not shrink. `on` compresses everything at "
            "`compression_level_max`. `off` ends compression in both directions.",
     .needs_restart = true},
    {.name = "peer.compression_level_min",
     .field = field<&Settings::peer, &PeerSettings::compression_level_min>,
     .doc = "The lowest zstd level. `auto` falls towards it while compressing takes more than "
            "half of a worker's time.",
     .range = {1, kPackLevelMost},
     .needs_restart = true},
    {.name = "peer.compression_level_max",
     .field = field<&Settings::peer, &PeerSettings::written_level_max>,
     .doc = "The highest zstd level. `auto` rises towards it while compressing takes less than an "
            "eighth of a worker's time, or the network is the bottleneck. If unset, it is 6, but "
            "inside a region `auto` then rises only for the network's sake, and sends data "
            "uncompressed rather than slow writes down.",
     .sample = "6",
     .range = {1, kPackLevelMost},
     .needs_restart = true},
    {.name = "peer.compression_delay_ms",
     .field = field<&Settings::peer, &PeerSettings::written_delay_ms>,
     .doc = "How long replication to another zone may be held back, to compress a larger batch. "
            "It is held only if more data is likely, and never while a write waits for replicas "
            "or the other region sends commands. Each millisecond above 5 adds 2 ms to the time "
            "until all clients see a write. If unset, it is 5 between regions, and 0 inside a "
            "region.",
     .sample = "5",
     .range = {0, kPackDelayMsMost},
     .needs_restart = true},
    {.name = "peer.tls_cert_file",
     .field = field<&Settings::peer, &PeerSettings::tls_cert_file>,
     .doc = "A PEM file with this node's certificate, for both server and client use, and any "
            "intermediate CAs. Nodes then connect by mutual TLS 1.3, and still need the cluster "
            "key. Set all three `tls_` files on every node, or none. Azimuth watches them for "
            "changes.",
     .sample = "\"/etc/azimuth/node.crt\"",
     .text = TextRule::kPath},
    {.name = "peer.tls_key_file",
     .field = field<&Settings::peer, &PeerSettings::tls_key_file>,
     .doc = "A PEM file with the certificate's private key, without a passphrase. Its mode must "
            "be 0640 or stricter.",
     .sample = "\"/etc/azimuth/node.key\"",
     .text = TextRule::kPath},
    {.name = "peer.tls_ca_file",
     .field = field<&Settings::peer, &PeerSettings::tls_ca_file>,
     .doc = "A PEM file with the CAs that may sign the nodes' certificates.",
     .sample = "\"/etc/azimuth/ca.crt\"",
     .text = TextRule::kPath},

    // [admin]
    {.name = "admin.address",
     .field = field<&Settings::admin, &AdminSettings::address>,
     .doc = "The address of the admin port: `host:port`, `[IPv6]:port` or `unix:/path`.",
     .sample = "\"127.0.0.1:9380\"",
     .endpoint = EndpointRule::kListen,
     .required = true,
     .needs_restart = true},
    {.name = "admin.password",
     .field = field<&Settings::admin, &AdminSettings::password>,
     .doc = "The password for all routes except `/healthz` and `/readyz`. With it, the status "
            "page has a switchover button.",
     .sample = "\"secret\"",
     .text = TextRule::kSecret},
    {.name = "admin.protect_operations",
     .field = field<&Settings::admin, &AdminSettings::protect_operations>,
     .doc = "Whether operations such as a switchover need the cluster key, which azimuth's "
            "commands read from `cluster.key_file`. This has no effect if `password` is set, or "
            "if Redis has no password."},
    {.name = "admin.hosts",
     .field = field<&Settings::admin, &AdminSettings::hosts>,
     .doc = "The names that an admin port on loopback accepts in the `Host` header, besides "
            "loopback addresses. Add the name of your reverse proxy. If unset, any name is "
            "accepted.",
     .sample = "[\"localhost\", \"status.example.com\"]",
     .text = TextRule::kDomain},

    // [sentinel]
    {.name = "sentinel.name",
     .field = field<&Settings::sentinel, &SentinelSettings::name>,
     .doc = "The master name that clients ask for. If unset, azimuth answers to `mymaster`, and "
            "to `cluster.name` or `follow.name`.",
     .sample = "\"mymaster\""},
    {.name = "sentinel.names_itself",
     .field = field<&Settings::sentinel, &SentinelSettings::names_itself>,
     .doc = "Whether this node gives its own address as the master's, so that a client uses the "
            "node that it asked. Leave it off for Redisson, which needs the same answer from all "
            "nodes."},
    {.name = "sentinel.username",
     .field = field<&Settings::sentinel, &SentinelSettings::username>,
     .doc = "The user name that goes with `password`."},
    {.name = "sentinel.password",
     .field = field<&Settings::sentinel, &SentinelSettings::password>,
     .doc = "The password of listeners with `protocol = \"sentinel\"`. If unset, they tell "
            "anybody the nodes' addresses, as Redis Sentinel does.",
     .sample = "\"secret\"",
     .text = TextRule::kSecret},

    // [dns]
    {.name = "dns.address",
     .field = field<&Settings::dns, &DnsSettings::address>,
     .doc = "Where queries are answered, over UDP and TCP.",
     .sample = "\"0.0.0.0:53\"",
     .endpoint = EndpointRule::kPeer,
     .required = true,
     .needs_restart = true},
    {.name = "dns.name",
     .field = field<&Settings::dns, &DnsSettings::name>,
     .doc = "The name that clients look up. Delegate or forward it to the nodes in your own DNS. "
            "Set the same on every node.",
     .sample = "\"redis.example.com\"",
     .text = TextRule::kDomain,
     .required = true,
     .needs_restart = true},
    {.name = "dns.ttl_s",
     .field = field<&Settings::dns, &DnsSettings::ttl_s>,
     .doc = "How long a resolver may keep an answer.",
     .range = {0, 3600}},
    {.name = "dns.nameservers",
     .field = field<&Settings::dns, &DnsSettings::nameservers>,
     .doc = "The NS records of `name`, as in the DNS zone that delegates it. If unset, they are "
            "the nodes that have a `[dns]` section.",
     .sample = "[\"ns1.example.com\", \"ns2.example.com\"]",
     .text = TextRule::kDomain},

    // [cluster]
    {.name = "cluster.name",
     .field = field<&Settings::cluster, &ClusterSettings::name>,
     .doc = "The cluster's name. Nodes with another name are ignored.",
     .sample = "\"orders\"",
     .text = TextRule::kName,
     .required = true,
     .needs_restart = true},
    {.name = "cluster.seeds",
     .field = field<&Settings::cluster, &ClusterSettings::seeds>,
     .doc = "The `peer.advertise` addresses of some nodes. One of them must be up for this node "
            "to find the cluster. The list may include the node itself.",
     .sample = "[\"10.0.1.5:7380\", \"10.0.2.5:7380\"]",
     .endpoint = EndpointRule::kReached,
     .needs_restart = true},
    {.name = "cluster.bootstrap_expect",
     .field = field<&Settings::cluster, &ClusterSettings::bootstrap_expect>,
     .doc = "How many members, not counting witnesses, a new cluster waits for before its first "
            "election. Set the same on every node, or 0 on a node that only joins a running "
            "cluster.",
     .sample = "3",
     .range = {0, kMembersMax},
     .required = true,
     .needs_restart = true},
    {.name = "cluster.stateful_set",
     .field = field<&Settings::cluster, &ClusterSettings::stateful_set>,
     .doc = "On Kubernetes, the StatefulSet whose pods are the nodes `NAME-0`, `NAME-1` and so "
            "on. Its replica count then decides which pods are members. The pod needs the "
            "permission `get` on `statefulsets/scale`.",
     .sample = "\"orders\"",
     .text = TextRule::kName,
     .needs_restart = true},
    {.name = "cluster.service_account_dir",
     .field = field<&Settings::cluster, &ClusterSettings::service_account_dir>,
     .doc = "The folder with the pod's `token`, `ca.crt` and `namespace`, which `stateful_set` "
            "needs.",
     .text = TextRule::kPath,
     .needs_restart = true},
    {.name = "cluster.key_file",
     .field = field<&Settings::cluster, &ClusterSettings::key_file>,
     .doc = "The file with the cluster key: 64 hexadecimal digits, as `azimuth keygen` prints "
            "them. A second line may hold a second key. The file must have mode 0600, unless it "
            "is mounted into a container as a read-only secret. Azimuth watches it for changes.",
     .sample = "\"/etc/azimuth/cluster.key\"",
     .text = TextRule::kPath,
     .required = true,
     .needs_restart = true},
    {.name = "cluster.old_key_ms",
     .field = field<&Settings::cluster, &ClusterSettings::old_key_ms>,
     .doc = "The longest time for which a key is still accepted after you remove it from "
            "`key_file`. Nodes that lack the new key by then are shut out. 0 means until every "
            "node has the new key.",
     .range = {0, 2'592'000'000}},
    {.name = "cluster.users_dir",
     .field = field<&Settings::cluster, &ClusterSettings::users_dir>,
     .doc = "A folder whose files define the cluster's Redis users: `NAME.password`, `NAME.rules` "
            "and `NAME.previous-password`. Every node with a Redis watches it for changes.",
     .sample = "\"/etc/azimuth/users\"",
     .text = TextRule::kPath,
     .needs_restart = true},
    {.name = "cluster.initial_durability",
     .field = field<&Settings::cluster, &ClusterSettings::initial_durability>,
     .doc = "The `durability` that the cluster gets when it is founded, and whenever you change "
            "this value. It overrides nothing, and `azimuth config` can change the cluster's "
            "value later. `none` leaves that value alone."},
    {.name = "cluster.meant_differences",
     .field = field<&Settings::cluster, &ClusterSettings::meant_differences>,
     .doc = "What this node differs in on purpose, so that `doctor` and the alerts leave it out. "
            "Each finding names the word to add.",
     .sample = "[\"listen.1.durability\"]"},
    {.name = "cluster.partition",
     .field = field<&Settings::cluster, &ClusterSettings::partition>,
     .doc = "What happens to writes when the network splits. With `pause`, only the side with a "
            "majority of the voters takes writes. With `merge`, every side does, and azimuth "
            "merges the writes afterwards. It should be the same on all members and witnesses.",
     .cluster_wide = true},
    {.name = "cluster.voter",
     .field = field<&Settings::cluster, &ClusterSettings::voter>,
     .doc = "Whether the node votes in elections. If unset, it votes if it has a Redis. A voter "
            "without a Redis is a witness.",
     .sample = "true",
     .needs_restart = true},
    {.name = "cluster.lease_ms",
     .field = field<&Settings::cluster, &ClusterSettings::lease_ms>,
     .doc = "How long the primary may take writes after a majority of the voters last confirmed "
            "it. It asks them five times in that period. A shorter lease replaces a dead primary "
            "sooner, and a longer one tolerates more network trouble. If nodes differ, the "
            "shorter lease counts.",
     .range = {100, 60'000},
     .needs_restart = true},
    {.name = "cluster.probe_interval_ms",
     .field = field<&Settings::cluster, &ClusterSettings::probe_interval_ms>,
     .doc = "How often the node asks one of the other nodes whether it is alive. Keep it below "
            "`lease_ms` and `suspicion_ms`.",
     .range = {10, 60'000},
     .needs_restart = true},
    {.name = "cluster.suspicion_ms",
     .field = field<&Settings::cluster, &ClusterSettings::suspicion_ms>,
     .doc = "The least time for which a node must stay silent before it counts as dead. The wait "
            "is longer if few nodes confirm the silence.",
     .range = {10, 600'000},
     .needs_restart = true},
    {.name = "cluster.redis_silence_ms",
     .field = field<&Settings::cluster, &ClusterSettings::redis_silence_ms>,
     .doc = "How long the primary's Redis may fail to answer, for example during a long script, "
            "before a failover starts. If unset, the wait is 30 seconds, and doubles up to four "
            "minutes while the next primaries stall too. A Redis whose process azimuth sees to be "
            "dead or frozen is replaced at once.",
     .sample = "60000",
     .range = {100, 600'000},
     .needs_restart = true},
    {.name = "cluster.force_after_ms",
     .field = field<&Settings::cluster, &ClusterSettings::force_after_ms>,
     .doc = "How long the cluster waits for missing nodes that may hold the latest writes, as "
            "after a power cut. It then forces an election, which can lose those writes. 0 waits "
            "for an operator. If unset, the wait is at most 30 s, unless a `quorum` write or "
            "much data may be lost.",
     .sample = "600000",
     .range = {0, 86'400'000},
     .needs_restart = true},
    {.name = "cluster.backlog_outage_ms",
     .field = field<&Settings::cluster, &ClusterSettings::backlog_outage_ms>,
     .doc = "How long a replica can be disconnected and still catch up without a full copy. "
            "Azimuth sizes Redis's backlog to hold the writes of this period. Before Redis 7.0, "
            "the size stays at `backlog_bytes_min`.",
     .range = {0, 86'400'000},
     .needs_restart = true},
    {.name = "cluster.backlog_bytes_min",
     .field = field<&Settings::cluster, &ClusterSettings::backlog_bytes_min>,
     .doc = "The smallest size that azimuth gives Redis's backlog. A larger `repl-backlog-size` "
            "is left as it is.",
     .range = {16 * kKiB, kConfiguredBytesMax},
     .needs_restart = true},
    {.name = "cluster.backlog_bytes_max",
     .field = field<&Settings::cluster, &ClusterSettings::backlog_bytes_max>,
     .doc = "The largest size that azimuth gives Redis's backlog. A tenth of `maxmemory` is a "
            "further limit. 0 means 256 MiB or a tenth of the data, whichever is more, and about "
            "the size of the data while a member restarts, as far as memory allows.",
     .range = {0, kConfiguredBytesMax},
     .needs_restart = true},
    {.name = "cluster.tunnel_tree",
     .field = field<&Settings::cluster, &ClusterSettings::tunnel_tree>,
     .doc = "Whether one replica may pass the replication stream on to the others in its zone, "
            "which saves traffic between zones. It does so only if enough copies remain for "
            "`quorum` writes. The primary's setting counts.",
     .cluster_wide = true},
    {.name = "cluster.avoid_impaired",
     .field = field<&Settings::cluster, &ClusterSettings::avoid_impaired>,
     .doc = "Whether azimuth avoids this member while it is slow to reach or loses packets. The "
            "member then hands over the primary role, and other nodes neither read from it nor "
            "wait for it. With `false`, the trouble is only reported. Set the same on all "
            "members.",
     .cluster_wide = true},
    {.name = "cluster.prefer",
     .field = field<&Settings::cluster, &ClusterSettings::prefer>,
     .doc = "The nodes, zones or regions where you want the primary, the best first. The list "
            "breaks ties in an election, and brings the primary back by a switchover. Set the "
            "same on all members and witnesses.",
     .text = TextRule::kName,
     .cluster_wide = true},
    {.name = "cluster.prefer_after_ms",
     .field = field<&Settings::cluster, &ClusterSettings::prefer_after_ms>,
     .doc = "How long a preferred member must be in sync before the primary moves to it. The time "
            "doubles with each further move or failed attempt in a row.",
     .range = {100, 86'400'000},
     .cluster_wide = true},
    {.name = "cluster.hold_timeout_ms",
     .field = field<&Settings::hold, &HoldSettings::timeout_ms>,
     .doc =
         "How long a command waits while Redis is unreachable or there is no primary, before its "
         "client is disconnected (listen.on_loss). A quorum write waits as long for replicas "
         "before it answers UNCERTAIN. It applies in every mode, and 0 means no wait. With "
         "follow.sentinels, the default is their down-after-milliseconds plus 5000. With "
         "[shards], it is 30000. In a cluster, a change of users or settings waits at least "
         "2.5 s, to outlast a switchover.",
     .range = {0, 600'000}},
    {.name = "cluster.hold_bytes_max",
     .field = field<&Settings::hold, &HoldSettings::bytes_max>,
     .doc = "Deprecated: leave it out, because azimuth stops reading commands once 2 MiB wait for "
            "an unreachable Redis. It still works in every mode: commands fail at once while more "
            "than this many bytes wait for a shared connection.",
     .range = {0, kConfiguredBytesMax}},

    // [source]
    {.name = "source.address",
     .field = field<&Settings::source, &RedisSettings::address>,
     .doc = "The address of the source: `host:port`, or a URL such as "
            "`rediss://user:password@host:port`. `\"env:NAME\"` reads it from the environment.",
     .sample = "\"10.0.9.5:6379\"",
     .endpoint = EndpointRule::kConnect,
     .required = true,
     .needs_restart = true},
    {.name = "source.username",
     .field = field<&Settings::source, &RedisSettings::username>,
     .doc = "The user as which azimuth logs in to the source. If unset, it is the default user.",
     .sample = "\"replica\""},
    {.name = "source.password",
     .field = field<&Settings::source, &RedisSettings::password>,
     .doc = "The password of `username`, or `\"env:NAME\"`. It is never logged or shown.",
     .sample = "\"secret\"",
     .text = TextRule::kSecret},
    {.name = "source.password_file",
     .field = field<&Settings::source, &RedisSettings::password_file>,
     .doc = "A file that holds the password, instead of `password`. It is read again on SIGHUP.",
     .sample = "\"/run/secrets/source-password\"",
     .text = TextRule::kPath},
    {.name = "source.tls",
     .field = field<&Settings::source, &RedisSettings::tls>,
     .doc = "Whether connections to the source use TLS.",
     .needs_restart = true},
    {.name = "source.tls_ca_file",
     .field = field<&Settings::source, &RedisSettings::tls_ca_file>,
     .doc = "Like `redis.tls_ca_file`.",
     .sample = "\"/etc/azimuth/source-ca.crt\"",
     .text = TextRule::kPath},
    {.name = "source.tls_cert_file",
     .field = field<&Settings::source, &RedisSettings::tls_cert_file>,
     .doc = "Like `redis.tls_cert_file`.",
     .sample = "\"/etc/azimuth/source-client.crt\"",
     .text = TextRule::kPath},
    {.name = "source.tls_key_file",
     .field = field<&Settings::source, &RedisSettings::tls_key_file>,
     .doc = "Like `redis.tls_key_file`.",
     .sample = "\"/etc/azimuth/source-client.key\"",
     .text = TextRule::kPath},
    {.name = "source.tls_fingerprints",
     .field = field<&Settings::source, &RedisSettings::tls_fingerprints>,
     .doc = "Like `redis.tls_fingerprints`.",
     .sample = kFingerprintSample,
     .text = TextRule::kSha256},

    // [merge]
    {.name = "merge.keys",
     .field = field<&Settings::merge, &MergeSettings::keys>,
     .doc = "The keys whose writes are merged, as up to 64 patterns in the syntax of KEYS. Other "
            "writes go to the conflict log. Name only keys that are safe to merge, such as "
            "counters and logs. A leading `!` excludes keys, and `[]` merges nothing. If unset, "
            "all keys are merged with `partition = \"merge\"`, and otherwise none. Set the same on "
            "all members.",
     .sample = "[\"views:*\", \"log:*\"]",
     .text = TextRule::kPattern,
     .cluster_wide = true},

    // [reads]
    {.name = "reads.wait_ms",
     .field = field<&Settings::reads, &ReadSettings::wait_ms>,
     .doc = "How long a read waits for a lagging replica, before it goes to the primary instead. "
            "If the primary is in another region, the limit is at least 50 ms. With 0, reads "
            "never wait.",
     .range = {0, 1000},
     .cluster_wide = true},
    {.name = "reads.lag_ms_max",
     .field = field<&Settings::reads, &ReadSettings::lag_ms_max>,
     .doc = "A replica that lags by more than this time serves only `eventual` and "
            "`bounded-staleness` reads. Leave a margin, because azimuth can overestimate the lag "
            "by a round trip plus 200 ms.",
     .range = {400, 60'000},
     .cluster_wide = true},
    {.name = "reads.lag_bytes_max",
     .field = field<&Settings::reads, &ReadSettings::lag_bytes_max>,
     .doc = "A replica that lags by more than this many bytes serves only `eventual` and "
            "`bounded-staleness` reads.",
     .range = {0, kConfiguredBytesMax},
     .cluster_wide = true},
    {.name = "reads.on_lost_write",
     .field = field<&Settings::reads, &ReadSettings::on_lost_write>,
     .doc = "What happens to a client's next command after a failover has lost data that its "
            "session wrote or read. `continue` runs the command. `error` answers with "
            "`-TRYAGAIN`. `disconnect` closes the connection, unless the client prefers errors "
            "(`listen.on_loss`). The loss is always logged.",
     .cluster_wide = true},
    {.name = "reads.scripts",
     .field = field<&Settings::reads, &ReadSettings::scripts>,
     .doc = "Whether a cluster's replicas answer `EVAL_RO`, `EVALSHA_RO` and `FCALL_RO` if they "
            "name keys. Turn it on only for short scripts whose results depend on the data alone.",
     .cluster_wide = true},

    // [back_pressure]
    {.name = "back_pressure.start_bytes",
     .field = field<&Settings::back_pressure, &BackPressureSettings::start_bytes>,
     .doc = "The lag in bytes at which azimuth begins to delay writes.",
     .range = {64 * kKiB, kConfiguredBytesMax},
     .cluster_wide = true},
    {.name = "back_pressure.full_bytes",
     .field = field<&Settings::back_pressure, &BackPressureSettings::full_bytes>,
     .doc = "The lag in bytes at which the delay reaches `delay_ms_max`. Keep it below Redis's "
            "output buffer limit for replicas.",
     .range = {128 * kKiB, kConfiguredBytesMax},
     .cluster_wide = true},
    {.name = "back_pressure.start_ms",
     .field = field<&Settings::back_pressure, &BackPressureSettings::start_ms>,
     .doc = "The lag in time at which azimuth begins to delay writes. That lag is the lag in "
            "bytes divided by the usual write rate.",
     .range = {10, kConfiguredMsMax},
     .cluster_wide = true},
    {.name = "back_pressure.full_ms",
     .field = field<&Settings::back_pressure, &BackPressureSettings::full_ms>,
     .doc = "The lag in time at which the delay reaches `delay_ms_max`.",
     .range = {20, kConfiguredMsMax},
     .cluster_wide = true},
    {.name = "back_pressure.delay_ms_max",
     .field = field<&Settings::back_pressure, &BackPressureSettings::delay_ms_max>,
     .doc = "The longest delay of a write. A large write waits up to 16 times as long. 0 turns "
            "the delays off. If unset, it is 500 for the next primary in a switchover, 100 for a "
            "replica that `quorum` writes need, and 10 for any other.",
     .sample = "100",
     .range = {0, kWriteDelayUsMax / 1000},
     .cluster_wide = true},
    {.name = "back_pressure.give_up_ms",
     .field = field<&Settings::back_pressure, &BackPressureSettings::give_up_ms>,
     .doc = "How long azimuth delays writes by about the maximum for a replica that does not "
            "catch up. It then logs `replica_hopeless`. Until that replica has caught up, it "
            "counts as out of sync and delays no writes.",
     .range = {1000, kConfiguredMsMax},
     .cluster_wide = true},

    // [limits]
    {.name = "limits.clients_max",
     .field = field<&Settings::limits, &LimitSettings::clients_max>,
     .doc = "How many client connections the node accepts at a time. Further clients get an "
            "error, as from Redis.",
     .range = {1, kClientsMax}},
    {.name = "limits.client_output_bytes_max",
     .field = field<&Settings::limits, &LimitSettings::client_output_bytes_max>,
     .doc = "How many bytes of unread replies the node keeps for one client. A client above the "
            "limit is disconnected if it keeps sending commands but reads nothing for 5 seconds.",
     .range = {kClientOutputHighBytes, kConfiguredBytesMax}},
    {.name = "limits.pipeline_bytes_max",
     .field = field<&Settings::limits, &LimitSettings::pipeline_bytes_max>,
     .doc = "A higher limit on one client's unread replies, mainly for a client that is still "
            "sending a pipeline. It applies while the node has memory to spare. If you set only "
            "`client_output_bytes_max`, both get that value.",
     .range = {kClientOutputHighBytes, kConfiguredBytesMax}},
    {.name = "limits.buffered_bytes_max",
     .field = field<&Settings::limits, &LimitSettings::buffered_bytes_max>,
     .doc = "How much memory the requests and unread replies of all clients may take. Above the "
            "limit, the clients that hold the most are disconnected.",
     .range = {16 * kMiB, kConfiguredBytesMax}},
    {.name = "limits.peer_connections_max",
     .field = field<&Settings::limits, &LimitSettings::peer_connections_max>,
     .doc = "How many connections this node may open to its Redis for the clients of other nodes. "
            "Beyond that, their commands wait. Replication is not counted. Keep it well below "
            "Redis's `maxclients`.",
     .range = {16, kClientsMax}},
    {.name = "limits.shared_commands",
     .field = field<&Settings::limits, &LimitSettings::shared_commands>,
     .doc = "A client that sends a command unknown to azimuth gets its own connection to Redis. "
            "Commands that match these lower-case patterns use shared connections instead, so "
            "they must neither block nor keep state on the connection.",
     .sample = "[\"mymodule.*\"]",
     .text = TextRule::kPattern},
    {.name = "limits.client_idle_timeout_s",
     .field = field<&Settings::limits, &LimitSettings::client_idle_timeout_s>,
     .doc = "The node disconnects a client that has sent nothing for this long, unless it blocks, "
            "subscribes or runs MONITOR. 0 means never.",
     .range = {0, kConfiguredSecondsMax}},
    {.name = "limits.tcp_keepalive_s",
     .field = field<&Settings::limits, &LimitSettings::tcp_keepalive_s>,
     .doc = "How long a client's connection may be idle before TCP sends keepalive probes. 0 "
            "turns them off.",
     .range = {0, 32'767}},
    {.name = "limits.drain_timeout_ms",
     .field = field<&Settings::limits, &LimitSettings::drain_timeout_ms>,
     .doc = "How long a stopping node waits for outstanding replies before it closes its clients.",
     .range = {0, 600'000}},

    // [log]
    {.name = "log.level",
     .field = field<&Settings::log, &LogSettings::level>,
     .doc = "The lowest level of the events that are logged."},

    // [slowlog]
    {.name = "slowlog.threshold_us",
     .field = field<&Settings::slowlog, &SlowlogSettings::threshold_us>,
     .doc = "A command that takes at least this long is recorded.",
     .range = {0, std::uint64_t{kConfiguredMsMax} * 1000}},
    {.name = "slowlog.entries_max",
     .field = field<&Settings::slowlog, &SlowlogSettings::entries_max>,
     .doc = "How many of the latest entries are kept.",
     .range = {0, kSlowlogEntriesMax}},
};

}  // namespace

std::span<const SettingRow> setting_rows() { return kRows; }
std::span<const SectionRow> section_rows() { return kSections; }

}  // namespace azimuth
