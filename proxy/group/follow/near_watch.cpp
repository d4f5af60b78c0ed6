#include "proxy/group/follow/near_watch.h"

#include <vector>

#include "proxy/base/log.h"
#include "session/own_command.h"

namespace azimuth {

void NearWatch::poll() {
  const bool round = now() - asked_at_ >= seconds(1);
  if (round) {
    asked_at_ = now();
    choice_.on_users_asked();
  }
  for (PolledServer& each : polls_) {
    round || !each.idle() ? each.poll() : each.resolve();
  }
}

std::optional<ShardServer> NearWatch::decide(const ShardSurvey& survey) {
  choice_.decide(survey.home(), survey.settled_primaries(now()));
  std::vector<Endpoint> missing = compared();
  polls_.remove_if(
      [&missing](const PolledServer& each) { return std::erase(missing, each.endpoint()) == 0; });
  for (const Endpoint& each : missing) polls_.emplace_back(loop_, each, access_, hooks()).poll();

  std::optional<ShardServer> near = choice_.chosen(now());
  const std::string server = near ? to_string(near->endpoint) : "";
  if (std::exchange(logged_server_, server) != server)
    log_info("shards_near", {{"server", near ? server : "none"}});
  const std::string obstacle = choice_.obstacle(now());
  if (std::exchange(logged_obstacle_, obstacle) != obstacle && !obstacle.empty())
    log_info("shards_near_unused", {{"reason", obstacle}});
  return near;
}

PolledServer::Hooks NearWatch::hooks() {
  PolledServer::Hooks hooks;
  hooks.questions = [](const Endpoint&, bool) { return std::vector{own_request({"ACL", "LIST"})}; };
  hooks.on_round = [this](const PolledServer& from, const PolledServer::Round& round) {
    choice_.on_users(from.endpoint(), round.replies.front(), now());
    on_news_();
  };
  hooks.on_trouble = [this](const PolledServer& from, Contact contact, const std::string& why) {
    choice_.on_users(from.endpoint(), contact == Contact::kRefuses ? "-" + why : "", now());
    on_news_();
  };
  return hooks;
}

}  // namespace azimuth
