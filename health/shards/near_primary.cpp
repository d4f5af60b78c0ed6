#include "health/shards/near_primary.h"

#include <algorithm>

#include "health/base/lookup.h"
#include "health/following/follower.h"

namespace azimuth {
namespace {

// Polls come every second, but far more often while slots move. Counting all of them would let a
// moment's delay pass for a slow server.
constexpr Duration kPollGapLeast = milliseconds(750);
// A server is replaced by one that takes less than half as long, not counting this much. The margin
// is above the usual delay between the zones of a region.
constexpr Duration kSlowMargin = milliseconds(10);

}  // namespace

void NearPrimary::on_poll(const Endpoint& server, Duration took, Instant now) {
  Polls& polls = polls_[to_string(server)];
  if (now < polls.next_at) return;
  polls.next_at = now + kPollGapLeast;
  polls.took.push_back(took);
  if (polls.took.size() > kPollsCompared) polls.took.pop_front();
}

// The lists are compared once both servers have answered, or else before they are asked again. A
// change of users at all servers would otherwise count as a difference between the two answers.
void NearPrimary::on_users_asked() {
  alike_ = home_users_.list == candidate_users_.list;
  home_users_.answered = candidate_users_.answered = false;
}

void NearPrimary::on_users(const Endpoint& server, std::string_view reply, Instant now) {
  if (!is_in(server, compared(now))) return;
  // The near primary is needed most when the home server is lost, so its last list stays valid.
  if (server == home_ && reply.empty()) return;
  const bool denied = reply.starts_with("-NOPERM") || lacks_command(reply);
  if (denied || reply.size() > kUsersBytesMax) {
    rest_until_ = now + kRest;
    why_rest_ = denied ? "azimuth's own login may not run ACL LIST at " + to_string(server)
                       : to_string(server) + " has too many users to compare them every second";
    home_users_ = candidate_users_ = {};
    return;
  }
  const bool knew = knows_users(now);
  Users& users = server == home_ ? home_users_ : candidate_users_;
  users = reply.starts_with('*') ? Users{std::string(reply), now + kUsersValid, true} : Users();
  const bool complete = home_users_.answered && candidate_users_.answered;
  if (complete || !knew) alike_ = home_users_.list == candidate_users_.list;
}

// Returns `current`, unless another primary is in this node's zone or is clearly quicker.
const ShardServer& NearPrimary::nearest(const ShardServer& current,
                                        std::span<const ShardServer> primaries) const {
  if (!zone_.empty()) {
    if (current.zone == zone_) return current;
    if (const ShardServer* const local = find_by(primaries, &ShardServer::zone, zone_))
      return *local;
  }
  const Polls* const own = find_in(polls_, to_string(current.endpoint));
  if (own == nullptr || own->took.size() < kPollsCompared) return current;
  // The current server's best poll is compared with the others' worst, so that the choice is
  // stable.
  const ShardServer* quickest = &current;
  Duration limit = milliseconds((std::ranges::min(own->took).ms - kSlowMargin.ms) / 2);
  for (const ShardServer& each : primaries) {
    const Polls* const polls = find_in(polls_, to_string(each.endpoint));
    if (polls == nullptr || std::ranges::max(polls->took) >= limit) continue;
    limit = std::ranges::max(polls->took);
    quickest = &each;
  }
  return *quickest;
}

void NearPrimary::decide(const std::optional<ShardServer>& home,
                         std::span<const ShardServer> primaries) {
  auto known = std::exchange(polls_, {});
  for (const ShardServer& each : primaries) polls_.insert(known.extract(to_string(each.endpoint)));
  std::optional<ShardServer> next;
  if (home) {
    home_ = home->endpoint;
    polls_.insert(known.extract(to_string(home_)));
    const ShardServer* const kept =
        candidate_ ? find_by(primaries, &ShardServer::id, candidate_->id) : nullptr;
    const bool home_is_local = !zone_.empty() && home->zone == zone_;
    next = nearest(kept != nullptr && !home_is_local ? *kept : *home, primaries);
    if (next->id == home->id) next.reset();
  }
  if (next != candidate_) candidate_users_ = {};
  // A new home server inherits the former one's list until it has answered, so that commands do not
  // leave the near primary for that moment.
  if (!next) home_users_ = {};
  candidate_ = std::move(next);
}

std::vector<Endpoint> NearPrimary::compared(Instant now) const {
  if (!candidate_ || now < rest_until_) return {};
  return {home_, candidate_->endpoint};
}

bool NearPrimary::knows_users(Instant now) const {
  return now < home_users_.valid_until && now < candidate_users_.valid_until;
}

std::optional<ShardServer> NearPrimary::chosen(Instant now) const {
  return knows_users(now) && alike_ ? candidate_ : std::nullopt;
}

std::string NearPrimary::obstacle(Instant now) const {
  if (!candidate_) return {};
  if (now < rest_until_) return why_rest_;
  if (!knows_users(now) || chosen(now)) return {};
  return to_string(candidate_->endpoint) + " has other users than " + to_string(home_);
}

}  // namespace azimuth
