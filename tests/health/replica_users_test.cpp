// Tests which differences between the users of a replica and its primary are reported, and how.
#include "health/following/replica_users.h"

#include <format>
#include <string>
#include <vector>

#include "health/operations/followed_findings.h"
#include "session/request_framer.h"
#include "tests/catch.h"

namespace azimuth::replica_users_test {
namespace {

struct Server {
  std::vector<std::string> replies() const {
    const std::string info = std::format(
        "$1\r\nredis_version:{}\r\nslave_priority:{}\r\ncmdstat_acl|setuser:calls={}\r\n"
        "cmdstat_acl|deluser:calls={}\r\n",
        version, priority, edits, deletions);
    const std::vector<std::string_view> lines(users.begin(), users.end());
    return {info, error.empty() ? encode_request(lines) : error};
  }

  std::vector<std::string> users = {"user app on #1 ~* -@all +get +set"};
  std::string version = "7.0.15", error;
  int priority = 100, edits = 0, deletions = 0;
};

struct Compared {
  // Advances the clock by `after`, and answers what is asked then. Returns whether anything was.
  bool tick(Duration after) {
    now = now + after;
    users.on_tick(std::span(&pair, 1), now);
    const std::vector<Endpoint> asked = users.wanted();
    for (const Endpoint& each : asked)
      users.on_replies(each, (each == pair.replica ? replica : primary).replies(), now);
    return !asked.empty();
  }
  // Returns the finding's name and level after two comparisons, or "none".
  std::string verdict() {
    tick(ReplicaUsers::kCompareEvery);
    tick(ReplicaUsers::kCompareSoon);
    const Findings all = users.findings();
    return all.empty() ? "none" : std::format("{} {}", all[0].name, to_string(all[0].level));
  }

  ReplicaUsers users;
  ReplicaUsers::Pair pair{tcp_endpoint("10.0.0.2", 6379), tcp_endpoint("10.0.0.1", 6379)};
  Server replica, primary;
  Instant now{1000};
};

const std::string kProblem = "replica_users problem", kWarning = "replica_users warning";

}  // namespace

TEST_CASE("replica users: a user that only the replica has") {
  Compared site;
  site.replica.users.emplace_back("user leaver on #2 ~* +@all");
  site.primary.edits = 5;

  SECTION("may be meant") {
    CHECK(site.verdict() == kWarning);
    CHECK(count_replicas_with_other_users(site.users.findings()) == 0);
    site.replica.priority = 0;
    CHECK(site.verdict() == "none");
  }
  SECTION("is a problem if the replica was gone, until the users are alike") {
    site.pair.returned = true;
    CHECK(site.verdict() == kProblem);
    CHECK(count_replicas_with_other_users(site.users.findings()) == 1);
    CHECK(site.users.findings().at(0).text.contains("leaver"));
    site.replica.users.pop_back();
    site.tick(ReplicaUsers::kCompareSoon);
    CHECK(site.users.findings().empty());
  }
  SECTION("is a problem if the replica has missed a deletion") {
    site.primary.deletions = 1;
    CHECK(site.verdict() == kProblem);
    SECTION("also after a failover to it") {
      std::swap(site.primary, site.replica);
      CHECK(site.verdict() == kProblem);
    }
    SECTION("unless it cannot be promoted") {
      site.pair.electable = false;
      CHECK(site.verdict() == kWarning);
    }
    SECTION("unless the settings name the user") {
      site.users.set_unshared({"leaver"});
      CHECK(site.verdict() == "none");
    }
  }
  SECTION("is not reported while a deletion is being spread") {
    site.primary.deletions = 1;
    site.tick({});
    CHECK(site.users.findings().empty());
  }
}

TEST_CASE("replica users: what counts as the same user") {
  Compared site;
  site.primary.edits = 1;
  const auto with = [&](const std::string& rules) {
    site.replica.users = {"user app " + rules, "user disabled off #3"};
    return site.verdict();
  };
  CHECK(with("on sanitize-payload #1 ~* -@all +set +get") == "none");
  CHECK(with("on #1 ~* +@all") == kProblem);
  CHECK(with("off #1 ~* -@all +get +set") == kProblem);
  site.replica.version = "6.2.14";
  CHECK(with("on #1 ~* &* -@all +get +set") == "none");
  CHECK(with("on #1 #2 ~* &* -@all +get +set") == kProblem);
}

TEST_CASE("replica users: neither a large cluster nor a lasting problem causes many comparisons") {
  Compared site;
  std::vector pairs = {site.pair};
  SECTION("a large cluster") {
    for (std::uint16_t port = 1; port < 100; ++port)
      pairs.push_back({tcp_endpoint("10.0.0.3", port), site.pair.primary});
  }
  SECTION("a lasting problem") {
    site.replica.users.emplace_back("user leaver on #2 ~* +@all");
    site.primary.deletions = 1;
  }
  constexpr int kSeconds = 1200;
  int comparisons = 0;
  for (int second = 0; second < kSeconds; ++second) {
    site.now = site.now + seconds(1);
    site.users.on_tick(pairs, site.now);
    const std::vector<Endpoint> asked = site.users.wanted();
    for (const Endpoint& each : asked) {
      const Server& server = each == site.pair.primary ? site.primary : site.replica;
      site.users.on_replies(each, server.replies(), site.now);
    }
    if (!asked.empty()) ++comparisons;
  }
  CHECK(comparisons >= kSeconds / 60);
  CHECK(comparisons <= kSeconds / 5);
}

TEST_CASE("replica users: a server that refuses ACL LIST") {
  Compared site;
  site.primary.error = GENERATE("-NOPERM no\r\n", "-ERR unknown command 'ACL'\r\n");
  SECTION("is left alone") {
    CHECK(site.verdict() == "none");
    CHECK(!site.tick(ReplicaUsers::kCompareEvery));
    CHECK(site.tick(ReplicaUsers::kRest));
  }
  SECTION("is a warning if the replica was gone") {
    site.pair.returned = true;
    CHECK(site.verdict() == "replica_users_unknown warning");
  }
}

}  // namespace azimuth::replica_users_test
