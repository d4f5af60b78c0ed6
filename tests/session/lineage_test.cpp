#include "session/lineage.h"

#include <string>

#include "session/replication_info.h"
#include "tests/catch.h"

namespace azimuth::lineage_test {

namespace {

bool survives(Position floor, const Lineage& lineage) {
  return carry(floor, lineage.starts()) == FloorFate::kKept;
}

}  // namespace

TEST_CASE("lineage: a floor survives up to the fork") {
  Lineage lineage;
  lineage.begin("a", "000", 0);
  lineage.begin("b", "a", 100);
  CHECK(survives({1, 100}, lineage));
  CHECK(!survives({1, 101}, lineage));
  CHECK(lineage.is_past("a"));
  CHECK(!lineage.is_past("b"));

  SECTION("a sibling has nothing of the history in between") { lineage.begin("c", "a", 150); }
  SECTION("nor has the old primary") { lineage.begin("a", "", 0); }
  CHECK(survives({2, 100}, lineage));
  CHECK(!survives({2, 101}, lineage));
}

TEST_CASE("lineage: an unrelated history has nothing, and a renamed one everything") {
  Lineage lineage;
  lineage.begin("a", "", 0);
  lineage.rename("b", 0);
  CHECK(survives({1, 500}, lineage));
  lineage.begin("c", "unheard-of", 900);
  CHECK(!survives({1, 0}, lineage));
}

TEST_CASE("lineage: tokens pass between nodes whose epochs differ") {
  Lineage old_hand, newcomer;
  old_hand.begin("z", "", 0);
  const Position ancient = old_hand.to_token(5);
  old_hand.begin("a", "z", 10);
  newcomer.begin("b", "a", 100);
  CHECK(newcomer.from_token(old_hand.to_token(100)) == Position{1, 100});
  CHECK(!survives(newcomer.from_token(old_hand.to_token(101)).value_or(Position{}), newcomer));
  CHECK(!newcomer.from_token(ancient));
  CHECK(!old_hand.from_token(newcomer.to_token(1)));
}

TEST_CASE("lineage: it is bounded") {
  Lineage lineage;
  for (int i = 1; i <= 100; ++i) lineage.begin(std::to_string(i), std::to_string(i - 1), 7);
  CHECK(lineage.starts().size() == Lineage::kKeptMax);
  CHECK(!lineage.knows("1"));
  CHECK(survives({99, 7}, lineage));
}

TEST_CASE("INFO replication opens a gate only for the right history, connected and far enough") {
  const auto info = [](const std::string& link) {
    return "$1\r\n# Replication\r\nrole:slave\r\nmaster_link_status:" + link +
           "\r\nslave_repl_offset:50\r\nmaster_replid2:b\r\nmaster_replid:a\r\n";
  };
  CHECK(judge(info("up"), {50, false}, "a").applied == 50U);
  CHECK(!judge(info("up"), {51, false}, "a").open);
  CHECK(!judge(info("up"), {0, false}, "b").open);
  CHECK(!judge(info("down"), {0, false}, "a").open);
  CHECK(judge(info("down"), {0, true}, "a").open);
  CHECK(!judge("-NOPERM\r\n", {0, true}, "a").open);
  CHECK(!primary_offset(info("up")));
}

TEST_CASE("INFO replication of a primary") {
  const std::string info =
      "=1\r\ntxt:# Replication\r\nrole:master\r\n"
      "slave0:ip=a,port=1,state=online,offset=40,lag=0\r\n"
      "slave1:ip=b,port=1,state=wait_bgsave,offset=0,lag=0\r\n"
      "slave2:ip=d,port=1,state=online,offset=0,lag=0\r\n"
      "slave3:ip=c,port=1,state=online,offset=50,lag=0\r\nmaster_repl_offset:60\r\n";
  CHECK(primary_offset(info) == 60U);
  CHECK(acknowledged_offsets(info).size() == 2);
  CHECK(copies_at(info, 41) == 1);
  // A replica at offset 0 normally does not count as a copy. It does count while the primary is at
  // offset 0 too, because nothing has been written yet.
  CHECK(copies_at("$1\r\nrole:master\r\nslave0:ip=a,port=1,state=online,offset=0,lag=0\r\n"
                  "master_repl_offset:0\r\n",
                  0) == 1);
}

}  // namespace azimuth::lineage_test
