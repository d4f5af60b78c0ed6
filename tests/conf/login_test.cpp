// Tests the settings of a listener that logs in to Redis on behalf of its clients. Also tests the
// parsing of TLS certificate fingerprints.
#include <string>

#include "conf/fingerprint.h"
#include "conf/settings.h"
#include "tests/catch.h"

namespace azimuth::login_test {
namespace {

// Returns the only settings error of a node with this listener, or "" if there is no error.
std::string fault(const std::string& listener, const std::string& redis = "") {
  const SettingsResult result = parse_settings(
      "[redis]\naddress = \"10.0.0.1:6379\"\n" + redis + "\n[[listen]]\n" + listener, "file");
  REQUIRE(result.errors.size() <= 1);
  return result.ok() ? "" : result.errors[0].message;
}

TEST_CASE("a listener that logs in admits only this machine or holders of a certificate") {
  const std::string login = "password_command = [\"token\"]\n";
  const std::string open = login + "address = \"0.0.0.0:6380\"\n";
  const std::string tls = open + "tls_cert_file = \"/c\"\ntls_key_file = \"/k\"\n";
  const std::string with_ca = tls + "tls_ca_file = \"/ca\"\n";
  CHECK(fault(login + "address = \"127.0.0.1:6380\"").empty());
  CHECK(fault(login + "address = \"[::1]:6380\"").empty());
  CHECK(fault(login + "address = \"unix:/run/a.sock\"").empty());
  CHECK(fault(with_ca).empty());
  for (const std::string& each : {open, tls, with_ca + "tls_client_auth = \"optional\""}) {
    CHECK(fault(each).starts_with("password_command logs in whoever can reach 0.0.0.0:6380"));
  }
}

TEST_CASE("a listener's login has one source, and clients that speak RESP") {
  const std::string local = "address = \"127.0.0.1:6380\"\n";
  const std::string file = local + "password_file = \"/token\"\n";
  CHECK(fault(file + "username = \"app\"").empty());
  CHECK(fault(local + "username = \"app\"").starts_with("username is for a listener that logs in"));
  CHECK(fault(local + "connection_age_ms_max = 5").starts_with("connection_age_ms_max is for"));
  CHECK(fault(file + "password_command = [\"a\"]").find("exclude each other") != std::string::npos);
  CHECK(fault(file + "protocol = \"rest\"").starts_with("any web page"));
  CHECK(fault(file + "protocol = \"sentinel\"\n[[listen]]\naddress = \"127.0.0.1:6381\"")
            .starts_with("a Sentinel listener"));
}

TEST_CASE("a fingerprint is taken as openssl and sha256sum print it") {
  std::string plain = "A0", bare = "a0";
  for (int i = 1; i < 32; ++i) {
    plain += ":1F";
    bare += "1f";
  }
  CHECK(plain_fingerprint(plain) == plain);
  CHECK(plain_fingerprint(bare) == plain);
  CHECK(plain_fingerprint("sha256 Fingerprint=" + plain) == plain);
  CHECK(plain_fingerprint(bare + "0").empty());
  CHECK(plain_fingerprint(bare.substr(0, 40)).empty());
  CHECK(plain_fingerprint("g" + bare.substr(1)).empty());

  const std::string local = "address = \"127.0.0.1:6380\"\n";
  const std::string listed = "tls_fingerprints = [\"" + bare + "\"]\n";
  CHECK(fault(local, listed + "tls = true").empty());
  CHECK(fault(local, listed).starts_with("tls_fingerprints does not turn TLS on"));
  CHECK(fault(local, "tls = true\ntls_fingerprints = [\"AB:CD\"]").find("not a SHA-256") !=
        std::string::npos);
}

}  // namespace
}  // namespace azimuth::login_test
