#include <algorithm>
#include <string>
#include <vector>

#include "proxy/setup/plan.h"
#include "proxy/setup/token.h"
#include "tests/catch.h"

namespace azimuth::join_token_test {

using namespace setup;

Plan sample_plan() {
  Plan plan;
  plan.paths = {"/etc/a \"b\"", "/var/lib/azimuth"};
  plan.id = "a";
  plan.redis = {tcp_endpoint("127.0.0.1", 6379), "", {"operator", ""}, true};
  plan.clients = tcp_endpoint("::", 6380);
  plan.peer = tcp_endpoint("::", 7380);
  plan.advertise = tcp_endpoint("fd00::1", 7380);
  plan.admin = tcp_endpoint("127.0.0.1", 9380);
  plan.cluster = "orders";
  std::fill_n(plan.key.data(), SecretKey::kBytes, 0xFB);
  plan.redis.login.password = "p@ss \"word\"";
  plan.seeds = {tcp_endpoint("b.internal", 7380)};
  return plan;
}

Settings settings_of(const Plan& plan) {
  SettingsResult result = parse_settings(settings_text(plan), "f");
  INFO((result.ok() ? "" : to_string(result.errors.front())));
  REQUIRE(result.ok());
  result.settings.redis->password = plan.redis.login.password;
  return result.settings;
}

TEST_CASE("a token carries the key, the login, the addresses and the cluster's settings") {
  Plan plan = sample_plan();
  Settings first = settings_of(plan);
  first.cluster->partition = Partition::kMerge;
  first.cluster->prefer = {"a", "b"};

  first.merge.keys = std::vector<std::string>{"cache:*", "!\"x"};
  const std::string line = "sudo azimuth join " + to_text(*token_of(first, plan.key));
  CHECK(parse_token(line + " --sentinel-conf /etc/redis/sentinel.conf\n").ok());
  const Token token = *parse_token(line + "\n");
  CHECK(token.cluster == "orders");
  CHECK(token.key.view() == plan.key.view());
  CHECK(token.nodes == std::vector{plan.advertise, plan.seeds[0]});
  CHECK(token.login.username == "operator");
  CHECK(token.login.password == plan.redis.login.password);
  CHECK(token.open);
  plan.shared = token.shared;
  const Settings next = settings_of(plan);
  CHECK(next.cluster == first.cluster);
  CHECK(next.merge == first.merge);
  CHECK(next.cluster->bootstrap_expect == 0);
}

TEST_CASE("a member that joins gets the durability of the inviting member") {
  Plan first = sample_plan(), next = sample_plan();
  first.durability = GENERATE(Durability::kAsync, Durability::kQuorum);
  static_cast<ClusterTerms&>(next) =
      *parse_token(to_text(*token_of(settings_of(first), first.key)));
  CHECK(settings_of(next).listen.front().durability == first.durability);
}

TEST_CASE("a token that is cut anywhere, or has a wrong character, is refused") {
  const Plan plan = sample_plan();
  const std::string text = to_text(*token_of(settings_of(plan), plan.key));
  for (std::size_t at = 0; at < text.size(); ++at) {
    INFO(at);
    CHECK_FALSE(parse_token(text.substr(0, at)).ok());
    // The last character is not altered. It has unused bits, so another character there may decode
    // to the same valid token.
    if (at + 1 == text.size()) break;
    for (const char other : {'A', '*', '\xFF'}) {
      std::string wrong = text;
      wrong[at] = other;
      CHECK(parse_token(wrong).ok() == (wrong == text));
    }
  }
}

TEST_CASE("no token opens a port without a password") {
  const Plan plan = sample_plan();
  Settings settings = settings_of(plan);
  settings.redis->password.clear();
  CHECK_FALSE(token_of(settings, plan.key)->open);
  settings.listen[0].tls_cert_file = "node.crt";
  CHECK(is_loopback(token_of(settings, plan.key)->listeners.at(0).address));
}

TEST_CASE("a token hands TLS on, and tells an older release to open no port") {
  Plan plan = sample_plan();
  Settings first = settings_of(plan);
  first.listen[0].durability = Durability::kQuorum;
  first.listen[0].tls_cert_file = first.peer->tls_cert_file = "/node.crt";
  first.listen[0].tls_key_file = first.peer->tls_key_file = "/node.key";
  first.peer->tls_ca_file = "/ca.crt";
  const Token token = *parse_token(to_text(*token_of(first, plan.key)));
  CHECK_FALSE(token.open);
  plan.listeners = token.listeners;
  plan.links = token.links;
  const Settings next = settings_of(plan);
  CHECK(next.listen == first.listen);
  CHECK(next.peer == first.peer);
}

TEST_CASE("a token hands a Sentinel on with its password, and never without") {
  Plan plan = sample_plan();
  plan.sentinel = {"shop", 26379};
  Settings first = settings_of(plan);
  first.sentinel.password = "s3\"cret";
  if (GENERATE(false, true)) first.listen[0].tls_cert_file = first.listen[0].tls_key_file = "/pem";
  const Token token = *parse_token(to_text(*token_of(first, plan.key)));
  CHECK(token.sentinel.port == 0);
  plan.sentinel = token.sentinel;
  plan.shared = token.shared;
  plan.listeners = token.listeners;
  const Settings next = settings_of(plan);
  CHECK(next.listen == first.listen);
  CHECK(next.sentinel == first.sentinel);
}

TEST_CASE("a token of a release without listeners in it is read") {
  const Result<Token> token = parse_token(
      "azimuth1-BG1haW4gty_eksjd7pps3BEzqSaXIJLnPLX7pj8MZl40blzmmugBDjEwLjAuMC4xOjI3MzgwAAJwdwEAAAA"
      "AANrUMMw");
  REQUIRE(token.ok());
  CHECK(token->nodes == std::vector{tcp_endpoint("10.0.0.1", 27380)});
  CHECK((token->open && token->listeners.empty() && token->login.password == "pw"));
}

}  // namespace azimuth::join_token_test
