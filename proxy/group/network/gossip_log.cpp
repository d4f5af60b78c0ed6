#include "proxy/group/network/gossip_log.h"

#include <utility>

#include "health/operations/findings.h"
#include "proxy/base/log.h"

namespace azimuth {
namespace {

constexpr Duration kSuspicionsWithin = seconds(30);
constexpr int kSuspicionsToWarn = 4;
constexpr Duration kWarnAloneFirst = seconds(5);
constexpr Duration kWarnAloneAgain = seconds(60);

}  // namespace

GossipLog::GossipLog(const Gossip& gossip, const Messenger& messenger, Instant now)
    : gossip_(gossip), messenger_(messenger), warn_alone_at_(now + kWarnAloneFirst) {}

void GossipLog::on_event(Instant now, const GossipOutbox::Event& event) {
  using News = GossipOutbox::News;
  const NodeRecord* record = gossip_.find(event.id);
  const std::string address = record != nullptr ? record->address : std::string();
  switch (event.news) {
    case News::kJoined:
      log_info("node_joined", {{"node", event.id}, {"addr", address}});
      if (is_loopback_address(gossip_.self().address) && !is_loopback_address(address)) {
        log_warning("advertise_loopback",
                    {{"advertise", gossip_.self().address},
                     {"reason", "nodes of other machines cannot reach it"},
                     {"advice", "set peer.advertise to an address of this machine"}});
      }
      break;
    case News::kUpdated:
      break;
    case News::kSuspect:
      log_debug("node_suspect", {{"node", event.id}, {"addr", address}});
      if (record != nullptr && suspects_.size() < kCorrespondentsMax) note_suspicion(now, *record);
      break;
    case News::kAlive:
      if (suspects_.contains(event.id) && std::exchange(suspects_[event.id].dead, false)) {
        log_info("node_alive", {{"node", event.id}, {"addr", address}});
      }
      break;
    case News::kDead:
      if (suspects_.size() < kCorrespondentsMax) suspects_[event.id].dead = true;
      log_warning("node_dead", {{"node", event.id}, {"addr", address}, {"text", event.text}});
      break;
    case News::kLeft:
      suspects_.erase(event.id);
      log_info("node_left", {{"node", event.id}});
      break;
    case News::kIdTaken:
      log_error("node_id_taken", {{"node", event.id}, {"reason", event.text}});
      break;
    case News::kRefused:
      if (const RefusedNode* const node = find_in(gossip_.refused(), event.id)) {
        const Finding why = release_refused(node->record);
        log_error("node_refused",
                  {{"node", event.id}, {"reason", why.text}, {"advice", why.advice}});
      }
      break;
    case News::kRefusalEnded:
      break;
    case News::kClock:
      if (!gossip_.self().hasty) {
        log_info("clock_agrees", {{"primary", event.id}});
        break;
      }
      log_warning("clock_ahead",
                  {{"primary", event.id},
                   {"by", event.text},
                   {"effect", "keys expire too early at this node's Redis: it is not read"},
                   {"advice", "have both machines keep time by NTP"}});
      break;
  }
}

// Counts how often gossip has suspected a node of being dead, and warns if that keeps happening. A
// live node that is suspected repeatedly is probably unreachable at the address that it advertises.
void GossipLog::note_suspicion(Instant now, const NodeRecord& record) {
  Suspect& suspect = suspects_[record.id];
  if (now >= suspect.since + kSuspicionsWithin) suspect = {now, 0, suspect.dead};
  if (++suspect.suspicions != kSuspicionsToWarn) return;
  log_warning("node_unreachable",
              {{"node", record.id},
               {"advertise", record.address},
               {"writes_from", messenger_.sender_address(record.id).value_or("unknown")},
               {"reason", "it is suspected again and again, and lives"},
               {"advice",
                "see that peer.advertise of that node is an address that this one can "
                "reach, and that UDP and TCP get through to its port"}});
}

void GossipLog::warn_if_alone(Instant now, const Seeds& seeds) {
  if (now < warn_alone_at_ || !gossip_.nodes().empty() || seeds.text().empty()) return;
  warn_alone_at_ = now + kWarnAloneAgain;
  log_warning("no_seed_answers",
              {{"seeds", seeds.text()},
               {"advice",
                "start those nodes; see that UDP and TCP reach their port, and that all "
                "have the same cluster.name and key"}});
}

}  // namespace azimuth
