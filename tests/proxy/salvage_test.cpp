// Tests which requests are sent again after a connection is lost or Redis has refused them. It
// covers salvage(), first_to_resend() and TransactionLog.
#include "proxy/redis/salvage.h"

#include <random>
#include <set>
#include <string>
#include <vector>

#include "proxy/redis/disposition.h"
#include "tests/catch.h"
#include "tests/proxy/queue_stage.h"

namespace azimuth::queue_stage::salvage_test {
namespace {

TEST_CASE("I6: a write is sent again only if it has not run, and nothing is in its way") {
  for (unsigned bits = 0; bits < 32; ++bits) {
    const auto bit = [bits](unsigned place) { return (bits >> place & 1U) != 0; };
    const Interruption request{bit(0), bit(1), bit(2), bit(3), bit(4)};
    CAPTURE(bits);
    switch (disposition_of(request)) {
      case Disposition::kResend:
        CHECK((request.has_copy && !request.overtaken));
        CHECK((request.repeatable || (!request.may_have_run && !request.behind_uncertain)));
        break;
      case Disposition::kDidNotRun:
        CHECK_FALSE(request.may_have_run);
        break;
      case Disposition::kUncertain:
        CHECK(request.may_have_run);
    }
  }
  CHECK(disposition_of({}) == Disposition::kResend);
  CHECK(disposition_of({.may_have_run = true, .repeatable = true, .behind_uncertain = true}) ==
        Disposition::kResend);
}

// --- salvage

// Returns the request's bytes if it will be sent again. Otherwise returns a label for the reply
// that the client gets.
std::string outcome(const Salvaged& request) {
  if (!request.entry.answered()) return request.bytes;
  if (!request.lost) return "ANSWERED;";
  return request.entry.canned == Canned::kUncertain ? "UNCERTAIN;" : "NOT-SENT;";
}

struct Losing : Queued {
  std::string lose(const SalvageRules& rules = {}) {
    std::string all;
    for (const Salvaged& each : salvage(queue, rules)) all += outcome(each);
    return all;
  }
};

TEST_CASE("salvage goes by how much of a request has left, and whether a copy was kept") {
  const struct {
    Entry entry;
    bool copy;
    std::string unsent, partly_sent, sent;
  } rows[] = {
      {a_read(), true, "cmd;", "cmd;", "cmd;"},
      {a_read(), false, "cmd;", "NOT-SENT;", "UNCERTAIN;"},
      {a_write(), true, "cmd;", "cmd;", "UNCERTAIN;"},
      {a_write(), false, "cmd;", "NOT-SENT;", "UNCERTAIN;"},
      {own_entry(), true, "", "", ""},
  };
  for (const auto& row : rows) {
    for (size_t sent = 0; sent <= 4; ++sent) {
      CAPTURE(&row - rows, sent);
      Losing line;
      line.push(row.entry, "cmd;", row.copy);
      line.send(sent);
      CHECK(line.lose() == (sent == 0 ? row.unsent : sent < 4 ? row.partly_sent : row.sent));
    }
  }
}

TEST_CASE_METHOD(Losing, "salvage repeats no read that might see its client's later write") {
  push(a_read(1), "before;");
  push(a_read(2), "other;");
  push(a_write(1), "set;");
  push(a_read(1), "after;");
  send();
  CHECK(lose() == "UNCERTAIN;other;UNCERTAIN;after;");
}

TEST_CASE_METHOD(Losing, "salvage knows that a refused or unfinished write has not run") {
  Entry refused = a_write();
  refused.answer_with(Canned::kNotCounted);
  push(a_read(), "get;");
  push(refused, "", false);
  push(a_write(2), "se", false);
  send();
  CHECK(lose({.last_streams = true}) == "get;ANSWERED;NOT-SENT;");
}

TEST_CASE_METHOD(Losing, "salvage repeats a transaction unless a write of it may have run") {
  const auto lose_after = [this](std::string_view sent, bool transactions, bool begun = false) {
    push(a_multi(), "multi;");
    push(in_multi(a_write()), "set;");
    push(an_exec(), "exec;");
    send(sent.size());
    if (begun) pop();
    return lose({.transactions = transactions});
  };
  CHECK(lose_after("multi;set", true) == "multi;set;exec;");
  CHECK(lose_after("multi;set;exec", true, true) == "set;exec;");
  CHECK(lose_after("multi;set;exec;", true, true) == "UNCERTAIN;UNCERTAIN;");
  CHECK(lose_after("multi;set;", true) == "UNCERTAIN;UNCERTAIN;UNCERTAIN;");
  CHECK(lose_after("multi;set;", false) == "UNCERTAIN;UNCERTAIN;UNCERTAIN;");
  CHECK(lose_after("", false) == "NOT-SENT;NOT-SENT;NOT-SENT;");
}

TEST_CASE_METHOD(Losing, "salvage repeats a part of a shared transaction only behind MULTI's +OK") {
  Entry entry = command(CommandId::kExec, Topic::kTransaction);
  entry.write = entry.opened = true;
  const std::string bytes = "*1\r\n$5\r\nMULTI\r\nset;exec;";
  push(entry, bytes);
  send(20);
  const Salvaged again = salvage(queue, {}).at(0);
  REQUIRE(outcome(again) == bytes);
  push(again.entry, again.bytes);
  // Only a part of MULTI is sent, so no command of the transaction can have run.
  send(10);
  CHECK(lose() == bytes);
  push(again.entry, again.bytes);
  send(20);
  CHECK(lose() == "UNCERTAIN;");
}

TEST_CASE_METHOD(Losing, "salvage does not pass an endless script from Redis to Redis") {
  Entry script = command(CommandId::kEvalRo);
  script.repeatable = true;
  // The 32-bit microsecond clock wraps around while the script runs.
  script.start_us = UINT32_MAX - 5;
  push(script, "eval;");
  send();

  SECTION("one that has run for long is not repeated") {
    CHECK(lose({.now_us = 2'000'000, .silence_ms_max = 2000}) == "UNCERTAIN;");
  }
  SECTION("a slow run at a replica does not count") {
    const Salvaged again = salvage(queue, {.now_us = 2'000'000, .at_primary = false}).at(0);
    CHECK(outcome(again) == "eval;");
    CHECK_FALSE(again.entry.tried);
  }
  SECTION("any other is repeated once") {
    const Salvaged again = salvage(queue, {.now_us = 5}).at(0);
    REQUIRE(outcome(again) == "eval;");
    push(again.entry, again.bytes);
    send();
    CHECK(lose({.now_us = 5}) == "UNCERTAIN;");
  }
}

struct Stalling : Losing {
  void ask(CommandId id, std::string_view bytes, uint32_t at_ms = 0, Topic topic = Topic::kNone) {
    Entry entry = command(id, topic);
    entry.repeatable = true;
    entry.start_us = at_ms * 1000;
    push(entry, bytes);
    send();
  }
  // Simulates the loss of the primary, and returns the outcomes of all requests. The requests that
  // may be repeated are sent again, with their start time reset to 0.
  std::string fail_over() {
    std::string all;
    for (Salvaged& each : salvage(queue, rules)) {
      all += outcome(each);
      each.entry.start_us = 0;
      if (!each.lost) push(each.entry, each.bytes);
    }
    send();
    return all;
  }

