// Feeds arbitrary text to the readers of a sentinel.conf. They answer or throw Refusal, and quote
// no password. The file means the same once azimuth has written it out again.
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "conf/fnv.h"
#include "conf/letters.h"
#include "pieces.h"
#include "proxy/setup/refusal.h"
#include "proxy/setup/sentinel_conf.h"

namespace azimuth::fuzz {
namespace {

// Appends `mark` to each password, so that no other word of the file equals one.
void mark_passwords(RedisConf& conf, const std::string& mark) {
  for (Directive& line : conf) {
    const std::string option = line.size() > 2 && line[0] == "sentinel" ? lower_case(line[1]) : "";
    if ((line[0] == "requirepass" && line.size() > 1) || option.ends_with("-pass"))
      line.back() += mark;
    for (std::size_t i = 2; line[0] == "user" && i < line.size(); ++i) {
      if (line[i].starts_with('>')) line[i] += mark;
    }
  }
}

void check_monitored(const RedisConf& conf) {
  const setup::Monitored group = setup::monitored_in(conf);
  AGREE(group.failover_votes >= 1);
  auto servers = group.replicas;
  servers.push_back(group.primary);
  // The addresses go into azimuth's settings as text.
  for (const Endpoint& server : servers) {
    const Result<Endpoint> again = parse_endpoint(to_string(server));
    AGREE(again.ok() && *again == server && server.port != 0 && !is_wildcard(server));
  }
}

// A login that was found in the file is also accepted from the operator, unlike a wrong password.
void check_sentinel_login(const RedisConf& conf, const std::string& user, const std::string& mark) {
  const auto login = setup::sentinel_login_in(conf, {user, ""}, "known" + mark);
  if (login.username.empty() && login.password.empty()) return;
  AGREE(!login.password.empty() && (user.empty() || login.username == user));
  try {
    AGREE(setup::sentinel_login_in(conf, login).password == login.password);
  } catch (const setup::Refusal&) {
    AGREE(false);
  }
  setup::sentinel_login_in(conf, {login.username, mark + "wrong"});
  AGREE(false);
}

void check_listeners(const RedisConf& conf, const std::string& host, bool tls) {
  const auto listeners = setup::listeners_like(conf, tcp_endpoint(host, 26379), tls);
  AGREE(!listeners.empty());
  for (const setup::Listener& each : listeners)
    AGREE(each.address.port == 26379 && each.lines.empty() != tls);
}

void check_sentinel_conf(std::string_view text, bool by_redis) {
  Result<RedisConf> parsed = parse_conf(text, "sentinel.conf", by_redis);
  if (!parsed.ok()) return;
  RedisConf& conf = *parsed;
  // Redis refuses these lines. They would come back as a comment, and as one unquoted password.
  std::erase_if(conf, [](const Directive& line) {
    return line[0].starts_with('#') || (line[0] == "requirepass" && line.size() > 2);
  });
  const Result<RedisConf> again = parse_conf(conf_text(conf), "again.conf", by_redis);
  AGREE(again.ok() && *again == conf);

  const std::string mark = std::to_string(fnv1a(text));
  mark_passwords(conf, mark);
  const auto may_refuse = [&](const auto& check) {
    try {
      check();
    } catch (const setup::Refusal& refusal) {
      AGREE(std::string_view(refusal.what()).find(mark) == std::string_view::npos);
    }
  };
  may_refuse([&] { check_monitored(conf); });
  for (const char* user : {"", "default", "app"})
    may_refuse([&] { check_sentinel_login(conf, user, mark); });
  may_refuse([&] { check_listeners(conf, by_redis ? "2001:db8::1" : "192.0.2.1", by_redis); });
}

}  // namespace
}  // namespace azimuth::fuzz

// NOLINTNEXTLINE(readability-identifier-naming): libFuzzer's name
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  for (const bool by_redis : {false, true})
    azimuth::fuzz::check_sentinel_conf({reinterpret_cast<const char*>(data), size}, by_redis);
  return 0;
}
