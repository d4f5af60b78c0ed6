#include "conf/settings_check.h"

#include <algorithm>
#include <utility>

#include "conf/pod_name.h"
#include "conf/quoted.h"
#include "conf/settings_table.h"

namespace azimuth {
namespace {

constexpr std::string_view kCertificateKeys[] = {"tls_cert_file", "tls_key_file", "tls_ca_file"};

class Checker {
 public:
  Checker(const Settings& settings, const Origins& origins, bool unread)
      : settings_(settings), origins_(origins), unread_(unread) {}

  std::vector<OriginError> run() {
    if (!unread_) {
      check_tables();
      check_required();
    }
    check_listeners();
    for (std::size_t i = 0; i < settings_.listen.size(); ++i) check_listener(i);
    check_command();
    if (settings_.redis) check_server("redis", *settings_.redis);
    check_source();
    check_follow();
    check_shards();
    check_peer();
    check_cluster();
    check_back_pressure();
    check_limits();
    return std::move(errors_);
  }

  std::vector<OriginError> run_on_back_pressure() {
    check_back_pressure();
    return std::move(errors_);
  }

 private:
  struct Listener {
    std::string_view section;
    std::size_t index;
    const Endpoint* address;
  };

  void say(const Origin& at, std::string message) { errors_.push_back({at, std::move(message)}); }
  void say(std::string_view section, std::string_view key, std::string message) {
    say(origins_.of(section, 0, key), std::move(message));
  }

  void check_tables() {
    if (settings_.listen.empty() && !origins_.given("listen", 0)) {
      say("", "", "no [[listen]]: write [[listen]] and address = \"127.0.0.1:6380\" under it");
    }
    const bool cluster = settings_.cluster || origins_.given("cluster", 0, "name");
    if (!settings_.redis && !origins_.given("redis", 0) && !cluster) {
      say("", "",
          "no [redis], and no [cluster] to join as a client node: write [redis] and address = "
          "\"127.0.0.1:6379\" under it");
    }
    if (settings_.cluster && !settings_.peer && !origins_.given("peer", 0)) {
      say("cluster", "",
          "[cluster] needs to be reached by its nodes: write [peer] with address = "
          "\"0.0.0.0:7380\" and advertise");
    }
    if (settings_.peer && !settings_.cluster && !origins_.given("cluster", 0)) {
      say("peer", "", "[peer] is of no use without a cluster: write a [cluster] too, or no [peer]");
    }
  }

  void check_required() {
    const bool needs_address =
        has_own_redis(settings_) && !runs_redis(settings_) && origins_.sound("redis", 0, "command");
    for (const SettingRow& row : setting_rows()) {
      if (!row.required || (!needs_address && row.section == "redis")) continue;
      const std::size_t count = find_section(row.section)->count(settings_);
      for (std::size_t index = 0; index < count; ++index) {
        if (origins_.given(row.section, index, row.key)) continue;
        say(origins_.of(row.section, index),
            "[" + std::string(row.section) + "] lacks its " + std::string(row.key) + ": write " +
                std::string(row.key) + " = " + example_text(row) + " under it");
      }
    }
  }

  std::vector<Listener> listeners() const {
    std::vector<Listener> all;
    for (std::size_t i = 0; i < settings_.listen.size(); ++i) {
      all.push_back({"listen", i, &settings_.listen[i].address});
    }
    if (settings_.peer) all.push_back({"peer", 0, &settings_.peer->address});
    if (settings_.admin) all.push_back({"admin", 0, &settings_.admin->address});
    if (settings_.dns) all.push_back({"dns", 0, &settings_.dns->address});
    std::erase_if(all, [](const Listener& one) { return *one.address == Endpoint{}; });
    return all;
  }

  // With SO_REUSEPORT two listeners on one address do not fail: clients would reach either.
  static bool clash(const Endpoint& a, const Endpoint& b) {
    if (a.kind == Endpoint::Kind::kUnix || b.kind == Endpoint::Kind::kUnix) return a == b;
    if (a.port != b.port || a.port == 0) return false;
    return a.host == b.host || ((is_wildcard(a) || is_wildcard(b)) && is_ipv6(a) == is_ipv6(b));
  }

