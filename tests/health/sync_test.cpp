// Syncs: what the primary will answer and why; what both directions of a replication connection
// say; how far a copy is.
#include <string>
#include <vector>

#include "health/replication/catch_up.h"
#include "health/replication/sync_choice.h"
#include "health/replication/sync_meter.h"
#include "tests/catch.h"
#include "tests/health/sync_stage.h"

namespace azimuth::sync_test {

namespace {

std::string words(const std::vector<std::string>& each) {
  std::string out = "*" + std::to_string(each.size()) + "\r\n";
  for (const std::string& word : each) {
    out += "$" + std::to_string(word.size()) + "\r\n" + word + "\r\n";
  }
  return out;
}

}  // namespace

TEST_CASE("the backlog decides between a stream and a copy, to the byte") {
  CHECK(judged(kId, 1000).how == SyncHow::kPartial);
  CHECK(judged(kId, 1000).missing_bytes == 1000);
  CHECK(judged(kId, 2000).how == SyncHow::kPartial);
  CHECK(judged(kId, 2000).missing_bytes == 0);
  CHECK(judged(kId, 999).reason == SyncReason::kBeforeBacklog);
  CHECK(judged(kId, 999).how == SyncHow::kFull);
  CHECK(judged(kId, 2001).reason == SyncReason::kBeyondEnd);
  CHECK(judged(kFormer, 1500).how == SyncHow::kPartial);
  CHECK(judged(kFormer, 1501).reason == SyncReason::kBeyondFork);
  CHECK(judged(kOther, 1500).reason == SyncReason::kOtherHistory);
  CHECK(judged("?", -1).reason == SyncReason::kFirstCopy);
  CHECK(judged(kOther, 1).reason == SyncReason::kFirstCopy);
  SyncHistory bare = sample_history();
  bare.backlog = false;
  CHECK(judge_sync({kId, 1500}, bare).reason == SyncReason::kNoBacklog);
  CHECK(judge_sync({std::string(40, 'A'), 1500}, sample_history()).how == SyncHow::kPartial);
  CHECK(explain(judged(kId, 999)) == "offset 999 is before the backlog's first byte 1000");
  CHECK(explain(judged(kOther, 999)) == "another replication id");
}

TEST_CASE("the history is read out of INFO") {
  const auto read = read_sync_history(
      "$300\r\n# Replication\r\nrole:master\r\nmaster_replid:" + kId +
      "\r\nmaster_replid2:" + kFormer +
      "\r\nmaster_repl_offset:1999\r\nsecond_repl_offset:1500\r\nrepl_backlog_active:1\r\n"
      "repl_backlog_size:1048576\r\nrepl_backlog_first_byte_offset:1000\r\nrepl_backlog_histlen:"
      "1000"
      "\r\n\r\n");
  REQUIRE(read);
  CHECK(judge_sync({kId, 999}, *read) == judged(kId, 999));
  CHECK(judge_sync({kFormer, 1500}, *read) == judged(kFormer, 1500));
  CHECK_FALSE(read_sync_history("-NOPERM this user has no permissions\r\n"));
  CHECK_FALSE(read_sync_history(""));
}

TEST_CASE("a note comes back as it was, and nonsense is none") {
  SyncNote note;
  note.kind = SyncNote::Kind::kWaits;
  note.choice = judged(kId, 12);
  note.ahead = 2;
  note.busy = "b1";
  note.permille = 777;
  const std::string bytes = encode(note);
  CHECK(decode_sync_note(bytes) == note);
  CHECK(decode_sync_note(bytes + "more of a newer release") == note);
  // Older ones do not say why the copy waits, nor whether the share is an estimate.
  const std::size_t former = bytes.size() - 4;
  CHECK(decode_sync_note(bytes.substr(0, former + 3)) == note);
  CHECK(decode_sync_note(bytes.substr(0, former + 2)) == note);
  CHECK(decode_sync_note(bytes.substr(0, former + 1)) == note);
  CHECK(decode_sync_note(bytes.substr(0, former)) == note);
  for (std::size_t n = 0; n < former; ++n) CHECK_FALSE(decode_sync_note(bytes.substr(0, n)));
  note.about = note.gathers = true;
  CHECK(decode_sync_note(encode(note)) == note);
  std::string odd = bytes;
  odd[0] = 9;
  CHECK_FALSE(decode_sync_note(odd));
  odd = bytes;
  odd[2] = 99;
  REQUIRE(decode_sync_note(odd));
  CHECK(decode_sync_note(odd)->choice.reason == SyncReason::kUnknown);
}

TEST_CASE("a replica's handshake passes up to its question, however it is cut up") {
  const std::string before = words({"PING"}) + words({"AUTH", "u", std::string(300, 'p')}) +
                             words({"REPLCONF", "listening-port", "6379"}) +
                             words({"REPLCONF", "capa", "eof", "capa", "psync2"});
  const std::string question = words({"PSYNC", kId, "1234"});
  for (const std::size_t piece : {1U, 7U, 1000U}) {
    SyncAskReader reader;
    std::string passed;
    const std::string all = before + question + "more";
    for (std::size_t at = 0; at < all.size(); at += piece) {
      passed += reader.feed(std::string_view(all).substr(at, piece));
    }
    CHECK(passed == before);
    REQUIRE(reader.asked());
    CHECK(reader.ask().replid == kId);
    CHECK(reader.ask().offset == 1234);
    CHECK(reader.take_held() == question + "more");
  }
  SyncAskReader old;
  CHECK(old.feed("PING\r\nSYNC\r\n") == "PING\r\n");
  REQUIRE(old.asked());
  CHECK(old.ask().replid == "?");
}

TEST_CASE("what is no handshake is passed on for Redis to judge, and not kept") {
  SyncAskReader reader;
  CHECK(reader.feed("*1\r\n!nonsense\r\n") == "*1\r\n!nonsense\r\n");
  CHECK(reader.feed("PSYNC ? -1\r\n") == "PSYNC ? -1\r\n");
  CHECK_FALSE(reader.asked());
  SyncAskReader endless;
  std::size_t passed = 0;
  for (int i = 0; i < 100; ++i) passed += endless.feed(std::string(1000, 'x')).size();
  CHECK(passed == 100'000);
}

TEST_CASE("the answer is followed to its end, however it is cut up") {
  const std::string mark(40, 'm');
  const std::string copy(5000, 'r');
  const std::string hello = "+PONG\r\n+OK\r\n\n+FULLRESYNC " + kId + " 77\r\n\n\n";
  for (const std::size_t piece : {1U, 39U, 40U, 41U, 10'000U}) {
    for (const bool marked : {true, false}) {
      SyncMeter meter;
      std::string all = hello + (marked ? "$EOF:" + mark + "\r\n" : "$5000\r\n") + copy;
      if (marked) all += mark;
      if (!marked) all += "*1\r\n$4\r\nPING\r\n";
      for (std::size_t at = 0; at < all.size(); at += piece) {
        meter.feed(std::string_view(all).substr(at, piece));
      }
      CHECK(meter.phase() == SyncMeter::Phase::kCopied);
      CHECK(meter.bytes() == 5000);
      CHECK(meter.total() == (marked ? 0 : 5000));
      CHECK(meter.replid() == kId);
      CHECK(meter.offset() == 77);
      meter.feed("123");
      CHECK(meter.reached({}) == (marked ? 80 : 94));
    }
  }
  SyncMeter partial;
  partial.feed("+OK\r\n+CONTI");
  partial.feed("NUE " + kId + "\r\n12345");
  CHECK(partial.phase() == SyncMeter::Phase::kPartial);
  partial.feed("678");
  CHECK(partial.bytes() == 8);
  CHECK(partial.reached({kId, 101}) == 108);
  SyncMeter refused;
  refused.feed("+PONG\r\n-LOADING Redis is loading\r\n" + std::string(5000, 'x'));
  CHECK(refused.phase() == SyncMeter::Phase::kHandshake);
}

TEST_CASE("progress is a share where the size is known, and a time where there is a rate") {
  CopyProgress progress;
  Instant now{5000};
  progress.begin(now);
  CHECK_FALSE(progress.percent());
  CHECK_FALSE(progress.seconds_left());
  for (int i = 1; i <= 10; ++i) {
    now = now + seconds(1);
    progress.on_bytes(now, static_cast<std::uint64_t>(i) * 1000, 0);
  }
  CHECK(progress.bytes_per_s() == 1000);
  CHECK_FALSE(progress.seconds_left());
  progress.on_share(0.25);
  CHECK(*progress.percent() == 25);
  CHECK(*progress.seconds_left() == 30);
  progress.on_bytes(now, 10'000, 20'000);
  CHECK(*progress.percent() == 50);
  CHECK(*progress.seconds_left() == 10);
  // Nothing comes any more.
  for (int i = 1; i <= 60; ++i) progress.on_bytes(now + seconds(i), 10'000, 0);
  CHECK(progress.bytes_per_s() == 0);
  CHECK_FALSE(progress.seconds_left());
}

}  // namespace azimuth::sync_test
