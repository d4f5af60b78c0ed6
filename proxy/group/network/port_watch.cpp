#include "proxy/group/network/port_watch.h"

#include <algorithm>
#include <cerrno>
#include <utility>

#include "conf/limits.h"
#include "proxy/net/socket.h"

namespace azimuth {
namespace {

constexpr Duration kReachAttempt = seconds(1);
constexpr Duration kReachPause = seconds(2);
constexpr int kReachFailures = 3;
// The limit on the number of watched nodes. Voting members are watched even beyond this limit.
constexpr std::size_t kPortTargetsMax = 32;

// Whether the errno `error` means that the other node is unreachable. ECONNRESET and EPIPE do not,
// because they show that a connection was made. The other excluded errors mean that this machine
// lacks descriptors, memory or ports.
bool blames_other_node(int error) {
  return error != 0 && error != ECONNRESET && error != EPIPE && error != EMFILE &&
         error != ENFILE && error != ENOMEM && error != ENOBUFS && error != EADDRNOTAVAIL;
}

}  // namespace

void PortWatch::on_node(const NodeRecord& record) {
  const bool wanted = record.lives() && (record.member || record.wants_vote);
  const bool may_lead = record.member && record.wants_vote;
  if (const auto known = targets_.find(record.id); known != targets_.end()) {
    Target& target = known->second;
    target.may_lead = may_lead;
    if (wanted && target.address == record.address && target.boot == record.boot) return;
    targets_.erase(known);
    changed_ = true;
  }
  if (!wanted || targets_.size() >= kPortTargetsMax + (may_lead ? 2 * kVotersMax : 0)) return;
  targets_.emplace(record.id, Target{record.address, record.boot, may_lead});
  changed_ = true;
}

// Starts a TCP connect to `target`. A failure is only stored here, even if it is immediate.
// on_round() counts the failure at the attempt's deadline, which keeps retries spaced out.
void PortWatch::begin_attempt(uv_loop_t* loop, Target& target) {
  const SocketAddress address = peer_address(target.address);
  const auto end = [&target](int outcome) {
    target.outcome = outcome;
    target.socket->close();
  };
  target.socket = std::make_unique<RedisSocket>(
      loop, RedisSocket::Hooks{[end] { end(0); }, [](std::string_view) {},
                               [end, &target](std::string_view) { end(-target.socket->error()); }});
  const int error = address.size != 0 ? -target.socket->open(address) : EINVAL;
  target.outcome = error != 0 ? error : ETIMEDOUT;
}

bool PortWatch::on_round(uv_loop_t* loop, Instant now, const Gossip& gossip) {
  for (auto& [id, target] : targets_) {
    // After this thread has stalled, the deadline may fire before the loop reports the connect. So
    // ask the kernel whether the socket is connected.
    const bool overdue = now >= target.due && target.socket && !target.socket->closed();
    if (overdue && peer_text(target.socket->fd()) != "?:0") target.outcome = 0;
    if (target.socket && !blames_other_node(target.outcome)) {
      target.socket.reset();
      target.tried = changed_ = true;
      target.failures = target.error = 0;
      target.due = now + kReachPause;
    }
    if (now < target.due) continue;
    if (target.socket) {
      target.failures = std::min(target.failures + 1, kReachFailures);
      target.tried = target.tried || target.failures == kReachFailures;
      target.error = target.failures == kReachFailures ? target.outcome : 0;
      changed_ = true;
    }
    // For a distant node, this deadline leaves time to retransmit a lost SYN.
    target.due = now + gossip.pings_of(id).round_trip.deadline(kReachAttempt, 4);
    begin_attempt(loop, target);
  }
  return std::exchange(changed_, false);
}

Instant PortWatch::next_wakeup() const {
  Instant next = kNever;
  for (const auto& [id, target] : targets_) next = earlier_of(next, target.due);
  return next;
}

int PortWatch::error_of(const std::string& node) const {
  const auto found = targets_.find(node);
  return found == targets_.end() ? 0 : found->second.error;
}

std::vector<std::string> PortWatch::unreached() const {
  std::vector<std::string> nodes;
  for (const auto& [id, target] : targets_) {
    if (target.error != 0) nodes.insert(target.may_lead ? nodes.begin() : nodes.end(), id);
  }
  return nodes;
}

bool PortWatch::all_tried() const {
  const auto settled = [](const auto& each) { return each.second.tried || !each.second.may_lead; };
  return std::ranges::all_of(targets_, settled);
}

}  // namespace azimuth