  void check_listeners() {
    const std::vector<Listener> all = listeners();
    for (std::size_t i = 0; i < all.size(); ++i) {
      const Endpoint& address = *all[i].address;
      const Origin& at = origins_.of(all[i].section, all[i].index, "address");
      const std::string name = "address = " + quoted_in_error(to_string(address));
      if (settings_.redis && settings_.redis->address != Endpoint{} &&
          reaches(settings_.redis->address, address)) {
        say(at, name +
                    " is where Redis is said to be (redis.address), so that azimuth would "
                    "connect to itself: write another one");
      }
      for (std::size_t j = 0; j < i; ++j) {
        if (!clash(address, *all[j].address)) continue;
        const Origin& taken = origins_.of(all[j].section, all[j].index, "address");
        say(later(at, taken), name + " is taken by another listener (" +
                                  (at.order < taken.order ? at : taken).position +
                                  "): write another one");
        break;
      }
    }
  }

  static const Origin& later(const Origin& a, const Origin& b) { return a.order < b.order ? b : a; }

  // Reports `key` if it was written without `other`, a key of the same table.
  void check_needs(std::string_view section, std::size_t index, std::string_view key,
                   std::string_view other, std::string_view or_else = "") {
    if (unread_ || !origins_.given(section, index, key) || origins_.given(section, index, other)) {
      return;
    }
    say(origins_.of(section, index, key), std::string(key) + " goes with " + std::string(other) +
                                              ", which is not there: write " + std::string(other) +
                                              " = " + example_text(*find_setting(section, other)) +
                                              " too" + std::string(or_else));
  }

  void check_listener(std::size_t index) {
    const ListenSettings& listener = settings_.listen[index];
    check_needs("listen", index, "tls_cert_file", "tls_key_file");
    check_needs("listen", index, "tls_key_file", "tls_cert_file");
    check_needs("listen", index, "tls_ca_file", "tls_cert_file");
    check_needs("listen", index, "tls_client_auth", "tls_ca_file");
    if (listener.address.kind == Endpoint::Kind::kUnix && !listener.tls_cert_file.empty()) {
      say(origins_.of("listen", index, "tls_cert_file"),
          "a UNIX socket does not speak TLS: write a host and port as address, or no tls_ keys");
    }
    const auto serves_data = [](const ListenSettings& each) {
      return each.protocol == Protocol::kResp &&
             (each.advertise || each.address.kind == Endpoint::Kind::kTcp);
    };
    if (listener.protocol == Protocol::kSentinel && !unread_ &&
        std::none_of(settings_.listen.begin(), settings_.listen.end(), serves_data)) {
      say(origins_.of("listen", index, "protocol"),
          "a Sentinel only names where the data is: write another [[listen]] with a TCP address "
          "and protocol = \"resp\"");
    }
    if (listener.cluster_mode && !serves_data(listener) && !unread_) {
      say(origins_.of("listen", index, "cluster_mode"),
          "cluster clients speak RESP over TCP: write cluster_mode under such a [[listen]]");
    }
    if (!listener.cors_origins.empty() && listener.protocol != Protocol::kRest && !unread_ &&
        origins_.sound("listen", index, "protocol")) {
      say(origins_.of("listen", index, "cors_origins"),
          "cors_origins is for HTTP: write protocol = \"rest\" too, or no cors_origins");
    }
    check_login(index);
  }

  void check_login(std::size_t index) {
    const ListenSettings& listener = settings_.listen[index];
    const auto at = [&](std::string_view key) { return origins_.of("listen", index, key); };
    const auto sound = [&](std::string_view key) { return origins_.sound("listen", index, key); };
    if (unread_ || !sound("password_file") || !sound("password_command")) return;
    const std::string key = listener.password_file.empty() ? "password_command" : "password_file";
    if (!listener.logs_in()) {
      if (listener.username.empty() && listener.connection_age_ms_max == 0) return;
      const std::string lone = listener.username.empty() ? "connection_age_ms_max" : "username";
      say(at(lone), lone + " is for a listener that logs in for its clients: write password_file " +
                        "or password_command too");
    } else if (!listener.password_file.empty() && !listener.password_command.empty()) {
      say(later(at("password_file"), at("password_command")),
          "password_file and password_command exclude each other: write one of them");
    } else if (listener.protocol != Protocol::kResp) {
      const char* const why = listener.protocol == Protocol::kRest
                                  ? "any web page could make a browser use a REST listener that "
                                    "asks for no token"
                                  : "a Sentinel listener sends nothing to Redis";
      say(at(key), why + (": write " + key) + " under a [[listen]] with protocol = \"resp\"");
    } else if (!listener.is_guarded() && listener.address != Endpoint{} && sound("tls_ca_file")) {
      say(at(key), key + " logs in whoever can reach " + to_string(listener.address) +
                       ": write a loopback or unix: address, or require client certificates by "
                       "tls_ca_file");
    }
  }

