// Tests the translators of proxy/rest. Every example is translated both whole and byte by byte.
#include <string>
#include <vector>

#include "proxy/base/script_name.h"
#include "proxy/data/recovery/loss.h"
#include "proxy/rest/logins.h"
#include "proxy/rest/results.h"
#include "session/request_framer.h"
#include "tests/catch.h"

namespace azimuth::rest::rest_test {
namespace {

using Words = std::vector<std::string_view>;

std::string resp(const Words& words) { return encode_request(words); }

// Translates an HTTP request, `piece` bytes at a time. Returns its commands as RESP, or the HTTP
// error status if the translation fails. After each piece, the commands are moved out of the Call's
// buffer, as happens when a large request is written to a temporary file.
std::string translate_in(std::string_view request, size_t piece) {
  using Event = HttpReader::Event;
  Scripts scripts;
  Call call(scripts);
  HttpReader reader;
  std::string stored;
  for (size_t at = 0; at < request.size(); at += piece) {
    std::string_view input = request.substr(at, piece);
    for (Event event; (event = reader.next(input)) != Event::kNeedMore;) {
      const std::optional<Failure> failure = event == Event::kHead   ? call.begin(reader.head())
                                             : event == Event::kBody ? call.feed(reader.body())
                                             : event == Event::kEnd  ? call.finish()
                                                                     : reader.failure();
      if (failure) return std::to_string(failure->status);
    }
    stored += call.commands().in_memory();
    call.commands().move_out();
  }
  Bytes restored;
  call.commands().restore(0, stored, restored);
  return std::string(restored.view());
}

std::string post(const std::string& target, const std::string& body,
                 const std::string& headers = "authorization: bearer t\r\n") {
  const std::string request = "POST " + target + " HTTP/1.1\r\nA:\r\n" + headers +
                              "Content-Length: " + std::to_string(body.size()) + "\r\n\r\n" + body;
  CHECK(translate_in(request, 1) == translate_in(request, request.size()));
  return translate_in(request, request.size());
}

std::string body_of(std::string_view replies, Format format = Format::kJson,
                    CallKind kind = CallKind::kCommand, uint64_t commands = 1) {
  Bytes whole, cut;
  Results at_once(whole), by_bytes(cut);
  at_once.begin(kind, format, commands);
  by_bytes.begin(kind, format, commands);
  at_once.feed(replies);
  for (const char& c : replies) by_bytes.feed({&c, 1});
  CHECK((at_once.done() && by_bytes.done() && whole.view() == cut.view()));
  return at_once.broken() ? "broken" : std::string(whole.view());
}

TEST_CASE("REST: JSON values become arguments with their text") {
  CHECK(post("/", R"( [ "a", 100,-0.50,1e+21,18446744073709551617,true,false,null,"",0 ] )") ==
        resp({"a", "100", "-0.50", "1e+21", "18446744073709551617", "true", "false", "null", "",
              "0"}));
  CHECK(post("/", R"(["\"\\\/\n\u00e9\u20AC\ud83d\ude00 é€😀"])") == resp({"\"\\/\né€😀 é€😀"}));
  CHECK(post("/", R"(["\ud83d","\ude00\ud83d\n\ud83d\u0041"])") ==
        resp({"\uFFFD", "\uFFFD\uFFFD\n\uFFFDA"}));
  CHECK(post("/pipeline/", R"([["a"], ["b","c"]])") == resp({"a"}) + resp({"b", "c"}));
  for (const char* body :
       {"", "[]", "{}", "get", "[[1]]", "[1,]", "[01]", "[1.]", "[nul]", "[1]1", "[\"a", "[\"\n\"]",
        R"(["\x"])", "[\"\xC0\x80\"]", "[\"\xED\xA0\x80\"]"}) {
    CAPTURE(body);
    CHECK(post("/", body) == "400");
  }
}