  SalvageRules rules{.now_us = 5'000'000, .silence_ms_max = 5000};
};

TEST_CASE_METHOD(Stalling, "salvage drops a read that has stalled a cluster's primary") {
  push(own_entry(), "role;");
  ask(CommandId::kGet, "get;", 200);
  ask(CommandId::kKeys, "keys;", 205);
  ask(CommandId::kHgetall, "later;", 400);
  CHECK(fail_over() == "get;UNCERTAIN;later;");
}

TEST_CASE_METHOD(Stalling, "salvage repeats a read once if it only may have stalled a primary") {
  CommandId id = CommandId::kKeys;
  SECTION("in an ordinary failover") { rules.now_us = 2'000'000; }
  SECTION("where others replace the primary") { rules.silence_ms_max.reset(); }
  SECTION("at a node with a higher limit than the primary's") { rules.silence_ms_max = 60'000; }
  SECTION("a fast command") { id = CommandId::kMget; }
  ask(id, "read;");
  CHECK(fail_over() == "read;");
  CHECK(fail_over() == "UNCERTAIN;");
}

TEST_CASE_METHOD(Stalling, "salvage repeats the reads of a client without a read lease once") {
  ask(CommandId::kHgetall, "first;");
  ask(CommandId::kHgetall, "next;");
  queue.front().anywhere = queue.back().anywhere = true;
  rules.lacks_lease = [](ClientRef) { return true; };
  CHECK(fail_over() == "first;next;");
  CHECK(fail_over() == "UNCERTAIN;UNCERTAIN;");
}

TEST_CASE_METHOD(Stalling, "salvage suspects no request for its waiting alone") {
  SECTION("it blocks") { ask(CommandId::kXread, "cmd;", 0, Topic::kBlocking); }
  SECTION("it reads nothing") { ask(CommandId::kSubscribe, "cmd;", 0, Topic::kSubscribe); }
  SECTION("earlier replies kept coming") {
    rules.unheard_ms = 10;
    ask(CommandId::kKeys, "cmd;");
  }
  SECTION("at a replica") {
    rules.at_primary = false;
    ask(CommandId::kKeys, "cmd;");
  }
  for (int i = 0; i < 3; ++i) CHECK(fail_over() == "cmd;");
}

TEST_CASE_METHOD(Stalling, "salvage repeats a request once if Redis closes the connection on it") {
  rules = {.transactions = true};
  SECTION("a read") { ask(CommandId::kGet, "cmd;"); }
  SECTION("an XREAD that has not blocked") { ask(CommandId::kXread, "cmd;", 0, Topic::kBlocking); }
  SECTION("a queued command") {
    push(in_multi(a_write()), "cmd;");
    send();
  }
  queue.ending().broken = true;
  CHECK(fail_over() == "cmd;");
  CHECK(fail_over() == "cmd;");  // a lost link
  queue.ending().broken = true;
  CHECK(fail_over() == "UNCERTAIN;");
}

// A read that goes from server to server in a cluster.
struct Travelling : Stalling {
  enum class End : uint8_t {
    kClosed,  // Redis closes the connection at once
    kSilent,  // the connection is given up after a silence
    kLeft,    // the connection is given up at once
    kCutOff,  // the way to Redis is lost after a silence
  };
  static constexpr bool kPrimary = true, kReplica = false;

  std::string lose_at(bool primary, End end) {
    const bool silent = end == End::kSilent || end == End::kCutOff;
    rules = {.now_us = silent ? 500'000U : 0U, .at_primary = primary, .silence_ms_max = 30'000};
    queue.ending() = {.broken = end == End::kClosed, .redis_lost = end != End::kCutOff};
    return fail_over();
  }
};

TEST_CASE_METHOD(Travelling, "salvage lets no read end a third server") {
  const End first = GENERATE(End::kClosed, End::kSilent, End::kLeft);
  const bool begins_at_primary = GENERATE(false, true);
  ask(CommandId::kHgetall, "read;");
  CHECK(lose_at(begins_at_primary, first) == "read;");
  SECTION("the primary closes") { CHECK(lose_at(kPrimary, End::kClosed) == "UNCERTAIN;"); }
  SECTION("its node notices first") { CHECK(lose_at(kPrimary, End::kLeft) == "UNCERTAIN;"); }
  SECTION("a replica closes") { CHECK(lose_at(kReplica, End::kClosed) == "UNCERTAIN;"); }
  SECTION("a replica falls silent") { CHECK(lose_at(kReplica, End::kSilent) == "UNCERTAIN;"); }
}

TEST_CASE_METHOD(Travelling, "salvage sets a read apart only at a primary that lives on") {
  ask(CommandId::kHgetall, "read;");
  CHECK(lose_at(kReplica, End::kSilent) == "read;");
  queue.ending() = {.broken = true, .redis_lost = true};
  const Salvaged apart = salvage(queue, {.shared = true}).at(0);
  REQUIRE(outcome(apart) == "read;");
  push(apart.entry, apart.bytes);
  queue.ending().redis_lost = true;
  CHECK(lose() == "NOT-SENT;");
}

TEST_CASE_METHOD(Travelling, "salvage does not hold a replica's end against a fast read") {
  ask(CommandId::kGet, "get;");
  CHECK(lose_at(kReplica, End::kClosed) == "get;");
  CHECK(lose_at(kPrimary, End::kClosed) == "get;");
  CHECK(lose_at(kPrimary, End::kClosed) == "UNCERTAIN;");
}

TEST_CASE_METHOD(Travelling, "salvage carries a slow read through one failure") {
  ask(CommandId::kHgetall, "read;");
  SECTION("the primary dies, and its replicas follow another") {
    CHECK(lose_at(kPrimary, End::kClosed) == "read;");
    CHECK(lose_at(kReplica, End::kLeft) == "read;");
  }
  SECTION("this node is cut off for a while") {
    CHECK(lose_at(kReplica, End::kCutOff) == "read;");
    CHECK(lose_at(kPrimary, End::kCutOff) == "read;");
  }
  SECTION("a replica is slow, and then the primary hands over") {
    CHECK(lose_at(kReplica, End::kSilent) == "read;");
    rules = {.handed_over = true};
    queue.ending().redis_lost = true;
    CHECK(fail_over() == "read;");
  }
}

TEST_CASE_METHOD(Losing, "salvage suspects a partly sent write, but no unsent one") {
  Entry write = a_write();
  for (int i = 0; i < 2 * kRepeatsMax; ++i) {
    push(write, "set;");
    send(i == 0 ? 2 : 0);
    queue.ending().broken = true;
    const Salvaged again = salvage(queue, {}).at(0);
    REQUIRE(outcome(again) == "set;");
    write = again.entry;
  }
  push(write, "set;");
  send(2);
  queue.ending().broken = true;
  CHECK(lose() == "NOT-SENT;");
}

TEST_CASE_METHOD(Stalling, "salvage repeats no request without end") {
  bool broken = true;
  SECTION("a read that meets only lost links") {
    rules = {};
    broken = false;
    ask(CommandId::kGet, "cmd;");
  }
  SECTION("a slow XREAD") { ask(CommandId::kXread, "cmd;", 0, Topic::kBlocking); }
  SECTION("a login") {
    rules.at_primary = false;
    ask(CommandId::kAuth, "cmd;");
  }
  for (int i = 0; i <= kRepeatsMax; ++i) {
    if (broken) queue.ending().broken = true;
    CHECK(fail_over() == (i < kRepeatsMax ? "cmd;" : "UNCERTAIN;"));
  }
}

TEST_CASE_METHOD(Stalling, "salvage counts neither switchovers nor losses that are far apart") {
  SECTION("switchovers") { rules.handed_over = true; }
  SECTION("an hour apart") { rules.now_us = 3'600'000'000; }
  ask(CommandId::kXread, "cmd;", 0, Topic::kBlocking);
  for (int i = 0; i < 3 * kRepeatsMax; ++i) CHECK(fail_over() == "cmd;");
}

// A random pipeline of distinct requests, and a model of the Redis that receives it.
struct Pipeline : Queued {
  struct Sent {
    Entry entry;
    std::string bytes;
  };
  std::mt19937 random;
  std::vector<Sent> requests;

  explicit Pipeline(unsigned seed) : random(seed) {
    for (size_t left = 1 + below(8); left != 0; --left) {
      if (below(4) == 0) push(own_entry(Topic::kTag), "role;", false);
      if (below(3) != 0) {
        add(below(2) == 0 ? a_read(below(3)) : a_write(below(3)));
        continue;
      }
      add(a_multi());
      for (size_t writes = below(4); writes != 0; --writes) add(in_multi(a_write()));
      add(below(4) != 0 ? an_exec() : in_multi(command(CommandId::kDiscard, Topic::kDiscard)));
    }
  }
  uint32_t below(uint64_t bound) { return static_cast<uint32_t>(random() % bound); }
  void add(const Entry& entry) {
    requests.push_back({entry, "<" + std::to_string(requests.size()) + ">"});
    push(entry, requests.back().bytes, below(4) != 0);
  }
  // Returns the indexes in `requests` of the writes and EXECs that Redis runs if the bytes
  // `received` reach it.
  std::set<size_t> run(const std::string& received, bool refuses_multi) const {
    std::set<size_t> ran, queued;
    for (size_t i = 0; i < requests.size(); ++i) {
      if (received.find(requests[i].bytes) == std::string::npos) break;
      const Entry& entry = requests[i].entry;
      if (entry.changes_data()) (entry.bound && !refuses_multi ? queued : ran).insert(i);
      if (entry.topic == Topic::kExec) ran.merge(queued);
      if (entry.topic == Topic::kDiscard) queued.clear();
    }
    return ran;
  }
};

TEST_CASE("I6: salvage neither repeats nor denies a write that may have run") {
  size_t uncertain = 0, repeated = 0;
  for (unsigned seed = 1; seed <= 2000; ++seed) {
    Pipeline line(seed);
    std::string received = line.send(line.below(line.queue.end() + 1));
    // Sometimes the requests go through another node, which has passed only a part of the bytes on
    // to its Redis.
    if (line.below(3) == 0) {
      received.resize(line.below(received.size() + 1));
      line.queue.sent_only_to(received.size());
    }
    CAPTURE(seed, received);
    const std::set<size_t> ran = line.run(received, seed % 2 == 0);
    const auto salvaged = salvage(line.queue, {.transactions = line.below(2) == 0});
    REQUIRE(line.queue.empty());
    REQUIRE(salvaged.size() == line.requests.size());
    for (size_t i = 0; i < salvaged.size(); ++i) {
      if (ran.contains(i)) {
        REQUIRE(outcome(salvaged[i]) == "UNCERTAIN;");
        ++uncertain;
      } else if (!salvaged[i].entry.answered()) {
        REQUIRE(salvaged[i].bytes == line.requests[i].bytes);
        repeated += salvaged[i].entry.write;
      }
    }
  }
  CHECK(uncertain > 1000);
  CHECK(repeated > 1000);
}

// --- first_to_resend

TEST_CASE("first_to_resend repeats refused requests in order, and no write that ran") {
  const std::string refusal = "-LOADING\r\n";
  const Reply wrote{a_write(), "+OK\r\n", "set;"}, refused{a_write(), refusal, "set;"};
  const Reply read{a_read(), ":1\r\n", "get;"}, read_uncopied{a_read(), ":1\r\n", ""};
  const Reply multi{a_multi(), "+OK\r\n", "multi;"}, multi_refused{a_multi(), refusal, "multi;"};
  const Reply queued{in_multi(a_write()), "+QUEUED\r\n", "set;"};
  const Reply queued_uncopied{queued.entry, queued.text, ""},
      unqueued{queued.entry, refusal, "set;"};
  const Reply executed{an_exec(), "*1\r\n+OK\r\n", "exec;"};
  const Reply aborted{an_exec(), "-EXECABORT Transaction discarded\r\n", "exec;"};
  const auto resent = [&](std::initializer_list<Reply> replies) {
    return replies.size() -
           first_to_resend(replies, [&](const Reply& each) { return each.text == refusal; });
  };

  CHECK(resent({wrote, read}) == 0);
  CHECK(resent({wrote, read, refused}) == 1);
  CHECK(resent({refused, read, refused, read}) == 4);
  CHECK(resent({refused, wrote}) == 0);
  CHECK(resent({refused, wrote, refused}) == 1);
  CHECK(resent({refused, read_uncopied}) == 0);
  // A transaction is sent again whole or not at all.
  CHECK(resent({wrote, multi, queued, unqueued, aborted, read}) == 5);
  CHECK(resent({multi, unqueued, queued}) == 3);
  CHECK(resent({refused, multi, queued}) == 3);
  CHECK(resent({refused, multi, queued, executed}) == 0);
  CHECK(resent({unqueued, aborted}) == 0);
  CHECK(resent({multi, queued_uncopied, unqueued, aborted}) == 0);
  // MULTI was refused, so the SET has run outside a transaction and must not be repeated.
  CHECK(resent({multi_refused, {queued.entry, "+OK\r\n", "set;"}}) == 0);
}

// --- TransactionLog

struct Logged : Queued {
  TransactionLog log{budget};

  Logged() {
    note(a_multi(), '+', "multi;");
    note(in_multi(a_write()), '+', "set a;");
  }
  void note(const Entry& entry, char type, std::string_view request) {
    push(entry, request, !request.empty());
    log.note(queue, type);
    send();
    pop();
  }
};

TEST_CASE_METHOD(Logged, "TransactionLog gives the open transaction back once, silenced") {
  REQUIRE(log.complete());
  note(in_multi(a_read()), '+', "get;");
  std::string requests;
  for (const Reply& each : log.take()) {
    CHECK(each.entry.silent);
    requests += each.request + " ";
  }
  CHECK(requests == "multi; set a; get; ");
  CHECK(log.take().empty());
}

TEST_CASE_METHOD(Logged, "I8: TransactionLog keeps large commands within the budget for copies") {
  const std::string large(200'000, 'x');
  note(in_multi(a_write()), '+', large);
  CHECK(budget.used() > large.size());
  CHECK(budget.used() < large.size() + kKiB);
  CHECK(log.take().at(2).request == large);
  CHECK(budget.used() == 0);
}

TEST_CASE_METHOD(Logged, "TransactionLog is empty until the next MULTI after") {
  const Entry queued = in_multi(a_write());
  SECTION("EXEC") { note(an_exec(), '*', "exec;"); }
  SECTION("DISCARD") {
    note(in_multi(command(CommandId::kDiscard, Topic::kDiscard)), '+', "discard;");
  }
  SECTION("an error that the client has seen") { note(queued, '-', "set;"); }
  SECTION("a nested MULTI") { note(a_multi(), '-', "multi;"); }
  SECTION("a request without a copy") { note(queued, '+', ""); }
  note(queued, '+', "set b;");
  CHECK_FALSE(log.complete());
  note(a_multi(), '+', "multi;");
  CHECK(log.take().size() == 1);
}

}  // namespace
}  // namespace azimuth::queue_stage::salvage_test
