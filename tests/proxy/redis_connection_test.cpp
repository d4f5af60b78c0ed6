// Tests how a connection to Redis is opened (Handshake, Connector) and how its replies are read
// (plan_reply, ReplyIntake, take_run).
#include <string>
#include <vector>

#include "proxy/redis/connector.h"
#include "proxy/redis/reply_intake.h"
#include "tests/catch.h"
#include "tests/proxy/queue_stage.h"

namespace azimuth::queue_stage::redis_connection_test {
namespace {

// --- Handshake

using Progress = Handshake::Progress;

const std::string kHello = "%2\r\n" + bulk("server") + bulk("redis") + bulk("id") + ":42\r\n";

Handshake handshake_for(int32_t db, std::optional<RedisProof> proof = std::nullopt) {
  return {{2, false, "", "", db}, std::move(proof)};
}

// Feeds pieces of `step` bytes until the handshake reports an event. Consumed bytes are removed
// from `bytes`.
Progress feed(Handshake& handshake, std::string& bytes, size_t step = SIZE_MAX) {
  Progress progress = Progress::kNeedMore;
  while (progress == Progress::kNeedMore && !bytes.empty()) {
    const char* p = bytes.data();
    progress = handshake.feed(p, p + std::min(step, bytes.size()));
    bytes.erase(0, static_cast<size_t>(p - bytes.data()));
  }
  return progress;
}

TEST_CASE("Handshake sends the proof, HELLO, the login and SELECT, as far as they are needed") {
  CHECK(handshake_for(0).request() == "*2\r\n" + bulk("hellO") + bulk("2"));
  const RedisProof proof("", "");
  CHECK(handshake_for(5, proof).request() == proof.request() + handshake_for(5).request());
  CHECK(handshake_for(5, proof).after_proof().empty());

  const Handshake::Terms terms{3, true, "app", "secret", 5};
  const std::string login = "*5\r\n" + bulk("hellO") + bulk("3") + bulk("AUTH") + bulk("app") +
                            bulk("secret") + "*2\r\n" + bulk("selecT") + bulk("5");
  CHECK(Handshake(terms, std::nullopt).request() == login);
  // The login is not sent until Redis has answered the check of its run_id (RedisProof).
  CHECK(Handshake(terms, proof).request() == proof.request());
  CHECK(Handshake(terms, proof).after_proof() == login);
}

TEST_CASE("Handshake takes its replies in pieces of any size, and no byte more") {
  const std::string run_id(40, 'a');
  const std::string all = bulk("# Server\r\nrun_id:" + run_id + "\r\n") + kHello + "+OK\r\n:1\r\n";
  for (size_t step = 1; step <= all.size(); ++step) {
    CAPTURE(step);
    Handshake handshake = handshake_for(5, RedisProof("", ""));
    std::string bytes = all;
    REQUIRE(feed(handshake, bytes, step) == Progress::kProofEnded);
    REQUIRE(handshake.proof().shows(process_of(run_id)));
    REQUIRE(feed(handshake, bytes, step) == Progress::kAnswered);
    REQUIRE(handshake.reply() == "+OK\r\n");
    REQUIRE(handshake.hello().client_id == 42);
    REQUIRE(bytes == ":1\r\n");
  }
}

TEST_CASE("Handshake ends at the first error") {
  for (std::string bytes :
       {std::string("-ERR first\r\n-ERR second\r\n"), kHello + "-ERR first\r\n"}) {
    Handshake handshake = handshake_for(5);
    REQUIRE(feed(handshake, bytes) == Progress::kAnswered);
    CHECK(error_text(handshake.reply()) == "ERR first");
  }
}

TEST_CASE("Handshake gives up on another protocol and on an endless reply") {
  for (std::string bytes :
       {std::string("HTTP/1.1 400\r\n"), std::string(kCollectedBytesMax + 1, '+')}) {
    Handshake handshake = handshake_for(0);
    CHECK(feed(handshake, bytes) == Progress::kGarbage);
  }
}

TEST_CASE("greeting_of tells lasting refusals from temporary ones") {
  const std::pair<std::string_view, Greeting> rows[] = {
      {kHello, Greeting::kAccepted},
      {"-NOAUTH HELLO must be called with the client authenticated\r\n", Greeting::kNeedsLogin},
      {"-WRONGPASS invalid username-password pair\r\n", Greeting::kWrongPassword},
      {"-DENIED Redis is running in protected mode\r\n", Greeting::kForbidden},
      {"-NOPERM this user has no permissions\r\n", Greeting::kForbidden},
      {"-ERR DB index is out of range\r\n", Greeting::kForbidden},
      {"-BUSY Redis is busy running a script\r\n", Greeting::kBusy},
      {"-ERR max number of clients reached\r\n", Greeting::kUnavailable},
  };
  for (const auto& row : rows) {
    INFO(row.first);
    CHECK(greeting_of(row.first) == row.second);
  }
}

// --- Connector

void make_ready(Connector& connector) {
  connector.on_dialed(1000);
  connector.on_connected(handshake_for(0));
  std::string bytes = kHello;
  feed(connector.handshake(), bytes);
  connector.on_ready();
}

TEST_CASE("Connector may dial again after a loss, but never after close") {
  Connector connector;
  make_ready(connector);
  CHECK(connector.client_id() == 42);
  CHECK_FALSE(connector.may_retry(1));
  connector.on_disconnected();
  CHECK(connector.client_id() == 0);
  CHECK(connector.may_retry(1));
  connector.close();
  connector.on_disconnected();
  CHECK_FALSE(connector.may_retry(1));
}

TEST_CASE("Connector has one deadline for connecting and the handshake") {
  Connector connector;
  connector.on_dialed(1000);
  CHECK_FALSE(connector.timed_out(999));
  CHECK(connector.timed_out(1000));
  connector.on_connected(handshake_for(0));
  CHECK(connector.timed_out(1100));
  connector.on_ready();
  CHECK_FALSE(connector.timed_out(1100));
}

TEST_CASE("Connector gives a late loop one more turn for each attempt") {
  Connector connector;
  for (const uint64_t deadline : {1000, 20'000}) {
    connector.on_dialed(deadline);
    CHECK_FALSE(connector.timed_out(deadline + 3000));
    CHECK(connector.timed_out(deadline + 6000));
    connector.on_disconnected();
  }
}

TEST_CASE("Connector waits longer after each failure, until it has been ready") {
  Connector connector;
  const uint64_t first = connector.back_off(100, 0);
  CHECK_FALSE(connector.may_retry(99 + first));
  CHECK(connector.may_retry(100 + first));
  CHECK(connector.back_off(200, 0) > first);
  make_ready(connector);
  CHECK(connector.back_off(300, 0) == first);
}

TEST_CASE("Connector gives up once in an outage, and forgets the outage when it is ready") {
  Connector connector;
  CHECK_FALSE(connector.gives_up(900, 500));
  connector.count_outage_from(1000);
  connector.count_outage_from(900);  // an earlier start time is ignored
  CHECK_FALSE(connector.gives_up(1499, 500));
  CHECK(connector.gives_up(1500, 500));
  CHECK_FALSE(connector.gives_up(1501, 500));
  CHECK(connector.failing_fast());

  connector.set_refusal("-BUSY\r\n");
  connector.set_over_limit(true);
  make_ready(connector);
  CHECK_FALSE(connector.down());
  CHECK_FALSE(connector.failing_fast());
  CHECK_FALSE(connector.over_limit());
  CHECK(connector.refusal().empty());
}

TEST_CASE("Connector does not take a refused login for an outage") {
  Connector connector;
  connector.count_outage_from(1000);
  connector.on_refused();
  CHECK_FALSE(connector.gives_up(9000, 500));
}

// --- plan_reply

TEST_CASE("plan_reply decides by the request, the first byte and the connection's state") {
  using enum Fate;
  const Entry usual = a_write(), quorum = with_quorum(usual);
  const Entry subscribe = command(CommandId::kSubscribe, Topic::kSubscribe);
  Entry silent = usual, collected = usual;
  silent.silent = true;
  collected.kind = EntryKind::kCollect;
  const Moment refusing{.may_refuse = true}, holding{.withholding = true};
  const Moment after_error{.withholding = true, .withheld_error = true, .may_refuse = true};
  const Moment inspecting{.inspects_all = true};
  const Moment replica{.from_replica = true, .may_refuse = true, .inspects_all = true};
  const struct {
    const char* what;
    Entry entry;
    char type;
    Moment now;
    ReplyPlan plan;
  } rows[] = {
      {"an ordinary reply", usual, '+', {}, {kPass}},
      {"an ordinary error", usual, '-', {}, {kPass}},
      {"CLIENT REPLY OFF", silent, '+', {}, {kDrop}},
      {"a reply that azimuth reads", collected, '$', {}, {kCollect}},
      {"azimuth's own request", own_entry(), '-', after_error, {kDrop}},
      {"azimuth's own question", own_entry(Topic::kQuorum), '*', holding, {kCollect}},
      {"a refused gate", own_entry(Topic::kGate), '-', replica, {kCollect}},
      {"a replica's value", a_read(), '$', replica, {kPass}},
      {"a replica's error", a_read(), '-', replica, {kJudge}},
      {"a success while Redis may refuse", usual, '+', refusing, {kPass}},
      {"a possible refusal", usual, '-', refusing, {kInspect, true}},
      {"a possible refusal, silent", silent, '-', refusing, {kInspect, true}},
      {"a possible refusal, collected", collected, '-', refusing, {kCollect, true}},
      {"a possible refusal, quorum", quorum, '-', refusing, {kWithhold, true}},
      {"a refused SUBSCRIBE", subscribe, '-', refusing, {kPass}},
      {"a success behind a refusal", usual, '+', inspecting, {kInspect, true}},
      {"a quorum write (I3)", quorum, '+', {}, {kWithhold}},
      {"behind a withheld reply (I7)", usual, '+', holding, {kWithhold}},
      {"behind a withheld reply, silent", silent, '+', holding, {kWithhold}},
      {"behind a withheld reply, collected", collected, '+', holding, {kWithhold}},
      {"behind a withheld refusal", usual, '+', after_error, {kWithhold, true}},
  };
  for (const auto& row : rows) {
    INFO(row.what);
    CHECK(plan_reply(row.entry, row.type, row.now) == row.plan);
  }
}

// --- ReplyIntake

using Frame = ReplyIntake::Frame;

std::optional<ReplyIntake::Piece> feed(ReplyIntake& intake, std::string_view bytes) {
  return intake.feed(bytes.data(), bytes.data() + bytes.size());
}

bool is_blank(const ReplyIntake& intake) {
  return intake.frame() == Frame::kNone && intake.fate() == Fate::kPass && intake.type() == 0 &&
         intake.kept_bytes() == 0 && intake.body_left() == 0 && !intake.partly_delivered();
}

// Models a connection in pub/sub mode. It handles every ordinary reply as `fate` says (passes it on
// or withholds it), and records all frames in `seen`.
struct Subscriber {
  struct Seen {
    Frame frame;
    size_t size;
    std::string kept;
    bool operator==(const Seen&) const = default;
  };
  int protocol;
  Fate fate;
  ReplyIntake intake{};
  std::vector<Seen> seen{};

  void read(const std::string& received) {
    const std::string bytes = intake.take_undecided() + received;
    for (const char *p = bytes.data(), *end = p + bytes.size(); p != end;) {
      if (intake.frame() == Frame::kNone) {
        const Frame next = ReplyIntake::classify(p, end, true, protocol);
        if (next == Frame::kNone) return intake.put_back(p, end);
        next == Frame::kReply ? intake.begin_reply(*p, {fate}) : intake.begin_push(next);
      }
      const ReplyIntake::Piece piece = intake.feed(p, end).value();
      p += piece.size;
      if (!piece.last) continue;
      const Frame frame = intake.frame();
      const ReplyIntake::Finished finished = intake.finish();
      seen.push_back({frame, finished.size, finished.text});
    }
  }
};

TEST_CASE("ReplyIntake finds the same frames for every split into three reads") {
  for (const int protocol : {2, 3}) {
    const std::string push = protocol == 3 ? ">3\r\n" : "*3\r\n";
    const std::pair<Frame, std::string> frames[] = {
        {Frame::kReply, bulk("+OK\r\n")},  // a body that looks like a reply
        {Frame::kConfirmation, push + bulk("subscribe") + bulk("c") + ":1\r\n"},
        {Frame::kReply, "-ERR\r\n"},
        {Frame::kMessage, push + bulk("message") + bulk("c") + bulk("m")},
        {Frame::kReply, "*2\r\n*1\r\n:1\r\n$-1\r\n"},
    };
    for (const Fate fate : {Fate::kPass, Fate::kWithhold}) {
      std::string bytes;
      std::vector<Subscriber::Seen> expected;
      for (const auto& [frame, text] : frames) {
        const bool kept =
            frame == Frame::kConfirmation || (frame == Frame::kReply && fate == Fate::kWithhold);
        expected.push_back({frame, text.size(), kept ? text : ""});
        bytes += text;
      }
      for (size_t a = 0; a <= bytes.size(); ++a) {
        for (size_t b = a; b <= bytes.size(); ++b) {
          Subscriber subscriber{protocol, fate};
          subscriber.read(bytes.substr(0, a));
          subscriber.read(bytes.substr(a, b - a));
          subscriber.read(bytes.substr(b));
          if (subscriber.seen != expected) FAIL("RESP" << protocol << " at " << a << ", " << b);
        }
      }
    }
  }
}

TEST_CASE("ReplyIntake keeps a reply as its fate says, and nothing outlives the frame") {
  using enum Fate;
  ReplyIntake intake;
  for (const Fate fate : {kCollect, kPass, kInspect, kDrop, kJudge, kWithhold}) {
    CAPTURE(fate);
    intake.begin_reply('-', {fate, true});
    feed(intake, "-ER");
    CHECK(intake.partly_delivered() == (fate == kPass));
    feed(intake, "R\r\n+next\r\n");
    const ReplyIntake::Finished finished = intake.finish();
    CHECK(finished.plan == ReplyPlan{fate, true});
    CHECK(finished.type == '-');
    CHECK(finished.text == (fate == kPass || fate == kDrop ? "" : "-ERR\r\n"));
    CHECK(is_blank(intake));
  }
}

TEST_CASE("ReplyIntake expects only pushes out of band while the client is not subscribed") {
  const auto classify = [](const std::string& bytes, int protocol) {
    return ReplyIntake::classify(bytes.data(), bytes.data() + bytes.size(), false, protocol);
  };
  CHECK(classify("*3\r\n" + bulk("message") + bulk("a") + bulk("list"), 2) == Frame::kReply);
  CHECK(classify(">2\r\n" + bulk("invalidate") + "_\r\n", 3) == Frame::kMessage);
}

TEST_CASE("ReplyIntake lets the rest of a long reply pass, read or spliced") {
  ReplyIntake intake;
  intake.begin_reply('$', {Fate::kInspect, true});
  feed(intake, "$10\r\nabc");
  CHECK(intake.stop_keeping(Fate::kPass) == "$10\r\nabc");
  CHECK(intake.partly_delivered());
  feed(intake, "de");
  CHECK_FALSE(intake.skip_body(4));
  CHECK(intake.skip_body(intake.body_left()));
  const ReplyIntake::Finished finished = intake.finish();
  CHECK(finished.plan == ReplyPlan{Fate::kPass, false});
  CHECK(finished.size == 17);
  CHECK(finished.text.empty());
}

TEST_CASE("ReplyIntake rejects bytes that are not RESP") {
  ReplyIntake intake;
  intake.begin_reply('*', {});
  CHECK_FALSE(feed(intake, "*2\r\n:1\r\n?\r\n").has_value());
}

// --- take_run

Entry plain(Entry entry) {
  entry.plain = true;
  return entry;
}

ReplyRun run_of(const std::vector<Entry>& entries, std::string_view bytes) {
  Queued line;
  for (const Entry& entry : entries) line.push(entry, "request;");
  line.send();
  size_t visited = 0;
  const ReplyRun run =
      take_run(line.queue, entries.front(), bytes.data(), bytes.data() + bytes.size(),
               [&](const Entry&, uint32_t) { ++visited; });
  CHECK(visited == run.replies);
  CHECK(line.queue.size() == entries.size() - run.replies);
  return run;
}

TEST_CASE("take_run takes the whole replies that were asked for, wherever the bytes end") {
  const std::string bytes = "+OK\r\n$1\r\nv\r\n:7\r\n+unasked\r\n";
  const size_t ends[] = {0, 5, 12, 16}, writes[] = {0, 1, 1, 2};
  for (size_t size = 0, whole = 0; size <= bytes.size(); ++size) {
    CAPTURE(size);
    if (whole < 3 && size == ends[whole + 1]) ++whole;
    const ReplyRun run =
        run_of({plain(a_write()), plain(a_read()), plain(a_write())}, bytes.substr(0, size));
    CHECK(run.replies == whole);
    CHECK(run.size == ends[whole]);
    CHECK(run.writes == writes[whole]);
  }
}

TEST_CASE("take_run stops at anything that needs a closer look") {
  const Entry first = plain(a_read());
  Entry later = first, successor = first;
  ++later.start_us;
  ++successor.client.generation;
  const struct {
    const char* what;
    Entry entry;
    std::string reply = ":2\r\n";
  } rows[] = {
      {"another client", plain(a_read(2))},
      {"a new client in the same slot", successor},
      {"another turn", later},
      {"a request that is not plain", a_read()},
      {"an error", first, "-ERR\r\n"},
      {"a push", first, ">1\r\n:2\r\n"},
      {"a large value", first, bulk(std::string(kStreamThresholdBytes, 'x'))},
  };
  for (const auto& row : rows) {
    INFO(row.what);
    CHECK(run_of({first, row.entry, first}, ":1\r\n" + row.reply + ":3\r\n").replies == 1);
  }
}

}  // namespace
}  // namespace azimuth::queue_stage::redis_connection_test
