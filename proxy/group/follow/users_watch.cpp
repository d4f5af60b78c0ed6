#include "proxy/group/follow/users_watch.h"

#include <string>

#include "conf/limits.h"

namespace azimuth {
namespace {

constexpr Duration kUsersTickEvery = milliseconds(500);
constexpr std::size_t kUsersReplyBytesMax = 16 * kMiB;

}  // namespace

void UsersWatch::set_settings(const RedisSettings& redis, PolledServer::Access access) {
  users_.set_unshared(redis.unshared_users);
  access_ = std::move(access);
  access_.reply_bytes_max = kUsersReplyBytesMax;
  // ACL LIST may be allowed although INFO is not.
  access_.is_answer = [](std::string_view) { return true; };
}

void UsersWatch::poll() {
  if (now() < tick_at_) return;
  tick_at_ = now() + kUsersTickEvery;
  users_.on_tick(pairs_(), now());
  std::vector<Endpoint> missing = users_.wanted();
  polls_.remove_if(
      [&missing](const PolledServer& each) { return std::erase(missing, each.endpoint()) == 0; });
  for (const Endpoint& each : missing) polls_.emplace_back(loop_, each, access_, hooks());
  for (PolledServer& each : polls_) each.poll();
}

PolledServer::Hooks UsersWatch::hooks() {
  PolledServer::Hooks hooks;
  hooks.questions = [](const Endpoint&, bool) { return ReplicaUsers::questions(); };
  hooks.on_round = [this](const PolledServer& from, const PolledServer::Round& round) {
    users_.on_replies(from.endpoint(), round.replies, now());
  };
  hooks.on_trouble = [this](const PolledServer& from, Contact, const std::string&) {
    if (!from.has_untried_address()) users_.on_replies(from.endpoint(), {}, now());
  };
  return hooks;
}

}  // namespace azimuth
