#include "proxy/setup/sentinel_move.h"

#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <utility>
#include <vector>

#include "conf/quoted.h"
#include "proxy/control/redis/redis_data.h"
#include "proxy/setup/launch.h"
#include "proxy/setup/refusal.h"
#include "proxy/setup/survey.h"

namespace azimuth::setup {
namespace {

// Returns the address by which the Sentinel knows this machine's Redis.
Endpoint local_server_of(const Monitored& group, bool founds) {
  const auto replica = std::ranges::find_if(group.replicas, is_this_machine);
  if (!founds && replica != group.replicas.end()) return *replica;
  if (is_this_machine(group.primary)) return group.primary;
  throw Refusal((founds ? "the Sentinel's primary is " + to_string(group.primary) +
                              ": run `azimuth init` on that machine"
                        : "the Sentinel knows no Redis on this machine: join without "
                          "--sentinel-conf") +
                ", or name this machine's Redis with --redis ADDR");
}

// The certificates stay where they are, so that renewals reach azimuth too.
void check_can_read_certificates(const Settings& settings, const Home& home) {
  if (!home.owner) return;
  const Account account = node_account(home);
  const auto check_files = [&](const auto& tls) {
    for (const std::string& path : {tls.tls_cert_file, tls.tls_key_file, tls.tls_ca_file}) {
      if (is_readable_by(account, path)) continue;
      throw Refusal("the user " + account.name + ", which runs the node, may not read " +
                    printable(path) + ": allow that. If the group redis may read the file: " +
                    "sudo usermod -aG redis " + account.name);
    }
  };
  check_files(*settings.redis);
  std::ranges::for_each(settings.listen, check_files);
}

}  // namespace

SentinelMove::SentinelMove(const Options& given, bool founds) : options_(given) {
  if (!given.sentinel.empty() || !given.from.empty() || given.redis.own)
    throw Mistake("--sentinel-conf excludes --sentinel, --from and --own-redis");
  std::string& file = options_.move.file;
  file = std::filesystem::absolute(file);
  conf_ = must(load_redis_command({"redis-server", file})).conf;
  group_ = monitored_in(conf_);
  for (const std::string& each : script_warnings_in(conf_))
    std::fprintf(stderr, "Warning: %s.\n", each.c_str());
  RedisOptions& redis = options_.redis;
  if (founds) redis.usual_login = group_.login;
  redis.may_be_own = false;
  redis.link = group_.link;
  std::string server_name = given.move.tls_server_name;
  if (redis.address.empty()) {
    const Endpoint known = local_server_of(group_, founds);
    redis.address = to_string(known);
    redis.prefers_loopback = true;  // so that Redis can later be closed to the network
    if (server_name.empty()) server_name = known.host;
    if (given.advertise.empty() && !is_loopback(known)) options_.advertise = known.host;
  }
  if (redis.link.tls) redis.link.tls_server_name = server_name;
}

void SentinelMove::adapt(Plan& plan) const {
  const SentinelOptions& given = options_.move;
  const Login inviters = plan.sentinel_login;
  const Login wanted = {given.user.empty() ? inviters.username : given.user,
                        given.password_file.empty() ? "" : password_from(given.password_file)};
  plan.sentinel_login = sentinel_login_in(conf_, wanted, inviters.password);
  if (plan.sentinel_login.password.empty()) plan.sentinel_login = inviters;
  plan.sentinel = {group_.name, 0};

  const std::string host = plan.announced.value_or(plan.advertise).host;
  const bool dual_stack = has_ipv4_and_ipv6();
  plan.listeners = listeners_like(plan.redis.access, tcp_endpoint(host, plan.clients.port),
                                  group_.link.tls, dual_stack);
  for (Listener& each : plan.listeners) {
    each.lines += plan.client_lines;
    // Clients may need the host name to verify the certificate.
    if (host != plan.advertise.host && !is_loopback(each.address)) {
      const Endpoint named = tcp_endpoint(plan.advertise.host, each.address.port);
      each.lines += "advertise = " + azimuth::quoted(to_string(named)) + "\n";
    }
  }
  for (const bool tls : {false, true}) {
    const std::string port = tls ? value_in(conf_, "tls-port", "0")
                                 : value_in(conf_, "port", std::to_string(kUsualSentinelPort));
    if (port == "0") continue;
    const Endpoint at = must<Mistake>(parse_endpoint("0.0.0.0:" + port), "the Sentinel's port: ");
    for (Listener& each : listeners_like(conf_, tcp_endpoint(host, at.port), tls, dual_stack)) {
      each.lines += "protocol = \"sentinel\"\n";
      plan.listeners.push_back(std::move(each));
    }
  }
}

void SentinelMove::check(const Plan& plan, const Settings& settings, const Home& home) const {
  check_can_read_certificates(settings, home);
  for (const ListenSettings& each : settings.listen) {
    if (!is_wildcard(each.address) && !is_this_machine(each.address)) {
      throw Mistake("the Sentinel's file binds " + each.address.host +
                    ", which is not an address of this machine: correct its `bind` line");
    }
    if (each.protocol != Protocol::kResp || each.is_guarded()) continue;
    if (plan.certificates_only || (plan.tls_only && each.tls_cert_file.empty())) {
      throw Refusal(std::string("the other member serves its data only by TLS") +
                    (plan.certificates_only ? " with client certificates" : "") +
                    ", unlike this machine's Redis: join without --sentinel-conf");
    }
    // A firewall that guards Redis's port may not guard azimuth's.
    if (!plan.redis.closed && !options_.move.no_password) {
      throw Refusal("Redis has no password, so anybody who reaches " + to_string(each.address) +
                    " could use it. Guard that port as you guard Redis's, and add --no-password");
    }
  }
  if (!plan.redis.sentinel_connections && !options_.force) {
    throw Refusal(
        "Redis refuses CLIENT LIST, so azimuth cannot see whether Sentinels still run. Allow that "
        "command, or stop them and add --force");
  }
  // A Sentinel has two connections to each server: one for commands, and one that subscribes.
  DirectClients::ByHost running = plan.redis.sentinel_connections.value_or(DirectClients::ByHost());
  std::size_t votes = 0;
  for (auto& [host, count] : running) {
    count = (count + 1) / 2;
    votes += count;
  }
  if (votes >= group_.failover_votes && !options_.force) {
    throw Refusal("Sentinels still run at " + hosts_text(running) +
                  ", and could promote a second primary beside azimuth's. Stop this machine's "
                  "Sentinel, and leave at most " +
                  std::to_string(group_.failover_votes - 1) +
                  " running. If a listed machine is down, and stays down, add --force");
  }
  for (const ListenSettings& each : settings.listen) {
    if (each.protocol == Protocol::kSentinel) check_free(each.address, false, kStopSentinel);
  }
}

std::string SentinelMove::join_options() const {
  const SentinelOptions& given = options_.move;
  const std::string& name = given.tls_server_name;
  return " --sentinel-conf " + shell_word(given.file) +
         (given.no_password ? " --no-password" : "") +
         (name.empty() ? "" : " --tls-server-name " + shell_word(name));
}

}  // namespace azimuth::setup
