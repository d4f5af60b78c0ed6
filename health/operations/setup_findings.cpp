#include "health/operations/setup_findings.h"

#include <algorithm>
#include <format>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <utility>

#include "conf/cluster_values.h"
#include "conf/nearest.h"
#include "conf/quoted.h"
#include "conf/settings_table.h"
#include "conf/text.h"
#include "health/base/why.h"

namespace azimuth {
namespace {

using NodeIds = std::vector<std::string>;
using NodesByText = std::map<std::string, NodeIds>;
using SetupRole = NodeSetup::Role;

// The words of cluster.meant_differences that are no setting's key.
constexpr const char* kTlsWord = "tls";
constexpr const char* kReleaseWord = "release";
constexpr const char* kOlderNodesWord = "older_nodes";
constexpr const char* kRestartWord = "restart";

constexpr const char* kRestartBySystemd = " (with systemd: `sudo systemctl restart azimuth`)";

bool is_meant(const NodeSetup& node, std::string_view word) {
  return std::ranges::count(node.meant, word) != 0;
}

bool serves_clients(const NodeSetup& node) {
  return node.role == SetupRole::kMember || node.role == SetupRole::kSidecar;
}

bool is_compared(const NodeSetup& node, bool with_witnesses) {
  return node.role == SetupRole::kMember || (with_witnesses && node.role == SetupRole::kWitness);
}

// Returns "a, b and c". A cluster may have hundreds of sidecars, so a long list is cut.
std::string some_of(NodeIds names) {
  constexpr std::size_t kNamedMax = 5;
  if (names.size() > kNamedMax + 1) {
    const std::string rest = std::to_string(names.size() - kNamedMax) + " more";
    names.resize(kNamedMax);
    names.push_back(rest);
  }
  return listed(names);
}

// Returns "5 at a and b; 20 at c".
std::string places_of(const NodesByText& nodes) {
  return joined(nodes, "; ", [](const auto& each) {
    const bool is_unset = each.first.empty() || each.first == "\"\"";
    return (is_unset ? "not set" : each.first) + " at " + some_of(each.second);
  });
}

std::string if_meant(const NodesByText& nodes_by_word) {
  return ". If it is meant, add to cluster.meant_differences " +
         joined(nodes_by_word, ", and ", [](const auto& each) {
           return azimuth::quoted(each.first) + " at " + some_of(each.second);
         });
}

const std::string& most_common(const NodesByText& nodes) {
  return std::ranges::max_element(nodes, {}, [](const auto& each) { return each.second.size(); })
      ->first;
}

NodeIds nodes_without(const NodesByText& nodes, const std::string& text) {
  NodeIds others;
  for (const auto& [each, ids] : nodes) {
    if (each != text) others.insert(others.end(), ids.begin(), ids.end());
  }
  std::ranges::sort(others);
  return others;
}

void add_once(NodeIds& ids, const std::string& id) {
  if (ids.empty() || ids.back() != id) ids.push_back(id);
}

// Returns what a node without a value of its own should use.
std::string cluster_or_default(const ClusterValues& values, const std::string& key) {
  const auto found = values.find(key);
  return found != values.end() && !found->second.empty() ? found->second : default_value(key);
}

std::string lacks_values(const NodeIds& ids) {
  return "the cluster's value is not in force at " + some_of(ids) +
         ", so run `azimuth doctor` there";
}

// --- durability ----------------------------------------------------------------------------------

// The ports that have one durability, without those whose durability is meant.
struct PortGroup {
  NodeIds names;  // such as "c (10.0.0.3:6380)"
  NodesByText nodes_by_word;
  NodeIds overriding, following;  // the nodes that have a value of their own, and those without
};

// `counts` is asked with a node and the index of its port.
PortGroup ports_with(const NodeSetups& setups, Durability durability,
                     const std::function<bool(const NodeSetup&, std::size_t)>& counts) {
  PortGroup group;
  for (const auto& [id, node] : setups) {
    for (std::size_t i = 0; serves_clients(node) && i < node.ports.size(); ++i) {
      const PortSetup& port = node.ports[i];
      const std::string key = key_of_port(kDurabilityKey, i);
      if (port.protocol == Protocol::kSentinel || port.durability != durability) continue;
      if (is_meant(node, key) || !counts(node, i)) continue;
      group.names.push_back(id + " (" + port.address + ")");
      group.nodes_by_word[key].push_back(id);
      add_once(node.own.contains(key) ? group.overriding : group.following, id);
    }
  }
  return group;
}

void find_weaker_ports(const NodeSetups& setups, const ClusterValues& values, Findings& all) {
  const bool by_cluster = cluster_or_default(values, kDurabilityKey) == "\"quorum\"";
  const PortGroup strong =
      ports_with(setups, Durability::kQuorum, [](const NodeSetup&, std::size_t) { return true; });
  // Adding a `quorum` port behind an `async` one offers clients a choice, and weakens nothing.
  const auto is_weaker = [&](const NodeSetup& node, std::size_t index) {
    if (by_cluster || strong.nodes_by_word.contains(key_of_port(kDurabilityKey, index)))
      return true;
    return std::ranges::none_of(std::span(node.ports).subspan(index), [](const PortSetup& port) {
      return port.durability == Durability::kQuorum && port.protocol != Protocol::kSentinel;
    });
  };
  const PortGroup weak = ports_with(setups, Durability::kAsync, is_weaker);
  if (weak.names.empty() || (!by_cluster && strong.names.empty())) return;
  std::vector<std::string> steps;
  if (!by_cluster) steps.emplace_back("run `azimuth config set durability quorum`");
  if (!weak.overriding.empty()) {
    steps.push_back("remove `durability = \"async\"` from the settings of " +
                    some_of(weak.overriding) + ", and reload");
  }
  if (by_cluster && !weak.following.empty()) steps.push_back(lacks_values(weak.following));
  // One `quorum` port among many `async` ones is the exception, and is the one to mark.
  const bool marks_strong = !by_cluster && strong.names.size() < weak.names.size();
  all.push_back(warning_of(
      "weaker_port", kDurabilityKey,
      std::format("a failover can lose writes acknowledged at {}: durability is `async` there, but "
                  "`quorum` {}",
                  some_of(weak.names),
                  by_cluster ? "in the cluster's settings" : "at " + some_of(strong.names)),
      joined(steps, "; ") + if_meant((marks_strong ? strong : weak).nodes_by_word)));
}

// --- settings ------------------------------------------------------------------------------------

// Returns the keys under which `node` has the cluster's `key`: one for each port with data, if it
// is a listener's.
std::vector<std::string> keys_at(const NodeSetup& node, const std::string& key) {
  if (!key.starts_with("listen.")) return {key};
  std::vector<std::string> keys;
  for (std::size_t i = 0; i < node.ports.size(); ++i) {
    if (node.ports[i].protocol != Protocol::kSentinel) keys.push_back(key_of_port(key, i));
  }
  return keys;
}

std::string set_command(const std::string& key, const std::string& value) {
  if (value == default_value(key)) return "run `azimuth config unset " + key + "`";
  // The cluster's only texts are choices, which need no quotes.
  const std::string typed = value.starts_with('"') ? value.substr(1, value.size() - 2) : value;
  return "run `azimuth config set " + key + " " + shell_word(typed) + "`";
}

Finding settings_differ(const std::string& key, const NodesByText& nodes, const NodeIds& odd,
                        const std::string& advice) {
  return warning_of("settings_differ", key, "nodes differ in " + key + ": " + places_of(nodes),
                    advice + if_meant({{key, odd}}));
}

void compare_cluster_key(const NodeSetups& setups, const ClusterValues& values,
                         const std::string& key, Findings& all) {
  const bool with_witnesses = key == kPartitionKey || key == "cluster.prefer";
  const std::string by_default = default_value(key);
  NodesByText nodes;
  std::set<std::string> overriding;
  bool has_several = false;  // a node's ports differ among themselves
  for (const auto& [id, node] : setups) {
    if (node.is_older() || !is_compared(node, with_witnesses) || is_meant(node, key)) continue;
    std::set<std::string> used;
    for (const std::string& each : keys_at(node, key)) {
      used.insert(node.values.contains(each) ? node.values.at(each) : by_default);
      if (node.own.contains(each)) overriding.insert(id);
    }
    has_several = has_several || used.size() > 1;
    if (!used.empty()) nodes[joined(used, " and ")].push_back(id);
  }
  if (nodes.size() < 2) return;
  const std::string shared = cluster_or_default(values, key);
  const bool cluster_decides = shared != by_default && nodes.contains(shared);
  const std::string wanted = cluster_decides ? shared : most_common(nodes);
  const NodeIds odd = nodes_without(nodes, wanted);
  if (has_several)
    return all.push_back(settings_differ(key, nodes, odd, "give the members the same listeners"));
  NodeIds own, others;
  for (const std::string& id : odd) (overriding.contains(id) ? own : others).push_back(id);
  std::vector<std::string> steps;
  if (wanted != shared) steps.push_back(set_command(key, wanted));
  if (!own.empty())
    steps.push_back("remove " + key + " from the settings of " + some_of(own) + ", and reload");
  if (wanted == shared && !others.empty()) steps.push_back(lacks_values(others));
  all.push_back(settings_differ(key, nodes, odd, joined(steps, "; ")));
}

void compare_setting(const NodeSetups& setups, const ComparedSetting& setting, Findings& all) {
  const std::string key(setting.key);
  NodesByText nodes;
  for (const auto& [id, node] : setups) {
    const bool counts = is_compared(node, setting.concerns_witnesses) && !is_meant(node, key);
    if (counts && node.values.contains(key)) nodes[node.values.at(key)].push_back(id);
  }
  if (nodes.size() < 2) return;
  // The advice must never be to remove a password.
  const std::string wanted =
      setting.is_hidden && nodes.contains("set") ? "set" : most_common(nodes);
  const NodeIds odd = nodes_without(nodes, wanted);
  const std::size_t dot = key.find('.');
  const bool needs_restart = find_setting(key.substr(0, dot), key.substr(dot + 1))->needs_restart;
  all.push_back(settings_differ(
      key, nodes, odd,
      std::format("set {} at {} as at {}, and {}", key, some_of(odd), nodes.at(wanted).front(),
                  needs_restart ? "restart there" : "reload")));
}

// --- TLS -----------------------------------------------------------------------------------------

// How a node's ports are protected, from the least to the most.
constexpr std::array<const char*, 4> kProtections = {"plain text", "TLS and plain text", "TLS",
                                                     "TLS with client certificates"};

// Returns an index into kProtections, or nothing if `node` has no port that `counts`.
std::optional<std::size_t> protection_of(const NodeSetup& node,
                                         const std::function<bool(const PortSetup&)>& counts) {
  std::vector<PortSetup> ports = node.ports;
  std::erase_if(ports, std::not_fn(counts));
  if (ports.empty()) return std::nullopt;
  if (std::ranges::all_of(ports, &PortSetup::needs_certificate)) return 3;
  if (std::ranges::all_of(ports, &PortSetup::tls)) return 2;
  return std::ranges::any_of(ports, &PortSetup::tls) ? 1 : 0;
}

void compare_tls(const NodeSetups& setups, bool of_sentinel, Findings& all) {
  const auto is_of_kind = [&](const PortSetup& port) {
    return (port.protocol == Protocol::kSentinel) == of_sentinel;
  };
  const auto is_open = [&](const PortSetup& port) { return is_of_kind(port) && !port.is_local; };
  // Local ports count only at members that have no others, as on one machine.
  const bool all_local = std::ranges::none_of(setups, [&](const auto& each) {
    return each.second.role == SetupRole::kMember &&
           std::ranges::any_of(each.second.ports, is_open);
  });
  std::map<std::string, std::size_t> protections;
  std::size_t best = 0;
  for (const auto& [id, node] : setups) {
    if (!serves_clients(node) || is_meant(node, kTlsWord)) continue;
    const bool is_member = node.role == SetupRole::kMember;
    const auto protection = protection_of(node, [&](const PortSetup& port) {
      const bool is_unix = port.address.starts_with("unix:");
      return is_open(port) || (is_member && all_local && is_of_kind(port) && !is_unix);
    });
    if (!protection) continue;
    protections[id] = *protection;
    if (is_member) best = std::max(best, *protection);
  }
  NodesByText nodes;
  for (const auto& [id, protection] : protections) {
    // A sidecar differs only if it serves in plain text what some member does not.
    const bool is_exposed = protection < 2 && best >= 2;
    if (setups.at(id).role == SetupRole::kMember || is_exposed)
      nodes[kProtections.at(protection)].push_back(id);
  }
  if (nodes.size() < 2) return;
  const NodeIds odd = nodes_without(nodes, kProtections.at(best));
  all.push_back(warning_of(
      "tls_differs", of_sentinel ? "sentinel" : "listen",
      std::format("nodes differ in TLS at their {} ports: {}", of_sentinel ? "Sentinel" : "client",
                  places_of(nodes)),
      std::format("give the listeners of {} the `tls_` settings that {} has, and restart there",
                  some_of(odd), nodes.at(kProtections.at(best)).front()) +
          if_meant({{kTlsWord, odd}})));
}

// --- releases ------------------------------------------------------------------------------------

void compare_releases(const NodeSetups& setups, Findings& all) {
  NodesByText nodes;
  for (const auto& [id, node] : setups) {
    if (is_compared(node, true) && !is_meant(node, kReleaseWord))
      nodes[node.is_older() ? kOlderRelease : node.release].push_back(id);
  }
  if (nodes.size() < 2) return;
  // An older node cannot mark anything, so the others have to.
  const std::string unmarked = nodes.contains(kOlderRelease) ? kOlderRelease : most_common(nodes);
  all.push_back(warning_of("releases_differ", "azimuth",
                           "nodes differ in azimuth's release: " + places_of(nodes),
                           "finish the upgrade, one node at a time" +
                               if_meant({{kReleaseWord, nodes_without(nodes, unmarked)}})));
}

void find_older_nodes(const NodeSetups& setups, const ClusterValues& values, Findings& all) {
  std::vector<std::string> keys = cluster_keys();
  std::erase_if(keys, [&](const std::string& key) {
    return cluster_or_default(values, key) == default_value(key);
  });
  NodeIds older;
  for (const auto& [id, node] : setups) {
    if (node.role == SetupRole::kMember && is_meant(node, kOlderNodesWord)) return;
    if (node.is_older()) older.push_back(id);
  }
  if (older.empty() || keys.empty()) return;
  all.push_back(warning_of(
      "values_ignored", "older nodes",
      std::format("azimuth {} runs at {}, and ignores the cluster's {}", kOlderRelease,
                  some_of(older), some_of(keys)),
      "upgrade azimuth there, and until then write the values of `azimuth config` into the "
      "settings there" +
          if_meant({{kOlderNodesWord, {"any member"}}})));
}

void find_skipped_values(const NodeSetups& setups, Findings& all) {
  NodesByText nodes;
  for (const auto& [id, node] : setups) {
    for (const std::string& key : node.skipped) {
      if (node.role != SetupRole::kRemoved && !is_meant(node, key)) nodes[key].push_back(id);
    }
  }
  if (nodes.empty()) return;
  all.push_back(warning_of("values_ignored", "skipped",
                           "values of the cluster cannot be used: " + places_of(nodes),
                           "upgrade azimuth there if it is older than the others, or else remove "
                           "that section from the settings there, and reload" +
                               if_meant(nodes)));
}

// --- one node's own ------------------------------------------------------------------------------

void find_awaited_restarts(const NodeSetups& setups, Findings& all) {
  NodesByText nodes;
  NodeIds ids;
  for (const auto& [id, node] : setups) {
    if (node.role == SetupRole::kRemoved || is_meant(node, kRestartWord)) continue;
    if (node.awaits_restart.empty()) continue;
    nodes[some_of(node.awaits_restart)].push_back(id);
    ids.push_back(id);
  }
  if (ids.empty()) return;
  all.push_back(warning_of(
      "awaits_restart", "settings", "an edit is not in force until a restart: " + places_of(nodes),
      std::format("restart azimuth at {}{}{}, or undo the edit and reload", some_of(ids),
                  ids.size() > 1 ? ", one at a time" : "", kRestartBySystemd) +
          if_meant({{kRestartWord, ids}})));
}

// Whether `word` marks a port's durability, or its certificate (production_findings.h). One file
// may serve nodes with different ports, so the port need not exist.
bool marks_port(std::string_view word) {
  constexpr std::string_view kBefore = "listen.";
  if (!word.starts_with(kBefore)) return false;
  word.remove_prefix(kBefore.size());
  const std::size_t digits = word.find_first_not_of("0123456789");
  if (digits == 0 || digits == std::string_view::npos) return false;
  return word.substr(digits) == ".durability" || word.substr(digits) == ".tls_cert_file";
}

void find_unknown_words(const NodeSetups& setups, const ClusterValues& values, Findings& all) {
  std::vector<std::string> words = cluster_keys();
  std::ranges::replace(words, std::string(kDurabilityKey), key_of_port(kDurabilityKey, 0));
  words.insert(words.end(), {kTlsWord, kReleaseWord, kOlderNodesWord, kRestartWord});
  for (const ComparedSetting& each : kComparedSettings) words.emplace_back(each.key);
  NodesByText nodes;
  std::string guess;
  for (const auto& [id, node] : setups) {
    for (const std::string& word : node.meant) {
      const bool is_known = std::ranges::count(words, word) != 0 || marks_port(word) ||
                            (word != kDurabilityKey && values.contains(word));
      if (is_known || node.role == SetupRole::kRemoved) continue;
      nodes[azimuth::quoted(word)].push_back(id);
      if (guess.empty())
        guess = nearest(word, std::vector<std::string_view>(words.begin(), words.end()));
    }
  }
  if (nodes.empty()) return;
  all.push_back(
      warning_of("meant_unknown", "cluster.meant_differences",
                 "cluster.meant_differences has a word that marks nothing: " + places_of(nodes),
                 "write the word that the finding names" +
                     (guess.empty() ? "" : ", such as " + azimuth::quoted(guess)) +
                     ", or remove it, and reload"));
}

}  // namespace

Findings setup_findings(const NodeSetups& setups, const ClusterValues& values) {
  Findings all;
  find_weaker_ports(setups, values, all);
  find_older_nodes(setups, values, all);
  find_skipped_values(setups, all);
  for (const bool of_sentinel : {false, true}) compare_tls(setups, of_sentinel, all);
  for (const std::string& key : cluster_keys()) {
    if (key != kDurabilityKey) compare_cluster_key(setups, values, key, all);
  }
  for (const ComparedSetting& each : kComparedSettings) compare_setting(setups, each, all);
  compare_releases(setups, all);
  find_awaited_restarts(setups, all);
  find_unknown_words(setups, values, all);
  return all;
}

Finding awaits_restart(const std::vector<std::string>& keys) {
  return warning_of(
      "awaits_restart", "settings", "an edit is not in force until a restart: " + some_of(keys),
      std::format("restart azimuth{}, or undo the edit and reload", kRestartBySystemd));
}

Finding awaits_reload(const std::vector<std::string>& keys) {
  return warning_of("awaits_reload", "settings",
                    "an edit is not in force, and the next start applies it: " + some_of(keys),
                    "send azimuth SIGHUP (with systemd: `sudo systemctl reload azimuth`), or undo "
                    "the edit");
}

Finding unusable_edit(const std::string& fault) {
  return warning_of("awaits_reload", "settings",
                    "azimuth could not start again with its settings file: " + fault,
                    "correct the file, try it with `azimuth check`, and reload");
}

}  // namespace azimuth
