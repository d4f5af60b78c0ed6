#include "proxy/setup/sentinel_conf.h"

#include "conf/text.h"
#include "proxy/base/script_name.h"
#include "tests/catch.h"

namespace azimuth::sentinel_conf_test {

using Catch::Contains;

RedisConf conf_of(const std::string& text) { return *parse_conf(text, "sentinel.conf", false); }

std::string login_of(const std::string& text, const setup::Login& given = {},
                     const std::string& known = {}) {
  const setup::Login login = setup::sentinel_login_in(conf_of(text), given, known);
  return login.username + ":" + login.password;
}

std::string addresses_of(const std::string& text, const std::string& host = "10.0.0.1",
                         bool dual_stack = false) {
  return joined(setup::listeners_like(conf_of(text), tcp_endpoint(host, 1), false, dual_stack), " ",
                [](const setup::Listener& each) { return each.address.host; });
}

TEST_CASE("each script of a Sentinel gets a warning") {
  CHECK(setup::script_warnings_in(conf_of("sentinel deny-scripts-reconfig yes\n")).empty());
  const auto warnings =
      setup::script_warnings_in(conf_of("sentinel client-reconfig-script shop /bin/move\n"
                                        "SENTINEL notification-script shop \"/bin/page me\"\n"));
  REQUIRE(warnings.size() == 2);
  CHECK_THAT(warnings[0], Contains("notification-script /bin/page me"));
  CHECK_THAT(warnings[1], Contains("client-reconfig-script /bin/move"));
}

TEST_CASE("a sentinel.conf names one group, and how the Sentinel reaches it") {
  const std::string monitor = "SENTINEL MONITOR shop fd00::1 7000 1\n";
  const setup::Monitored group = setup::monitored_in(
      conf_of(monitor +
              "sentinel auth-user shop watch\nsentinel auth-pass shop \"a b\"\nsentinel\n"
              "sentinel known-replica shop b.test 7001\nsentinel known-sentinel shop b.test 1 x\n"
              "dir /d\ntls-replication yes\ntls-cert-file /s.crt\ntls-client-cert-file c.crt\n"));
  CHECK(group.name == "shop");
  CHECK(group.primary == tcp_endpoint("fd00::1", 7000));
  CHECK(group.replicas == std::vector{tcp_endpoint("b.test", 7001)});
  CHECK((group.login.username == "watch" && group.login.password == "a b"));
  CHECK(group.link.tls_cert_file == "/d/c.crt");
  CHECK(group.failover_votes == 2);
  CHECK_THROWS_WITH(setup::monitored_in(conf_of("sentinel monitor shop")), Contains("no line"));
  CHECK_THROWS_WITH(setup::monitored_in(conf_of(monitor + "sentinel monitor jobs h 1 2")),
                    Contains("(shop, jobs)"));
}

TEST_CASE("the login at the Sentinel port is one that the Sentinel accepts") {
  const std::string hash = " on #" + password_hash("pw") + "\n";
  CHECK(login_of("") == ":");
  CHECK(login_of("requirepass pw") == "default:pw");
  CHECK(login_of("requirepass pw\nuser default" + hash) == "default:pw");
  CHECK(login_of("requirepass pw\nuser default on nopass") == ":");

  const std::string app = "user default off nopass\nuser app" + hash;
  CHECK(login_of(app + "sentinel sentinel-pass pw") == "app:pw");
  CHECK(login_of(app, {"", "pw"}) == "app:pw");
  CHECK(login_of(app, {"app", ""}, "pw") == "app:pw");
  CHECK_THROWS_WITH(login_of(app), Contains("--sentinel-password-file FILE"));
  CHECK_THROWS_WITH(login_of(app, {"", "wrong"}), Contains("is not") && !Contains("wrong"));
  CHECK_THROWS_WITH(login_of(app, {"default", ""}), Contains("users are: app"));
  CHECK_THROWS_WITH(login_of(app + "user peer on >x"), Contains("users are: app, peer"));
  CHECK_THROWS_WITH(login_of("user default on >old >new"), Contains("--sentinel-password-file"));
}

TEST_CASE("azimuth listens on no network that the replaced server left out") {
  CHECK(addresses_of("") == "0.0.0.0");
  CHECK(addresses_of("bind * -::*") == "0.0.0.0");
  CHECK(addresses_of("bind ::", "fd00::1", true) == "::");
  CHECK(addresses_of("bind 0.0.0.0", "10.0.0.1", true) == "0.0.0.0");
  CHECK(addresses_of("bind 10.0.0.1") == "10.0.0.1 127.0.0.1");
  CHECK(addresses_of("bind 127.0.0.1 -::1 -10.0.0.1") == "127.0.0.1 10.0.0.1");
  CHECK(addresses_of("bind 127.0.0.1") == "127.0.0.1");
}

TEST_CASE("azimuth listens on both IP versions if the replaced server did") {
  CHECK(addresses_of("bind 0.0.0.0 ::") == "0.0.0.0 ::");
  CHECK(addresses_of("bind 0.0.0.0 fd00::1 10.0.0.1") == "0.0.0.0 fd00::1");
  CHECK(addresses_of("bind * -::*", "fd00::1") == ":: 0.0.0.0");
  for (const char* text : {"", "bind * -::*"})
    CHECK(addresses_of(text, "10.0.0.1", true) == "0.0.0.0 ::");
}

}  // namespace azimuth::sentinel_conf_test
