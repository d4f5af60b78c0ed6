// Tests how the settings accept URLs and passwords that are given outside the settings file.
#include "conf/url.h"

#include <map>
#include <string>
#include <vector>

#include "conf/outside_values.h"
#include "tests/catch.h"
#include "tests/conf/settings_texts.h"

namespace azimuth::url_test {
namespace {

const std::string kOnlyListener = "[[listen]]\naddress = \"127.0.0.1:6380\"\n";

Settings with_redis_at(const std::string& url) {
  return parsed(kOnlyListener, {"redis.address=" + url});
}

void check_only_error(const Errors& errors, const std::string& words) {
  CAPTURE(errors);
  REQUIRE(errors.size() == 1);
  CHECK_THAT(errors[0], Catch::Contains(words) && !Catch::Contains("hunter2"));
}

char* test_environment(const char* name) {
  static std::map<std::string, std::string> variables = {{"PASSWORD", "hunter2\n"},
                                                         {"lower", "env:PASSWORD"},
                                                         {"EMPTY", ""},
                                                         {"REDIS_URL", "rediss://:hunter2@h:1"}};
  const auto found = variables.find(name);
  return found == variables.end() ? nullptr : found->second.data();
}

TEST_CASE("the settings of a Redis Cluster") {
  const std::string shards = kOnlyListener + "[shards]\nnodes = ['a:6379', '[::1]:2']\n";
  CHECK(with_redis_at("rediss+cluster://u:p@a,[::1]:2") ==
        parsed(shards + "[redis]\ntls = true\nusername = 'u'\npassword = 'p'"));
  CHECK(parsed(shards).hold.timeout_ms == 30'000);
  CHECK(parsed(shards + "[cluster]\nhold_timeout_ms = 5000").hold.timeout_ms == 5000);
  check_only_error(errors_of(kOnlyListener + "[shards]"), "names no server");
  check_only_error(errors_of(shards, {"follow.nodes=a:1"}), "write one of them");
  check_only_error(errors_of(shards, {"redis.address=a:1"}), "write no address");
  check_only_error(errors_of(shards, {"shards.nodes=unix:/a"}), "reached by TCP");
  check_only_error(errors_of(shards, {"shards.nodes=127.0.0.1:6380"}), "azimuth itself");
  check_only_error(errors_of(shards, {"shards.nodes=cluster://hunter2@a"}), "as redis.address");
  check_only_error(errors_of(shards, {"listen.0.cluster_mode=true", "listen.0.protocol=rest"}),
                   "RESP over TCP");
}

TEST_CASE("a URL means the same as the keys that it stands for") {
  const std::map<std::string, std::string> keys_by_url = {
      {"redis://h", "address = 'h:6379'"},
      {" REDIS://H:1/ ", "address = 'h:1'"},
      {"valkey://[::1]/0", "address = '[::1]:6379'"},
      {"rediss://u:p@h:1/0", "address = 'h:1'\ntls = true\nusername = 'u'\npassword = 'p'"},
      {"redis://p@h:1", "address = 'h:1'\npassword = 'p'"},
      {"redis://u:@h:1", "address = 'h:1'\nusername = 'u'"},
      {"redis://:a@b/c+d?e#f:g=@h:1", "address = 'h:1'\npassword = 'a@b/c+d?e#f:g='"},
      {"redis://a%3Ab:%22%25%c3%A4%22@h:1",
       "address = 'h:1'\nusername = 'a:b'\npassword = '\"%\u00E4\"'"},
      {"redis://h:1?db=0&password=p%40", "address = 'h:1'\npassword = 'p@'"},
      {"unix:///run/redis@6379/a%20b", "address = 'unix:/run/redis@6379/a%20b'"},
      {"unix://:p@/run/a%20b?db=0", "address = 'unix:/run/a b'\npassword = 'p'"},
      {"sentinel://[::1],s2:2/orders/0",
       "[follow]\nsentinels = ['[::1]:26379', 's2:2']\nname = 'orders'"},
      {"rediss+sentinel://:p@s:1/m?sentinel_password=q&sentinel_username=v",
       "password = 'p'\ntls = true\n[follow]\nsentinels = ['s:1']\nname = 'm'\nsentinel_tls = "
       "true\nsentinel_username = 'v'\nsentinel_password = 'q'"},
  };
  const std::string start = kOnlyListener + "[redis]\n";
  for (const auto& [url, keys] : keys_by_url) {
    INFO(url);
    CHECK(with_redis_at(url) == parsed(start + keys));
  }
}

TEST_CASE("a wrong URL gets one error, which names the cause and shows no password") {
  const std::vector<Mistake> mistakes = {
      {"redis://:hunter2@h/3", "names a database"},
      {"unix:///s?db=1&password=hunter2", "names a database"},
      {"redis://u:hunter2", "no valid host and port"},
      {"redis://:hunter2@", "no valid host and port"},
      {"redis://:hunter2@h:0", "the port 0"},
      {"redis://:hunter2%@h", "%25"},
      {"redis://:hunter2%4g@h", "%25"},
      {"redis://h?password=a@hunter2", "%40"},
      {"redis://:hunter2@h:1?username=me@corp.example", "%40"},
      {"redis://:hunter2?@h:1?db=0&client_name=a@b", "%40"},
      {"redis://h?auth=hunter2", "unknown option"},
      {"redis://a,b", "more than one host"},
      {"sentinel://:hunter2@a;sentinel://:hunter2@b", "more than one URL"},
      {"sentinel://:hunter2@a,b", "lacks the master name"},
      {"sentinel://:hunter2@a,a/m", "twice"},
      {"redis-sentinel://a/0#m", "/mymaster"},
      {"https://hunter2@h", "no HTTP"},
      {"redis-cli -u redis://:hunter2@h", "known scheme"},
      {"h:6380,password=hunter2,ssl=True", "holds a login"},
  };
  for (const Mistake& mistake : mistakes) {
    INFO(mistake.text);
    check_only_error(errors_of(kOnlyListener, {"redis.address=" + mistake.text}), mistake.error);
    const std::string start = kOnlyListener + "[redis]\naddress = ";
    check_only_error(errors_of(start + "'" + mistake.text + "'"), mistake.error);
    check_only_error(errors_of(start + mistake.text), "f:4:");
  }
}

TEST_CASE("overrides win over a URL and a URL over the file, but one file may not say both") {
  const std::string file = kOnlyListener + "[redis]\naddress = 'rediss://:hunter2@h:1'\n";
  CHECK(parsed(file, {"redis.password=p"}) == with_redis_at("rediss://:p@h:1"));
  CHECK(parsed(file, {"redis.address=other:1"}) == with_redis_at("other:1"));
  CHECK(parsed(file + "password = 'p'", {"redis.address=redis://:q@h"}) ==
        with_redis_at("redis://:q@h"));
  CHECK(parsed(kWhole, {"redis.address=sentinel://s/m"}) == with_redis_at("sentinel://s/m"));
  CHECK(parsed(file + "tls = true") == parsed(file));
  check_only_error(errors_of(file + "tls = false"), "another redis.tls than f:5:7");
  check_only_error(errors_of(file + "password = 'p'"), "another redis.password");
  check_only_error(errors_of(file + "password_file = '/p'"), "exclude each other");
}

TEST_CASE("followed nodes, Sentinels and listeners take URLs too") {
  const std::string follow = kOnlyListener + "[follow]\n";
  CHECK(parsed(follow + "nodes = ['rediss://:p@a', {address = 'rediss://:p@b', zone = 'z'}]") ==
        parsed(follow + "nodes = ['a:6379', {address = 'b:6379', zone = 'z'}]",
               {"redis.tls=true", "redis.password=p"}));
  CHECK(parsed(follow + "name = 'm'\nsentinels = ['redis://:q@s:1']") ==
        with_redis_at("sentinel://s:1/m?sentinel_password=q"));
  check_only_error(errors_of(kOnlyListener, {"follow.nodes=redis://:hunter2@a,redis://:p@b"}),
                   "another redis.password");

  CHECK(parsed(kWhole, {"listen.0.address=redis://127.0.0.1:6380"}) == parsed(kWhole));
  CHECK(parsed(kWhole, {"listen.0.address=:1"}).listen[0].address == tcp_endpoint("0.0.0.0", 1));
  CHECK(parsed(kWhole, {"listen.1.address=http://h:1/"}).listen[1].protocol == Protocol::kRest);
  check_only_error(errors_of(kWhole, {"listen.0.address=rediss://h"}),
                   "needs listen.0.tls_cert_file");
  check_only_error(errors_of(kWhole, {"listen.0.address=redis://:hunter2@h"}), "holds a login");
  check_only_error(errors_of(kWhole, {"admin.address=https://h"}), "plain HTTP");
}

TEST_CASE("keys for TLS, following and DNS are refused where they would do nothing") {
  const std::string certificate = "tls_cert_file = 'c'\ntls_key_file = 'k'\n";
  const std::string follow = kOnlyListener + "[follow]\n";
  const std::vector<Mistake> mistakes = {
      {kWhole + "tls_cert_file = 'c'", "goes with tls_key_file"},
      {kWhole + certificate + "tls_client_auth = 'required'", "goes with tls_ca_file"},
      {kWhole + "[[listen]]\naddress = 'unix:/s'\n" + certificate, "does not speak TLS"},
      {kOnlyListener + "[redis]\naddress = 'h:1'\ntls_ca_file = 'c'", "write tls = true"},
      {kWhole + "cors_origins = ['*']", "is for HTTP"},
      {kWhole + "protocol = 'rest'\ncors_origins = ['https://a.example/']", "not an origin"},
      {kWhole + "[follow]\nnodes = ['a:1']", "write no address"},
      {kWhole + "protocol = 'sentinel'", "write another [[listen]]"},
      {follow, "names no server"},
      {follow + "sentinels = ['s:1']", "master name"},
      {follow + "nodes = [{zone = 'z'}]", "lacks its address"},
      {follow + "nodes = [{address = 'a:1', az = 'z'}]", "unknown key \"az\""},
      {follow + "nodes = ['localhost:6380']", "azimuth itself listens"},
      {kWhole + "[dns]\naddress = ':53'\nname = 'a..b'", "not a domain name"},
  };
  for (const Mistake& mistake : mistakes) {
    INFO(mistake.text);
    check_only_error(errors_of(mistake.text), mistake.error);
  }
}

TEST_CASE("env: takes a password or a URL from the environment") {
  const auto password_by = [](const std::string& setting) {
    const SettingsResult result =
        parse_settings(kWhole, "f", std::vector{setting}, "host", test_environment);
    return result.ok() ? result.settings.redis.value_or(RedisSettings{}).password
                       : result.errors[0].message;
  };
  CHECK(password_by("redis.password=env:PASSWORD") == "hunter2");
  CHECK(password_by("redis.address=env:REDIS_URL") == "hunter2");
  CHECK(password_by("redis.password=env:lower") == "env:PASSWORD");
  CHECK(password_by("redis.address=redis://:env:PASSWORD@h") == "env:PASSWORD");
  CHECK_THAT(password_by("redis.password=env:UNSET"), Catch::Contains("UNSET, which is not set"));
  CHECK_THAT(password_by("redis.password=env:EMPTY"), Catch::Contains("EMPTY, which is empty"));
  CHECK_THAT(password_by("redis.address=env:PASSWORD"),
             Catch::Contains("no address") && !Catch::Contains("hunter2"));
  for (const std::string literal : {"env:", "env:x9Kq", "env:A-B", "file:/a"}) {
    CHECK(password_by("redis.password=" + literal) == literal);
  }
}

TEST_CASE("a password file is one line, however it was saved") {
  const std::string utf16("\xFF\xFEp\0 \0w\0\r\0\n\0", 12);
  for (const std::string& bytes :
       Errors{"p w", "p w\n", "\np w\r\n \r\n", "\xEF\xBB\xBFp w", utf16}) {
    CHECK(password_in_file(bytes).value_or("") == "p w");
  }
  for (const std::string& bytes : Errors{"", "\n", "a\nb", "a \n", std::string(5000, 'a')}) {
    CHECK_FALSE(password_in_file(bytes).ok());
  }
}

TEST_CASE("passwords in arguments are masked in place") {
  CHECK(with_passwords_masked("--redis=rediss://u:p@w@h:1") == "--redis=rediss://*****@h:1");
  CHECK(with_passwords_masked("redis.password=abc") == "redis.password=***");
  CHECK(with_passwords_masked("sentinel://s/m?sentinel_password=a") ==
        "sentinel://s/m?sentinel_password=*");
  CHECK(with_passwords_masked("redis.password_file=/a@b") == "redis.password_file=/a@b");
}

}  // namespace
}  // namespace azimuth::url_test
