// How a replica tells of its catching up, to its end.
#include "health/replication/catch_up.h"

#include <string>
#include <vector>

#include "tests/catch.h"
#include "tests/health/sync_stage.h"

namespace azimuth::catch_up_test {

namespace {

struct Replica {
  CatchUp catch_up;
  Instant now{1000};
  std::vector<SyncEvent> events;

  void note(SyncNote::Kind kind, const SyncChoice& choice) {
    SyncNote note;
    note.kind = kind;
    note.choice = choice;
    note.busy = "c1";
    note.ahead = 1;
    catch_up.on_note(now, 1, note);
  }
  std::vector<SyncEvent::Kind> kinds() {
    std::vector<SyncEvent::Kind> out;
    for (const SyncEvent& each : catch_up.take_events()) {
      out.push_back(each.kind);
      events.push_back(each);
    }
    return out;
  }
  void on_redis(bool up, std::uint64_t offset, const std::string& replid = kId) {
    LocalRedis facts;
    facts.alive = facts.link_up = up;
    facts.replid = replid;
    facts.offset = offset;
    catch_up.on_redis(now, facts);
  }
};

using Kinds = std::vector<SyncEvent::Kind>;

}  // namespace

TEST_CASE("a replica is streamed what it missed and says so") {
  Replica replica;
  replica.catch_up.on_asked(replica.now, 1, "a1");
  replica.note(SyncNote::Kind::kChosen, streamed(300));
  replica.catch_up.on_partial(replica.now, 1);
  CHECK(replica.kinds() == Kinds{SyncEvent::Kind::kBegun});
  CHECK(replica.events[0].progress.total_bytes() == 300);
  CHECK(replica.events[0].reason == "offset 1700 is in the backlog, which begins at 1000");
  replica.catch_up.on_bytes(replica.now, 1, 299, 0);
  CHECK(replica.catch_up.state() == CatchUpState::kStreaming);
  replica.catch_up.on_bytes(replica.now, 1, 310, 0);
  CHECK(replica.catch_up.state() == CatchUpState::kDone);
  CHECK(replica.kinds() == Kinds{SyncEvent::Kind::kDone});
  // The end of the connection, much later, takes nothing back.
  replica.catch_up.on_end(replica.now, 1);
  CHECK(replica.catch_up.state() == CatchUpState::kDone);
  CHECK(replica.catch_up.counts().partial == 1);
  CHECK(replica.kinds().empty());
}

TEST_CASE(
    "a copy that its own Redis gives up is told with its cause, and when the next one is due") {
  Replica replica;
  replica.catch_up.on_asked(replica.now, 1, "a1");
  replica.note(SyncNote::Kind::kChosen, first_copy());
  replica.catch_up.on_full(replica.now, 1, kId, 5000);
  replica.catch_up.on_end(replica.now, 1, "its disk is full");
  CHECK(replica.kinds() == Kinds{SyncEvent::Kind::kBegun, SyncEvent::Kind::kBroken});
  CHECK(replica.events[1].reason.starts_with("its disk is full"));
  for (const int wait_ms : {11'500, 3'000}) {
    replica.catch_up.on_held(replica.now, milliseconds(wait_ms));
    CHECK(replica.kinds() == Kinds{SyncEvent::Kind::kWaits});
  }
  CHECK(replica.catch_up.reason().ends_with("go on from; the next try is in 3 s"));

  // One that was received whole, and that Redis could not load: it dials anew.
  replica.catch_up.on_asked(replica.now, 2, "a1");
  replica.catch_up.on_full(replica.now, 2, kId, 5000);
  replica.catch_up.on_copied(replica.now, 2);
  replica.catch_up.on_end(replica.now, 2);
  CHECK(replica.catch_up.state() == CatchUpState::kLoading);
  replica.catch_up.on_held(replica.now, seconds(3));
  CHECK(replica.catch_up.state() == CatchUpState::kBroken);
  CHECK(replica.catch_up.reason().starts_with("what was copied was not taken over"));
  CHECK(replica.catch_up.counts().broken == 2);
}

TEST_CASE("a replica waits, copies, loads, and follows") {
  Replica replica;
  replica.catch_up.on_asked(replica.now, 1, "a1");
  replica.note(SyncNote::Kind::kWaits, first_copy());
  replica.note(SyncNote::Kind::kWaits, first_copy());
  CHECK(replica.catch_up.state() == CatchUpState::kWaiting);
  CHECK(replica.kinds() == Kinds{SyncEvent::Kind::kWaits});
  CHECK(replica.catch_up.reason().find("waits: a1 copies to c1 first") != std::string::npos);
  replica.note(SyncNote::Kind::kChosen, first_copy());
  replica.catch_up.on_full(replica.now, 1, kId, 5000);
  replica.now = replica.now + seconds(1);
  replica.catch_up.on_bytes(replica.now, 1, 1000, 4000);
  CHECK(*replica.catch_up.progress().percent() == 25);
  CHECK(*replica.catch_up.progress().seconds_left() == 3);
  replica.now = replica.now + seconds(4);
  replica.catch_up.on_tick(replica.now);
  replica.catch_up.on_tick(replica.now);
  CHECK(replica.kinds() == Kinds{SyncEvent::Kind::kBegun, SyncEvent::Kind::kMoves});
  replica.catch_up.on_copied(replica.now, 1);
  CHECK(replica.catch_up.state() == CatchUpState::kLoading);
  // What Redis said before the copy is no end of it.
  replica.on_redis(true, 4000);
  replica.on_redis(false, 6000);
  replica.on_redis(true, 6000, kOther);
  CHECK(replica.catch_up.state() == CatchUpState::kLoading);
  replica.on_redis(true, 5000);
  CHECK(replica.catch_up.state() == CatchUpState::kDone);
  CHECK(replica.kinds() == Kinds{SyncEvent::Kind::kDone});
  CHECK(replica.catch_up.counts().full == 1);
  CHECK(replica.catch_up.took(replica.now + seconds(100)) == seconds(5));
}

TEST_CASE("a copy that was taken over is done, whatever became of its primary") {
  Replica replica;
  replica.catch_up.on_asked(replica.now, 1, "a1");
  replica.catch_up.on_full(replica.now, 1, kId, 5000);
  replica.catch_up.on_copied(replica.now, 1);
  replica.catch_up.on_end(replica.now, 1);  // the primary died
  CHECK(replica.catch_up.state() == CatchUpState::kLoading);
  LocalRedis facts;
  facts.alive = facts.loading = true;
  facts.replid = kId;
  facts.offset = 5000;
  replica.catch_up.on_redis(replica.now, facts);
  CHECK(replica.catch_up.state() == CatchUpState::kLoading);
  // It was elected.
  facts.loading = false;
  facts.master = true;
  facts.replid = kOther;
  facts.replid2 = kId;
  facts.second_offset = 5001;
  replica.catch_up.on_redis(replica.now, facts);
  CHECK(replica.catch_up.state() == CatchUpState::kDone);
  CHECK(replica.catch_up.counts().full == 1);
  CHECK(replica.kinds() == Kinds{SyncEvent::Kind::kBegun, SyncEvent::Kind::kDone});
}

TEST_CASE("whoever asks for what comes behind a copy has taken it over") {
  for (const bool taken : {true, false}) {
    Replica replica;
    replica.catch_up.on_asked(replica.now, 1, "a1");
    replica.catch_up.on_full(replica.now, 1, kId, 5000);
    replica.catch_up.on_copied(replica.now, 1);
    replica.catch_up.on_end(replica.now, 1);
    replica.kinds();
    replica.catch_up.on_asked(replica.now, 2, "b1", {taken ? kId : "?", taken ? 5001 : -1});
    CHECK(replica.catch_up.state() == CatchUpState::kAsking);
    CHECK(replica.catch_up.source() == "b1");
    CHECK(replica.kinds() == Kinds{taken ? SyncEvent::Kind::kDone : SyncEvent::Kind::kBroken});
    CHECK(replica.events.back().node == "a1");
    CHECK(replica.catch_up.counts().full == (taken ? 1 : 0));
  }
}

TEST_CASE("a stream is over when Redis is abreast, however much its source has promised") {
  Replica replica;
  SyncChoice lie = streamed(300);
  lie.missing_bytes = UINT64_MAX;
  replica.catch_up.on_asked(replica.now, 1, "a1");
  replica.note(SyncNote::Kind::kChosen, lie);
  replica.catch_up.on_partial(replica.now, 1);
  LocalRedis facts;
  facts.alive = facts.link_up = true;
  replica.catch_up.on_redis(replica.now, facts);
  CHECK(replica.catch_up.state() == CatchUpState::kStreaming);
  replica.catch_up.on_redis(replica.now, facts, true);
  CHECK(replica.catch_up.state() == CatchUpState::kDone);
}

TEST_CASE("a copy of which nothing was taken over ends, when its Redis leads with something else") {
  Replica replica;
  replica.catch_up.on_asked(replica.now, 1, "a1");
  replica.catch_up.on_full(replica.now, 1, kId, 5000);
  replica.catch_up.on_copied(replica.now, 1);
  LocalRedis facts;
  facts.alive = facts.master = true;
  facts.replid = kOther;
  facts.offset = 6000;
  replica.catch_up.on_redis(replica.now, facts);  // from before it followed, perhaps
  CHECK(replica.catch_up.state() == CatchUpState::kLoading);
  replica.now = replica.now + seconds(10);
  replica.catch_up.on_redis(replica.now, facts);
  CHECK(replica.catch_up.state() == CatchUpState::kBroken);
  CHECK(replica.catch_up.counts().full == 0);
  CHECK(replica.catch_up.counts().broken == 1);
}

TEST_CASE("a replica waits as long as its source goes on saying so") {
  Replica replica;
  CHECK_FALSE(replica.catch_up.waits(replica.now));
  replica.catch_up.on_asked(replica.now, 1, "a1");
  CHECK_FALSE(replica.catch_up.waits(replica.now));
  for (int i = 0; i < 60; ++i) {
    replica.note(SyncNote::Kind::kWaits, first_copy());
    CHECK(replica.catch_up.waits(replica.now));
    replica.now = replica.now + seconds(1);
  }
  CHECK(replica.catch_up.waits(replica.now));
  CHECK_FALSE(replica.catch_up.waits(replica.now + seconds(5)));
  SECTION("its turn") { replica.note(SyncNote::Kind::kChosen, first_copy()); }
  SECTION("the end") { replica.catch_up.on_end(replica.now, 1); }
  CHECK_FALSE(replica.catch_up.waits(replica.now));
}

TEST_CASE("whoever was told to wait is told that this is over; a late share changes nothing") {
  Replica replica;
  replica.catch_up.on_asked(replica.now, 1, "a1");
  replica.note(SyncNote::Kind::kWaits, first_copy());
  replica.catch_up.on_end(replica.now, 1);
  CHECK(replica.kinds() == Kinds{SyncEvent::Kind::kWaits, SyncEvent::Kind::kBroken});
  CHECK(replica.catch_up.counts().broken == 0);  // nothing had begun
  // Its turn came, and then the source died.
  replica.catch_up.on_asked(replica.now, 1, "a1");
  replica.note(SyncNote::Kind::kWaits, first_copy());
  replica.note(SyncNote::Kind::kChosen, first_copy());
  CHECK(replica.catch_up.state() == CatchUpState::kAsking);
  replica.catch_up.on_end(replica.now, 1);
  CHECK(replica.kinds() == Kinds{SyncEvent::Kind::kWaits, SyncEvent::Kind::kBroken});
  // One that did not wait says nothing.
  replica.catch_up.on_asked(replica.now, 1, "a1");
  replica.catch_up.on_end(replica.now, 1);
  CHECK(replica.kinds().empty());

  replica.catch_up.on_asked(replica.now, 1, "a1");
  replica.catch_up.on_partial(replica.now, 1);
  CHECK(*replica.catch_up.progress().percent() == 100);
  replica.note(SyncNote::Kind::kShare, first_copy());
  CHECK(*replica.catch_up.progress().percent() == 100);
}

TEST_CASE("a copy that breaks off, one that the gate refuses, and a source that says nothing") {
  Replica replica;
  replica.catch_up.on_asked(replica.now, 1, "a1");
  replica.catch_up.on_full(replica.now, 1, kId, 5000);
  CHECK(replica.catch_up.reason() == "the primary's node does not say why");
  // The next connection asks before the end of the last one is seen.
  replica.catch_up.on_asked(replica.now, 2, "a1");
  CHECK(replica.kinds() == Kinds{SyncEvent::Kind::kBegun, SyncEvent::Kind::kBroken});
  replica.catch_up.on_end(replica.now, 1);
  CHECK(replica.catch_up.state() == CatchUpState::kAsking);
  replica.catch_up.on_refused(replica.now, 2, "a full sync of the lineage x instead of y");
  replica.catch_up.on_end(replica.now, 2);
  CHECK(replica.catch_up.state() == CatchUpState::kRefused);
  CHECK(replica.catch_up.reason() ==
        "refused by the gate: a full sync of the lineage x instead of y");
  replica.catch_up.on_asked(replica.now, 3, "b1");
  replica.catch_up.on_partial(replica.now, 3);
  CHECK(replica.catch_up.state() == CatchUpState::kDone);
  CHECK(replica.catch_up.counts().broken == 1);
}

}  // namespace azimuth::catch_up_test
