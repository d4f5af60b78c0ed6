#include "proxy/live/setup_facts.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "proxy/live/picture.h"

namespace azimuth::live {
namespace {

// The unit is coarse, so that the text stays still.
std::string coarse_span(std::uint64_t span_s) {
  constexpr std::uint64_t kMinute = 60, kHour = 60 * kMinute, kDay = 24 * kHour;
  if (span_s < 2 * kHour)
    return std::to_string(std::max<std::uint64_t>(span_s / kMinute, 1)) + " min";
  if (span_s < 2 * kDay) return std::to_string(span_s / kHour) + " hours";
  return std::to_string(span_s / kDay) + " days";
}

// Judges by the ports, since a node's own settings may override the cluster's value.
std::optional<SetupFact> durability_fact(const NodeSetups& setups) {
  std::vector<std::string> with_async, with_quorum, older;
  for (const auto& [id, setup] : setups) {
    const auto has = [&ports = setup.ports](Durability level) {
      return std::ranges::any_of(ports, [level](const PortSetup& port) {
        return port.protocol != Protocol::kSentinel && port.durability == level;
      });
    };
    if (setup.is_older()) older.push_back(id);
    if (has(Durability::kAsync)) with_async.push_back(id);
    if (has(Durability::kQuorum)) with_quorum.push_back(id);
  }
  if (with_async.empty() && with_quorum.empty()) return std::nullopt;
  if (!with_async.empty() && !with_quorum.empty()) {
    return SetupFact{"Durability", "ports differ",
                     "async at " + some_of(with_async) + "; quorum at " + some_of(with_quorum)};
  }
  const bool is_quorum = with_async.empty();
  const std::string meaning =
      is_quorum ? "writes wait for the replicas" : "writes do not wait for the replicas";
  return SetupFact{"Durability", is_quorum ? "quorum" : "async",
                   older.empty() ? meaning : "unknown at " + some_of(older) + " (older release)"};
}

SetupFact backup_fact(const NodeSetups& setups, std::uint64_t now_unix_s) {
  const auto taken = [](const auto& each) { return each.second.last_backup_unix_s; };
  const auto last = std::ranges::max_element(setups, {}, taken);
  if (taken(*last) == 0) return {"Last backup", "none known", ""};
  const std::uint64_t age_s = now_unix_s - std::min(taken(*last), now_unix_s);
  return {"Last backup", age_s < 60 ? "just now" : coarse_span(age_s) + " ago",
          "taken at " + last->first};
}

std::optional<SetupFact> certificates_fact(const NodeSetups& setups, std::uint64_t now_unix_s) {
  std::optional<std::uint64_t> first_end;
  std::string holder;
  for (const auto& [id, setup] : setups) {
    for (const auto& [use, end] : setup.certificates) {
      if (first_end && *first_end <= end) continue;
      first_end = end;
      holder.assign(use).append(" at ").append(id);
    }
  }
  if (!first_end) return std::nullopt;
  if (*first_end <= now_unix_s) return SetupFact{"Certificates", "expired", holder};
  return SetupFact{"Certificates", "valid for " + coarse_span(*first_end - now_unix_s),
                   holder + " expires first"};
}

}  // namespace

std::vector<SetupFact> setup_facts(const NodeSetups& setups, std::uint64_t now_unix_s) {
  std::vector<SetupFact> facts;
  if (setups.empty()) return facts;
  if (auto fact = durability_fact(setups)) facts.push_back(std::move(*fact));
  facts.push_back(backup_fact(setups, now_unix_s));
  if (auto fact = certificates_fact(setups, now_unix_s)) facts.push_back(std::move(*fact));
  return facts;
}

}  // namespace azimuth::live
