// Tests which changes in INFO show that a replica has diverged (has failed to apply a write), and
// which show that a full resync has repaired it.
#include "health/redis/divergence.h"

#include <map>
#include <string>

#include "tests/catch.h"

namespace azimuth::divergence_test {
namespace {

using Lines = std::map<std::string, std::string>;

struct Watched {
  Divergence divergence;
  Lines lines{{"run_id", "one"},
              {"role", "slave"},
              {"master_link_status", "up"},
              {"master_replid", "A"},
              {"second_repl_offset", "-1"},
              {"repl_backlog_size", "1000"},
              {"repl_backlog_histlen", "100"},
              {"repl_backlog_first_byte_offset", "1"},
              {"unexpected_error_replies", "0"}};

  // Applies `changes` to the INFO fields, and returns whether the replica now counts as diverged.
  bool after(const Lines& changes) {
    for (const auto& [key, value] : changes) lines[key] = value;
    std::string text;
    for (const auto& [key, value] : lines) text.append(key).append(":").append(value) += "\r\n";
    divergence.observe(InfoFields(text), false);
    return divergence.found();
  }
  bool after_errors(int count) {
    return after({{"unexpected_error_replies", std::to_string(count)}});
  }
  void diverge() {
    REQUIRE_FALSE(after({}));
    REQUIRE(after_errors(1));
  }
};

TEST_CASE("I15: only errors that a replica adds count") {
  Watched w;
  CHECK_FALSE(w.after({{"loading", "1"}}));
  CHECK_FALSE(w.after_errors(2));  // these errors come from loading the AOF
  CHECK_FALSE(w.after({{"loading", "0"}, {"unexpected_error_replies", "3"}}));
  CHECK_FALSE(w.after({{"role", "master"}, {"unexpected_error_replies", "4"}}));
  CHECK_FALSE(w.after({{"role", "slave"}}));
  SECTION("RESETSTAT is none") { CHECK_FALSE(w.after_errors(0)); }
  SECTION("one behind RESETSTAT is") { CHECK(w.after_errors(1)); }
  SECTION("one that it counted as a primary is none after a restart of azimuth") {
    w.divergence = Divergence(w.divergence.to_save());
    CHECK_FALSE(w.after({}));
  }
  SECTION("so is one while nobody watched") {
    w.divergence = Divergence(w.divergence.to_save());
    CHECK(w.after_errors(5));
  }
}

TEST_CASE("I15: a slot's move to a node that a replica does not know yet is no evidence") {
  Watched w;
  CHECK_FALSE(w.after({{"cluster_enabled", "1"}, {"cmdstat_info", "calls=1"}}));
  w.lines["cmdstat_cluster|setslot"] = "calls=1,failed_calls=1";
  CHECK_FALSE(w.after_errors(1));
  CHECK(w.after_errors(2));
}

TEST_CASE("I15: a module's own error is no evidence, and a missing command is") {
  Watched w;
  CHECK_FALSE(w.after({{"module", "name=bf,ver=1"}}));
  CHECK(w.divergence.question().back() == "all");
  // The error may be a module's own, which is harmless. Only the command statistics can tell, so
  // Divergence ignores the error until INFO includes them.
  CHECK_FALSE(w.after_errors(1));
  CHECK_FALSE(w.after({{"cmdstat_info", "calls=1"}, {"cmdstat_bf.add", "calls=1,failed_calls=1"}}));
  CHECK(w.after_errors(2));
}

TEST_CASE("I15: without a full copy a replica stays diverged") {
  Watched w;
  w.diverge();
  CHECK(w.after_errors(0));
  CHECK(w.after({{"master_replid", "B"}, {"second_repl_offset", "50"}}));
  CHECK(w.after({{"repl_backlog_first_byte_offset", "90"}, {"repl_backlog_histlen", "1000"}}));
  CHECK(w.after({{"repl_backlog_first_byte_offset", "2000"}, {"repl_backlog_size", "5000"}}));
  w.divergence = Divergence(w.divergence.to_save());
  CHECK(w.after({}));
  // Redis starts to load a full copy, and dies during the load.
  CHECK(w.after({{"loading", "1"}, {"master_sync_in_progress", "1"}}));
  CHECK(w.after({{"run_id", "two"}, {"master_replid", "C"}, {"master_sync_in_progress", "0"}}));
  CHECK(w.after({{"loading", "0"},
                 {"master_replid", "B"},
                 {"second_repl_offset", "-1"},
                 {"total_net_repl_input_bytes", "1000"}}));
}

TEST_CASE("I15: each sign of a full copy ends a divergence") {
  Watched w;
  w.diverge();
  SECTION("another history") { CHECK_FALSE(w.after({{"master_replid", "B"}})); }
  SECTION("a new backlog") { CHECK_FALSE(w.after({{"repl_backlog_first_byte_offset", "200"}})); }
  SECTION("a load") {
    CHECK(w.after({{"loading", "1"}, {"master_sync_in_progress", "1"}}));
    CHECK_FALSE(w.after({{"loading", "0"}, {"master_sync_in_progress", "0"}}));
  }
  SECTION("a new process that has received more than its backlog") {
    CHECK_FALSE(w.after({{"run_id", "two"}, {"total_net_repl_input_bytes", "300"}}));
  }
}

}  // namespace
}  // namespace azimuth::divergence_test
