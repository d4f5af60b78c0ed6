#include "proxy/group/port_watch.h"

#include <algorithm>
#include <utility>

#include "conf/endpoint.h"
#include "conf/limits.h"

namespace azimuth {
namespace {

constexpr Duration kReachAttempt = seconds(1);
constexpr Duration kReachPause = seconds(2);
constexpr unsigned kReachFailures = 3;

}  // namespace

void PortWatch::on_node(const NodeRecord& record) {
  const bool lives = record.status == NodeStatus::kAlive || record.status == NodeStatus::kSuspect;
  const bool wanted = lives && record.member && record.wants_vote && record.tries_tcp;
  if (const auto known = targets_.find(record.id); known != targets_.end()) {
    const Target& target = known->second;
    if (wanted && target.address == record.address && target.boot == record.boot) return;
    targets_.erase(known);
    changed_ = true;
  }
  if (!wanted || targets_.size() >= 2 * kVotersMax) return;
  targets_.emplace(record.id, Target{record.address, record.boot});
  changed_ = true;
}

// An attempt that fails at once fails by its deadline, like any other.
void PortWatch::begin_attempt(uv_loop_t* loop, Target& target) {
  const Result<Endpoint> endpoint = parse_endpoint(target.address);
  const auto address = endpoint.ok() ? numeric_address(*endpoint) : std::nullopt;
  target.socket =
      std::make_unique<RedisSocket>(loop, RedisSocket::Hooks{.on_open =
                                                                 [&target] {
                                                                   target.connected = true;
                                                                   target.socket->close();
                                                                 },
                                                             .on_bytes = [](std::string_view) {},
                                                             .on_lost = [](std::string_view) {}});
  if (address) target.socket->open(*address);
}

bool PortWatch::on_round(uv_loop_t* loop, Instant now) {
  for (auto& [id, target] : targets_) {
    if (std::exchange(target.connected, false)) {
      target.socket.reset();
      target.ever_connected = changed_ = true;
      target.failures = 0;
      target.due = now + kReachPause;
    }
    if (now < target.due) continue;
    if (target.socket) {
      target.failures = std::min(target.failures + 1, kReachFailures);
      changed_ = true;
    }
    target.due = now + kReachAttempt;
    begin_attempt(loop, target);
  }
  return std::exchange(changed_, false);
}

Instant PortWatch::next_wakeup() const {
  Instant next = kNever;
  for (const auto& [id, target] : targets_) next = earlier_of(next, target.due);
  return next;
}

std::vector<std::string> PortWatch::unreached() const {
  std::vector<std::string> nodes;
  for (const auto& [id, target] : targets_) {
    if (target.failures == kReachFailures) nodes.push_back(id);
  }
  return nodes;
}

bool PortWatch::all_tried() const {
  return std::ranges::all_of(targets_, [](const auto& each) {
    return each.second.ever_connected || each.second.failures == kReachFailures;
  });
}

}  // namespace azimuth
