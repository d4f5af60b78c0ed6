// Tests a listener that logs in to Redis on behalf of its clients, while its password changes. The
// tests check which password each connection sends, and what is reported when Redis refuses one.
#include "proxy/redis/listener_login.h"

#include <string>
#include <vector>

#include "tests/catch.h"

namespace azimuth::listener_login_test {
namespace {

constexpr std::string_view kHello = "*0\r\n", kWrong = "-WRONGPASS no\r\n";

struct Fixture {
  std::vector<std::string> reports;
  ListenerLogin login{[this](uint32_t number, const std::string& refusal) {
    reports.push_back(std::to_string(number) + refusal);
  }};
  LoginState open, fresh;

  Fixture() {
    CHECK_FALSE(login.may_connect(open, 1));
    login.set_secret({"first-secret", 1});
    CHECK(login.begin(open, 1) == "first-secret");
    CHECK(login.on_reply(open, kHello, 1).empty());
    CHECK_FALSE(login.is_due(open, 2));
    login.set_secret({"second-secret", 2});
    CHECK(login.is_due(open, 2));
  }
};

TEST_CASE_METHOD(Fixture, "an open connection presents a new secret once") {
  CHECK(login.renew(open, "app", 2).ends_with("$3\r\napp\r\n$13\r\nsecond-secret\r\n"));
  CHECK_FALSE(login.is_due(open, 5000));
  CHECK(login.on_reply(open, "+OK\r\n", 5000).empty());
  CHECK_FALSE(login.is_due(open, 9000));
  CHECK(reports == std::vector<std::string>{"1", "2"});
}

TEST_CASE_METHOD(Fixture, "HELLO's reply in the place of AUTH's is a refusal") {
  login.renew(open, "app", 2);
  CHECK(login.on_reply(open, kHello, 3) == "WRONGPASS");
  CHECK_FALSE(login.is_due(open, 1001));
  CHECK(login.is_due(open, 1002));
}

TEST_CASE_METHOD(Fixture, "the secret before a refused one serves until it is refused, too") {
  CHECK(login.begin(fresh, 2) == "second-secret");
  CHECK(login.on_reply(fresh, kWrong, 2) == "WRONGPASS no");
  CHECK(login.may_connect(fresh, 3));
  CHECK(login.begin(fresh, 3) == "first-secret");
  login.on_reply(fresh, kWrong, 3);
  CHECK(login.begin(fresh, 4) == "second-secret");
  login.on_reply(fresh, kWrong, 4);
  CHECK_FALSE(login.may_connect(fresh, 1003));
  CHECK(login.may_connect(fresh, 1004));
  CHECK(reports == std::vector<std::string>{"1", "2WRONGPASS no"});
}

TEST_CASE_METHOD(Fixture, "an error that repeats the secret is cut, and others are no refusal") {
  login.begin(fresh, 2);
  CHECK(login.on_reply(fresh, "-ERR max number of clients reached\r\n", 2).empty());
  CHECK(login.on_reply(fresh, "-ERR bad token second-sec...\r\n", 2) == "ERR bad token ");
  CHECK(login.on_reply(fresh, "-ERR unknown command 'hellO', with args '2' 'AUTH'\r\n", 2) ==
        "ERR unknown command 'hellO'");
}

}  // namespace
}  // namespace azimuth::listener_login_test
