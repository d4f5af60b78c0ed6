// Implements `azimuth doctor`. "This node" is the node whose settings are being checked, which may
// or may not be running. A "finding" is the result of one check: ok, a warning or a problem.
#include "proxy/tools/doctor.h"

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "conf/pod_name.h"
#include "health/base/received_text.h"
#include "health/operations/disk_finding.h"
#include "health/operations/followed_findings.h"
#include "health/operations/outdated_advice.h"
#include "proxy/control/admin/status_reader.h"
#include "proxy/control/admin/status_table.h"
#include "proxy/group/data_dir/state_file.h"
#include "proxy/group/membership.h"
#include "proxy/group/network/reach_watch.h"
#include "proxy/group/topology_of.h"
#include "proxy/net/host_addresses.h"
#include "proxy/net/name_lookup.h"
#include "proxy/tools/doctor_certificates.h"
#include "proxy/tools/doctor_redis.h"
#include "proxy/tools/status_client.h"

namespace azimuth {
namespace {

bool knows_alive(const NodeAnswer& answer, const std::string& id) {
  const auto record = std::ranges::find(answer.records, id, &NodeRecord::id);
  return record != answer.records.end() && record->lives();
}

bool leads(const NodeAnswer& answer) {
  return !answer.records.empty() && answer.records.front().leader == answer.records.front().id;
}

// Probes this node and its configured seeds, and then every member and witness (a voter without a
// Redis) that those nodes know.
class NetworkExam {
 public:
  NetworkExam(const RunOptions& options, std::set<std::string> removed)
      : settings_(options.settings),
        access_{settings_.cluster->name, *options.keys, settings_.peer->plaintext,
                options.certificates},
        sight_{settings_.node.id, settings_.cluster->name, 0, to_string(settings_.peer->advertise)},
        removed_(std::move(removed)) {
    try_self_and_seeds();
    try_known_nodes();
  }

  bool runs() const { return sight_.boot != 0; }

  Findings findings(const RedisExam& redis) {
    sight_.doubted = runs() && std::ranges::none_of(sight_.others, [&](const NodeAnswer& each) {
                       return knows_alive(each, sight_.id);
                     });
    // A successful UDP probe from `azimuth doctor` does not prove that UDP works for the node. A
    // firewall may let the probe's replies through, but block the node's own port. So count UDP as
    // broken for each peer that the running node does not see as alive.
    for (NodeAnswer& each : sight_.others) {
      if (runs() && own_.udp && !knows_alive(own_, each.id)) each.udp = false;
    }
    keep_newest_records(own_);
    for (const NodeAnswer& each : sight_.others) keep_newest_records(each);
    Findings all = network_findings(sight_);
    warn_of_loopback_name(all);
    for (const NodeRecord& each : sight_.records) add_record_findings(each, all);
    append_findings(all, differences(redis));
    return all;
  }

 private:
  // Resolves `endpoint`, and adds to `wanted` each of its addresses that has not been probed yet.
  // One host name may resolve to several nodes. A name that does not resolve is added unchanged, so
  // that its probe fails and the failure is reported.
  void want(const Endpoint& endpoint, std::vector<Endpoint>& wanted) {
    const NameLookup::Answer found = look_up(endpoint);
    if (found.addresses.empty()) wanted.push_back(endpoint);
    for (const SocketAddress& address :
         addresses_to_gossip_with(found.addresses, peer_address(sight_.advertise))) {
      const std::string text = datagram_address_text(address.get());
      const Result<Endpoint> numeric = parse_endpoint(text);
      const bool room = tried_.size() < 2 * ReachWatch::kTargetsMax;
      if (numeric.ok() && room && tried_.insert(text).second) wanted.push_back(*numeric);
    }
  }

  void warn_of_loopback_name(Findings& all) const {
    const Endpoint& name = settings_.peer->advertise;
    if (is_loopback(name) || !is_loopback_address(sight_.advertise) || !sight_.others.empty())
      return;
    all.push_back(
        warning_of("wrong_advertise", "peer.advertise",
                   "peer.advertise leads to " + sight_.advertise + ", so no other machine can join",
                   "give " + name.host +
                       " this machine's address in /etc/hosts, or write that address in "
                       "peer.advertise, and restart this node"));
  }

