// Reports what gossip records say of impaired members, slow disks and busy primaries.
#include "health/base/lookup.h"
#include "health/operations/findings.h"
#include "health/redis/local_redis.h"

namespace azimuth {
namespace {

Finding member_impaired(const NodeRecord& member) {
  const std::string zone = member.zone.empty() ? "" : " in zone " + member.zone;
  std::string advice = member.impairment.cause == Impairment::Cause::kLargeLost
                           ? "check the MTU on the way to " + member.id
                           : "check the network and the CPU of " + member.id;
  if (!member.impairment.avoided) {
    advice += "; its cluster.avoid_impaired is off, so if it is the primary, switch over by hand";
  }
  return warning_of("member_impaired", member.id,
                    member.id + zone + " is impaired: " + evidence_of(member.impairment, member.id),
                    advice);
}

Finding disk_slow(const NodeRecord& node) {
  const unsigned tenths = node.slow_save_tenths;
  return warning_of("disk_slow", node.id,
                    "the disk of " + node.id + " is slow: a save to its node.data_dir has taken " +
                        std::to_string(tenths / 10) + "." + std::to_string(tenths % 10) + " s" +
                        (tenths == UINT8_MAX ? " or more" : ""),
                    "take other load off that disk, or give node.data_dir a faster one; until "
                    "then, elections take longer");
}

Finding primary_was_busy(const std::string& member) {
  return warning_of("redis_busy", member,
                    "the Redis of " + member + " " + std::string(kBusyText) +
                        ", or hung, and so caused an election in the last ten minutes",
                    "find the command with SLOWLOG GET at that Redis, and avoid it or raise the "
                    "setting on all nodes");
}

}  // namespace

void add_record_findings(const NodeRecord& record, Findings& all) {
  if (!record.lives()) return;
  if (record.impairment) all.push_back(member_impaired(record));
  if (record.slow_save_tenths != 0) all.push_back(disk_slow(record));
  if (record.was_busy) all.push_back(primary_was_busy(record.id));
}

Finding release_refused(const NodeRecord& record) {
  const char* const release = record.features == kFeaturesOf040   ? "0.4.0"
                              : record.features == kFeaturesOf030 ? "0.3.0"
                                                                  : "0.2.0 or older";
  return problem_of("release_refused", record.address,
                    record.id + " at " + record.address + " runs azimuth " + release +
                        ", and is refused: this release works only beside 0.5.0 and later",
                    "upgrade one release at a time, or stop all nodes and upgrade them together");
}

void advise_by_records(const NetworkSight& sight, const NodeAnswer& node, Finding& finding) {
  using Tcp = NodeAnswer::Tcp;
  const bool is_silent = node.tcp == Tcp::kSilent || finding.name == "udp_blocked";
  const bool link_fails = node.tcp == Tcp::kRefuses || (node.tcp == Tcp::kUnreachable && node.udp);
  if (!is_silent && !link_fails) return;
  const auto blame = [&](const NodeRecord& record, const Finding& cause) {
    // A dead node's last record may be outdated. In that case, keep the original advice as a second
    // suggestion.
    finding.advice = cause.advice + " (" + cause.text + ")" +
                     (record.lives() ? "" : ". If that is over, " + finding.advice);
  };
  const NodeRecord* const other = find_by(sight.records, &NodeRecord::id, node.id);
  for (const NodeRecord* end : {other, find_by(sight.records, &NodeRecord::id, sight.id)}) {
    if (end != nullptr && end->impairment) return blame(*end, member_impaired(*end));
  }
  if (is_silent && other != nullptr && other->slow_save_tenths != 0)
    blame(*other, disk_slow(*other));
}

}  // namespace azimuth
