// Tests QuorumHold, HandOverHold, PositionTags, ReadGates and ClientWait. These classes insert
// azimuth's own commands, such as ROLE, among a connection's requests, or hold requests back. An
// inserted command is called a "question". The byte offset at which sending stops is called a
// "fence".
#include <string>
#include <vector>

#include "proxy/redis/client_wait.h"
#include "proxy/redis/hand_over_hold.h"
#include "proxy/redis/position_tags.h"
#include "tests/catch.h"
#include "tests/proxy/queue_stage.h"

namespace azimuth::queue_stage::redis_questions_test {
namespace {

using Line = QuorumHold::Line;
using Verdict = QuorumHold::Verdict;

const std::string kRole(kAskRole);

std::string wait_for(const std::string& replicas) {
  return "*3\r\n" + bulk("WAIT") + bulk(replicas) + bulk(std::to_string(kQuorumSliceMs));
}

Entry entry_named(std::string_view name, bool transaction) {
  if (name == "multi;") return a_multi();
  if (name == "exec;") return with_quorum(an_exec());
  if (transaction) return in_multi(a_write());
  if (name == "blpop;") return command(CommandId::kBlpop, Topic::kBlocking);
  if (name == "subscribe;") return command(CommandId::kSubscribe, Topic::kSubscribe);
  if (name == "caching;") return command(CommandId::kClientCaching);
  return name == "set;" ? with_quorum(a_write()) : a_read();
}

struct Holds : Queued {
  QuorumHold quorum{queue};
  HandOverHold hand_over{queue};
  bool transaction = false;

