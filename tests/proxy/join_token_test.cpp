// Tests the join token, and how a joining machine copies a member: by its answer, or by a token.
#include <algorithm>
#include <set>
#include <string>
#include <vector>

#include "conf/cluster_values.h"
#include "conf/text.h"
#include "proxy/setup/member_copy.h"
#include "proxy/setup/refusal.h"
#include "proxy/setup/token.h"
#include "tests/catch.h"

namespace azimuth::join_token_test {

using namespace setup;
using Texts = std::vector<std::string>;

const char* const kTls = "tls_cert_file = '/node.crt'\ntls_key_file = '/node.key'\n";

Settings parsed(const std::string& text, const Texts& overrides = {}) {
  const SettingsResult result = parse_settings(text, "f", overrides);
  INFO((result.ok() ? "" : to_string(result.errors.front())));
  REQUIRE(result.ok());
  return result.settings;
}

std::string port(const std::string& address, const std::string& lines = {}) {
  return "[[listen]]\naddress = '" + address + "'\n" + lines;
}

// Returns the settings of a member at 10.0.0.1.
Settings inviter(const std::string& listeners = port("0.0.0.0:6380"), const Texts& overrides = {}) {
  return parsed(listeners + R"(
[node]
id = "a"
[redis]
address = "127.0.0.1:6379"
username = "operator"
password = 'p@ss "word"'
[admin]
address = "127.0.0.1:9380"
[peer]
address = "0.0.0.0:7380"
advertise = "10.0.0.1:7380"
[cluster]
name = "orders"
key_file = "/key"
bootstrap_expect = 0
seeds = ["b.internal:7380"]
)",
                overrides);
}

joining::Answer answer_of(const Settings& member, const Texts& passwords, bool recorded = false) {
  const auto question = joining::decode_question(encode(joining::Question{passwords}));
  return *joining::decode_answer(encode(answer_to(*question, member, recorded)));
}

struct Joined {
  Settings settings;
  std::string remarks;

  Texts addresses() const {
    Texts all;
    for (const ListenSettings& each : settings.listen) all.push_back(to_string(each.address));
    return all;
  }
};

// Returns what a machine at 10.0.0.2 writes.
Joined joined_by(const joining::Answer& answer, int base = 6380) {
  const auto at = [&](const char* host, int above) {
    return tcp_endpoint(host, static_cast<std::uint16_t>(base + above));
  };
  Plan plan;
  plan.paths = {"/etc/a \"b\"", "/data"};
  plan.id = "b";
  plan.cluster = "orders";
  plan.redis = {tcp_endpoint("127.0.0.1", 6379), "", {}, true};
  plan.clients = at("0.0.0.0", 0);
  plan.peer = at("0.0.0.0", 1000);
  plan.announced = plan.advertise = at("10.0.0.2", 1000);
  plan.admin = at("127.0.0.1", 3000);
  plan.seeds = {tcp_endpoint("10.0.0.1", 7380)};
  const Texts remarks = copy_member(plan, {"a", "10.0.0.1", answer}, {"10.0.0.2", base != 6380});
  return {parsed(settings_text(plan)), joined(remarks, "\n")};
}

Joined joined_to(const Settings& member, int base = 6380) {
  return joined_by(answer_of(member, {member.redis->password}), base);
}

Token sent(const Settings& member, const ClusterValues& values = {}) {
  SecretKey key;
  std::fill_n(key.data(), SecretKey::kBytes, 0xFB);
  return *parse_token(to_text(*token_of(member, key, {}, values)));
}