TEST_CASE("REST: the fast path of pipelines is right on both sides of its limits") {
  std::string json, expected;
  for (const size_t count : {1, 9, 10}) {
    for (const size_t length : {0, 9, 10, 32, 33, 99, 100}) {
      const std::string word(length, static_cast<char>('a' + length % 26));
      for (size_t i = 0; i < count; ++i) json += (i == 0 ? "[\"" : ",\"") + word + '"';
      json += "],";
      expected += resp(Words(count, word));
      json += R"([60,"\")" + word + R"(\"\""],[1.5],)";
      expected += resp({"60", '"' + word + "\"\""}) + resp({"1.5"});
    }
  }
  CHECK(post("/pipeline", "[" + json + "[1]]") == expected + resp({"1"}));
}

TEST_CASE("REST: a path command is its segments, its body and its parameters") {
  CHECK(post("/set/a%2fb+?EX=1&_token=t&NX", "[1]", "") ==
        resp({"set", "a/b+", "[1]", "EX", "1", "NX"}));
  CHECK(post("/set//", "") == resp({"set", "", ""}));
  CHECK(post("http://host/get/k", "") == resp({"get", "k"}));
  CHECK(post("/subscribe/a/b?x=1", "[]") == resp({"subscribe", "a", "b"}));
  CHECK(post("/get/%4", "") == "400");
  CHECK(post("/get/k", "", "Authorization: Basic t\r\n") == "401");
  CHECK(post("/get/k?_token=t", "", "Host : h\r\n") == "400");
}

TEST_CASE("REST: replies become JSON") {
  const std::string nested =
      "*5\r\n+OK\r\n:9223372036854775807\r\n*2\r\n*0\r\n*-1\r\n$0\r\n\r\n-E\r\n";
  CHECK(body_of(nested) == R"({"result":["OK",9223372036854775807,[[],null],"","E"]})");
  CHECK(body_of(nested, Format::kBase64) ==
        R"({"result":["T0s=",9223372036854775807,[[],null],"","RQ=="]})");
  CHECK(body_of(nested, Format::kResp2) == nested);
  CHECK(body_of("$8\r\n\x01\"é\xE2\x82z\xF0\r\n") == "{\"result\":\"\\u0001\\\"é\uFFFDz\uFFFD\"}");
  CHECK(
      body_of("+OK\r\n$4\r\nabcd\r\n-ERR x\r\n+OK\r\n", Format::kBase64, CallKind::kPipeline, 4) ==
      R"([{"result":"OK"},{"result":"YWJjZA=="},{"error":"ERR x"},{"result":"OK"}])");
  CHECK(body_of("%0\r\n") == "broken");
}

TEST_CASE("REST: a transaction shows EXEC's elements, or why it has none") {
  const auto of = [](std::string_view replies) {
    return body_of(replies, Format::kJson, CallKind::kTransaction, 2);
  };
  CHECK(of("+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n-E\r\n:1\r\n") == R"([{"error":"E"},{"result":1}])");
  CHECK(of("+OK\r\n-ERR 1\r\n-ERR 2\r\n-EXECABORT x\r\n") == R"({"error":"ERR 1"})");
  CHECK(of("-NOPERM x\r\n") == R"({"error":"NOPERM x"})");
}

TEST_CASE("REST: neither a payload nor a ping breaks an event") {
  Bytes out;
  Events events(out);
  for (const char& c : resp({"message", "c", "a\r\ndata: b"})) {
    events.feed({&c, 1});
    if (out.size() != 0) events.ping();
  }
  CHECK(out.view() == "data: message,c,a\\r\\ndata: b\n\n: ping\n\n");
}

TEST_CASE("REST: Upstash's script flag is removed, and EVALSHA follows") {
  Scripts scripts;
  const auto adapted = [&](const Words& words) {
    std::string command = resp(words);
    scripts.adapt(command);
    return command;
  };
  for (const auto& [before, after] : std::vector<std::pair<std::string_view, std::string_view>>{
           {"#!lua flags=allow-key-locking\nx", "                             \nx"},
           {"#!lua flags=allow-key-locking,a\n", "#!lua flags=a                  \n"},
           {"#!lua flags=a,allow-key-locking\n", "#!lua flags=a                  \n"},
           {"#!lua flags=a\nx=allow-key-locking", "#!lua flags=a\nx=allow-key-locking"}}) {
    CHECK(adapted({"EVAL", before, "0"}) == resp({"EVAL", after, "0"}));
    CHECK(adapted({"evalsha", script_name(before), "0"}) ==
          resp({"evalsha", script_name(after), "0"}));
    CHECK(adapted({"set", before, "0"}) == resp({"set", before, "0"}));
  }
}