  void try_self_and_seeds() {
    const PeerSettings& peer = *settings_.peer;
    const Result<Endpoint> numeric = announced_endpoint(peer.advertise, peer.address);
    const Endpoint advertise = numeric.ok() ? *numeric : peer.advertise;
    const std::optional<SocketAddress> address = numeric_address(advertise);
    sight_.advertise = to_string(advertise);
    sight_.advertise_is_local = address && is_local_address(*address);
    std::vector<Endpoint> wanted = {reached_locally(peer.address), advertise};
    tried_ = {to_string(wanted[0]), sight_.advertise};
    for (const Endpoint& seed : settings_.cluster->seeds) want(seed, wanted);
    std::vector<NodeAnswer> answers = probe_nodes(wanted, access_);
    own_ = answers[0];
    if (own_.id == sight_.id) sight_.boot = own_.boot;
    // Report any process that listens on peer.address but does not identify as this node. Either
    // the settings or the cluster key have changed since the node started, or another program has
    // the port.
    if (own_.tcp >= NodeAnswer::Tcp::kSilent && sight_.boot == 0) sight_.others.push_back(own_);
    if (!listens_at(peer.address, advertise) || !sight_.advertise_is_local) {
      sight_.advertised = answers[1];
    }
    // In a Kubernetes StatefulSet, the seeds may name pods that do not exist, because the set
    // currently has fewer replicas. So once the cluster has been founded, an unreachable seed is
    // not reported as a problem.
    const bool is_founded_pod = pod_ordinal(settings_.cluster->stateful_set, sight_.id) &&
                                !own_.records.empty() && own_.records.front().has_state;
    for (std::size_t i = 2; i < answers.size(); ++i) {
      if (is_founded_pod && answers[i].tcp < NodeAnswer::Tcp::kSilent) {
        tried_.erase(answers[i].address);
      } else {
        take(std::move(answers[i]));
      }
    }
  }

  void try_known_nodes() {
    std::vector<Endpoint> wanted;
    std::map<std::string, std::string> ids;  // maps each address to its node id
    std::vector<NodeAnswer> sources = sight_.others;
    sources.push_back(own_);
    for (const NodeAnswer& source : sources) {
      for (const NodeRecord& record : source.records) {
        const bool sidecar = !record.member && !record.wants_vote;
        const Result<Endpoint> endpoint = parse_endpoint(record.address);
        if ((sidecar && record.id != sight_.id) || removed_.contains(record.id)) continue;
        ids[record.address] = record.id;
        if (endpoint.ok()) want(*endpoint, wanted);
      }
    }
    for (NodeAnswer& answer : probe_nodes(wanted, access_)) {
      // Skip an address that does not answer and is recorded under this node's own id. This node
      // had that address in an earlier run, so the silence is no problem.
      if (answer.boot != 0 || ids[answer.address] != sight_.id) take(std::move(answer));
    }
    for (NodeAnswer& each : sight_.others) {
      if (each.id.empty()) each.id = ids[each.address];
    }
    // Do not report removed nodes. If the cluster has a primary, also ignore unreachable seeds that
    // no node knows any more.
    const bool has_primary = leads(own_) || std::ranges::any_of(sight_.others, leads);
    std::erase_if(sight_.others, [&](const NodeAnswer& each) {
      return removed_.contains(each.id) ||
             (has_primary && each.id.empty() && each.tcp < NodeAnswer::Tcp::kSilent);
    });
  }

  void take(NodeAnswer answer) {
    if (answer.boot == 0 || answer.boot != sight_.boot) sight_.others.push_back(std::move(answer));
  }

  void keep_newest_records(const NodeAnswer& source) {
    const auto order = [](const NodeRecord& each) {
      return std::pair(each.incarnation, each.version);
    };
    for (const NodeRecord& record : source.records) {
      if (!record.takes_part() || removed_.contains(record.id)) continue;
      const auto known = std::ranges::find(sight_.records, record.id, &NodeRecord::id);
      if (known == sight_.records.end()) {
        sight_.records.push_back(record);
      } else if (order(record) > order(*known)) {
        *known = record;
      }
    }
  }

  Findings differences(const RedisExam& redis) const {
    Findings all;
    const std::uint32_t expected = settings_.cluster->bootstrap_expect;
    const std::uint32_t release = release_number(redis.release);
    const NodeRecord* primary = nullptr;
    for (const NodeAnswer& each : sight_.others) {
      if (!settings_.redis || each.records.empty() || !each.records.front().member) continue;
      const NodeRecord& record = each.records.front();
      if (leads(each)) primary = &record;
      const bool is_pod = pod_ordinal(settings_.cluster->stateful_set, record.id).has_value();
      if (!record.has_state && !is_pod && record.bootstrap_expect != expected) {
        all.push_back(members_differ("cluster.bootstrap_expect", std::to_string(expected),
                                     record.id, std::to_string(record.bootstrap_expect)));
      }
      if (release != 0 && record.release != 0 && record.release != release) {
        all.push_back(members_differ("the server", release_text(release), record.id,
                                     release_text(record.release)));
        if (leads(each) && !can_copy(record.needs.format, copy_format(redis.release))) {
          all.push_back(problem_of("version", "members",
                                   "this node's Redis is too old to load a copy of the primary's",
                                   "upgrade it to " + release_text(record.release)));
        }
      }
    }
    if (primary == nullptr || !redis.logged_in) return all;
    append_findings(all, compare_with_primary(*settings_.redis, redis, *primary, access_));
    return all;
  }

