#include "health/operations/findings.h"

#include <algorithm>
#include <cstdlib>
#include <format>
#include <utility>

#include "conf/endpoint.h"
#include "conf/limits.h"
#include "conf/names.h"
#include "conf/quoted.h"
#include "conf/units.h"
#include "health/base/received_text.h"
#include "health/config/redis_conf.h"
#include "health/leadership/choice.h"
#include "health/operations/aof_findings.h"
#include "health/redis/divergence.h"

namespace azimuth {
namespace {

// Clocks that differ by more than this cause a warning. It is the same limit at which a replica
// whose clock is ahead of the primary's stops serving reads (is_hasty()).
constexpr std::int64_t kClocksApartMs = 100;

Finding as_warning(Finding finding) {
  finding.level = Finding::Level::kWarning;
  return finding;
}

Finding fine(std::string name, std::string subject, std::string text) {
  return {Finding::Level::kOk, std::move(name), std::move(subject), std::move(text)};
}

// Adds the advice to replace or remove the node `id`, unless `id` is empty. Both actions need a
// primary, so `advice_without_primary` keeps the original advice.
Finding or_remove(const std::string& id, Finding missing) {
  missing.advice_without_primary = missing.advice;
  if (id.empty()) return missing;
  missing.advice += "; if it is gone for good, join a new machine with `--name " + id +
                    "`, or run `azimuth member remove " + id + "`";
  return missing;
}

std::string port_in(const std::string& address) { return address.substr(address.rfind(':') + 1); }

// Whether `address` has a host name rather than an IP address. Addresses are resolved before they
// get here, so a host name means that DNS failed.
bool is_named(const std::string& address) {
  return !address.starts_with('[') &&
         address.find_first_not_of("0123456789.:") != std::string::npos;
}

std::optional<Finding> advertise_finding(const NetworkSight& sight) {
  const auto wrong = [&](const std::string& why, const char* more = "") {
    return problem_of("wrong_advertise", "peer.advertise",
                      "peer.advertise is " + sight.advertise + ", " + why,
                      std::string("set peer.advertise to the address at which other nodes reach "
                                  "peer.address, and restart this node") +
                          more);
  };
  const auto is_remote = [](const NodeAnswer& each) { return !is_loopback_address(each.address); };
  if (is_loopback_address(sight.advertise) && std::ranges::any_of(sight.others, is_remote)) {
    return wrong("which nodes on other machines cannot reach");
  }
  if (!sight.advertised) return std::nullopt;
  const NodeAnswer& there = *sight.advertised;
  if (there.boot != 0 && there.boot == sight.boot) return std::nullopt;
  if (there.boot != 0) return wrong("where another node answers: " + there.id);
  if (sight.advertise_is_local) {
    if (sight.boot == 0) return std::nullopt;
    return wrong("where this node does not answer (" + there.detail + ")");
  }
  // The address may still be right: behind some NATs, a machine cannot reach its own public
  // address.
  const Finding foreign = wrong("which is not an address of this machine",
                                "; behind NAT, forward both TCP and UDP from there");
  return sight.doubted ? foreign : as_warning(foreign);
}

// Reports a problem if `node` has the same id as this node, or as another of `sight.others`.
std::optional<Finding> namesake_finding(const NetworkSight& sight, const NodeAnswer& node) {
  const auto is_ours = [&](const NodeAnswer& each) {
    return each.boot != 0 && (each.cluster.empty() || each.cluster == sight.cluster);
  };
  if (!is_ours(node)) return std::nullopt;
  const auto twin = std::ranges::find_if(sight.others, [&](const NodeAnswer& each) {
    return is_ours(each) && each.id == node.id && each.boot != node.boot;
  });
  if (node.id != sight.id && twin == sight.others.end()) return std::nullopt;
  const std::string other = node.id == sight.id ? "this node" : "the node at " + twin->address;
  return problem_of(
      "same_id", node.id,
      "the node at " + node.address + " has the same node.id as " + other + ": " + node.id,
      "give the newer of the two another node.id and an empty node.data_dir");
}

std::optional<Finding> clock_finding(const NodeAnswer& node) {
  if (!node.clock) return std::nullopt;
  const std::int64_t ahead_ms = node.clock->by.ms;
  if (std::abs(ahead_ms) - node.clock->give_or_take.ms <= kClocksApartMs) return std::nullopt;
  return warning_of("clock", node.id,
                    "the clock of " + node.id + " is " + std::to_string(std::abs(ahead_ms)) +
                        " ms " + (ahead_ms > 0 ? "ahead of" : "behind") + " this machine's",
                    "have all machines keep time by NTP: a replica that is ahead of its "
                    "primary serves no reads");
}

Finding persistence_finding(const RedisSight& sight) {
  const std::string redis = "Redis at " + sight.address;
  if (!sight.denied_folder.empty() && keeps_data(sight.appends, sight.saves.value_or(false)))
    return cannot_save(sight);
  if (sight.state.snapshot_failed && sight.saves == true) {
    return warning_of("persistence", sight.address, redis + " could not save its last snapshot",
                      "see its log, and make room on its disk");
  }
  if (sight.appends) return fine("persistence", sight.address, redis + " has an append-only file");
  if (*sight.saves) return fine("persistence", sight.address, redis + " saves snapshots");
  return warning_of("persistence", sight.address,
                    redis + " keeps nothing on disk: appendonly is no, save is empty",
                    "unless it is a cache, " + how_to_turn_aof_on(sight));
}

Finding memory_finding(const RedisSight& sight) {
  const RedisState& state = sight.state;
  const std::string uses = "Redis at " + sight.address + " uses " + size_text(state.memory_used);
  const std::string limited = uses + " of its maxmemory of " + size_text(state.memory_max);
  const bool too_high = sight.machine_bytes != 0 && state.memory_max > sight.machine_bytes;
  if (state.memory_max != 0 && !too_high) return fine("memory", sight.address, limited);
  // A maxmemory below the data would make Redis refuse writes, or evict keys, at once.
  const bool fits = sight.machine_bytes == 0 || state.memory_used < sight.machine_bytes / 5 * 3;
  const std::string first = fits ? "" : "add memory or delete data, and only then ";
  return warning_of(
      "memory", sight.address,
      too_high ? limited + ", but its machine has " + size_text(sight.machine_bytes)
               : uses + " and has no maxmemory",
      first + "set maxmemory to about 60 % of the memory, or the kernel may kill Redis");
}

std::string advice_or_log(const RedisTrouble& trouble) {
  return trouble.advice.empty() ? "see the log of that Redis" : trouble.advice;
}

}  // namespace

Finding problem_of(std::string name, std::string subject, std::string text, std::string advice) {
  return {Finding::Level::kProblem, std::move(name), std::move(subject), std::move(text),
          std::move(advice)};
}

Finding warning_of(std::string name, std::string subject, std::string text, std::string advice) {
  return {Finding::Level::kWarning, std::move(name), std::move(subject), std::move(text),
          std::move(advice)};
}

std::string_view to_string(Finding::Level level) {
  return name_of(std::array<std::string_view, 3>{"ok", "warning", "problem"}, level);
}

void advise_without_primary(Findings& findings) {
  for (Finding& each : findings) {
    if (!each.advice_without_primary.empty()) each.advice = each.advice_without_primary;
  }
}

// --- the network ---------------------------------------------------------------------------------

bool is_loopback_address(const std::string& address) {
  const Result<Endpoint> endpoint = parse_endpoint(address);
  return endpoint.ok() && is_loopback(*endpoint);
}

Finding node_finding(const NodeAnswer& node, std::string_view cluster) {
  using Tcp = NodeAnswer::Tcp;
  const std::string title = (node.id.empty() ? "the node" : node.id) + " at " + node.address;
  const std::string port = port_in(node.address);
  const std::string cause = " (" + node.detail + ")";
  const auto found = [&](const char* name, const std::string& text, const std::string& advice) {
    return problem_of(name, node.address, title + text, advice);
  };
  if (!node.records.empty() && node.records.front().is_refused())
    return release_refused(node.records.front());
  switch (node.tcp) {
    case Tcp::kOtherKey:
      return found("wrong_key", " has another cluster key",
                   "give every node the same cluster.key_file");
    case Tcp::kRefuses:
      return found("link_refused", " refuses a link" + cause,
                   "see that this is a peer.address, and that both nodes have the same "
                   "peer.plaintext and peer.tls_ settings");
    case Tcp::kSilent:
      return found("missing", " is missing: it accepts connections and does not answer",
                   "see whether it is frozen or overloaded, and that this is its peer.address");
    case Tcp::kNotListening:
    case Tcp::kUnreachable:
      if (node.udp) {
        return found("tcp_blocked", " is heard by UDP, but cannot be reached by TCP" + cause,
                     "open TCP port " + port +
                         " in the firewalls between the nodes, and check its peer.advertise");
      }
      if (is_named(node.address)) {
        return found("unresolved", " has a name that does not resolve" + cause,
                     "correct cluster.seeds, or this machine's DNS");
      }
      return or_remove(
          node.id, found("missing", " is missing" + cause,
                         "start azimuth there" + std::string(kBySystemd) +
                             "; if it runs, check the address, and open TCP and UDP port " + port +
                             " in the firewalls"));
    case Tcp::kAnswers:
      break;
  }
  if (!node.cluster.empty() && node.cluster != cluster) {
    return found("other_cluster", " belongs to the cluster " + node.cluster,
                 "give every node the same cluster.name, or correct cluster.seeds");
  }
  if (!node.udp) {
    return found("udp_blocked", " answers by TCP, but not by UDP",
                 "open UDP port " + port + " in the firewalls, at both nodes");
  }
  return fine("node", node.address, title + " answers by TCP and UDP, and has the same key");
}

Findings network_findings(const NetworkSight& sight) {
  Findings findings;
  const auto add = [&](const std::optional<Finding>& finding) {
    if (!finding) return;
    const auto same = [&](const Finding& each) {
      return each.name == finding->name && each.subject == finding->subject;
    };
    if (std::ranges::none_of(findings, same)) findings.push_back(*finding);
  };
  add(advertise_finding(sight));
  for (const NodeAnswer& node : sight.others) add(namesake_finding(sight, node));
  // A wrong peer.advertise or a duplicate id also stops traffic, so do not blame a firewall then.
  const bool explained = std::ranges::any_of(
      findings, [](const Finding& each) { return each.level == Finding::Level::kProblem; });
  for (const NodeAnswer& node : sight.others) {
    Finding finding = node_finding(node, sight.cluster);
    advise_by_records(sight, node, finding);
    if (node.id != sight.id && !(explained && finding.name == "udp_blocked")) add(finding);
    add(clock_finding(node));
  }
  for (const std::string& voter : sight.unheard) {
    const std::string text = voter + " is missing: this node has not heard from it";
    add(or_remove(voter, problem_of("missing", voter, text, "start it" + std::string(kBySystemd))));
  }
  // Only a warning, because the cluster serves and fails over as well without such a member.
  for (const std::string& member : sight.absent_non_voters) {
    const std::string text =
        member + " is missing: it has no vote, but a restart of all voters may wait for it";
    const std::string advice = "start it" + std::string(kBySystemd);
    add(or_remove(member, warning_of("missing", member, text, advice)));
  }
  if (!sight.unreached_by.empty() && !explained) {
    add(problem_of(
        "tcp_blocked", sight.advertise,
        listed(sight.unreached_by) + " cannot reach this node by TCP at " + sight.advertise +
            ", though UDP gets through",
        "open TCP port " + port_in(sight.advertise) + " in the firewalls between the nodes"));
  }
  return findings;
}

// --- Redis ---------------------------------------------------------------------------------------

Finding redis_unreachable(const std::string& address, const std::string& error, bool is_untrusted,
                          const std::string& listening) {
  std::string text = "Redis at " + address + " cannot be reached (" + error + ")";
  std::string advice =
      "start it (on Debian: `sudo systemctl start redis-server`); if it runs, make "
      "redis.address agree with bind and port in redis.conf, and redis.tls with tls-port";
  if (is_untrusted) {
    advice = "if that is its certificate, trust it by redis.tls_ca_file or redis.tls_fingerprints";
  } else if (!listening.empty()) {
    text += ", but something listens at " + listening;
    advice = "add the host of redis.address to bind in redis.conf, or set redis.address = \"" +
             listening + "\"";
  } else if (is_loopback_address(address)) {
    advice +=
        ". If its log says `Bad file format`, as after a power cut, first run `sudo azimuth "
        "trim-aof DIR` with its `dir`; other damage needs `redis-check-aof --fix`";
  }
  return problem_of("redis_down", address, text, advice);
}

Finding own_redis_down(const std::string& program, bool found, bool node_runs) {
  const std::string subject = "redis.command";
  if (!found) {
    return problem_of(
        "redis_down", subject, "redis.command cannot be run: there is no " + program,
        "install your system's package of Redis or Valkey, or write the program's whole path");
  }
  if (!node_runs) return fine("redis_down", subject, "this node will start " + program + " itself");
  return problem_of("redis_down", subject, "this node's " + program + " does not run",
                    "see this node's log for Redis's last words");
}

Finding login_refused(const std::string& address, const std::string& error, bool member) {
  const Finding refused = problem_of(
      "wrong_password", address, "Redis at " + address + " refuses azimuth's login (" + error + ")",
      "set redis.password, and redis.username if there is one, to what it accepts");
  // Outside a cluster, NOAUTH is only a warning, because clients send their own credentials.
  return member || !error.starts_with("NOAUTH") ? refused : as_warning(refused);
}

Finding secret_fails(const std::string& address, const std::string& fault) {
  return problem_of("listener_login", address, fault,
                    "run the command or read the file as azimuth's user: it must give one line, "
                    "which Redis accepts for listen.username");
}

Finding writes_fail(const std::string& address, const RedisTrouble& why) {
  return problem_of("writes_fail", address,
                    std::format("Redis at {} takes no writes: {}", address, why.fact),
                    advice_or_log(why));
}

Finding stray_redis(const std::string& address, std::uint64_t keys) {
  return warning_of("stray_redis", address,
                    "another Redis at " + address +
                        " needs no password: an application with default settings "
                        "writes there, outside the cluster (keys: " +
                        std::to_string(keys) + ")",
                    "unless you need it or its keys, stop it (on Debian: `sudo "
                    "systemctl disable --now redis-server`)");
}

Finding shard_down(const std::string& why, const std::string& advice) {
  return problem_of("shard_down", "shards", why, advice);
}

Finding password_differs(const std::string& primary, const std::string& error) {
  return problem_of("password_differs", "redis.password",
                    "this member has another password than " + primary +
                        ", so its Redis cannot replicate (" + error + ")",
                    "give this node's Redis and its redis.password the password of the others");
}

Finding replica_diverged(const std::string& replica, const std::string& lack) {
  return problem_of("diverged", replica,
                    "the Redis of " + replica + " " + std::string(kDivergedText) +
                        (lack.empty() ? "" : ", which it may be unable to load: " + lack),
                    "find the command under CRITICAL in its log, and give it the primary's "
                    "version, modules, `databases` and `rename-command` lines");
}

Finding command_refused(const RedisTrouble& refusal) {
  const std::string subject =
      refusal.command.empty() ? refusal.fact : "Redis refuses " + refusal.command;
  return problem_of("rights", subject, refusal.fact, advice_or_log(refusal));
}

Finding rights_finding(const std::string& address, Rights rights) {
  const std::string login = "azimuth's login at " + address;
  if (rights == Rights::kAll) return fine("rights", address, login + " has the rights it needs");
  if (rights == Rights::kUnknown) {
    return warning_of("rights", address,
                      login + " may run neither ACL nor MULTI, so its rights are unknown",
                      "give it +acl +@transaction");
  }
  return warning_of("rights", address, login + " may not merge a former primary's writes",
                    "give it ~* +@read +@write +@transaction +select +eval +wait +time");
}

Finding sentinel_finding(const std::string& address, const std::string& group, bool knows,
                         const std::string& error) {
  const std::string sentinel = "the Sentinel at " + address;
  if (knows) return fine("sentinel", address, sentinel + " knows " + group);
  if (error.empty()) {
    return problem_of("sentinel", address, sentinel + " does not know " + group,
                      "set follow.name to a name that SENTINEL MASTERS lists");
  }
  return problem_of(
      "sentinel", address, sentinel + " refuses azimuth (" + error + ")",
      "check follow.sentinels, follow.sentinel_username and follow.sentinel_password");
}

Findings redis_findings(const RedisSight& sight) {
  const RedisState& state = sight.state;
  const std::string& address = sight.address;
  Findings findings;
  if (const std::string why = why_unsupported(state.release()); !why.empty()) {
    findings.push_back(
        problem_of("version", address, "at " + address + ": " + why, "replace that server"));
  } else {
    findings.push_back(fine("version", address, state.release().text + " answers at " + address));
  }
  if (state.mode == "cluster" && !sight.sharded) {
    findings.push_back(problem_of("mode", address,
                                  "Redis at " + address + " is a node of a Redis Cluster",
                                  "write cluster://" + address + ", or list it under [shards]"));
  }
  if (const RedisTrouble why = trouble_with_writes(state); !why.empty()) {
    findings.push_back(writes_fail(address, why));
  }
  if (sight.program_replaced) {
    findings.push_back(
        warning_of("redis_replaced", address,
                   "Redis at " + address + " runs a program that was since replaced or removed",
                   sight.is_own ? "restart this node, while the others are in sync (with systemd: "
                                  "`sudo systemctl restart azimuth`)"
                                : "restart that Redis"));
  }
  if (state.loading) {  // Redis reports no append-only file while it loads
    findings.push_back(warning_of(
        "loading", address, "Redis at " + address + " is loading its data", "wait, and ask again"));
    return findings;
  }
  if (sight.saves || sight.appends) findings.push_back(persistence_finding(sight));
  findings.push_back(memory_finding(sight));
  return findings;
}

Finding members_differ(const std::string& what, const std::string& here, const std::string& node,
                       const std::string& there) {
  return warning_of("members_differ", what + " at " + node,
                    what + " is " + here + " here and " + there + " at " + node,
                    "make it the same on all members");
}

Finding members_differ(const std::string& difference) {
  if (const std::optional<Finding> problem = aof_problem(difference)) return *problem;
  if (const RedisTrouble told = difference_from_sentence(difference); !told.advice.empty())
    return warning_of("members_differ", difference, told.fact, told.advice);
  const std::string align = "run `azimuth align` to give all members what the primary has";
  const std::string later = "once there is a primary, " + align;
  return {Finding::Level::kWarning, "members_differ", difference, difference, align, later};
}

// --- the node ------------------------------------------------------------------------------------

Finding running_finding(const std::string& id, const std::string& file, const RunSight& sight) {
  using Unit = RunSight::Unit;
  if (sight.unit == Unit::kFailing) {
    return problem_of(
        "running", id,
        "azimuth.service does not come up" +
            (sight.last_words.empty() ? "" : ": " + sight.last_words),
        "mend the cause in `sudo journalctl -u azimuth`, and run `sudo systemctl restart azimuth`");
  }
  const std::string text = "this node, " + id + (sight.runs ? ", runs" : ", is not running");
  const bool is_expected =
      sight.unit == Unit::kNone ? sight.has_state : sight.unit == Unit::kEnabled;
  if (sight.runs || !is_expected) return fine("running", id, text);
  return problem_of("running", id, text,
                    sight.unit == Unit::kNone
                        ? "run `azimuth run --config " + shell_word(file) + "`"
                        : "run `sudo systemctl start azimuth`");
}

Finding certificate_expired(const std::string& fault) {
  return problem_of("certificate_expired", fault, fault,
                    "replace the file; this node reads it again by itself");
}

Finding not_ready(const std::string& reason, const std::string& advice) {
  return problem_of("not_ready", "node", "this node is not ready: " + reason,
                    advice.empty() ? "if this lasts, run `azimuth doctor` at each node" : advice);
}

Findings admin_findings(const Settings& settings) {
  const AdminSettings& admin = *settings.admin;
  const std::string address = to_string(admin.address);
  const std::string text = "the admin listener at " + address + " has no admin.password, so ";
  const std::string who =
      is_loopback(admin.address) ? "any user of this machine" : "whoever reaches it";
  Findings all;
  if (settings.cluster && !admin.protect_operations) {
    all.push_back(warning_of("admin_open", address, text + who + " is an operator",
                             "add `protect_operations = true` under [admin] on every node"));
  } else {
    all.push_back(fine("admin_open", address, text + who + " can read the status"));
  }
  if (admin.address.kind == Endpoint::Kind::kTcp && is_loopback(admin.address) &&
      admin.hosts.empty()) {
    all.push_back(warning_of(
        "admin_hosts", address, "a web page in a browser on this machine can read " + address,
        R"(add `hosts = ["localhost"]` under [admin], with the name of any reverse proxy)"));
  }
  return all;
}

// A pod is assumed to be reachable from other machines. Its listener is set by command-line
// arguments, which `azimuth doctor` does not see.
Finding redis_open(const std::string& address, const Settings& settings) {
  const std::string text = "Redis at " + address + " has no password, so ";
  const auto is_local = [](const ListenSettings& each) { return is_loopback(each.address); };
  const bool is_pod = settings.cluster && !settings.cluster->stateful_set.empty();
  if (!is_pod && std::ranges::all_of(settings.listen, is_local)) {
    return fine("no_password", address, text + "any user of this machine can use it");
  }
  // Only a cluster, or a node that runs its Redis, makes a CONFIG SET survive a restart of Redis.
  const bool lasts = settings.cluster || runs_redis(settings);
  const std::string set_password =
      std::string("unless a firewall guards the port, send CONFIG SET requirepass, ") +
      (lasts ? "" : "put it into Redis's redis.conf or arguments too, ") +
      "and set redis.password to the same on every node";
  return warning_of("no_password", address, text + "whoever reaches this node can use it",
                    is_pod ? "give the chart auth.existingSecret or auth.password" : set_password);
}

Finding settings_unknown() {
  return warning_of("no_settings", "node",
                    "without its settings, only the node's own findings are shown",
                    "run `azimuth doctor FILE` on its machine");
}

}  // namespace azimuth
