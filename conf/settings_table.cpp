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
    section_of<&Settings::node>("node", true, "This node: who it is and where it stands."),
    section_of<&Settings::redis>("redis", true,
                                 "The redis-server that this node stands in front of. Leave the "
                                 "table out for a sidecar, which has none of its own."),
    section_of<&Settings::follow>(
        "follow", false,
        "A primary and its replicas whose failover somebody else does: Sentinel or a managed "
        "service. It takes the place of redis.address; the other keys of [redis] apply to every "
        "server. Not together with [cluster]."),
    section_of<&Settings::shards>(
        "shards", false,
        "A Redis or Valkey Cluster, which clients then see as one Redis. It takes the place of "
        "redis.address; the other keys of [redis] apply to every server. Not together with "
        "[cluster] or [follow]."),
    section_of<&Settings::listen>(
        "listen", true, "Where clients connect. Write a [[listen]] table for each endpoint."),
    section_of<&Settings::peer>("peer", false,
                                "Where the other nodes of a cluster reach this one."),
    section_of<&Settings::admin>(
        "admin", true,
        "HTTP for operators: /metrics, /healthz, /readyz, /status and a status page. Without a "
        "password, keep it where only operators reach it."),
    section_of<&Settings::sentinel>(
        "sentinel", true,
        "For clients that ask azimuth as their Sentinel. To follow real Sentinels, see [follow]."),
    section_of<&Settings::dns>(
        "dns", false, "A DNS server for one name, which it answers with the nodes that are ready."),
    section_of<&Settings::cluster>(
        "cluster", false,
        "The cluster that this node is part of. Without it, or with the hold_ keys alone, the node "
        "stands in front of a single redis-server."),
    section_of<&Settings::source>(
        "source", false,
        "A Redis on another machine that a new cluster copies from, and forwards its clients to, "
        "until azimuth takeover. The same on every member. It has no effect after the takeover."),
    section_of<&Settings::merge>(
        "merge", true, "In a cluster: the writes that only a former primary has, when it returns."),
    section_of<&Settings::reads>(
        "reads", true,
        "In a cluster: reads from the local replica, at the session's consistency level."),
    section_of<&Settings::back_pressure>(
        "back_pressure", true,
        "In a cluster: how the primary slows writes down, by a little and more and more, while a "
        "replica does not keep up with them. Reads are never slowed."),
    section_of<&Settings::limits>("limits", true, "What clients may cost."),
    section_of<&Settings::log>("log", true, "The log, on standard error, one line an event."),
    section_of<&Settings::slowlog>("slowlog", true,
                                   "The node's own slow log: what took long as the clients see it, "
                                   "from the request's arrival to its reply."),
};

