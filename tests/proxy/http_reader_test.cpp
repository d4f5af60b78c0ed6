// Tests HttpReader, which must behave the same whether it is built on llhttp or on http-parser. The
// examples are fed in pieces of several sizes.
#include "proxy/rest/http_reader.h"

#include "tests/catch.h"

namespace azimuth::rest::http_reader_test {
namespace {

constexpr size_t kHeadBytes = 200;

// Feeds `bytes` to an HttpReader, `piece` bytes at a time. Returns "<TARGET>BODY;" for each
// request. If parsing fails, the HTTP error status is appended. Like a real connection, this
// function calls the reader only while there is input.
std::string events_in(std::string_view bytes, size_t piece) {
  using Event = HttpReader::Event;
  HttpReader reader(kHeadBytes);
  std::string events;
  for (size_t at = 0; at < bytes.size(); at += piece) {
    for (std::string_view input = bytes.substr(at, piece); !input.empty();) {
      const Event event = reader.next(input);
      if (event == Event::kHead) events += '<' + reader.head().target + '>';
      if (event == Event::kBody) events += reader.body();
      if (event == Event::kEnd) events += ';';
      if (event == Event::kFailed) return events + std::to_string(reader.failure().status);
    }
  }
  return events;
}

std::string events_of(const std::string& bytes) {
  std::string whole = events_in(bytes, bytes.size());
  for (const size_t piece : {1, 2, 7}) CHECK(events_in(bytes, piece) == whole);
  return whole;
}

HttpHead head_of(std::string_view bytes) {
  HttpReader reader;
  REQUIRE(reader.next(bytes) == HttpReader::Event::kHead);
  return reader.head();
}

std::string get(const std::string& target, const std::string& headers = "") {
  return "GET " + target + " HTTP/1.1\r\n" + headers + "\r\n";
}

std::string chunked(const std::string& chunks) {
  return "POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n" + chunks;
}

TEST_CASE("HTTP: a request ends with its last byte") {
  CHECK(events_of(get("/a")) == "</a>;");
  CHECK(events_of(get("/a", "Content-Length: 0\r\n")) == "</a>;");
  CHECK(events_of(get("/a", "Content-Length: 3\r\n") + "xyz") == "</a>xyz;");
  CHECK(events_of(get("/a", "Content-Length: 3\r\n") + "xy") == "</a>xy");
  CHECK(events_of(chunked("2;e=1\r\nxy\r\n1\r\nz\r\n0\r\nT: 1\r\n\r\n")) == "</>xyz;");
  CHECK(events_of(chunked("2  \r\nxy\r\n0\r\n\r\n")) == "</>xy;");
  CHECK(events_of(get("/a", "Content-Length: 1\r\n") + "x\r\n" + get("/b")) == "</a>x;</b>;");
}

TEST_CASE("HTTP: an offer to upgrade is passed over") {
  const std::string offer = "Connection: Upgrade\r\nUpgrade: h2c\r\n";
  CHECK(events_of(get("/a", offer) + get("/b")) == "</a>;</b>;");
  CHECK(events_of(get("/a", offer + "Content-Length: 1\r\n") + "x" + get("/b")) == "</a>x;</b>;");
  CHECK(head_of(get("/", offer)).offers_upgrade);
  CHECK_FALSE(head_of(get("/")).offers_upgrade);
}

TEST_CASE("HTTP: what people type by hand is read") {
  CHECK(events_of("GET /a HTTP/1.1\nHost: h\n\nGET /b HTTP/1.1\n\n") == "</a>;</b>;");
  CHECK(events_of(get("/\u00E9/{a}|\"?\u20AC=[1]")) == "</\u00E9/{a}|\"?\u20AC=[1]>;");
  CHECK(events_of("\n\r\nGET /\xFF HTTP/1.1\nA: \xFF\n\n") == "</\xFF>;");
  CHECK(events_of(get("http://h:1/a?b")) == "<http://h:1/a?b>;");
  CHECK(events_of("GET /a HTTP/1.2\r\n\r\n") == "</a>;");
}

TEST_CASE("HTTP: the head has the method, the version and the headers that matter") {
  const HttpHead head = head_of("PUT / HTTP/1.0\r\nEXPECT: a \r\nOrigin:\r\nexpect:\t\xE9\r\n\r\n");
  CHECK(head.method == Method::kPut);
  CHECK_FALSE(head.http_1_1);
  CHECK_FALSE(head.keep_alive);
  CHECK(head[Header::kExpect] == "a ,\xE9");
  CHECK(head.has(Header::kOrigin));
  CHECK_FALSE(head.has(Header::kAuthorization));
  CHECK(head_of("PATCH / HTTP/1.1\r\n\r\n").method == Method::kOther);
  CHECK(head_of("GET / HTTP/1.0\r\nConnection: keep-alive\r\n\r\n").keep_alive);
  CHECK_FALSE(head_of(get("/", "Connection: close\r\n")).keep_alive);
}

TEST_CASE("HTTP: what is malformed, or could be read in two ways, is refused") {
  for (const std::string& bytes :
       {std::string("FETCH / HTTP/1.1\r\n\r\n"), std::string("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"),
        get("/a b"), get("/\x7F"), get("a"), get("\u00E9"), get("http://\u00E9/"),
        get("/", "Content-Length : 1\r\n"), get("/", "Content-Length: 1\r\nContent-Length: 1\r\n"),
        get("/", "Content-Length: 1\r\nTransfer-Encoding: chunked\r\n"),
        get("/", "Transfer-Encoding:\r\nContent-Length: 1\r\n"),
        get("/", "Transfer-Encoding: \r\n"), get("/", "Content-Length: 99999999999999999999\r\n"),
        get("/", "A: \x01\x01\r\n")}) {
    CAPTURE(bytes);
    CHECK(events_of(bytes) == "400");
  }
  CHECK(events_of(chunked("z\r\n")) == "</>400");
  CHECK(events_of(chunked("1\nx\r\n0\r\n\r\n")) == "</>400");
  CHECK(events_of(get("/", "Transfer-Encoding: gzip\r\n") + "x").ends_with("400"));
}

TEST_CASE("HTTP: all but the body is bounded") {
  const std::string fits(kHeadBytes - get("/").size(), 'a');
  const std::string many(2 * kHeadBytes, 'a');
  CHECK(events_of(get("/" + fits) + get("/" + fits)) == "</" + fits + ">;</" + fits + ">;");
  CHECK(events_of(get("/a" + fits)) == "414");
  CHECK(events_of(get("/", "A: " + many + "\r\n")) == "431");
  CHECK(events_of(get("/", "Content-Length: 400\r\n") + many) == "</>" + many + ";");
  CHECK(events_of(chunked("1;" + many)) == "</>400");
  CHECK(events_of(chunked("0\r\nT: " + many)) == "</>400");
}

}  // namespace
}  // namespace azimuth::rest::http_reader_test
