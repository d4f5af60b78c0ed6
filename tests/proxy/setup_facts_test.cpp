// Tests what the status page says of the cluster's durability, backups and certificates.
#include "proxy/live/setup_facts.h"

#include <string>

#include "tests/catch.h"

namespace azimuth::live::setup_facts_test {

constexpr std::uint64_t kHour = 3600, kNow = 1'800'000'000;

NodeSetups with_quorum() {
  NodeSetup setup{.release = "0.7.0"};
  setup.ports = {{.address = "h:1", .durability = Durability::kQuorum},
                 {.address = "h:2", .protocol = Protocol::kSentinel}};
  return {{"a", setup}, {"b", setup}};
}

std::string fact(const NodeSetups& setups, const std::string& label) {
  for (const SetupFact& each : setup_facts(setups, kNow)) {
    if (each.label == label) return each.value + " / " + each.detail;
  }
  return "";
}

TEST_CASE("the page names one durability only if all data ports have it") {
  NodeSetups setups = with_quorum();
  CHECK(fact(setups, "Durability") == "quorum / writes wait for the replicas");
  setups["old"] = {};
  CHECK(fact(setups, "Durability") == "quorum / unknown at old (older release)");
  setups["b"].ports.push_back({.address = "h:3"});
  CHECK(fact(setups, "Durability") == "ports differ / async at b; quorum at a, b");
  CHECK(setup_facts({}, kNow).empty());
}

TEST_CASE("the page names the newest backup and the certificate that expires first") {
  NodeSetups setups = with_quorum();
  CHECK(fact(setups, "Last backup") == "none known / ");
  CHECK(fact(setups, "Certificates").empty());
  setups["a"].last_backup_unix_s = kNow - 30 * kHour;
  setups["b"].last_backup_unix_s = kNow - 3 * kHour;
  CHECK(fact(setups, "Last backup") == "3 hours ago / taken at b");
  setups["a"].last_backup_unix_s = kNow + 5;  // its clock is ahead
  CHECK(fact(setups, "Last backup") == "just now / taken at a");
  setups["a"].certificates = {{"listen.0", kNow + 900 * kHour}};
  setups["b"].certificates = {{"listen.0", kNow + 900 * kHour}, {"peer", kNow + 72 * kHour}};
  CHECK(fact(setups, "Certificates") == "valid for 3 days / peer at b expires first");
  setups["a"].certificates["redis"] = kNow;
  CHECK(fact(setups, "Certificates") == "expired / redis at a");
}

}  // namespace azimuth::live::setup_facts_test
