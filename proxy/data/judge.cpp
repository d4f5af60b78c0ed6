#include "proxy/data/judge.h"

#include <algorithm>
#include <array>
#include <optional>
#include <utility>

#include "health/following/follower.h"
#include "proxy/base/log.h"
#include "proxy/data/worker.h"
#include "proxy/redis/rights.h"
#include "session/own_command.h"
#include "session/reply_writer.h"

namespace azimuth {
namespace {

// A node that has started or stood still may have missed changes. It looks for the primary this
// long before it counts as cut off.
constexpr uint64_t kSeekPrimaryMs = 2000;
// A sidecar whose region is cut off asks the primary every second. An answer counts this long.
constexpr uint64_t kPrimaryHeardMs = 3000;
constexpr uint64_t kComparisonLoggedEveryMs = 600'000;

// The primary of this region is near, and has the last word. A cluster of one region waits for the
// next primary, unless it has a listener that reads without one.
bool is_worth_asking(const Backend& backend, const Settings& settings) {
  const Topology& topology = backend.topology();
  if (!topology.cut_off()) return backend.distant();
  const auto is_far = [&](const Member& each) { return each.region != settings.node.region; };
  const auto reads_alone = [](const ListenSettings& each) {
    return needs_no_primary(each.consistency);
  };
  return std::ranges::any_of(topology.members, is_far) ||
         std::ranges::any_of(settings.listen, reads_alone);
}

// Whether more is missing than a primary: every other region, or half of the members. In a mere
// failover another node's replica may lack a change of users that has been answered (I12).
bool is_left_alone(const Topology& topology, const std::string& region) {
  size_t alive = 0, far = 0, far_alive = 0;
  for (const Member& each : topology.members) {
    if (each.alive) ++alive;
    if (each.region != region) ++far;
    if (each.region != region && each.alive) ++far_alive;
  }
  return topology.region_cut_off || (far != 0 && far_alive == 0) ||
         alive * 2 <= topology.members.size();
}

bool may_read(Worker& worker) { return worker.now_ms() < worker.process().lease.reads_until_ms; }

}  // namespace

const Replica::Place* Judge::replica() const {
  const Topology& topology = backend_.topology();
  if (topology.followed) return nullptr;  // nobody spreads its users
  Worker& worker = backend_.worker();
  if (!is_worth_asking(backend_, worker.settings())) return nullptr;
  for (uint8_t seat = 0; seat < kReplicasReadMax; ++seat) {
    if (!backend_.replica().there(seat)) continue;
    const Replica::Place& place = backend_.replica().place(seat);
    if (topology.cut_off()) {
      const std::string& region = worker.settings().node.region;
      if (place.near ? own_redis() : cut_off() && is_left_alone(topology, region)) return &place;
      continue;
    }
    // Another node's relay checks its own permission. A member does not ask there, since a change
    // of the default user waits only for what sidecars remember of it.
    const bool permitted = place.near ? may_read(worker) : topology.local < 0;
    const auto member = static_cast<size_t>(place.member);
    const bool alike = member < topology.members.size() && topology.members[member].users_alike;
    if (permitted && alike) return &place;
  }
  return nullptr;
}

bool Judge::own_redis() const {
  Worker& worker = backend_.worker();
  return backend_.topology().vacant() && !backend_.topology().followed && worker.settings().redis &&
         worker.now_ms() >= own_from_ms_ &&
         worker.process().lease.users_process != Lease::kNoProcess;
}

bool Judge::cut_off() const {
  const bool heard =
      primary_heard_ms_ != 0 && backend_.worker().now_ms() - primary_heard_ms_ < kPrimaryHeardMs;
  return backend_.topology().vacant() || (backend_.topology().region_cut_off && !heard);
}

// The leader waits for a member only while that has permission to read.
bool Judge::hears_of_changes() const {
  return !backend_.sparing() && (may_read(backend_.worker()) || backend_.leads());
}

void Judge::on_vacant() {
  const uint64_t now_ms = backend_.worker().now_ms();
  const bool was_current = current_ms_ != 0 && now_ms - current_ms_ <= kAnswerMsMax;
  own_from_ms_ = was_current ? 0 : now_ms + kSeekPrimaryMs;
}

void Judge::on_primary_heard() {
  primary_heard_ms_ = backend_.topology().region_cut_off ? backend_.worker().now_ms() : 0;
}

void Judge::on_tick() {
  Worker& worker = backend_.worker();
  if (backend_.topology().vacant() ? own_redis() : may_read(worker) || backend_.leads())
    current_ms_ = worker.now_ms();
}

std::shared_ptr<void> Judge::compare_rights(const std::string& user, const Ask& primary,
                                            const Ask& replica,
                                            std::function<void(bool alike)> then) {
  const auto first = std::make_shared<std::optional<std::string>>();
  const OnReply take = [this, user, then = std::move(then),
                        weak = std::weak_ptr(first)](std::string_view reply) {
    const auto other = weak.lock();
    if (other) *other ? then(are_alike(user, **other, reply)) : void(other->emplace(reply));
  };
  const std::string request = own_request(std::array<std::string_view, 3>{"ACL", "GETUSER", user});
  primary(request, take);
  replica(request, take);
  return first;
}

// Where azimuth may not ask, the operator has to keep the users alike, as in a cluster.
bool Judge::are_alike(const std::string& user, std::string_view one, std::string_view other) {
  if (lacks_command(one) && lacks_command(other)) return true;
  const bool denied = one.starts_with("-NOPERM") && other.starts_with("-NOPERM");
  if (one.empty() || other.empty()) return false;
  if (allow_same_reads(one, other)) return true;
  const uint64_t now_ms = backend_.worker().now_ms();
  if (logged_ms_ != 0 && now_ms - logged_ms_ < kComparisonLoggedEveryMs) return denied;
  logged_ms_ = now_ms;
  const std::string_view effect = denied
                                      ? "a replica with older users serves what the primary denies"
                                      : "its reads go to the primary";
  if (const std::string_view error = one.starts_with('-') ? one : other; error.starts_with('-')) {
    log_warning("rights_not_compared",
                {{"user", user},
                 {"error", error_text(error)},
                 {"effect", effect},
                 {"advice", "give azimuth's own login +acl|getuser at each server"}});
  } else {
    log_warning(
        "rights_differ",
        {{"user", user}, {"effect", effect}, {"advice", "give each replica the primary's users"}});
  }
  return denied;
}

}  // namespace azimuth