TEST_CASE("a new member differs from the copied one only in what describes its machine") {
  const Settings member = inviter(
      port("127.0.0.1:6380") +
          port("0.0.0.0:6381", std::string(kTls) + "tls_ca_file = '/ca'\ndurability = 'quorum'\n" +
                                   "consistency = 'strong'\n") +
          port("0.0.0.0:26379", "protocol = 'sentinel'\n"),
      {"node.workers=3",
       "node.zone=z",
       "redis.connect_timeout_ms=77",
       "admin.address=0.0.0.0:9380",
       "admin.password=s3\"cret",
       "admin.protect_operations=true",
       "admin.hosts=['a.test']",
       "sentinel.name=shop",
       "sentinel.username=app",
       "sentinel.password=pw",
       "sentinel.names_itself=true",
       "peer.compression=off",
       "cluster.hold_timeout_ms=9",
       "cluster.prefer=['a']",
       "cluster.voter=false",
       "merge.keys=['cache:*']",
       "reads.wait_ms=7",
       "limits.clients_max=99",
       "log.level=warn",
       "dns.address=0.0.0.0:5353",
       "dns.name=r.test"});
  const Joined next = joined_to(member);
  Texts changed;
  for (const SettingChange& each : diff(member, next.settings)) changed.push_back(each.key);
  CHECK(changed == Texts{"node.id", "node.zone", "node.data_dir", "redis.username",
                         "redis.password", "peer.advertise", "cluster.seeds", "cluster.key_file",
                         "cluster.voter"});
  CHECK(next.remarks.empty());
}

TEST_CASE("a new member inherits what the copied one inherits, and overrides what it overrides") {
  const Settings own =
      inviter(port("0.0.0.0:6380") + port("0.0.0.0:6381", "durability = 'async'\n"),
              {"cluster.initial_durability=quorum"});
  const Settings next =
      joined_to(with_cluster_values(own, {{kDurabilityKey, "\"quorum\""}, {"reads.wait_ms", "9"}}))
          .settings;
  CHECK(next.written == std::set<std::string>{"listen.1.durability"});
  CHECK(next.cluster->initial_durability == InitialDurability::kNone);
  CHECK(joined_to(with_cluster_values(own, {})).settings.cluster->initial_durability ==
        InitialDurability::kQuorum);
}