constexpr SettingRow kRows[] = {
    // [node]
    {.name = "node.id",
     .field = field<&Settings::node, &NodeSettings::id>,
     .doc = "The node's name: unique in its cluster and the same after a restart. Unset: node- and "
            "the host's name.",
     .sample = "\"a1\"",
     .text = TextRule::kName,
     .needs_restart = true},
    {.name = "node.region",
     .field = field<&Settings::node, &NodeSettings::region>,
     .doc = "The region that the zone is in; like the zone.",
     .sample = "\"us-east-1\"",
     .text = TextRule::kPlace,
     .needs_restart = true},
    {.name = "node.zone",
     .field = field<&Settings::node, &NodeSettings::zone>,
     .doc =
         "The availability zone. Reads stay in it where they may. Or where its name is found: "
         "\"env:AZ\" in the environment, \"file:/etc/podinfo/zone\" in a file (of a path, the last "
         "part).",
     .sample = "\"use1-az1\"",
     .text = TextRule::kPlace,
     .needs_restart = true},
    {.name = "node.data_dir",
     .field = field<&Settings::node, &NodeSettings::data_dir>,
     .doc = "Where a cluster's node keeps its election history, its membership, the cluster's "
            "users and the conflict log. The Redis of redis.command keeps its data there too.",
     .text = TextRule::kFolder,
     .needs_restart = true},
    {.name = "node.workers",
     .field = field<&Settings::node, &NodeSettings::workers>,
     .doc = "Threads that serve clients. One keeps up with a redis-server; more help with many "
            "connections or large values.",
     .range = {1, kWorkersMax},
     .needs_restart = true},
    {.name = "node.io",
     .field = field<&Settings::node, &NodeSettings::io>,
     .doc = "How workers wait for their sockets. io_uring needs fewer system calls. auto: "
            "io_uring on Linux 6.15 and later, unless it is forbidden, as it is in Docker.",
     .needs_restart = true},

    // [redis]
    {.name = "redis.address",
     .field = field<&Settings::redis, &RedisSettings::address>,
     .doc = "host:port, [IPv6]:port, unix:/path, or a URL: redis://, "
            "rediss://user:password@host:port, sentinel://s1,s2/name. \"env:REDIS_URL\" takes it "
            "from the environment.",
     .sample = "\"127.0.0.1:6379\"",
     .endpoint = EndpointRule::kConnect,
     .required = true,
     .needs_restart = true},
    {.name = "redis.command",
     .field = field<&Settings::redis, &RedisSettings::command>,
     .doc = "A redis-server for azimuth to run, then perhaps its redis.conf and options. Its files "
            "are in node.data_dir, and address may be left out. Unset: somebody else runs Redis.",
     .sample = "[\"redis-server\"]",
     .text = TextRule::kArgument,
     .needs_restart = true},
    {.name = "redis.username",
     .field = field<&Settings::redis, &RedisSettings::username>,
     .doc = "What the node itself logs in as, to watch its Redis and in a cluster to drive it: the "
            "same on every member. Clients log in with their own names and passwords. Unset: the "
            "default user.",
     .sample = "\"azimuth\""},
    {.name = "redis.password",
     .field = field<&Settings::redis, &RedisSettings::password>,
     .doc = "Its password, or \"env:NAME\" for that environment variable. Never logged or shown.",
     .sample = "\"secret\"",
     .text = TextRule::kSecret},
    {.name = "redis.password_file",
     .field = field<&Settings::redis, &RedisSettings::password_file>,
     .doc = "A file that holds the password, in the place of password. The file is watched.",
     .sample = "\"/run/secrets/redis-password\"",
     .text = TextRule::kPath},
    {.name = "redis.connect_timeout_ms",
     .field = field<&Settings::redis, &RedisSettings::connect_timeout_ms>,
     .doc = "How long one attempt to connect may take before the next begins.",
     .range = {10, 60'000}},
    {.name = "redis.tls",
     .field = field<&Settings::redis, &RedisSettings::tls>,
     .doc = "Whether connections to Redis use TLS. Redis's certificate and host name are verified.",
     .needs_restart = true},
    {.name = "redis.tls_ca_file",
     .field = field<&Settings::redis, &RedisSettings::tls_ca_file>,
     .doc = "PEM: the CAs that Redis's certificate must come from. Unset: those of the system.",
     .sample = "\"/etc/azimuth/redis-ca.crt\"",
     .text = TextRule::kPath},
    {.name = "redis.tls_cert_file",
     .field = field<&Settings::redis, &RedisSettings::tls_cert_file>,
     .doc = "PEM: a client certificate, for a Redis that asks for one.",
     .sample = "\"/etc/azimuth/redis-client.crt\"",
     .text = TextRule::kPath},
    {.name = "redis.tls_key_file",
     .field = field<&Settings::redis, &RedisSettings::tls_key_file>,
     .doc = "The certificate's private key: PEM, without a passphrase.",
     .sample = "\"/etc/azimuth/redis-client.key\"",
     .text = TextRule::kPath},
    {.name = "redis.tls_server_name",
     .field = field<&Settings::redis, &RedisSettings::tls_server_name>,
     .doc = "The name that Redis's certificate must have. Unset: the host of its address.",
     .sample = "\"redis.example.com\"",
     .needs_restart = true},
    {.name = "redis.tls_fingerprints",
     .field = field<&Settings::redis, &RedisSettings::tls_fingerprints>,
     .doc = "SHA-256 fingerprints of certificates to trust in the place of the system's CAs, "
            "whatever their names and dates. For a self-signed server.",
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
     .doc = "The user that logs in at the Sentinels. Unset: the default user.",
     .sample = "\"azimuth\""},
    {.name = "follow.sentinel_password",
     .field = field<&Settings::follow, &FollowSettings::sentinel_password>,
     .doc = "The password for the Sentinels, if they ask for one. Never logged or shown.",
     .sample = "\"secret\"",
     .text = TextRule::kSecret},
    {.name = "follow.sentinel_tls",
     .field = field<&Settings::follow, &FollowSettings::sentinel_tls>,
     .doc = "Whether connections to the Sentinels use TLS, with the tls_ files of [redis].",
     .needs_restart = true},
    {.name = "follow.nodes",
     .field = field<&Settings::follow, &FollowSettings::nodes>,
     .doc = "The followed servers, each an address or a table with address and zone. Names are "
            "resolved at every connect. Beside sentinels, it gives the servers their zones.",
     .sample = "[{address = \"10.0.1.5:6379\", zone = \"use1-az1\"}, \"10.0.2.5:6379\"]",
     .endpoint = EndpointRule::kConnect,
     .needs_restart = true},
    {.name = "follow.poll_interval_ms",
     .field = field<&Settings::follow, &FollowSettings::poll_interval_ms>,
     .doc = "How often each server is asked for its role. Shorter: a failover is noticed sooner.",
     .range = {5, 10'000},
     .needs_restart = true},

    // [shards]
    {.name = "shards.nodes",
     .field = field<&Settings::shards, &ShardSettings::nodes>,
     .doc = "Some servers of the cluster, each an address or a table with address and zone. The "
            "others are found through them.",
     .sample = "[{address = \"10.0.1.5:6379\", zone = \"use1-az1\"}, \"10.0.2.5:6379\"]",
     .endpoint = EndpointRule::kConnect,
     .needs_restart = true},

    // [[listen]]
    {.name = "listen.address",
     .field = field<&Settings::listen, &ListenSettings::address>,
     .doc = "host:port, [IPv6]:port or unix:/path. 0.0.0.0:6380 and [::]:6380 are every interface.",
     .sample = "\"127.0.0.1:6380\"",
     .endpoint = EndpointRule::kListen,
     .required = true,
     .needs_restart = true},
    {.name = "listen.consistency",
     .field = field<&Settings::listen, &ListenSettings::consistency>,
     .doc = "The consistency level of reads. A session changes it with AZIMUTH CONSISTENCY. "
            "causal: one's own writes are seen, and reads never go back."},
    {.name = "listen.staleness_ms",
     .field = field<&Settings::listen, &ListenSettings::staleness_ms>,
     .doc = "With bounded-staleness: how old what is read may be, in milliseconds.",
     .range = {1, 3'600'000}},
    {.name = "listen.durability",
     .field = field<&Settings::listen, &ListenSettings::durability>,
     .doc = "When a write is acknowledged. async: when the primary has it, as Redis does. quorum: "
            "when every later election must find it; in a cluster's primary region, causal reads "
            "then see all such writes. No difference in front of a single Redis."},
    {.name = "listen.on_loss",
     .field = field<&Settings::listen, &ListenSettings::on_loss>,
     .doc = "What a client sees when Redis is lost before it has answered, or stays away. "
            "disconnect: its connection ends, as with redis-server. error: UNCERTAIN or "
            "CLUSTERDOWN, for programs that were written for them. A session changes it with "
            "AZIMUTH ERRORS."},
    {.name = "listen.session_scope",
     .field = field<&Settings::listen, &ListenSettings::session_scope>,
     .doc =
         "Which connections read each other's writes: all of this node (node-reads, node), those "
         "of a user or of a client-name (CLIENT SETNAME), or each connection alone. With "
         "node-reads, each connection is told if a failover loses its own write; with node, "
         "user and client-name, one connection is told for all. by-role: connection for a "
         "member, node for others. A connection changes it with AZIMUTH SESSION."},
    {.name = "listen.cluster_mode",
     .field = field<&Settings::listen, &ListenSettings::cluster_mode>,
     .doc = "For cluster clients: the listener answers as a Redis Cluster whose one node, itself, "
            "has all slots."},
    {.name = "listen.allow_sync",
     .field = field<&Settings::listen, &ListenSettings::allow_sync>,
     .doc = "Whether SYNC, PSYNC and REPLCONF are served, for redis-cli --rdb and --replica. "
            "Unset: in front of a single Redis only.",
     .sample = "true"},
    {.name = "listen.unix_mode",
     .field = field<&Settings::listen, &ListenSettings::unix_mode>,
     .doc = "The access mode of a unix: address.",
     .range = {0, 0777},
     .octal = true,
     .needs_restart = true},
    {.name = "listen.advertise",
     .field = field<&Settings::listen, &ListenSettings::advertise>,
     .doc = "The address at which clients reach this listener, for answers to SENTINEL and DNS. "
            "Set it behind NAT or a port mapping.",
     .sample = "\"10.0.1.5:6380\"",
     .endpoint = EndpointRule::kReached,
     .needs_restart = true},
    {.name = "listen.protocol",
     .field = field<&Settings::listen, &ListenSettings::protocol>,
     .doc = "What clients speak. resp: the protocol of Redis. rest: HTTP, as the Upstash SDK "
            "speaks it. sentinel: only what clients ask of a Sentinel.",
     .needs_restart = true},
    {.name = "listen.cors_origins",
     .field = field<&Settings::listen, &ListenSettings::cors_origins>,
     .doc = "With protocol rest: the origins whose web pages may call this listener, or \"*\" for "
            "all. Unset: none.",
     .sample = "[\"https://app.example.com\"]",
     .text = TextRule::kOrigin},
    {.name = "listen.tls_cert_file",
     .field = field<&Settings::listen, &ListenSettings::tls_cert_file>,
     .doc = "With a certificate the listener speaks TLS only. PEM: the certificate and the CAs in "
            "between. The files are watched.",
     .sample = "\"/etc/azimuth/server.crt\"",
     .text = TextRule::kPath},
    {.name = "listen.tls_key_file",
     .field = field<&Settings::listen, &ListenSettings::tls_key_file>,
     .doc = "The certificate's private key: PEM, without a passphrase.",
     .sample = "\"/etc/azimuth/server.key\"",
     .text = TextRule::kPath},
    {.name = "listen.tls_ca_file",
     .field = field<&Settings::listen, &ListenSettings::tls_ca_file>,
     .doc = "PEM: the CAs that clients' certificates must come from. Unset: clients are not asked "
            "for one.",
     .sample = "\"/etc/azimuth/clients-ca.crt\"",
     .text = TextRule::kPath},
    {.name = "listen.tls_client_auth",
     .field = field<&Settings::listen, &ListenSettings::tls_client_auth>,
     .doc = "With tls_ca_file: whether a client must show a certificate. One that is shown is "
            "always verified.",
     .sample = "\"required\""},
    {.name = "listen.username",
     .field = field<&Settings::listen, &ListenSettings::username>,
     .doc = "With password_file or password_command: the user that clients begin as, without "
            "AUTH. Unset: the default user.",
     .sample = "\"app\"",
     .needs_restart = true},
    {.name = "listen.password_file",
     .field = field<&Settings::listen, &ListenSettings::password_file>,
     .doc = "A file with the password or token by which azimuth logs in for this listener's "
            "clients. It is watched. The listener must be on loopback or a UNIX socket, or require "
            "client certificates.",
     .sample = "\"/run/secrets/token\"",
     .text = TextRule::kPath,
     .needs_restart = true},
    {.name = "listen.password_command",
     .field = field<&Settings::listen, &ListenSettings::password_command>,
     .doc = "In the place of password_file: a program that prints the secret, then its arguments. "
            "No shell reads them.",
     .sample = "[\"gcloud\", \"auth\", \"print-access-token\"]",
     .text = TextRule::kArgument,
     .needs_restart = true},
    {.name = "listen.password_refresh_ms",
     .field = field<&Settings::listen, &ListenSettings::password_refresh_ms>,
     .doc = "How often password_command runs. It also runs when a server refuses the secret.",
     .range = {100, 86'400'000}},
    {.name = "listen.connection_age_ms_max",
     .field = field<&Settings::listen, &ListenSettings::connection_age_ms_max>,
     .doc = "For a service that ends connections at a fixed age: the lower age at which those of "
            "this listener's login are replaced. 0: never.",
     .range = {0, 2'592'000'000}},

    // [peer]
    {.name = "peer.address",
     .field = field<&Settings::peer, &PeerSettings::address>,
     .doc = "Where this node listens for the others: TCP for links, UDP for gossip.",
     .sample = "\"0.0.0.0:7380\"",
     .endpoint = EndpointRule::kPeer,
     .required = true,
     .needs_restart = true},
    {.name = "peer.advertise",
     .field = field<&Settings::peer, &PeerSettings::advertise>,
     .doc = "The address that the others are told. Unset: address, which must then be one that "
            "they can reach.",
     .sample = "\"10.0.1.5:7380\"",
     .endpoint = EndpointRule::kReached,
     .needs_restart = true},
    {.name = "peer.plaintext",
     .field = field<&Settings::peer, &PeerSettings::plaintext>,
     .doc =
         "Whether commands and replication pass between the nodes in plain text. Unset, they are "
         "encrypted. Gossip and elections always are. The same on every node.",
     .needs_restart = true},
    {.name = "peer.compression",
     .field = field<&Settings::peer, &PeerSettings::compression>,
     .doc = "Whether what this node sends to another zone is compressed (by zstd; within a zone "
            "nothing ever is). auto: as hard as it is worth, and not what does not shrink. on: all "
            "of it, always at compression_level_max. off: nothing, in neither direction.",
     .needs_restart = true},
    {.name = "peer.compression_level_min",
     .field = field<&Settings::peer, &PeerSettings::compression_level_min>,
     .doc = "The level of zstd that auto falls to where compressing would take more than half "
            "of a worker's time.",
     .range = {1, kPackLevelMost},
     .needs_restart = true},
    {.name = "peer.compression_level_max",
     .field = field<&Settings::peer, &PeerSettings::written_level_max>,
     .doc = "The level that auto rises to where it takes less than an eighth, or where the "
            "network is what everybody waits for. Unset: 6, but inside a region auto rises only "
            "for the network's sake, and leaves bytes uncompressed rather than slow writes down.",
     .sample = "6",
     .range = {1, kPackLevelMost},
     .needs_restart = true},
    {.name = "peer.compression_delay_ms",
     .field = field<&Settings::peer, &PeerSettings::written_delay_ms>,
     .doc = "How long replication to another zone may wait for more of it, which compresses better "
            "together and shares its packets. It waits only where enough is to be expected, and "
            "never when a write waits for its copies, or that region sends commands. 0: not at "
            "all. Unset: 5 between regions, and 0 inside a region.",
     .sample = "5",
     .range = {0, kPackDelayMsMost},
     .needs_restart = true},
    {.name = "peer.tls_cert_file",
     .field = field<&Settings::peer, &PeerSettings::tls_cert_file>,
     .doc = "With certificates, links between the nodes are mutual TLS 1.3, and the cluster key is "
            "proved inside. PEM: this node's certificate, for servers and clients, and the CAs in "
            "between. All three tls_ keys or none, on every node alike; the files are watched.",
     .sample = "\"/etc/azimuth/node.crt\"",
     .text = TextRule::kPath},
    {.name = "peer.tls_key_file",
     .field = field<&Settings::peer, &PeerSettings::tls_key_file>,
     .doc = "The certificate's private key: PEM, without a passphrase, mode 0640 or stricter.",
     .sample = "\"/etc/azimuth/node.key\"",
     .text = TextRule::kPath},
    {.name = "peer.tls_ca_file",
     .field = field<&Settings::peer, &PeerSettings::tls_ca_file>,
     .doc = "PEM: the CAs that the certificates of all nodes must come from.",
     .sample = "\"/etc/azimuth/ca.crt\"",
     .text = TextRule::kPath},

    // [admin]
    {.name = "admin.address",
     .field = field<&Settings::admin, &AdminSettings::address>,
     .doc = "host:port, [IPv6]:port or unix:/path.",
     .sample = "\"127.0.0.1:9380\"",
     .endpoint = EndpointRule::kListen,
     .required = true,
     .needs_restart = true},
    {.name = "admin.password",
     .field = field<&Settings::admin, &AdminSettings::password>,
     .doc = "Required for all pages but /healthz and /readyz. With it, the status page has a "
            "switchover button.",
     .sample = "\"secret\"",
     .text = TextRule::kSecret},
    {.name = "admin.protect_operations",
     .field = field<&Settings::admin, &AdminSettings::protect_operations>,
     .doc = "Without a password: a switchover or another operation needs the cluster key, unless "
            "Redis has no password either. Azimuth's commands read it from cluster.key_file."},
    {.name = "admin.hosts",
     .field = field<&Settings::admin, &AdminSettings::hosts>,
     .doc = "With a loopback address: the names that a request may have as its Host, beside "
            "loopback addresses. Add that of a reverse proxy. Unset: any.",
     .sample = "[\"localhost\", \"status.example.com\"]",
     .text = TextRule::kDomain},

    // [sentinel]
    {.name = "sentinel.name",
     .field = field<&Settings::sentinel, &SentinelSettings::name>,
     .doc = "The master name that clients ask for. Unset: both mymaster and the name of the "
            "cluster or of the followed servers.",
     .sample = "\"mymaster\""},
    {.name = "sentinel.names_itself",
     .field = field<&Settings::sentinel, &SentinelSettings::names_itself>,
     .doc =
         "Whether this node names itself as the master, so that the order of a client's Sentinels "
         "chooses its node. Not for Redisson, which needs all nodes to agree."},
    {.name = "sentinel.username",
     .field = field<&Settings::sentinel, &SentinelSettings::username>,
     .doc = "The user name that goes with the password."},
    {.name = "sentinel.password",
     .field = field<&Settings::sentinel, &SentinelSettings::password>,
     .doc = "The password of listeners with protocol sentinel. Unset: they tell anybody the nodes' "
            "addresses, as Redis Sentinel does.",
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
     .doc = "The name that is delegated or forwarded to the nodes. The same on every node.",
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
     .doc = "The NS records of the name, as in the zone that delegates it. Unset: the nodes that "
            "have a [dns] table.",
     .sample = "[\"ns1.example.com\", \"ns2.example.com\"]",
     .text = TextRule::kDomain},

    // [cluster]
    {.name = "cluster.name",
     .field = field<&Settings::cluster, &ClusterSettings::name>,
     .doc = "The cluster's name: nodes of another name are not listened to.",
     .sample = "\"orders\"",
     .text = TextRule::kName,
     .required = true,
     .needs_restart = true},
    {.name = "cluster.seeds",
     .field = field<&Settings::cluster, &ClusterSettings::seeds>,
     .doc = "Some nodes of the cluster, by their advertised addresses, of which one must be up for "
            "this node to find the rest. Its own address may be among them.",
     .sample = "[\"10.0.1.5:7380\", \"10.0.2.5:7380\"]",
     .endpoint = EndpointRule::kReached,
     .needs_restart = true},
    {.name = "cluster.bootstrap_expect",
     .field = field<&Settings::cluster, &ClusterSettings::bootstrap_expect>,
     .doc =
         "How many members a new cluster waits for before it elects its first primary; a witness "
         "is none. The same on every node; or 0, on one that only joins a running cluster.",
     .sample = "3",
     .range = {0, kMembersMax},
     .required = true,
     .needs_restart = true},
    {.name = "cluster.stateful_set",
     .field = field<&Settings::cluster, &ClusterSettings::stateful_set>,
     .doc = "In Kubernetes: the StatefulSet whose pods are the nodes NAME-0, NAME-1 and so on. Its "
            "replicas then says which of them are members.",
     .sample = "\"orders\"",
     .text = TextRule::kName,
     .needs_restart = true},
    {.name = "cluster.service_account_dir",
     .field = field<&Settings::cluster, &ClusterSettings::service_account_dir>,
     .doc = "With stateful_set: where the pod's token, ca.crt and namespace are.",
     .text = TextRule::kPath,
     .needs_restart = true},
    {.name = "cluster.key_file",
     .field = field<&Settings::cluster, &ClusterSettings::key_file>,
     .doc =
         "The file of the cluster's key, which all nodes share: 64 hexadecimal digits, mode 0600. "
         "azimuth keygen prints one. The file is watched, and may hold a second key on a second "
         "line.",
     .sample = "\"/etc/azimuth/cluster.key\"",
     .text = TextRule::kPath,
     .required = true,
     .needs_restart = true},
    {.name = "cluster.old_key_ms",
     .field = field<&Settings::cluster, &ClusterSettings::old_key_ms>,
     .doc = "How long a key that was removed from key_file is still accepted, at most. Nodes that "
            "lack the new one by then are shut out. 0: until every node has the new one.",
     .range = {0, 2'592'000'000}},
    {.name = "cluster.users_dir",
     .field = field<&Settings::cluster, &ClusterSettings::users_dir>,
     .doc = "A watched folder that the cluster's users follow: NAME.password, NAME.rules and "
            "NAME.previous-password. Nodes without a Redis ignore it.",
     .sample = "\"/etc/azimuth/users\"",
     .text = TextRule::kPath,
     .needs_restart = true},
    {.name = "cluster.partition",
     .field = field<&Settings::cluster, &ClusterSettings::partition>,
     .doc = "What a split does to writes. pause: the side with a majority takes them, the other "
            "holds and then refuses. merge: each side goes on, and they are merged on healing. Set "
            "the same on all members and witnesses.",
     .needs_restart = true},
    {.name = "cluster.voter",
     .field = field<&Settings::cluster, &ClusterSettings::voter>,
     .doc = "Whether the node has a vote in elections. Unset: with a [redis] yes, as a sidecar no. "
            "A sidecar that votes is a witness.",
     .sample = "true",
     .needs_restart = true},
    {.name = "cluster.lease_ms",
     .field = field<&Settings::cluster, &ClusterSettings::lease_ms>,
     .doc = "How long the primary may take writes after a majority of voters last agreed; it asks "
            "five times in each. Shorter: a dead primary is replaced sooner. Longer: a stumbling "
            "network matters less. Nodes may differ: the shorter counts.",
     .range = {100, 60'000},
     .needs_restart = true},
    {.name = "cluster.probe_interval_ms",
     .field = field<&Settings::cluster, &ClusterSettings::probe_interval_ms>,
     .doc = "How often the node asks some other node whether it is alive. Short of both lease_ms "
            "and suspicion_ms.",
     .range = {10, 60'000},
     .needs_restart = true},
    {.name = "cluster.suspicion_ms",
     .field = field<&Settings::cluster, &ClusterSettings::suspicion_ms>,
     .doc = "How long a silent node may deny its death before it counts as dead, at the least: the "
            "fewer confirm it, the longer.",
     .range = {10, 600'000},
     .needs_restart = true},
    {.name = "cluster.redis_silence_ms",
     .field = field<&Settings::cluster, &ClusterSettings::redis_silence_ms>,
     .doc = "How long the local Redis may leave its azimuth without an answer, busy with a long "
            "script or a large value, before another node's takes its place. One whose process "
            "has ended is noticed at once.",
     .range = {100, 600'000},
     .needs_restart = true},
    {.name = "cluster.force_after_ms",
     .field = field<&Settings::cluster, &ClusterSettings::force_after_ms>,
     .doc = "How long the cluster waits for nodes that are away and may hold acknowledged writes "
            "which no other has, as after a power failure; then it goes on with the best of what "
            "is there, as by `azimuth elect --force`. 0: until an operator says so. Unset: "
            "at most a minute, unless a `quorum` write or much data may be lost.",
     .sample = "600000",
     .range = {0, 86'400'000},
     .needs_restart = true},
    {.name = "cluster.backlog_outage_ms",
     .field = field<&Settings::cluster, &ClusterSettings::backlog_outage_ms>,
     .doc = "How long a replica may be cut off and still be streamed what it missed instead of "
            "taking a full copy: by the measured rate of writes, the backlog of Redis is made "
            "large enough for it (before Redis 7.0 it stays at backlog_bytes_min).",
     .range = {0, 86'400'000},
     .needs_restart = true},
    {.name = "cluster.backlog_bytes_min",
     .field = field<&Settings::cluster, &ClusterSettings::backlog_bytes_min>,
     .doc = "The least that the backlog is made. A larger repl-backlog-size is left as it is.",
     .range = {16 * kKiB, kConfiguredBytesMax},
     .needs_restart = true},
    {.name = "cluster.backlog_bytes_max",
     .field = field<&Settings::cluster, &ClusterSettings::backlog_bytes_max>,
     .doc = "The most; it is memory of Redis. Where Redis has a maxmemory, a tenth of that is the "
            "most, too. 0: 256 MiB or a tenth of the data, whichever is more, and about the size "
            "of the data while a member restarts, as far as memory allows.",
     .range = {0, kConfiguredBytesMax},
     .needs_restart = true},
    {.name = "cluster.tunnel_tree",
     .field = field<&Settings::cluster, &ClusterSettings::tunnel_tree>,
     .doc = "true: while this node is the primary, replicas of another zone replicate from one "
            "among them, as far as that leaves enough copies for `quorum`, so that the stream "
            "crosses to their zone once; false: each from the primary."},
    {.name = "cluster.avoid_impaired",
     .field = field<&Settings::cluster, &ClusterSettings::avoid_impaired>,
     .doc = "true: while this member is slow to reach or loses packets, the primary leaves it, and "
            "other nodes neither read from it nor wait for it; false: that is only reported. Set "
            "the same on all members."},
    {.name = "cluster.prefer",
     .field = field<&Settings::cluster, &ClusterSettings::prefer>,
     .doc = "Where the primary is wanted: nodes, zones or regions, the best first. It breaks ties "
            "in an election, and brings the primary back by a switchover. Set the same on all "
            "members and witnesses.",
     .text = TextRule::kName},
    {.name = "cluster.prefer_after_ms",
     .field = field<&Settings::cluster, &ClusterSettings::prefer_after_ms>,
     .doc = "How long a preferred member must be in sync before the primary moves to it. The time "
            "doubles with each further move or failed attempt in a row.",
     .range = {100, 86'400'000}},
    {.name = "cluster.hold_timeout_ms",
     .field = field<&Settings::hold, &HoldSettings::timeout_ms>,
     .doc = "How long a command waits for a Redis or a primary that is away before its client is "
            "disconnected (listen.on_loss), and a quorum write for its copies before it answers "
            "UNCERTAIN. In force without a cluster too. 0: at once. With [shards] the default is "
            "30000.",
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
     .doc = "host:port, or a URL: redis://, rediss://user:password@host:port. \"env:NAME\" takes "
            "it from the environment.",
     .sample = "\"10.0.9.5:6379\"",
     .endpoint = EndpointRule::kConnect,
     .required = true,
     .needs_restart = true},
    {.name = "source.username",
     .field = field<&Settings::source, &RedisSettings::username>,
     .doc = "The user that copies. Unset: the default user.",
     .sample = "\"replica\""},
    {.name = "source.password",
     .field = field<&Settings::source, &RedisSettings::password>,
     .doc = "Its password, or \"env:NAME\". Never logged or shown.",
     .sample = "\"secret\"",
     .text = TextRule::kSecret},
    {.name = "source.password_file",
     .field = field<&Settings::source, &RedisSettings::password_file>,
     .doc = "A file that holds the password, in the place of password.",
     .sample = "\"/run/secrets/source-password\"",
     .text = TextRule::kPath},
    {.name = "source.tls",
     .field = field<&Settings::source, &RedisSettings::tls>,
     .doc = "Whether connections to the source use TLS.",
     .needs_restart = true},
    {.name = "source.tls_ca_file",
     .field = field<&Settings::source, &RedisSettings::tls_ca_file>,
     .doc = "As redis.tls_ca_file.",
     .sample = "\"/etc/azimuth/source-ca.crt\"",
     .text = TextRule::kPath},
    {.name = "source.tls_cert_file",
     .field = field<&Settings::source, &RedisSettings::tls_cert_file>,
     .doc = "As redis.tls_cert_file.",
     .sample = "\"/etc/azimuth/source-client.crt\"",
     .text = TextRule::kPath},
    {.name = "source.tls_key_file",
     .field = field<&Settings::source, &RedisSettings::tls_key_file>,
     .doc = "As redis.tls_key_file.",
     .sample = "\"/etc/azimuth/source-client.key\"",
     .text = TextRule::kPath},
    {.name = "source.tls_fingerprints",
     .field = field<&Settings::source, &RedisSettings::tls_fingerprints>,
     .doc = "As redis.tls_fingerprints.",
     .sample = kFingerprintSample,
     .text = TextRule::kSha256},

    // [merge]
    {.name = "merge.keys",
     .field = field<&Settings::merge, &MergeSettings::keys>,
     .doc = "The keys whose writes may be merged, as patterns like those of KEYS; the others go to "
            "the conflict log. A ! in front leaves keys out: [\"!bull:*\"] merges all others. [] "
            "merges nothing. Set the same on all members.",
     .text = TextRule::kPattern},

    // [reads]
    {.name = "reads.wait_ms",
     .field = field<&Settings::reads, &ReadSettings::wait_ms>,
     .doc = "How long a read waits for the local replica to apply what it must see, before it "
            "goes to the primary; at least 50 if that is in another region. 0: it goes at once.",
     .range = {0, 1000}},
    {.name = "reads.lag_ms_max",
     .field = field<&Settings::reads, &ReadSettings::lag_ms_max>,
     .doc = "A replica whose data is older is not read, whatever the session has seen (but for "
            "the level eventual).",
     .range = {400, 60'000}},
    {.name = "reads.lag_bytes_max",
     .field = field<&Settings::reads, &ReadSettings::lag_bytes_max>,
     .doc = "... and neither is one that is more bytes behind than this. Either limit is enough; "
            "the level bounded-staleness obeys only its own bound.",
     .range = {0, kConfiguredBytesMax}},
    {.name = "reads.on_lost_write",
     .field = field<&Settings::reads, &ReadSettings::on_lost_write>,
     .doc = "Where a failover has lost something that a session had written or read: error tells "
            "it so in the place of its next command; disconnect ends the connection there, unless "
            "the client asks for errors (listen.on_loss); continue only logs it, as all do."},
    {.name = "reads.scripts",
     .field = field<&Settings::reads, &ReadSettings::scripts>,
     .doc = "In a cluster, replicas answer EVAL_RO, EVALSHA_RO and FCALL_RO that name keys, as "
            "they answer other reads. Only for short scripts whose results follow from the data."},

    // [back_pressure]
    {.name = "back_pressure.start_bytes",
     .field = field<&Settings::back_pressure, &BackPressureSettings::start_bytes>,
     .doc = "A replica that lacks less than this of what the primary has written slows nobody ...",
     .range = {64 * kKiB, kConfiguredBytesMax}},
    {.name = "back_pressure.full_bytes",
     .field = field<&Settings::back_pressure, &BackPressureSettings::full_bytes>,
     .doc = "... and one that lacks this much slows writes by the whole delay_ms_max. Keep it "
            "below the limit of Redis's own output buffer for replicas.",
     .range = {128 * kKiB, kConfiguredBytesMax}},
    {.name = "back_pressure.start_ms",
     .field = field<&Settings::back_pressure, &BackPressureSettings::start_ms>,
     .doc = "The same in time: how long the primary takes to write, at its usual pace, what a "
            "replica lacks. The larger of the two counts.",
     .range = {10, kConfiguredMsMax}},
    {.name = "back_pressure.full_ms",
     .field = field<&Settings::back_pressure, &BackPressureSettings::full_ms>,
     .doc = "... at which writes are slowed by the whole delay_ms_max.",
     .range = {20, kConfiguredMsMax}},
    {.name = "back_pressure.delay_ms_max",
     .field = field<&Settings::back_pressure, &BackPressureSettings::delay_ms_max>,
     .doc = "The most that a write waits for a replica's sake. 0: no write ever does. Unset: 100 "
            "for a replica that `quorum` writes need, 10 for any other, and 500 while the "
            "successor of a switchover catches up.",
     .sample = "100",
     .range = {0, kWriteDelayUsMax / 1000}},
    {.name = "back_pressure.give_up_ms",
     .field = field<&Settings::back_pressure, &BackPressureSettings::give_up_ms>,
     .doc = "A voter that has been in the last tenth of that ramp for so long counts as out of "
            "sync: the log says replica_hopeless, and writes are slowed for the others alone until "
            "it is up to date again. Members without a vote never slow writes.",
     .range = {1000, kConfiguredMsMax}},

    // [limits]
    {.name = "limits.clients_max",
     .field = field<&Settings::limits, &LimitSettings::clients_max>,
     .doc = "Client connections of the node; one more is told so and closed, as Redis does.",
     .range = {1, kClientsMax}},
    {.name = "limits.client_output_bytes_max",
     .field = field<&Settings::limits, &LimitSettings::client_output_bytes_max>,
     .doc = "Replies that wait for one client; one past it that does not read is cut.",
     .range = {kClientOutputHighBytes, kConfiguredBytesMax}},
    {.name = "limits.pipeline_bytes_max",
     .field = field<&Settings::limits, &LimitSettings::pipeline_bytes_max>,
     .doc = "The same for a client that is still sending its pipeline, while the node has memory "
            "to spare. If only client_output_bytes_max is set, it is that.",
     .range = {kClientOutputHighBytes, kConfiguredBytesMax}},
    {.name = "limits.buffered_bytes_max",
     .field = field<&Settings::limits, &LimitSettings::buffered_bytes_max>,
     .doc = "Requests and replies that wait for all clients of the node; above it the clients that "
            "hold the most are cut.",
     .range = {16 * kMiB, kConfiguredBytesMax}},
    {.name = "limits.peer_connections_max",
     .field = field<&Settings::limits, &LimitSettings::peer_connections_max>,
     .doc =
         "Connections to this node's Redis for the clients of other nodes, above all of sidecars; "
         "one more is refused, and its commands wait there. Keep it well below Redis's maxclients. "
         "Replication is not counted.",
     .range = {16, kClientsMax}},
    {.name = "limits.shared_commands",
     .field = field<&Settings::limits, &LimitSettings::shared_commands>,
     .doc =
         "Commands that azimuth does not know, and that neither block nor keep state on their "
         "connection, as patterns in lower case. Any other gives its client a connection to Redis.",
     .sample = "[\"mymodule.*\"]",
     .text = TextRule::kPattern},
    {.name = "limits.client_idle_timeout_s",
     .field = field<&Settings::limits, &LimitSettings::client_idle_timeout_s>,
     .doc = "Closes a client that sent nothing for so long; not one that blocks, subscribes or "
            "monitors. 0: never.",
     .range = {0, kConfiguredSecondsMax}},
    {.name = "limits.tcp_keepalive_s",
     .field = field<&Settings::limits, &LimitSettings::tcp_keepalive_s>,
     .doc = "How long a connection is silent before TCP asks whether the client is still there. 0: "
            "never.",
     .range = {0, 32'767}},
    {.name = "limits.drain_timeout_ms",
     .field = field<&Settings::limits, &LimitSettings::drain_timeout_ms>,
     .doc = "How long a stopping node waits for outstanding replies before it closes its clients.",
     .range = {0, 600'000}},

    // [log]
    {.name = "log.level",
     .field = field<&Settings::log, &LogSettings::level>,
     .doc = "The least important events that are written."},

    // [slowlog]
    {.name = "slowlog.threshold_us",
     .field = field<&Settings::slowlog, &SlowlogSettings::threshold_us>,
     .doc = "Commands that take at least so long are kept.",
     .range = {0, std::uint64_t{kConfiguredMsMax} * 1000}},
    {.name = "slowlog.entries_max",
     .field = field<&Settings::slowlog, &SlowlogSettings::entries_max>,
     .doc = "How many are kept, the latest. 0: none.",
     .range = {0, kSlowlogEntriesMax}},
};

}  // namespace

std::span<const SettingRow> setting_rows() { return kRows; }
std::span<const SectionRow> section_rows() { return kSections; }

}  // namespace azimuth
