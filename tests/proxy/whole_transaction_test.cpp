// Tests the replies to a transaction that is queued as one request, and when other requests may be
// sent after it.
#include "proxy/redis/whole_transaction.h"

#include <string>
#include <tuple>
#include <vector>

#include "proxy/redis/reply_intake.h"
#include "tests/catch.h"
#include "tests/proxy/queue_stage.h"

namespace azimuth::queue_stage::whole_transaction_test {
namespace {

using Outcome = TransactionHead::Outcome;

Entry a_transaction() {
  Entry entry = command(CommandId::kExec, Topic::kTransaction);
  entry.replies = 4;
  return entry;
}

TEST_CASE("a transaction's outcome is known with the last byte that decides it, and no sooner") {
  const std::string queued = "+OK\r\n+QUEUED\r\n+QUEUED\r\n";
  const std::vector<std::tuple<std::string, Outcome, std::string>> cases = {
      {queued + "*", Outcome::kExecuted, ""},
      {queued + "-EXECABORT because\r\n", Outcome::kAborted, "-EXECABORT because\r\n"},
      {"+OK\r\n-OOM a\r\n-OOM b\r\n-EXECABORT errors\r\n", Outcome::kAborted, "-OOM a\r\n"},
      {"-NOPERM multi\r\n", Outcome::kNotBegun, ""},
      {queued + "-ERR unknown command\r\n", Outcome::kLeftOpen, "-ERR unknown command\r\n"},
      {queued + "+QUEUED\r\n", Outcome::kLeftOpen, ""}};
  for (const auto& [bytes, outcome, error] : cases) {
    for (size_t size = 0; size < bytes.size(); ++size)
      CHECK(read_transaction_head(bytes.substr(0, size), 4).outcome == Outcome::kUnfinished);
    CHECK(read_transaction_head(bytes, 4).outcome == outcome);
    CHECK(error_in(a_transaction(), bytes) == error);
  }
}

TEST_CASE("I7: a transaction's replies pass as one, in pieces of any size") {
  const std::string replies = "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n" + bulk("value") + ":1\r\n";
  const std::string all = replies + "+OK\r\n";
  for (size_t step = 1; step <= all.size(); ++step) {
    ReplyIntake intake;
    intake.begin_reply('*', {Fate::kInspect});
    intake.join(4);
    ReplyIntake::Piece piece;
    for (size_t at = 0; !piece.last; at += piece.size) {
      const std::string bytes = all.substr(at, step);
      piece = intake.feed(bytes.data(), bytes.data() + bytes.size()).value();
    }
    CHECK(intake.finish().text == replies);
  }
}

TEST_CASE("azimuth fails a transaction at its EXEC") {
  CHECK(failing_with(a_transaction(), "-NO\r\n") == "+OK\r\n+QUEUED\r\n+QUEUED\r\n-NO\r\n");
  CHECK(failing_with(a_write(), "-NO\r\n") == "-NO\r\n");
}

TEST_CASE_METHOD(Queued, "I9: no client follows a transaction until the server has ended one") {
  ExecCheck check;
  push(a_write(), "set;");
  CHECK(send(check.send_limit(queue)) == "set;");
  CHECK_FALSE(check.pending());

  check.on_queued();
  push(a_transaction(), "multi..exec;");
  push(own_entry(Topic::kTag), "role;");
  push(a_write(2), "set;");
  CHECK(send(check.send_limit(queue)) == "multi..exec;role;");
  CHECK(check.pending());

  check.on_passed();
  check.on_queued();
  CHECK_FALSE(check.pending());
}

}  // namespace
}  // namespace azimuth::queue_stage::whole_transaction_test