  // `section` is [redis] or [source].
  void check_server(std::string_view section, const RedisSettings& redis) {
    check_needs(section, 0, "tls_cert_file", "tls_key_file");
    check_needs(section, 0, "tls_key_file", "tls_cert_file");
    if (!redis.password.empty() && !redis.password_file.empty()) {
      say(later(origins_.of(section, 0, "password"), origins_.of(section, 0, "password_file")),
          "a password and password_file exclude each other: write one of them");
    }
    if (redis.tls && redis.address.kind == Endpoint::Kind::kUnix) {
      say(section, "tls",
          "a UNIX socket does not speak TLS: write a host and port as address, or tls = false");
    }
    const bool encrypts = redis.tls || (settings_.follow && settings_.follow->sentinel_tls);
    if (encrypts || unread_ || !origins_.sound(section, 0, "tls")) return;
    for (const std::string_view key :
         {"tls_ca_file", "tls_cert_file", "tls_server_name", "tls_fingerprints"}) {
      if (!origins_.given(section, 0, key)) continue;
      say(section, key, std::string(key) + " does not turn TLS on: write tls = true too");
      return;
    }
  }

  void check_command() {
    if (!settings_.redis || settings_.redis->command.empty()) return;
    const RedisSettings& redis = *settings_.redis;
    if (!has_own_redis(settings_)) {
      say("redis", "command",
          "command runs one Redis here, and [follow] or [shards] names servers that somebody else "
          "runs: write one of them");
    } else if (redis.command.front().find(" --") != std::string::npos) {
      // Messages name the program, and must not show its options.
      say("redis", "command", "write each word of command in quotes of its own");
    } else if (redis.address != Endpoint{} && !is_loopback(redis.address)) {
      say("redis", "address",
          "a Redis that azimuth runs is reached from this machine alone: write no address, or one "
          "such as \"127.0.0.1:6379\"");
    } else if (redis.tls && redis.address.kind == Endpoint::Kind::kTcp) {
      say("redis", "tls", "a Redis that azimuth runs does not speak TLS: write tls = false");
    }
  }

  void check_source() {
    if (!settings_.source) return;
    check_server("source", *settings_.source);
    check_not_own("source", "address", settings_.source->address);
    if (!settings_.cluster && !unread_) {
      say("source", "", "[source] is what a new cluster copies from: write a [cluster] too");
    }
    if (settings_.source->address.kind == Endpoint::Kind::kUnix) {
      say("source", "address", "a source is reached by TCP: write host:port");
    } else if (settings_.redis && settings_.source->address == settings_.redis->address &&
               settings_.redis->address != Endpoint{}) {
      say("source", "address", "the source is this node's own Redis: write no [source]");
    }
  }

  void check_follow() {
    if (!settings_.follow) return;
    const FollowSettings& follow = *settings_.follow;
    if (settings_.cluster) {
      say(later(origins_.of("follow", 0), origins_.of("cluster", 0)),
          "[follow] leaves failover to somebody else, and a [cluster] does its own: write one of "
          "them");
    }
    if (settings_.redis->address != Endpoint{}) {
      say("redis", "address",
          "[follow] says where Redis is: write no address under [redis], or no [follow]");
    }
    for (const FollowedNode& node : follow.nodes) check_not_own("follow", "nodes", node.address);
    for (const Endpoint& sentinel : follow.sentinels) {
      check_not_own("follow", "sentinels", sentinel);
    }
    for (const std::string_view key : {"sentinels", "name", "nodes"}) {
      if (unread_ || !origins_.sound("follow", 0, key)) return;
    }
    if (follow.sentinels.empty() && follow.nodes.empty()) {
      say("follow", "",
          "[follow] names no server: write sentinels = [\"10.0.1.5:26379\"] and name, or nodes = "
          "[\"10.0.1.5:6379\"]");
    } else if (!follow.sentinels.empty() && follow.name.empty()) {
      say("follow", "sentinels",
          "the Sentinels know the followed servers by a master name: write name = \"mymaster\" "
          "too");
    }
    check_needs("follow", 0, "sentinel_password", "sentinels");
  }

