// The queue of replicas that copy a Redis: who waits for whom, and who is not waited for.
#include "health/replication/copy_queue.h"

#include <string>

#include "tests/catch.h"
#include "tests/health/sync_stage.h"

namespace azimuth::copy_queue_test {

TEST_CASE("one full copy at a time: the others wait in turn and hear of it") {
  CopyQueue queue;
  const CopyId b{0, 1}, c{1, 1}, d{0, 2};
  const Instant start{1000};
  queue.on_want(start, b, "b1", first_copy());
  auto out = queue.take_outbox();
  REQUIRE(out.sends.size() == 1);
  CHECK(out.sends[0].go);
  CHECK(out.sends[0].to == b);
  CHECK(out.events.empty());

  queue.on_want(start, c, "c1", judged(kId, 5));
  queue.on_want(start, d, "d1", first_copy());
  out = queue.take_outbox();
  REQUIRE(out.sends.size() == 2);
  CHECK_FALSE(out.sends[0].go);
  CHECK(out.sends[0].note.kind == SyncNote::Kind::kWaits);
  CHECK(out.sends[0].note.busy == "b1");
  CHECK(out.sends[0].note.ahead == 1);
  CHECK(out.sends[1].note.ahead == 2);
  REQUIRE(out.events.size() == 2);
  CHECK(out.events[0].reason ==
        "offset 5 is before the backlog's first byte 1000; b1 is copied first");
  CHECK(queue.report(start)[1].reason.find("waits: b1 is copied first") != std::string::npos);

  queue.on_full(start, b, "b1", first_copy());
  queue.on_bytes(start + seconds(1), b, 500, 1000);
  CHECK(queue.copying());
  CHECK(*queue.report(start + seconds(1))[0].progress.percent() == 50);
  CHECK(queue.take_outbox().events[0].kind == SyncEvent::Kind::kBegun);

  // They are told again before their Redises give up; and how far the copy is.
  queue.on_tick(start + milliseconds(200));
  CHECK(queue.take_outbox().sends.empty());
  queue.on_tick(start + seconds(1));
  CHECK(queue.take_outbox().sends.size() == 2);
  queue.on_tick(start + seconds(5));
  out = queue.take_outbox();
  CHECK(out.sends.size() == 2);
  REQUIRE(out.events.size() == 1);
  CHECK(out.events[0].kind == SyncEvent::Kind::kMoves);

  // A partial sync passes them all.
  queue.on_partial(start + seconds(6), CopyId{1, 9}, "e1", streamed(10));
  out = queue.take_outbox();
  CHECK(out.sends.empty());
  CHECK(out.events[0].how == SyncHow::kPartial);

  queue.on_over(start + seconds(7), b, true);
  out = queue.take_outbox();
  REQUIRE(out.sends.size() == 1);
  CHECK((out.sends[0].go && out.sends[0].to == c));
  CHECK(out.events[0].kind == SyncEvent::Kind::kDone);
  // Who gives up makes room, before the copy and in it.
  queue.on_over(start + seconds(8), c, false);
  out = queue.take_outbox();
  CHECK((out.sends.size() == 1 && out.sends[0].go && out.sends[0].to == d));
  CHECK(out.events.empty());
  queue.on_full(start + seconds(8), d, "d1", first_copy());
  queue.on_over(start + seconds(9), d, false);
  out = queue.take_outbox();
  CHECK(out.events.back().kind == SyncEvent::Kind::kBroken);
  CHECK(queue.report(start).empty());
  CHECK(queue.counts().full == 1);
  CHECK(queue.counts().partial == 1);
  CHECK(queue.counts().broken == 1);
  CHECK(queue.counts().waited == 2);
}

TEST_CASE("Redis may answer otherwise than expected") {
  CopyQueue queue;
  const CopyId b{0, 1}, c{0, 2};
  const Instant now{1000};
  // A copy where a partial sync was expected: the next one waits for it.
  queue.on_full(now, b, "b1", streamed(10));
  queue.on_want(now, c, "c1", first_copy());
  auto out = queue.take_outbox();
  REQUIRE(out.sends.size() == 1);
  CHECK_FALSE(out.sends[0].go);
  queue.on_over(now, b, true);
  CHECK(queue.take_outbox().sends[0].go);
  // A partial sync where a copy was: whoever waits goes on.
  queue.on_want(now, b, "b1", first_copy());
  queue.take_outbox();
  queue.on_partial(now, c, "c1", streamed(0));
  out = queue.take_outbox();
  REQUIRE(out.sends.size() == 1);
  CHECK((out.sends[0].go && out.sends[0].to == b));
}

TEST_CASE("the share of a copy of unknown size is told to the other side") {
  CopyQueue queue;
  const CopyId b{0, 1};
  const Instant now{1000};
  queue.on_want(now, b, "b1", first_copy());
  queue.on_full(now, b, "b1", first_copy());
  queue.take_outbox();
  queue.on_share(0.5);
  CHECK(queue.take_outbox().sends.empty());  // that of another snapshot, perhaps
  queue.on_bytes(now + seconds(1), b, 1000, 0);
  queue.on_share(0.5);
  const auto out = queue.take_outbox();
  REQUIRE(out.sends.size() == 1);
  CHECK(out.sends[0].note.kind == SyncNote::Kind::kShare);
  CHECK(out.sends[0].note.permille == 500);
  CHECK(*queue.report(now)[0].progress.percent() == 50);
  // One in front whose size is known does not hide it.
  CopyQueue both;
  both.on_full(now, CopyId{0, 2}, "c1", first_copy());
  both.on_full(now, b, "b1", first_copy());
  both.on_bytes(now + seconds(1), CopyId{0, 2}, 1000, 2000);
  both.on_bytes(now + seconds(1), b, 1000, 0);
  both.take_outbox();
  both.on_share(0.25);
  const auto share = both.take_outbox();
  REQUIRE(share.sends.size() == 1);
  CHECK(share.sends[0].to == b);
}

namespace {

// b1 is copied at that rate, and c1 waits; after how many seconds is it let through?
int waited_for(std::uint64_t bytes_per_s, int at_most) {
  CopyQueue queue;
  const CopyId b{0, 1}, c{0, 2};
  const Instant start{1000};
  queue.on_want(start, b, "b1", first_copy());
  queue.on_full(start, b, "b1", first_copy());
  queue.on_want(start, c, "c1", first_copy());
  queue.take_outbox();
  for (int s = 1; s <= at_most; ++s) {
    const Instant now = start + seconds(s);
    queue.on_bytes(now, b, bytes_per_s * static_cast<std::uint64_t>(s), 0);
    queue.on_tick(now);
    for (const auto& each : queue.take_outbox().sends) {
      if (each.go) return each.to == c ? s : -1;
    }
  }
  return at_most;
}

}  // namespace

TEST_CASE("a copy that trickles is not waited for for ever") {
  CHECK(waited_for(0, 10'000) <= 120);
  CHECK(waited_for(10'000, 10'000) <= 120);
  CHECK(waited_for(1'000'000, 10'000) == 10'000);
}

TEST_CASE("who has a nearer source is let through only when that has come to nothing") {
  CopyQueue queue;
  const CopyId b{0, 1}, c{1, 1};
  const Instant start{1000};
  queue.on_elsewhere(start, {"b1"});
  queue.on_want(start, b, "b1", first_copy());
  auto out = queue.take_outbox();
  REQUIRE(out.sends.size() == 1);
  CHECK_FALSE(out.sends[0].go);
  CHECK(out.sends[0].note.busy.empty());
  REQUIRE(out.events.size() == 1);
  CHECK(out.events[0].reason.find("a nearer source is looked for") != std::string::npos);
  // It keeps nobody behind it from theirs.
  queue.on_want(start, c, "c1", first_copy());
  out = queue.take_outbox();
  CHECK((out.sends.size() == 1 && out.sends[0].go && out.sends[0].to == c));
  queue.on_over(start, c, false);
  queue.on_tick(start + seconds(10));
  for (const auto& send : queue.take_outbox().sends) CHECK_FALSE(send.go);
  queue.on_elsewhere(start + seconds(10), {});
  out = queue.take_outbox();
  CHECK((out.sends.size() == 1 && out.sends[0].go && out.sends[0].to == b));
}

TEST_CASE("where Redis does not say how far a copy is, it is estimated by the data set's size") {
  CopyQueue queue;
  const CopyId b{0, 1};
  const Instant now{1000};
  const auto progress = [&] { return queue.report(now).at(0).progress; };
  queue.on_full(now, b, "b1", first_copy());
  queue.on_bytes(now + seconds(1), b, 1000, 0);
  queue.take_outbox();
  queue.on_share(0, 4000);
  const auto out = queue.take_outbox();
  REQUIRE(out.sends.size() == 1);
  CHECK(out.sends[0].note.permille == 250);
  CHECK(out.sends[0].note.about);
  CHECK(*progress().percent() == 25);
  CHECK(progress().is_estimate());
  queue.on_bytes(now + seconds(2), b, 8000, 0);
  queue.on_share(0, 4000);
  CHECK(*progress().percent() == 99);
  queue.on_share(0.5, 4000);  // now it does
  CHECK(*progress().percent() == 50);
  CHECK_FALSE(progress().is_estimate());
  // ... in leaps: what has come since is counted by what has come until then.
  queue.on_bytes(now + seconds(2), b, 12000, 0);
  queue.on_share(0.5, 4000);
  CHECK(*progress().percent() == 75);
  // The next one will take as much of what there is in memory as this one did.
  queue.on_over(now + seconds(3), b, true);
  queue.on_full(now + seconds(4), b, "b1", first_copy());
  queue.on_bytes(now + seconds(5), b, 12000, 0);
  queue.on_share(0, 8000);
  CHECK(*progress().percent() == 50);
}

TEST_CASE("I14: a voter goes in front of readers, and a reader's long copy is ended for it") {
  const Instant start{1000};
  // After two minutes a copy that stands still is `slow`, and Redis is busy with it all the same.
  const Instant asked = start + seconds(GENERATE(1, 120));
  CopyQueue queue;
  const CopyId copying{0, 1}, waiting{0, 2}, voter{1, 1}, other_voter{1, 2};
  const auto orders = [&] {
    auto sends = queue.take_outbox().sends;
    std::erase_if(sends, [](const auto& each) { return !each.go && !each.end; });
    return sends;
  };
  queue.set_readers({"ap1", "us1"});
  queue.on_want(start, copying, "ap1", first_copy());
  queue.on_full(start, copying, "ap1", first_copy());
  queue.on_tick(asked);
  queue.take_outbox();
  queue.on_want(asked, voter, "eu2", first_copy());
  queue.on_want(asked, waiting, "us1", first_copy());
  queue.on_want(asked, other_voter, "eu3", first_copy());
  queue.on_tick(asked + seconds(2));
  CHECK(orders().empty());

  queue.on_tick(asked + seconds(3));
  queue.on_tick(asked + seconds(4));
  auto sends = orders();
  CHECK((sends.size() == 1 && sends[0].end && sends[0].to == copying));
  queue.on_over(asked + seconds(4), copying, false);
  sends = orders();
  CHECK((sends.size() == 1 && sends[0].go && sends[0].to == voter));
  queue.on_tick(asked + seconds(30));
  CHECK(orders().empty());
  queue.on_over(asked + seconds(30), voter, true);
  sends = orders();
  CHECK((sends.size() == 1 && sends[0].go && sends[0].to == other_voter));
  queue.on_over(asked + seconds(31), other_voter, true);
  sends = orders();
  CHECK((sends.size() == 1 && sends[0].go && sends[0].to == waiting));
}

TEST_CASE("a voter whose copies keep breaking ends a reader's only three times") {
  CopyQueue queue;
  queue.set_readers({"ap1"});
  Instant now{1000};
  for (std::uint64_t round = 1; round <= 4; ++round) {
    const CopyId reader{0, round}, voter{1, round};
    queue.on_want(now, reader, "ap1", first_copy());
    queue.on_full(now, reader, "ap1", first_copy());
    queue.on_want(now, voter, "eu2", first_copy());
    now = now + seconds(4);
    queue.on_tick(now);
    const auto sends = queue.take_outbox().sends;
    CHECK(std::ranges::any_of(sends, [](const auto& each) { return each.end; }) == (round <= 3));
    queue.on_over(now, reader, false);
    queue.on_full(now, voter, "eu2", first_copy());
    queue.on_over(now, voter, false);
  }
}

TEST_CASE("a replica that keeps falling out of the backlog waits ever longer for its copy") {
  CopyQueue queue;
  Instant now{1000};
  const auto waited_s = [&](const SyncChoice& choice) {
    const Instant asked = now;
    for (queue.on_want(now, {}, "b1", choice); queue.report(now)[0].state == CopyState::kWaits;)
      queue.on_tick(now = now + seconds(1));
    queue.on_full(now, {}, "b1", choice);
    queue.on_over(now, {}, true);
    return (now - asked).ms / 1000;
  };
  for (const int expected : {0, 0, 30, 60, 120, 240, 480, 480})
    CHECK(waited_s(judged(kId, 5)) == expected);
  SECTION("but not after a restart") { CHECK(waited_s(first_copy()) == 0); }
  SECTION("nor while quorum writes need it") {
    queue.set_short_of_replicas(true);
    CHECK(waited_s(judged(kId, 5)) == 0);
  }
  SECTION("nor after it has kept up for long") {
    now = now + seconds(1000);
    for (const int expected : {0, 0, 30}) CHECK(waited_s(judged(kId, 5)) == expected);
  }
}

}  // namespace azimuth::copy_queue_test
