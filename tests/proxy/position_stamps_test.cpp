// Azimuth normally learns the replication offset by adding ROLE to a client's requests. If the
// client's user may not run ROLE, azimuth adds HELLO as a placeholder, and runs ROLE on another
// connection. These tests check which of those ROLE replies (each a Stamp) may replace which HELLO
// reply.
#include "proxy/redis/position_stamps.h"

#include <string>

#include "conf/limits.h"
#include "session/replication_info.h"
#include "tests/catch.h"

namespace azimuth::position_stamps_test {
namespace {

using Intake = PositionStamps::Intake;
using Verdict = PositionStamps::Verdict;

const std::string kHelloReply = "*2\r\n$5\r\nproto\r\n:2\r\n";
const std::string kAt70 = "*3\r\n$6\r\nmaster\r\n:70\r\n*0\r\n";

std::string released(PositionStamps& stamps, bool anyway = false) {
  std::string all;
  while (const BlockRef block = stamps.release(anyway)) all.append(block->data(), block->capacity);
  return all;
}

TEST_CASE("FrameCount counts alike wherever the bytes are cut") {
  const std::string bytes = "$5\r\npro$5\r\nproto\r\n$5\r\nproto\r\n$$5\r\nproto\r\n$5\r\nproto\r";
  for (size_t first = 0; first <= bytes.size(); ++first) {
    for (size_t second = first; second <= bytes.size(); ++second) {
      FrameCount frames;
      frames.feed(bytes.substr(0, first));
      frames.feed(bytes.substr(first, second - first));
      frames.feed(bytes.substr(second));
      REQUIRE(frames.count() == 3);
    }
  }
}

TEST_CASE("I4: a confirmation does not get the stamp of an earlier message") {
  const std::string message = "*3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$1\r\nm\r\n";
  const std::string confirmation = "*3\r\n$9\r\nsubscribe\r\n$1\r\nd\r\n:2\r\n";
  const std::string at_90 = "*3\r\n$6\r\nmaster\r\n:90\r\n*0\r\n";
  PositionStamps stamps;
  stamps.want(0);
  stamps.begin();
  stamps.begin_for_messages();
  CHECK(stamps.take(message) == Intake::kKeptAsk);
  stamps.on_stamp({1, 7, kAt70}, 0);
  CHECK(released(stamps) == message);
  SECTION("the other node is of release 0.5.0, and counts no confirmation") {
    CHECK(stamps.take(confirmation) == Intake::kPass);
    CHECK(stamps.of_confirmation().empty());
  }
  SECTION("it counts them") {
    stamps.begin_for_confirmations();
    CHECK(stamps.take(confirmation) == Intake::kKeptAsk);
    CHECK(released(stamps).empty());
    stamps.on_stamp({2, 7, at_90}, 0);
    CHECK(released(stamps) == confirmation);
    CHECK(stamps.of_confirmation() == at_90);
  }
}

TEST_CASE("I4: a message has a stamp only if that was asked for after the message had come") {
  const std::string head = "*4\r\n$8\r\npmessage\r\n", tail = "$1\r\n*\r\n$1\r\nc\r\n$1\r\nm\r\n";
  PositionStamps stamps;
  stamps.want(0);
  stamps.begin();
  CHECK(stamps.take(kHelloReply) == Intake::kKeptAsk);
  stamps.on_stamp({1, 7, kAt70}, 0);
  CHECK(released(stamps) == kHelloReply);
  CHECK(stamps.take(head) == Intake::kPass);
  stamps.begin_for_messages();
  CHECK(stamps.take(tail) == Intake::kPass);
  CHECK(stamps.of_message().empty());

  CHECK(stamps.take(head.substr(0, 12)) == Intake::kPass);
  CHECK(stamps.take(head.substr(12) + tail) == Intake::kKeptAsk);
  CHECK(released(stamps).empty());
  SECTION("the stamp comes") {
    stamps.on_stamp({2, 7, kAt70}, 0);
    CHECK(released(stamps) == head.substr(12) + tail);
    CHECK(stamps.of_message() == kAt70);
  }
  SECTION("too much follows: it goes on, but a reply to HELLO waits") {
    stamps.take(kHelloReply);
    stamps.take(std::string(300'000, 'x'));
    CHECK(released(stamps) == head.substr(12) + tail);
    CHECK(stamps.of_message().empty());
    CHECK(stamps.full());
  }
  SECTION("the connection ends first") {
    CHECK(released(stamps, true) == head.substr(12) + tail);
    CHECK(stamps.of_message().empty());
  }
}

TEST_CASE("I4: a stamp stands in only for a HELLO that it was asked after, at the same process") {
  PositionStamps stamps;
  stamps.want(0);
  stamps.begin();
  CHECK(stamps.take("+OK\r\n") == Intake::kPass);
  CHECK(stamps.take(kHelloReply) == Intake::kKeptAsk);
  CHECK(stamps.take(":1\r\n") == Intake::kKept);
  CHECK(stamps.take(kHelloReply) == Intake::kKeptAsk);
  CHECK(released(stamps).empty());
  stamps.on_stamp({1, 7, kAt70}, 100);
  CHECK(released(stamps) == kHelloReply + ":1\r\n");
  CHECK(stamps.answer(99).verdict == Verdict::kAskAgain);

  SECTION("the same series") {
    stamps.on_stamp({2, 7, kAt70}, 200);
    CHECK(released(stamps) == kHelloReply);
    CHECK(stamps.answer(100).verdict == Verdict::kStamped);
    CHECK(stamps.answer(100).text == kAt70);
  }
  SECTION("another series") {
    stamps.on_stamp({2, 8, kAt70}, 200);
    CHECK(released(stamps) == kHelloReply);
    CHECK(stamps.answer(100).verdict == Verdict::kAskAgain);
  }
  SECTION("the connection ends first") {
    CHECK(released(stamps, true) == kHelloReply);
    CHECK(stamps.answer(100).verdict == Verdict::kMissing);
    CHECK_FALSE(primary_offset(stamps.answer(100).text));
  }
  SECTION("azimuth's own login may not ask") {
    stamps.on_stamp({2, 7, "-NOPERM\r\n"}, 200);
    CHECK(released(stamps) == kHelloReply);
    CHECK(stamps.answer(100).verdict == Verdict::kDenied);
  }
  CHECK(stamps.kept_bytes() == 0);
}

TEST_CASE("a far node that does not confirm stamps holds up no reply") {
  PositionStamps stamps;
  stamps.want(50);
  CHECK(stamps.take(kHelloReply) == Intake::kPass);
  CHECK(stamps.answer(49).verdict == Verdict::kAskAgain);
  CHECK(stamps.answer(50).verdict == Verdict::kDenied);
}

TEST_CASE("a stamp fits into a NOTE, and other notes are no stamps") {
  const std::string note = encode(Stamp{3, 9, kAt70 + std::string(5000, 'x')});
  CHECK(note.size() == kLinkControlFrameBytesMax);
  const Stamp stamp = decode_stamp(note).value_or(Stamp());
  CHECK(stamp.frames == 3);
  CHECK(stamp.series == 9);
  CHECK(primary_offset(stamp.text) == 70);
  for (const char* bad :
       {"", "stamps follow", "stamp 1", "stamp 1 2 ", "stamp -1 2 x", "stamp a b c"}) {
    CHECK_FALSE(decode_stamp(bad));
  }
}

}  // namespace
}  // namespace azimuth::position_stamps_test