  void check_shards() {
    if (!settings_.shards) return;
    if (settings_.cluster || settings_.follow) {
      const std::string other = settings_.cluster ? "cluster" : "follow";
      say(later(origins_.of("shards", 0), origins_.of(other, 0)),
          "[shards] is for a Redis Cluster, and [" + other +
              "] for one primary and its replicas: write one of them");
    } else if (settings_.redis->address != Endpoint{}) {
      say("redis", "address",
          "[shards] says where Redis is: write no address under [redis], or no [shards]");
    }
    for (const FollowedNode& node : settings_.shards->nodes) {
      check_not_own("shards", "nodes", node.address);
      if (node.address.kind != Endpoint::Kind::kUnix) continue;
      say("shards", "nodes", "a Redis Cluster is reached by TCP: write host:port in nodes");
    }
    if (settings_.shards->nodes.empty() && !unread_ && origins_.sound("shards", 0, "nodes")) {
      say("shards", "", "[shards] names no server: write nodes = [\"10.0.1.5:6379\"]");
    }
  }

  void check_not_own(std::string_view section, std::string_view key, const Endpoint& followed) {
    for (const Listener& listener : listeners()) {
      if (!reaches(followed, *listener.address)) continue;
      say(section, key,
          std::string(key) + " holds " + quoted_in_error(to_string(followed)) +
              ", where azimuth itself listens: write another address");
    }
  }

  void check_peer() {
    if (!settings_.peer) return;
    if (is_wildcard(settings_.peer->address) && !origins_.given("peer", 0, "advertise")) {
      say("peer", "address",
          "[peer] lacks its advertise, since address is every interface and no address to tell "
          "others: write advertise = \"10.0.1.5:" +
              std::to_string(settings_.peer->address.port) + "\"");
    }
    check_not_above({"peer", "compression_level_min", settings_.peer->compression_level_min,
                     "compression_level_max", settings_.peer->compression_level_max});
    check_certificates();
  }

  void check_certificates() {
    std::string_view given;
    for (const std::string_view key : kCertificateKeys) {
      if (origins_.given("peer", 0, key)) given = key;
    }
    if (given.empty()) return;
    for (const std::string_view key : kCertificateKeys) {
      check_needs("peer", 0, given, key, ", or none of the tls_ keys");
    }
    if (!settings_.peer->plaintext) return;
    say(later(origins_.of("peer", 0, "plaintext"), origins_.of("peer", 0, given)),
        "plaintext = true and certificates exclude each other: write plaintext = false, or no " +
            std::string(given));
  }

  void check_cluster() {
    if (!settings_.cluster) return;
    const ClusterSettings& cluster = *settings_.cluster;
    // A pod of a StatefulSet founds a cluster alone only if Kubernetes says that it is alone.
    const bool is_pod = pod_ordinal(cluster.stateful_set, settings_.node.id).has_value();
    const bool alone = settings_.redis && cluster.bootstrap_expect == 1 && !is_pod;
    const bool known = !unread_ && origins_.sound("cluster", 0, "bootstrap_expect");
    // The first member of a running cluster is found by the others.
    const bool needs_seeds = !settings_.redis || cluster.bootstrap_expect > 1;
    if (cluster.seeds.empty() && needs_seeds && known && origins_.sound("cluster", 0, "seeds")) {
      say("cluster", "seeds",
          "[cluster] lacks its seeds: write seeds = [\"10.0.1.5:7380\"] with some of its nodes");
    }
    // It would elect itself before it has heard anybody.
    const auto is_other = [&](const Endpoint& seed) {
      return settings_.peer && seed != settings_.peer->advertise && seed != settings_.peer->address;
    };
    if (alone && known && std::any_of(cluster.seeds.begin(), cluster.seeds.end(), is_other)) {
      say("cluster", "bootstrap_expect",
          "bootstrap_expect = 1 makes this node a cluster of its own, and seeds names others: "
          "write "
          "how many members the cluster began with, or no seeds");
    }
    check_below(
        {"cluster", "probe_interval_ms", cluster.probe_interval_ms, "lease_ms", cluster.lease_ms},
        "write a shorter interval or a longer lease");
    // A suspect is asked again at least once before it counts as dead.
    check_below({"cluster", "probe_interval_ms", cluster.probe_interval_ms, "suspicion_ms",
                 cluster.suspicion_ms},
                "write a shorter interval or a longer suspicion");
    if (cluster.backlog_bytes_max == 0) return;
    check_not_above({"cluster", "backlog_bytes_min", cluster.backlog_bytes_min, "backlog_bytes_max",
                     cluster.backlog_bytes_max});
  }