TEST_CASE("REST: azimuth's own errors say whether a request may be repeated (I6)") {
  const auto of = [](Canned canned) {
    return trouble_of(error_text(canned_text(canned, Topology(), Connector(), {})));
  };
  CHECK(of(Canned::kUncertain) == Trouble::kLost);
  CHECK(of(Canned::kNoQuorum) == Trouble::kUnconfirmed);
  CHECK(of(Canned::kNotSent) == Trouble::kInterrupted);
  CHECK(of(Canned::kClusterDown) == Trouble::kUnavailable);
  CHECK(is_idempotent(resp({"SET", "k", "v", "EX", "1"}) + resp({"get", "k"})));
  CHECK_FALSE(is_idempotent(resp({"get", "k"}) + resp({"set", "k", "v"})));
  for (const Words& each : {Words{"set", "k", "v", "nx"}, Words{"incr", "k"}, Words{"del", "k"},
                            Words{"publish", "c", "m"}, Words{"eval", "", "0"}, Words{"unknown"}}) {
    CHECK_FALSE(is_idempotent(resp(each)));
  }
}

TEST_CASE("REST: Redis's yes to a token lasts a second, or until users change") {
  using enum Logins::Verdict;
  Logins logins;
  CHECK(logins.check("t", 5000, 0, false) == kAsk);
  CHECK(logins.check("t", 5000, 0, false) == kAsked);
  logins.answered("t", Logins::Answer::kYes, 5000);
  CHECK(logins.check("t", 5799, 0, false) == kAccepted);
  CHECK(logins.check("t", 5800, 0, false) == kAsk);
  CHECK(logins.check("t", 5999, 0, false) == kAccepted);
  CHECK(logins.check("t", 6000, 0, false) == kAsked);
  logins.answered("t", Logins::Answer::kYes, 6000);
  CHECK(logins.check("t", 6000, 1, false) == kAsk);
  logins.answered("t", Logins::Answer::kNone, 6000);
  CHECK(logins.check("t", 6000, 1, false) == kAsk);
}

TEST_CASE(
    "REST: where changes go unheard, requests share only a question that is asked after them") {
  using enum Logins::Verdict;
  Logins logins;
  const uint64_t first = logins.next_question();
  CHECK(logins.check("t", 5000, 0, false, first) == kAsk);
  const uint64_t later = logins.next_question();
  CHECK(logins.check("t", 5000, 0, false, later) == kAsked);
  logins.answered("t", Logins::Answer::kYes, 5000);
  CHECK(logins.check("t", 5000, 0, false, later) == kAsk);
  logins.answered("t", Logins::Answer::kYes, 5000);
  CHECK(logins.check("t", 5000, 0, false, later) == kAccepted);
}

TEST_CASE("REST: 10,000 guesses a second cost 100 logins, and accepted tokens go on") {
  Logins logins;
  logins.answered("good", Logins::Answer::kYes, 0);
  int asked = 0;
  for (uint64_t i = 0; i < 100'000; ++i) {
    const std::string guess = std::to_string(i);
    if (logins.check(guess, i / 10, 0, false) != Logins::Verdict::kAsk) continue;
    logins.answered(guess, Logins::Answer::kNo, i / 10);
    logins.forget_unused(i / 10);
    ++asked;
  }
  // The rate limit allows 100 logins in each of the ten seconds, plus an initial burst of 100.
  CHECK(asked == 1100);
  CHECK(logins.check("new", 9999, 0, false) == Logins::Verdict::kOverBudget);
  CHECK(logins.check("good", 9999, 0, false) == Logins::Verdict::kAsk);
}

}  // namespace
}  // namespace azimuth::rest::rest_test