  const Settings& settings_;
  const PeerAccess access_;
  NetworkSight sight_;
  const std::set<std::string> removed_;
  NodeAnswer own_;  // the result of probing this node's own peer.address
  std::set<std::string> tried_;
};

// Checks Redis and the network, and returns the findings. `status` is the node's /status, or empty.
// Also records in `run` whether the node is running and has saved state.
Findings examine(const RunOptions& options, const Json& status,
                 const std::optional<Installation>& installed, RunSight& run) {
  const Settings& settings = options.settings;
  const RedisExam redis = examine_redis(options);
  Findings all = redis.findings;
  if (installed) append_findings(all, find_stray_redis(settings, redis));
  if (!settings.cluster) return all;
  append_findings(all, certificate_name_findings(settings, options.tls));
  if (installed && installed->sight.unit != RunSight::Unit::kNone)
    append_findings(all, daily_backup_findings());
  if (const std::optional<Finding> found = merge_keys_finding(settings)) all.push_back(*found);
  SizeSight size = redis.size;
  const double rate = number_of(member(member(status, "cluster"), "backlog"), "write_bytes_per_s");
  size.write_bytes_per_s = static_cast<std::uint64_t>(std::clamp(rate, 0.0, 1e12));
  if (installed && runs_redis(settings)) size.grace_s = installed->grace_s;
  append_findings(all, size_findings(size));
  const std::vector<std::string> removed = texts_of(member(status, "cluster"), "removed");
  NetworkExam network(options, {removed.begin(), removed.end()});
  append_findings(all, network.findings(redis));
  std::error_code error;
  run.has_state = std::filesystem::exists(settings.node.data_dir + "/" + saved::kState.name, error);
  run.runs = run.runs || network.runs();
  return all;
}

// Merges the running node's findings (`told`) into `all`. Only the node knows some problems, such
// as that others cannot reach it. If both lists cover the same check, the more severe finding is
// kept.
void add_findings_of_node(const Findings& told, Findings& all) {
  for (const Finding& finding : told) {
    const auto known = std::ranges::find_if(all, [&](const Finding& each) {
      return each.subject == finding.subject && (each.name == finding.name || each.name == "node");
    });
    if (known == all.end()) {
      all.push_back(finding);
    } else if (known->level < finding.level) {
      *known = finding;
    }
  }
}

// Adds a problem if the primary reports members whose Redis is too old to load a copy of its data.
void add_members_too_old(const Reasons& reasons, Findings& all) {
  for (const Why& why : reasons) {
    if (why.code != WhyCode::kRedisTooOld) continue;
    const RedisTrouble told = write_trouble_from_sentence(why.text());
    all.push_back(problem_of("version", "members", told.fact, told.advice));
  }
}

// Returns what a running node says of a Redis Cluster's zones, or null.
const Finding* placement_in(const NodeReport& node) {
  if (!node.shards || node.shards->placement.finding.name.empty()) return nullptr;
  return &node.shards->placement.finding;
}

// Returns the running node's report, with the findings that only `azimuth doctor` shows. The one
// about a power cut assumes that each Redis restarts as it runs now. So it is left out while
// another finding says that a member's `appendonly` is amiss.
NodeReport report_for_doctor(const Json& status) {
  NodeReport node = report_in(status);
  if (const Finding* const placement = placement_in(node)) {
    if (std::ranges::count(node.findings, placement->name, &Finding::name) == 0)
      node.findings.push_back(*placement);
  }
  if (!node.cluster || !node.cluster->power_cut) return node;
  const auto is_about_aof = [](const config::Note& note) {
    return note.text.find("appendonly") != std::string::npos;
  };
  if (std::ranges::none_of(node.cluster->config, is_about_aof))
    node.findings.push_back(*node.cluster->power_cut);
  return node;
}

// Returns whether the node may have an admin password. An older release does not report this in
// /status. For such a node, assume that there is a password if this command was given one to send.
bool may_have_password(const Json& status) {
  return status.contains("admin_password") ? is_true(status, "admin_password")
                                           : std::getenv(kAdminPasswordVariable) != nullptr;
}

// `per_server` says that each of many servers may have the same findings, which the text then
// groups.
int print_diagnosis(live::Diagnosis diagnosis, bool as_json, bool per_server) {
  const Findings& all = diagnosis.findings;
  const auto problems = std::ranges::count(all, Finding::Level::kProblem, &Finding::level);
  const auto warnings = std::ranges::count(all, Finding::Level::kWarning, &Finding::level);
  if (as_json) {
    std::puts(one_line(findings_json(all)).c_str());
  } else {
    if (per_server) diagnosis.findings = grouped_by_server(all);
    std::string text = diagnosis_text(diagnosis, true);
    if (prints_colors()) text = with_commands_highlighted(std::move(text));
    std::printf("%s\n%td problem%s, %td warning%s\n", text.c_str(), problems,
                problems == 1 ? "" : "s", warnings, warnings == 1 ? "" : "s");
  }
  return problems == 0 && std::fflush(stdout) == 0 ? 0 : kExitFault;
}

}  // namespace

int run_doctor(const RunOptions* options, const std::optional<Installation>& installed,
               const std::string& admin, bool as_json) {
  const Result<Endpoint> endpoint = admin_endpoint(admin);
  if (!endpoint.ok() && options == nullptr) {
    std::fprintf(stderr, "azimuth doctor: --addr %s\n", endpoint.error().message.c_str());
    return kExitMistake;
  }
  const Result<Json> asked =
      endpoint.ok() ? fetch_status(*endpoint, kProbePatience.ms) : Result<Json>(endpoint.error());
  if (options == nullptr && !asked.ok()) {
    std::fprintf(stderr,
                 "azimuth doctor: no settings file, and no answer from %s: %s\n"
                 "Name the node's settings or its Redis: azimuth doctor FILE, or azimuth doctor "
                 "--redis ADDR:PORT\n",
                 without_controls(admin).c_str(), asked.error().message.c_str());
    return kExitFault;
  }
  if (options == nullptr) {
    NodeReport node = report_for_doctor(*asked);
    append_findings(node.findings, {running_finding(node.id, "", {true}), settings_unknown()});
    return print_diagnosis(live::diagnose(node), as_json, false);
  }
  const Settings& settings = options->settings;
  const bool answers = asked.ok() && text_of(*asked, "node") == settings.node.id;
  // Judge from the node's response whether its admin listener has a password. Reading the settings
  // file is not enough, because the password may come from elsewhere, for example from --set.
  const bool refused = !asked.ok() && asked.error().code == ErrorCode::kRefused;
  const bool guarded = refused || (asked.ok() && may_have_password(*asked));
  const Json status = answers ? *asked : Json::object();
  RunSight run = installed ? installed->sight : RunSight{};
  run.runs = run.runs || answers || refused;
  Findings all;
  if (installed && installed->account) all = denied_files(*options, *installed->account);
  if (settings.cluster || runs_redis(settings))
    append_findings(all, full_disk_findings(settings.node.data_dir, "node.data_dir"));
  // This Redis may be down because of its disk, and then cannot name its folder.
  if (runs_redis(settings))
    append_findings(all, full_disk_findings(redis_directory(settings), "Redis's folder"));
  append_findings(all, examine(*options, status, installed, run));
  if (settings.admin && settings.admin->password.empty() && !guarded) {
    append_findings(all, admin_findings(settings));
  }
  const bool can_tell = settings.cluster || endpoint.ok() || run.unit != RunSight::Unit::kNone;
  if (can_tell) all.push_back(running_finding(settings.node.id, options->config_file, run));
  NodeReport node = report_for_doctor(status);
  // The node has polled every server for its zone, so its verdict replaces this command's own.
  if (const Finding* const placement = placement_in(node))
    std::erase_if(all, [&](const Finding& each) { return each.name == placement->name; });
  add_findings_of_node(node.findings, all);
  add_members_too_old(node.why, all);
  blame_full_disks(all);
  node.findings = std::move(all);
  // If the node did not answer, `ready` is false only because its status is empty. Set it to true,
  // so that diagnose() does not report "not ready" without a reason. The code below writes the
  // headline for this case.
  node.ready = node.ready || !answers;
  live::Diagnosis diagnosis = live::diagnose(node);
  if (!answers) {
    diagnosis.service = !can_tell  ? ""
                        : run.runs ? "This node runs"
                                   : "Clients are not served here";
    diagnosis.headline = run.runs ? "Its admin listener does not say whether it serves clients"
                                  : "This node is not running";
  }
  return print_diagnosis(std::move(diagnosis), as_json, settings.shards || settings.follow);
}

}  // namespace azimuth