  void check_back_pressure() {
    const BackPressureSettings& ramp = settings_.back_pressure;
    constexpr std::string_view kAdvice = "write where the ramp begins and where it ends";
    check_below({"back_pressure", "start_bytes", ramp.start_bytes, "full_bytes", ramp.full_bytes},
                kAdvice);
    check_below({"back_pressure", "start_ms", ramp.start_ms, "full_ms", ramp.full_ms}, kAdvice);
  }

  void check_limits() {
    const LimitSettings& limits = settings_.limits;
    const Pair output = {"limits", "client_output_bytes_max", limits.client_output_bytes_max,
                         "buffered_bytes_max", limits.buffered_bytes_max};
    if (output.less > output.more) {
      say(output, "more than", ", which all clients share: write a smaller or a larger one");
    }
  }

  // Two numbers of one section that go together.
  struct Pair {
    std::string_view section;
    std::string_view key;
    std::uint64_t less;
    std::string_view other_key;
    std::uint64_t more;
  };

  void check_below(const Pair& pair, std::string_view advice) {
    if (pair.less >= pair.more) say(pair, "not below", ": " + std::string(advice));
  }

  void check_not_above(const Pair& pair) {
    if (pair.less > pair.more) say(pair, "above", ": write a lower or a higher one");
  }

  void say(const Pair& pair, std::string_view relation, std::string_view advice) {
    say(later(origins_.of(pair.section, 0, pair.key), origins_.of(pair.section, 0, pair.other_key)),
        std::string(pair.key) + " = " + std::to_string(pair.less) + " is " + std::string(relation) +
            " " + std::string(pair.other_key) + " = " + std::to_string(pair.more) +
            std::string(advice));
  }

  const Settings& settings_;
  const Origins& origins_;
  bool unread_;
  std::vector<OriginError> errors_;
};

}  // namespace

void Origins::record(std::string_view section, std::size_t index, std::string_view key,
                     Origin origin) {
  auto place = std::tuple(std::string(section), index, std::string(key));
  if (key.empty()) {
    places_.try_emplace(std::move(place), std::move(origin));
  } else {
    places_.insert_or_assign(std::move(place), std::move(origin));
  }
}

void Origins::spoil(std::string_view section, std::size_t index, std::string_view key) {
  spoilt_.emplace(section, index, key);
}

bool Origins::sound(std::string_view section, std::size_t index, std::string_view key) const {
  return !spoilt_.contains(std::tuple(std::string(section), index, std::string(key)));
}

bool Origins::given(std::string_view section, std::size_t index, std::string_view key) const {
  return places_.contains(std::tuple(std::string(section), index, std::string(key)));
}

const Origin& Origins::of(std::string_view section, std::size_t index, std::string_view key) const {
  for (const std::string_view name : {key, std::string_view()}) {
    const auto place = places_.find(std::tuple(std::string(section), index, std::string(name)));
    if (place != places_.end()) return place->second;
  }
  return whole_;
}

std::vector<OriginError> check_settings(const Settings& settings, const Origins& origins,
                                        bool unread) {
  return Checker(settings, origins, unread).run();
}

std::string why_no_ramp(const BackPressureSettings& ramp) {
  Settings settings;
  settings.back_pressure = ramp;
  const Origins origins(Origin{});
  const std::vector<OriginError> errors = Checker(settings, origins, false).run_on_back_pressure();
  return errors.empty() ? std::string() : errors.front().message;
}

}  // namespace azimuth