TEST_CASE("a new member listens on the addresses that correspond to the copied one's") {
  const Settings member =
      inviter(port("10.0.0.1:6380", "advertise = '10.0.0.1:6380'\n") + port("[::1]:6381") +
                  port("0.0.0.0:6382") + port("10.0.0.1:26379", "protocol = 'sentinel'\n"),
              {"peer.address=10.0.0.1:7380", "admin.address=10.0.0.1:9380"});
  const Joined next = joined_to(member, 6400);
  CHECK(next.addresses() == Texts{"10.0.0.2:6400", "[::1]:6401", "0.0.0.0:6402", "10.0.0.2:26379"});
  CHECK(next.settings.listen[0].advertise == tcp_endpoint("10.0.0.2", 6400));
  CHECK(to_string(next.settings.peer->address) == "10.0.0.2:7400");
  CHECK(to_string(next.settings.admin->address) == "10.0.0.2:9400");
  CHECK(next.remarks.empty());
  CHECK_THROWS_AS(joined_to(inviter(port("0.0.0.0:26380")), 60'000), setup::Mistake);
}

TEST_CASE("without --base-port, only the ports that follow from a base port move") {
  const std::string sentinel = port("0.0.0.0:26379", "protocol = 'sentinel'\n");
  CHECK(joined_to(inviter(port("0.0.0.0:6400") + sentinel, {"peer.address=0.0.0.0:7400"}))
            .addresses() == Texts{"0.0.0.0:6380", "0.0.0.0:26379"});
  CHECK(joined_to(inviter(port("0.0.0.0:6390"), {"peer.address=0.0.0.0:7000"})).addresses() ==
        Texts{"0.0.0.0:6390"});
}

TEST_CASE("with --base-port, a Sentinel port moves if it has TLS, or is beside the member's") {
  const auto sentinel_port = [](const std::string& lines, const Texts& overrides) {
    const std::string sentinel = port("0.0.0.0:26379", "protocol = 'sentinel'\n" + lines);
    return joined_to(inviter(port("0.0.0.0:6380") + sentinel, overrides), 6400).addresses().back();
  };
  CHECK(sentinel_port("", {}) == "0.0.0.0:26379");
  CHECK(sentinel_port(kTls, {}) == "0.0.0.0:26399");
  CHECK(sentinel_port("", {"peer.advertise=127.0.0.1:7380", "cluster.seeds=[]"}) ==
        "0.0.0.0:26399");
}

TEST_CASE("the admin port stays local if anybody could operate the cluster there") {
  Settings member = inviter(port("127.0.0.1:6380"), {"admin.address=0.0.0.0:9380"});
  CHECK(is_wildcard(joined_to(member).settings.admin->address));
  member.redis->password.clear();
  const Joined next = joined_to(member);
  CHECK(is_loopback(next.settings.admin->address));
  CHECK(next.remarks.find("admin port") != std::string::npos);
  member.admin->password = "admins";
  CHECK(is_wildcard(joined_by(answer_of(member, {"admins"})).settings.admin->address));
}

TEST_CASE("where nothing corresponds, a new member is narrower and says so") {
  const Joined next = joined_to(
      inviter(port("192.0.2.1:6380") + port("127.0.0.1:6380", kTls) + port("192.0.2.1:6381", kTls) +
                  port("unix:/run/a/clients.sock", "password_command = ['print-it']\n"),
              {"admin.address=192.0.2.1:9380", "dns.address=0.0.0.0:53", "dns.name=r.test"}));
  CHECK(next.addresses() == Texts{"127.0.0.1:6380", "127.0.0.1:6381", "unix:/data/clients.sock"});
  CHECK(next.settings.listen[0].tls_cert_file == "/node.crt");
  CHECK_FALSE(next.settings.listen[2].logs_in());
  CHECK(is_loopback(next.settings.admin->address));
  CHECK_FALSE(next.settings.dns);
  for (const char* named :
       {"192.0.2.1:6381", "192.0.2.1:9380", "listen.3.password_command", "[dns]"})
    CHECK(next.remarks.find(named) != std::string::npos);
}

TEST_CASE("no port is opened while Redis has no password, unless clients need certificates") {
  Settings member = inviter(port("0.0.0.0:6380", kTls) +
                            port("0.0.0.0:6381", std::string(kTls) + "tls_ca_file = '/ca'\n"));
  member.redis->password.clear();
  CHECK(joined_to(member).addresses() == Texts{"127.0.0.1:6380", "0.0.0.0:6381"});
  CHECK(is_loopback(sent(member).setup.listeners.at(0).address));
}

TEST_CASE("a member tells its passwords only to one who has more than the key gives") {
  Settings member = inviter(port("0.0.0.0:6380"), {"admin.password=admins"});
  const std::string right = member.redis->password;
  for (const Texts& known : {Texts{}, {""}, {"admins"}, {right + "x"}, {right.substr(0, 3)}}) {
    const joining::Answer answer = answer_of(member, known);
    CHECK(answer.withheld);
    CHECK((answer.settings + answer.password).empty());
  }
  CHECK(answer_of(member, {"outdated", right}).password == right);
  CHECK(answer_of(member, {right}, true).withheld);
  CHECK(answer_of(member, {"outdated", "admins"}, true).password == right);
  member.redis->password.clear();
  CHECK(answer_of(member, {""}, true).withheld);
  CHECK_FALSE(answer_of(member, {"admins"}).withheld);
}

TEST_CASE("a setting of a later release stops the copy") {
  joining::Answer answer = answer_of(inviter(), {}, true);
  answer.settings += "[limits]\nstrangers_max = 0\n";
  CHECK_THROWS_AS(joined_by(answer), Refusal);
}

TEST_CASE("a token carries the key, the login and the addresses") {
  const Settings member = inviter();
  const std::string line = "sudo azimuth join " + to_text(sent(member));
  CHECK(parse_token(line + " --sentinel-conf /etc/redis/sentinel.conf\n").ok());
  CHECK(parse_token(line + " --tls-cert a.crt --tls-key a.key --prepare-host\n").ok());
  CHECK(parse_token(line + " --prepare-host\n").ok());
  const Token token = *parse_token(line + "\n");
  CHECK(token.cluster == "orders");
  CHECK(token.key.view() == std::string(SecretKey::kBytes, '\xFB'));
  CHECK(token.nodes == std::vector{member.peer->advertise, member.cluster->seeds[0]});
  CHECK(token.login.username == "operator");
  CHECK(token.login.password == member.redis->password);
}

TEST_CASE("for a node that ignores the cluster's values, a token spells them out") {
  const Settings own =
      inviter(port("0.0.0.0:6380", kTls) + port("0.0.0.0:26379", "protocol = 'sentinel'\n"),
              {"cluster.initial_durability=quorum", "sentinel.name=shop", "sentinel.password=pw",
               "admin.password=admins", "merge.keys=['cache:*']"});
  const ClusterValues values = {{kConsistencyKey, "\"strong\""}, {kPartitionKey, "\"merge\""}};
  const Token token = sent(own, values);
  CHECK_FALSE(token.setup.open);
  CHECK(token.setup.tables.find("initial_durability") == std::string::npos);
  const Settings next = joined_by(answer_in(token, false)).settings;
  CHECK(next.listen == with_cluster_values(own, values).listen);
  CHECK(next.cluster->partition == Partition::kMerge);
  CHECK(next.sentinel == own.sentinel);
  CHECK(next.merge == own.merge);
  CHECK(next.admin->password == "admins");
}

TEST_CASE("a token that is cut anywhere, or has a wrong character, is refused") {
  const std::string text = to_text(sent(inviter()));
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

TEST_CASE("a token carries an edit that is not in force, until the member's settings change") {
  const auto in_force = [](const Settings& member) {
    return answer_of(member, {member.redis->password});
  };
  const Settings edited = inviter(port("0.0.0.0:6380", "durability = 'quorum'\n"));
  CHECK_FALSE(edit_in(edited, in_force(edited)));
  CHECK_FALSE(edit_in(edited, answer_of(inviter(), {"wrong"})));
  Token token = sent(edited);
  token.edit = edit_in(edited, in_force(inviter()));
  const std::optional<TokenEdit> edit = parse_token(to_text(token))->edit;
  REQUIRE(edit);

  joining::Answer answer = in_force(inviter());
  CHECK(apply_edit(*edit, answer));
  CHECK(joined_by(answer).settings.listen[0].durability == Durability::kQuorum);
  answer = in_force(inviter(port("0.0.0.0:6380", kTls)));
  CHECK_FALSE(apply_edit(*edit, answer));
  CHECK(joined_by(answer).settings.listen[0].tls_cert_file == "/node.crt");
}

TEST_CASE("a token without its last character is refused, whatever its length") {
  Token token = sent(inviter());
  for (int i = 0; i < 100; ++i) {
    token.login.password += 'x';
    const std::string text = to_text(token);
    CHECK_FALSE(parse_token(text.substr(0, text.size() - 1)).ok());
  }
}

TEST_CASE("a token of a release without listeners in it is read") {
  Result<Token> token = parse_token(
      "azimuth1-BG1haW4gty_eksjd7pps3BEzqSaXIJLnPLX7pj8MZl40blzmmugBDjEwLjAuMC4xOjI3MzgwAAJwdwEAAAA"
      "AANrUMMw");
  REQUIRE(token.ok());
  CHECK(token->nodes == std::vector{tcp_endpoint("10.0.0.1", 27380)});
  CHECK(token->login.password == "pw");
  CHECK(joined_by(answer_in(*token, false)).addresses() == Texts{"0.0.0.0:6380"});
  token->setup.sentinel = {"shop", 26379};
  token->setup.narrowed = token->setup.quorum = true;
  const Joined next = joined_by(answer_in(*token, false));
  CHECK(next.addresses() == Texts{"10.0.0.2:6380", "10.0.0.2:26379"});
  CHECK(next.settings.listen[0].durability == Durability::kQuorum);
  CHECK(next.settings.sentinel.name == "shop");
  token->setup.open = false;
  CHECK(joined_by(answer_in(*token, false)).addresses().front() == "127.0.0.1:6380");
}

}  // namespace azimuth::join_token_test