  // Queues the requests in a text such as "set;get;", as if a client with `quorum` durability had
  // sent them.
  void client_sends(std::string_view requests) {
    while (!requests.empty()) {
      const std::string_view name = requests.substr(0, requests.find(';') + 1);
      push(entry_named(name, transaction), name);
      quorum.on_queued(queue.back());
      transaction = queue.back().bound && name != "exec;";
      requests.remove_prefix(name.size());
    }
  }
  std::string flush() { return send(quorum.send_limit()); }
};

// --- QuorumHold

TEST_CASE_METHOD(Holds, "I3: QuorumHold sends nothing behind a batch until the voters have it") {
  client_sends("get;");
  CHECK_FALSE(quorum.due());
  client_sends("set;");
  REQUIRE(quorum.due());
  quorum.ask_offset(Line::kShared, 0);
  client_sends("set;");
  // No second ROLE is due while the first is unanswered.
  CHECK_FALSE(quorum.due());
  CHECK(flush() == "get;set;" + kRole);
  pop();
  pop();
  REQUIRE(QuorumHold::asks_offset(queue.front()));
  quorum.on_offset(pop(), {3, 100});
  CHECK(flush().empty());
  CHECK_FALSE(quorum.oldest()->is_reached_by({3, 99}));
  CHECK_FALSE(quorum.oldest()->is_reached_by({2, 500}));
  CHECK_FALSE(quorum.oldest()->is_reached_by({4, 99}));
  CHECK(quorum.oldest()->is_reached_by({3, 100}));
  quorum.release_oldest(true, 0);
  REQUIRE(quorum.due());
  quorum.ask_offset(Line::kShared, 0);
  CHECK(flush() == "set;" + kRole);
}

TEST_CASE("QuorumHold asks as far back as Redis will answer at once") {
  const struct {
    Line line;
    const char *covered, *behind;
  } rows[] = {
      {Line::kOwn, "set;get;", ""},           {Line::kOwn, "set;multi;set;exec;", ""},
      {Line::kOwn, "set;", "multi;set;"},     {Line::kOwn, "multi;set;exec;", "multi;"},
      {Line::kOwn, "set;", "blpop;"},         {Line::kOwn, "blpop;set;", ""},
      {Line::kOwn, "set;", "subscribe;"},     {Line::kOwn, "set;", "caching;get;"},
      {Line::kStreaming, "set;get;", "set;"}, {Line::kStreaming, "set;", "multi;set;"},
  };
  for (const auto& row : rows) {
    Holds holds;
    holds.client_sends(std::string(row.covered) + row.behind);
    holds.quorum.ask_offset(row.line, 0);
    CHECK(holds.flush() == row.covered + kRole);
    CHECK(holds.send() == row.behind);
  }
}

TEST_CASE_METHOD(Holds, "QuorumHold does not ask in the middle of a write that streams") {
  client_sends("set;");
  quorum.ask_offset(Line::kStreaming, 0);
  CHECK(flush() == "set;");
  CHECK(quorum.due());
}

TEST_CASE_METHOD(Holds, "QuorumHold shares the ROLE of a position tag") {
  client_sends("set;");
  PositionTags(queue).ask(1, 0, 0);
  quorum.ask_offset(Line::kShared, 0);
  CHECK(send() == "set;" + kRole);
  CHECK(queue.back().topic == Topic::kQuorum);
  CHECK(queue.back().tags);
}

TEST_CASE_METHOD(Holds, "QuorumHold falls back on WAIT if ROLE is refused") {
  client_sends("set;");
  quorum.ask_offset(Line::kShared, 77);
  client_sends("get;");
  flush();
  pop();
  REQUIRE(quorum.on_no_offset(pop(), 2) == Verdict::kAskedAgain);
  REQUIRE(flush() == wait_for("2"));

  SECTION("enough copies") {
    CHECK(quorum.on_wait(pop(), ":2\r\n", 2) == Verdict::kEnough);
    CHECK(flush() == "get;");
  }
  SECTION("too few: it asks for the present number, and the clock keeps running") {
    CHECK(quorum.on_wait(pop(), ":0\r\n", 1) == Verdict::kAskedAgain);
    CHECK(flush() == wait_for("1"));
    CHECK(queue.front().start_us == 77);
    CHECK(quorum.on_wait(pop(), ":0\r\n", std::nullopt) == Verdict::kTooFew);
  }
  SECTION("the quorum was larger for a while") {
    quorum.on_count(3);
    quorum.on_count(2);
    REQUIRE(quorum.on_wait(pop(), ":2\r\n", 2) == Verdict::kAskedAgain);
    flush();
    CHECK(quorum.on_wait(pop(), ":2\r\n", 2) == Verdict::kEnough);
  }
  SECTION("WAIT is refused, too") {
    CHECK(quorum.on_wait(pop(), "-NOPERM\r\n", 2) == Verdict::kTooFew);
  }
}

TEST_CASE_METHOD(Holds, "QuorumHold sends no write that it cannot ask about") {
  client_sends("get;set;multi;set;exec;");
  CHECK(quorum.stall(1000) == 0);
  CHECK(quorum.stall(1300) == 300);
  CHECK(flush() == "get;");

  SECTION("until it can") {
    quorum.ask_wait(Line::kOwn, 1, 0);
    CHECK_FALSE(quorum.stalled());
    CHECK(flush() == "set;multi;set;exec;" + wait_for("1"));
  }
  SECTION("or refuses it") {
    quorum.refuse_uncovered();
    CHECK(flush() == "multi;set;" + std::string(kDiscardRequest));
    CHECK(queue[1].canned == Canned::kNotCounted);
    CHECK(queue.back().topic == Topic::kUncounted);
    CHECK_FALSE(quorum.due());
  }
}

TEST_CASE_METHOD(Holds, "I3: QuorumHold releases no success of a write without enough copies") {
  using enum Canned;
  Entry strong = a_read();
  strong.strong = true;
  for (const bool enough : {false, true}) {
    quorum.keep({a_write(), "-WRONGTYPE\r\n", ""});
    for (const Entry& each : {a_write(), an_exec(), strong, a_read()})
      quorum.keep({each, ":1\r\n", ""});
    CHECK(quorum.has_error());
    std::vector<Canned> errors;
    for (const Reply& each : quorum.release(enough)) errors.push_back(each.entry.canned);
    CHECK(errors == (enough ? std::vector(5, kNone)
                            : std::vector{kNone, kNoQuorum, kNoQuorum, kNotShown, kNone}));
    CHECK(quorum.bytes() == 0);
    CHECK_FALSE(quorum.has_error());
  }
}

TEST_CASE_METHOD(Holds, "QuorumHold counts and frees the replies of each client") {
  for (const uint32_t client : {1, 2, 1, 3}) quorum.keep({a_read(client), "+OK\r\n", ""});
  CHECK(quorum.bytes_by_client({2, 0}, 6).at({2, 0}) == 11);
  CHECK(quorum.bytes_by_client({2, 0}, 6).at({1, 0}) == 10);
  quorum.drop({2, 0});
  quorum.drop({1, 0});
  CHECK(quorum.bytes() == 5);
  CHECK(quorum.replies().at(3).text == "+OK\r\n");
}

// A shared connection whose first batch was asked at time 0, and waits for the voters.
struct Overlaps : Holds {
  Overlaps() {
    write_at(0);
    quorum.on_offset(answer(), {1, 100});
  }
  // Queues a write, and returns what is sent.
  std::string write_at(uint32_t now_us) {
    client_sends("set;");
    if (quorum.due() || quorum.may_overlap(now_us)) quorum.ask_offset(Line::kShared, now_us);
    return flush();
  }
  // Answers the writes of the oldest batch, and returns its question.
  Entry answer(const char* text = "+OK\r\n") {
    while (!queue.front_is(Topic::kQuorum)) quorum.keep({pop(), text, ""});
    return pop();
  }
  // The first batch is confirmed after 40 us, and a batch of two writes leaves.
  void become_busy() {
    REQUIRE(write_at(10).empty());
    quorum.release_oldest(true, 40);
    REQUIRE(write_at(40) == "set;set;" + kRole);
  }
};

TEST_CASE_METHOD(Overlaps, "I3: QuorumHold releases overlapping batches one by one") {
  become_busy();
  CHECK(write_at(50) == "set;" + kRole);
  quorum.on_offset(answer("-OOM\r\n"), {1, 200});
  quorum.on_offset(answer(), {1, 300});
  CHECK(write_at(70) == "set;" + kRole);
  quorum.on_offset(answer(), {1, 400});

  CHECK(quorum.release_oldest(true, 80).size() == 2);
  CHECK_FALSE(quorum.has_error());
  CHECK(quorum.bytes_of(a_write().client) == 10);
  CHECK_FALSE(quorum.oldest()->is_reached_by({1, 299}));
  CHECK(quorum.oldest()->asked_us == 50);
  CHECK(quorum.release_oldest(false, 90).at(0).entry.canned == Canned::kNoQuorum);
  CHECK(quorum.awaited());
  CHECK(quorum.release_oldest(true, 100).at(0).entry.canned == Canned::kNone);
  CHECK(quorum.bytes() == 0);
  CHECK(queue.empty());
}

TEST_CASE_METHOD(Overlaps, "QuorumHold keeps writes back once a confirmation is overdue") {
  become_busy();
  CHECK(write_at(79) == "set;" + kRole);
  CHECK(write_at(80).empty());
}

TEST_CASE("QuorumHold overlaps batches only after a timely confirmation on a busy connection") {
  const bool enough = GENERATE(false, true);
  const bool busy = GENERATE(false, true);
  const uint32_t took_us = GENERATE(40U, 600'000U);
  Overlaps line;
  if (busy) line.write_at(10);
  line.quorum.release_oldest(enough, took_us);
  line.write_at(took_us);
  CHECK(line.write_at(took_us + 1).empty() != (enough && busy && took_us == 40));
}

TEST_CASE_METHOD(Overlaps, "I3: QuorumHold leaves a batch without an offset to the next question") {
  become_busy();
  write_at(50);
  CHECK(quorum.on_no_offset(answer(), 1) == Verdict::kAskedAgain);
  CHECK(quorum.oldest() == nullptr);
  CHECK(write_at(60).empty());
  quorum.on_offset(answer(), {1, 300});
  CHECK(quorum.release_oldest(true, 90).size() == 3);
}

TEST_CASE_METHOD(Overlaps, "QuorumHold sends no batch behind WAIT") {
  become_busy();
  write_at(50);
  quorum.on_offset(answer(), {1, 200});
  quorum.on_no_offset(answer(), 1);
  CHECK(flush() == wait_for("1"));
  CHECK(quorum.release_oldest(true, 80).size() == 2);
  CHECK(write_at(81).empty());
}

// --- HandOverHold

TEST_CASE_METHOD(Overlaps, "HandOverHold lets the question of each overlapping batch leave") {
  become_busy();
  client_sends("set;set;");
  quorum.ask_offset(Line::kShared, 50);
  send(queue.sent() + 4);
  hand_over.hold(1);
  hand_over.find_fence(quorum, false);
  CHECK(queue.fence() == queue.end());
}

TEST_CASE("HandOverHold stops at the next clean place, wherever sending has got to") {
  const size_t role = kRole.size();
  // The byte offsets at which sending may stop: at the start, after the first GET, after ROLE, and
  // at the end. Sending may not stop right after EXEC, because the transaction's reply waits for
  // the ROLE that follows the next SET.
  const size_t clean[] = {0, 4, 23 + role, 27 + role};
  for (size_t sent = 0, next = 0; sent <= clean[3]; ++sent) {
    CAPTURE(sent);
    if (sent > clean[next]) ++next;
    Holds holds;
    holds.client_sends("get;multi;set;exec;set;");
    holds.quorum.ask_offset(Line::kOwn, 0);
    holds.client_sends("get;");
    holds.send(sent);
    holds.hand_over.hold(1);
    holds.hand_over.find_fence(holds.quorum, false);
    CHECK(holds.queue.fence() == clean[next]);
  }
}

TEST_CASE_METHOD(Holds, "I16: HandOverHold awaits the question of a batch that has left in part") {
  client_sends("set;set;");
  quorum.ask_offset(Line::kShared, 0);
  client_sends("set;");
  send(4);
  quorum.keep({pop(), "+OK\r\n", ""});
  hand_over.hold(1);
  hand_over.find_fence(quorum, false);
  CHECK_FALSE(hand_over.quiet(quorum));
  CHECK(send() == "set;" + kRole);
}

TEST_CASE_METHOD(Holds, "HandOverHold lets a transaction that has begun go on") {
  client_sends("multi;set;");
  flush();
  pop();
  pop();
  hand_over.hold(1);
  hand_over.find_fence(quorum, true);
  CHECK_FALSE(hand_over.quiet(quorum));

  SECTION("to its end") {
    client_sends("exec;get;");
    hand_over.find_fence(quorum, false);
    CHECK(flush() == "exec;");
    CHECK_FALSE(hand_over.quiet(quorum));
    pop();
    CHECK(hand_over.quiet(quorum));
    hand_over.release();
    CHECK(flush() == "get;");
  }
  SECTION("until it is broken off") {
    hand_over.break_off();
    client_sends("exec;");
    CHECK(flush().empty());
    CHECK(hand_over.quiet(quorum));
  }
}

TEST_CASE_METHOD(Holds, "HandOverHold's fence makes way for the questions of withheld replies") {
  client_sends("set;");
  quorum.ask_offset(Line::kShared, 0);
  client_sends("get;");
  flush();
  hand_over.hold(1);
  hand_over.find_fence(quorum, false);
  quorum.keep({pop(), "+OK\r\n", ""});

  SECTION("an offset") {
    quorum.on_offset(pop(), {1, 100});
    CHECK_FALSE(hand_over.quiet(quorum));
    quorum.release_oldest(true, 0);
  }
  SECTION("a WAIT") {
    quorum.on_no_offset(pop(), 1);
    CHECK_FALSE(hand_over.quiet(quorum));
    CHECK(flush() == wait_for("1"));
    quorum.on_wait(pop(), ":1\r\n", 1);
  }
  quorum.release(true);
  CHECK(flush().empty());
  CHECK(hand_over.quiet(quorum));
}

TEST_CASE_METHOD(Holds, "HandOverHold does not wait for a blocked command, nor send it again") {
  client_sends("blpop;");
  flush();
  hand_over.hold(1);
  hand_over.find_fence(quorum, false);
  CHECK(hand_over.quiet(quorum));
  queue.take_all();
  CHECK(queue.fence() == RequestQueue::kNoFence);
  hand_over.on_emptied();
  client_sends("blpop;");
  CHECK(flush().empty());
}

TEST_CASE_METHOD(Holds, "I6: a reply is finished alone only if all behind it can be sent again") {
  const auto needs_only_front = [&] {
    send(RequestQueue::kNoFence);
    return hand_over.needs_only_front(quorum);
  };
  queue.push(GENERATE(a_read(), a_write(), an_exec()), {}, "begun;", false);
  CHECK_FALSE(hand_over.needs_only_front(quorum));
  queue.push(own_entry(Topic::kTag), {}, kRole, false);
  queue.push(a_read(), {}, "get;", true);
  CHECK(needs_only_front());
  SECTION("a write counts once it is sent") {
    queue.push(a_write(), {}, "set;", true);
    CHECK(hand_over.needs_only_front(quorum));
  }
  SECTION("a read without a copy") { queue.push(a_read(), {}, "get;", false); }
  SECTION("a read in a transaction") { queue.push(in_multi(a_read()), {}, "get;", true); }
  SECTION("a withheld reply") { quorum.keep({with_quorum(a_write()), "+OK\r\n", {}}); }
  SECTION("a refused MULTI") {
    queue.front().topic = Topic::kTransaction;
    queue.front().command = static_cast<uint16_t>(CommandId::kMulti);
  }
  CHECK_FALSE(needs_only_front());
}

TEST_CASE_METHOD(Holds, "I7: replies are read ahead only for plain requests that are sent whole") {
  queue.push(a_read(), {}, "get;", false);
  queue.push(GENERATE(a_write(), an_exec()), {}, "set;", false);
  queue.push(own_entry(Topic::kTag), {}, kRole, false);
  send(RequestQueue::kNoFence);
  queue.set_fence(queue.sent());
  Entry blocking = a_write();
  blocking.topic = Topic::kBlocking;
  queue.push(blocking, {}, "blpop;", false);
  CHECK(hand_over.has_sent_only_plain());
  SECTION("a request in front of the fence is unsent") { queue.set_fence(queue.end()); }
  SECTION("a command may block") {
    queue.set_fence(queue.end());
    send();
  }
  SECTION("a request is cut off") {
    queue.back().topic = Topic::kNone;
    queue.took(1);
    queue.set_fence(queue.sent());
  }
  CHECK_FALSE(hand_over.has_sent_only_plain());
}

// --- PositionTags

struct Tagged : Queued {
  PositionTags tags{queue};
  std::shared_ptr<Scope> scope = std::make_shared<Scope>("user app");

  Tagged() { scope->place({1, 10}, 0, scope->last()); }
  void queue_batch(uint32_t number) {
    push(a_write(), "set;");
    tags.open().batch = number;
    tags.add_scope(scope, true);
    tags.ask(number + 10, 0, 0);
  }
};

TEST_CASE_METHOD(Tagged, "PositionTags puts one ROLE behind each batch, and keeps their order") {
  tags.add_scope(scope, false);  // a second client of the same scope
  CHECK(tags.due());
  queue_batch(1);
  queue_batch(2);
  CHECK_FALSE(tags.due());
  tags.open().batch = 3;
  CHECK(tags.skip().batch == 3);
  CHECK(send() == "set;" + kRole + "set;" + kRole);
  for (const uint32_t number : {1, 2}) {
    const BatchTag tag = tags.take().value();
    CHECK(tag.batch == number);
    CHECK(tag.epoch == number + 10);
    CHECK(tag.parts.size() == 1);
  }
  CHECK_FALSE(tags.take().has_value());
}

TEST_CASE_METHOD(Tagged, "I4: PositionTags tells the scope of replies that have no position") {
  queue_batch(1);
  queue_batch(2);
  tags.announce();
  REQUIRE(scope->sight().whole);
  tags.on_reply(true);

  SECTION("the reply leaves before ROLE is answered") {
    tags.announce();
    CHECK_FALSE(scope->sight().whole);
    const ScopePart part = tags.take().value().parts.at(0);
    scope->place({1, 20}, part.number, part.asked);
    CHECK(scope->sight().whole);
  }
  SECTION("both arrive together") {
    tags.take();
    tags.announce();
    CHECK(scope->sight().whole);
  }
  SECTION("ROLE is refused") {
    tags.take().value().lose();
    CHECK_FALSE(scope->sight().whole);
  }
}

TEST_CASE("PositionTags reports a loss only if a reply was shown and its ROLE was sent") {
  for (const bool shown : {false, true}) {
    for (const auto& [role_sent, held] :
         {std::pair(false, false), std::pair(false, true), std::pair(true, true)}) {
      Tagged line;
      line.queue_batch(1);
      line.send(role_sent ? line.queue.end() : line.queue.place_of(1));
      if (shown) line.tags.on_reply(true);
      CHECK(line.tags.unplaced(held).empty() != (shown && (role_sent || !held)));
      line.tags.drop();
      CHECK(line.scope->sight().whole == !shown);
      CHECK_FALSE(line.tags.take().has_value());
    }
  }
}

TEST_CASE_METHOD(Tagged, "PositionTags knows which batch has acknowledged a write") {
  queue_batch(1);
  queue_batch(2);
  tags.on_reply(true);
  tags.on_reply(false);
  CHECK(tags.take().value().wrote);
  tags.on_reply(false);
  CHECK_FALSE(tags.take().value().wrote);
}

// --- ReadGates

TEST_CASE_METHOD(Queued, "I4: ReadGates judges each batch by its most demanding read") {
  ReadGates gates(queue);
  const auto read = [&](uint64_t offset, bool any) {
    gates.require(offset, any, 0);
    push(a_read(), "get;");
  };
  const auto replica_at = [](const std::string& offset) {
    return "*5\r\n" + bulk("slave") + bulk("127.0.0.1") + ":7000\r\n" + bulk("connected") + ":" +
           offset + "\r\n";
  };
  read(200, false);
  read(0, true);
  gates.end_batch();
  read(100, false);
  CHECK(send() == kRole + "get;get;" + kRole + "get;");

  SECTION("in order") {
    CHECK_FALSE(gates.check(replica_at("199"), 7000).open);
    CHECK(gates.check(replica_at("199"), 7000).open);
    CHECK(gates.owed() == 0);
  }
  SECTION("and by the replica's epoch") {
    CHECK(gates.check(replica_at("200"), 7000).open);
    CHECK_FALSE(gates.check(replica_at("200"), 7001).open);
  }
  SECTION("and begins anew after a loss") {
    gates.clear();
    CHECK_FALSE(gates.check(replica_at("200"), 7000).open);
    read(0, true);
    CHECK(send() == kRole + "get;");
  }
}

// --- ClientWait

struct Waiting : Queued {
  ClientWait wait{queue};
  const Entry request = command(CommandId::kWait, Topic::kBlocking, 7);
  bool tapped = false;

  // Starts the WAIT or WAITAOF in `args` at the time 1000 ms, against a Redis of the given version.
  // The client may not publish, so Redis refuses the SPUBLISH that azimuth sends ahead of the
  // command.
  void begin(const std::vector<std::string_view>& args, const std::string& version = "7.2.4") {
    wait.prepare(args, 3, 1000, tapped, true);
    wait.on_version("%2\r\n" + bulk("server") + bulk("redis") + bulk("version") + bulk(version));
    wait.on_wait_publish("-NOPERM\r\n");
  }
  static std::string text_of(const std::optional<Reply>& reply) {
    return reply ? reply->text : "not yet";
  }
  std::string role_says(int offset, std::initializer_list<int> replicas, uint64_t now_ms) {
    std::string role = "*3\r\n" + bulk("master") + ":" + std::to_string(offset) + "\r\n*" +
                       std::to_string(replicas.size()) + "\r\n";
    for (const int each : replicas)
      role += "*3\r\n" + bulk("::1") + bulk("1") + bulk(std::to_string(each));
    return text_of(wait.on_copies(role, now_ms));
  }
};

TEST_CASE_METHOD(Waiting, "ClientWait trusts Redis up to 7.0, and later ones behind a mark") {
  for (const std::string version : {"6.0.16", "7.0.15", "7.2.4", "8.0.2"}) {
    CAPTURE(version);
    begin({"WAIT", "1", "0"}, version);
    CHECK(send() == "*2\r\n" + bulk("hellO") + bulk("3") + "*3\r\n" + bulk("spublisH") +
                        bulk("azimuth") + bulk(""));
    CHECK(wait.trusted() == (version < "7.2"));
    wait.on_wait_publish(":0\r\n");
    CHECK(wait.trusted());
  }
}

TEST_CASE_METHOD(Waiting, "ClientWait counts the replicas itself if Redis's count is not trusted") {
  begin({"WAIT", "2", "500"});
  send();
  CHECK(text_of(wait.on_untrusted({request, ":2\r\n", ""})) == "not yet");
  CHECK(send() == kRole);
  CHECK(role_says(100, {100, 99}, 1495) == "not yet");
  CHECK(send() == "*3\r\n" + bulk("waiT") + bulk("1000000") + bulk("5") + kRole);

  SECTION("later writes need no copy") { CHECK(role_says(900, {150, 100}, 1499) == ":2\r\n"); }
  SECTION("the time is up") { CHECK(role_says(100, {100, 99}, 1500) == ":1\r\n"); }
  SECTION("ROLE is forbidden") { CHECK(text_of(wait.on_copies("-NOPERM\r\n", 1499)) == ":0\r\n"); }
  SECTION("the connection is lost") { CHECK(wait.drop().value().index == 7); }
  CHECK(send().empty());
  CHECK_FALSE(wait.drop().has_value());
}

TEST_CASE_METHOD(Waiting, "I3: ClientWait does not count the tap at offset 0") {
  tapped = true;
  begin({"WAIT", "1", "0"}, "6.0.16");
  CHECK(send().ends_with(kRole));
  role_says(14, {0}, 1000);
  CHECK(wait.trusted());

  begin({"WAIT", "1", "0"}, "6.0.16");
  role_says(0, {0}, 1000);
  REQUIRE_FALSE(wait.trusted());
  wait.on_untrusted({request, ":1\r\n", ""});
  CHECK(role_says(0, {0}, 1001) == "not yet");
  CHECK(role_says(37, {0, 37}, 1021) == ":1\r\n");
}

TEST_CASE_METHOD(Waiting, "ClientWait gives Redis's answer to a probe that follows no write") {
  const std::vector<std::string_view> probe = {"WAITAOF", "0", "0", "0"};
  wait.prepare(probe, 3, 1000, false, false);
  CHECK(send().empty());
  CHECK(wait.trusted());

  wait.prepare(probe, 3, 1000, true, false);
  REQUIRE_FALSE(wait.trusted());
  wait.on_untrusted({request, "*2\r\n:1\r\n:4\r\n", ""});
  CHECK(send() == kRole);
  CHECK(role_says(100, {0, 1, 0, 99}, 1000) == "*2\r\n:1\r\n:2\r\n");

  wait.prepare(std::vector<std::string_view>{"WAIT", "0", "0"}, 3, 1000, false, false);
  wait.on_wait_publish(":0\r\n");
  REQUIRE_FALSE(wait.trusted());
  wait.on_untrusted({request, ":0\r\n", ""});
  CHECK(role_says(100, {0, 99}, 1000) == ":2\r\n");

  wait.prepare(std::vector<std::string_view>{"WAIT", "0", "0"}, 3, 1000, false, false);
  wait.on_untrusted({request, ":1\r\n", ""});
  CHECK(text_of(wait.on_copies("-NOPERM\r\n", 1000)) == ":1\r\n");
}

TEST_CASE_METHOD(Waiting, "ClientWait claims no unseen copy for a probe that follows a write") {
  begin({"WAIT", "0", "0"});
  wait.on_untrusted({request, ":2\r\n", ""});
  CHECK(role_says(100, {100, 99}, 1000) == ":1\r\n");
  begin({"WAITAOF", "0", "0", "0"});
  CHECK(text_of(wait.on_untrusted({request, "*2\r\n:1\r\n:2\r\n", ""})) == "*2\r\n:0\r\n:0\r\n");
}

TEST_CASE_METHOD(Waiting, "ClientWait takes a timeout of 0 as no limit") {
  begin({"WAIT", "1", "0"});
  wait.on_untrusted({request, ":1\r\n", ""});
  CHECK(role_says(100, {99}, 1'000'000'000) == "not yet");
}

TEST_CASE_METHOD(Waiting, "ClientWait passes errors on, and refuses an untrusted WAITAOF") {
  begin({"WAIT", "x", "y"});
  CHECK(text_of(wait.on_untrusted({request, "-ERR no number\r\n", ""})) == "-ERR no number\r\n");
  begin({"WAITAOF", "1", "1", "0"});
  CHECK(text_of(wait.on_untrusted({request, "*2\r\n:1\r\n:1\r\n", ""})).starts_with("-NOPERM "));
}

}  // namespace
}  // namespace azimuth::queue_stage::redis_questions_test
