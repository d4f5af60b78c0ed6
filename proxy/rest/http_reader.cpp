// The only file that knows the HTTP parser: llhttp, or its predecessor http-parser on systems that
// lack it. Each gets a class ParserLibrary with the same interface; all else is common.
#include "proxy/rest/http_reader.h"

#ifdef AZIMUTH_LLHTTP
#include <llhttp.h>
#else
#include <http_parser.h>
#endif

#include <algorithm>
#include <utility>

#include "conf/letters.h"

namespace azimuth::rest {
namespace {

constexpr std::array<std::string_view, static_cast<size_t>(Header::kCount)> kHeaderNames = {
    "authorization",
    "upstash-sync-token",
    "upstash-encoding",
    "upstash-response-format",
    "content-encoding",
    "transfer-encoding",
    "expect",
    "origin",
    "access-control-request-headers",
    "x-azimuth-page",
    "host",
    "upstash-telemetry-sdk"};

#ifdef AZIMUTH_LLHTTP

class ParserLibrary {
 public:
  using State = llhttp_t;
  using Callbacks = llhttp_settings_t;

  explicit ParserLibrary(const Callbacks& callbacks) {
    llhttp_init(&state, HTTP_REQUEST, &callbacks);
    llhttp_set_lenient_version(&state, 1);  // RFC 9110, 2.5: HTTP/1.2 is served as HTTP/1.1
    // Some clients pad a chunk's size with spaces.
    llhttp_set_lenient_spaces_after_chunk_size(&state, 1);
  }

  // Parses up to a pause or an error, and returns the number of bytes consumed. `target` is the
  // string that on_url appends to.
  size_t execute(std::string_view input, std::string& target) {
    llhttp_resume(&state);
    size_t used = std::exchange(holds_back_, false) ? 1 : 0;
    while (request_line_ != Line::kRead && used < input.size() && !failed()) {
      used += feed_request_line(input.substr(used), target);
    }
    if (failed() || feed(input.substr(used)) != HPE_PAUSED) return input.size();
    used = static_cast<size_t>(llhttp_get_error_pos(&state) - input.data());
    return holds_back_ ? used - 1 : used;
  }
  // Returns the value with which a callback makes execute() stop. If the request has not ended yet,
  // execute() then reports its last parsed byte as unconsumed, as http-parser does. The leftover
  // byte makes the caller call execute() again. Without that call, the end of a request that has no
  // further bytes would never be reported.
  int pause(bool within_request) {
    holds_back_ = within_request;
    if (!within_request) request_line_ = Line::kAwaited;
    return HPE_PAUSED;
  }
  // Accept a bare LF as a line end only between begin_head() and end_head(). RFC 9112, 2.2 allows
  // it in the request line and the headers, but not after a chunk's size.
  void begin_head() {
    request_line_ = Line::kBegun;
    llhttp_set_lenient_optional_cr_before_lf(&state, 1);
  }
  void end_head() { llhttp_set_lenient_optional_cr_before_lf(&state, 0); }

  bool failed() const { return state.error != HPE_OK && state.error != HPE_PAUSED; }
  const char* error() const { return llhttp_get_error_reason(&state); }
  bool keep_alive() const { return llhttp_should_keep_alive(&state) != 0; }
  bool has_body() const { return (state.flags & (F_CHUNKED | F_CONTENT_LENGTH)) != 0; }

  State state{};

 private:
  enum class Line : uint8_t { kAwaited, kBegun, kRead };

  llhttp_errno_t feed(std::string_view bytes) {
    return llhttp_execute(&state, bytes.data(), bytes.size());
  }

  // Works around two things in a request line that llhttp has no option to accept: a bare LF, and
  // non-ASCII bytes, which curl leaves unescaped in a query. Passes the input to llhttp up to the
  // first such byte. If the input begins with such a byte, passes a substitute that llhttp accepts.
  // Returns the number of bytes consumed.
  size_t feed_request_line(std::string_view input, std::string& target) {
    const auto is_plain = [](unsigned char c) { return c != '\n' && c < 0x80; };
    const auto plain =
        static_cast<size_t>(std::find_if_not(input.begin(), input.end(), is_plain) - input.begin());
    if (plain > 0) {
      feed(input.substr(0, plain));
      after_cr_ = input[plain - 1] == '\r';
      return plain;
    }
    if (input.front() == '\n') {
      feed(std::exchange(after_cr_, false) ? "\n" : "\r\n");
      if (request_line_ == Line::kBegun) request_line_ = Line::kRead;
    } else if (feed("|") == HPE_OK && target.ends_with('|')) {
      // llhttp accepts the substitute '|' only in a path or a query. Put the real byte back.
      target.back() = input.front();
    }
    return 1;
  }

  Line request_line_ = Line::kAwaited;
  bool after_cr_ = false;
  bool holds_back_ = false;  // the first byte of the next input is parsed already
};

#else

class ParserLibrary {
 public:
  using State = http_parser;
  using Callbacks = http_parser_settings;

  explicit ParserLibrary(const Callbacks& callbacks) : callbacks_(callbacks) {
    http_parser_init(&state, HTTP_REQUEST);
  }

  size_t execute(std::string_view input, std::string& /*target*/) {
    http_parser_pause(&state, 0);
    return http_parser_execute(&state, &callbacks_, input.data(), input.size());
  }
  int pause(bool /*within_request*/) {
    http_parser_pause(&state, 1);
    return 0;
  }
  void begin_head() {}
  void end_head() {}

  bool failed() const { return state.http_errno != HPE_OK && state.http_errno != HPE_PAUSED; }
  const char* error() const { return http_errno_description(HTTP_PARSER_ERRNO(&state)); }
  bool keep_alive() const { return http_should_keep_alive(&state) != 0; }
  bool has_body() const { return (state.flags & (F_CHUNKED | F_CONTENTLENGTH)) != 0; }

  State state{};

 private:
  const Callbacks& callbacks_;
};

#endif

Method method_of(unsigned method) {
  switch (method) {
    case HTTP_GET:
      return Method::kGet;
    case HTTP_HEAD:
      return Method::kHead;
    case HTTP_POST:
      return Method::kPost;
    case HTTP_PUT:
      return Method::kPut;
    case HTTP_OPTIONS:
      return Method::kOptions;
    default:
      return Method::kOther;
  }
}

}  // namespace

// Forwards the library's callbacks to the HttpReader, and pauses the parser at each event.
class HttpReader::Parser : public ParserLibrary {
 public:
  explicit Parser(HttpReader& reader) : ParserLibrary(callbacks()) { state.data = &reader; }

 private:
  static HttpReader& reader_of(State* from) { return *static_cast<HttpReader*>(from->data); }

  static int report(State* from, Event event) {
    HttpReader& reader = reader_of(from);
    reader.event_ = event;
    return reader.parser_->pause(reader.in_request());
  }

  static const Callbacks& callbacks() {
    static constexpr Callbacks kCallbacks = [] {
      Callbacks on{};
      on.on_message_begin = [](State* from) {
        reader_of(from).on_begin();
        return 0;
      };
      on.on_url = [](State* from, const char* at, size_t size) {
        reader_of(from).head_.target.append(at, size);
        return 0;
      };
      on.on_header_field = [](State* from, const char* at, size_t size) {
        return reader_of(from).on_name({at, size}) ? 0 : -1;
      };
      on.on_header_value = [](State* from, const char* at, size_t size) {
        reader_of(from).on_value({at, size});
        return 0;
      };
      on.on_headers_complete = [](State* from) {
        reader_of(from).on_head();
        // Reject an empty Transfer-Encoding. llhttp ignores it, but a proxy in front might not.
        const HttpHead& head = reader_of(from).head_;
        constexpr Header kEncoding = Header::kTransferEncoding;
        if (head.has(kEncoding) && head[kEncoding].empty()) return -1;
        return report(from, Event::kHead);
      };
      on.on_body = [](State* from, const char* at, size_t size) {
        if (size == 0) return 0;
        reader_of(from).body_ = {at, size};
        return report(from, Event::kBody);
      };
      on.on_message_complete = [](State* from) {
        reader_of(from).part_ = Part::kNone;
        return report(from, Event::kEnd);
      };
      return on;
    }();
    return kCallbacks;
  }
};

HttpReader::HttpReader(size_t head_bytes_max)
    : parser_(std::make_unique<Parser>(*this)), head_bytes_max_(head_bytes_max) {}

HttpReader::~HttpReader() = default;

HttpReader::Event HttpReader::next(std::string_view& input) {
  if (event_ == Event::kFailed) return event_;
  event_ = Event::kNeedMore;
  // Do not pass empty input to the parser, because http-parser would take it for the end of the
  // connection.
  if (input.empty()) return event_;
  const size_t most = part_ == Part::kBody ? input.size() : head_bytes_max_ - silent_bytes_;
  const size_t used = parser_->execute(input.substr(0, most), head_.target);
  input.remove_prefix(used);
  // Count the bytes since the last event, which too_long() limits. Before the body, this bounds the
  // URL and the headers. Within a body, it bounds chunk extensions and trailers.
  silent_bytes_ = event_ == Event::kNeedMore && !parser_->failed() ? silent_bytes_ + used : 0;
  if (parser_->failed() || too_long()) event_ = Event::kFailed;
  return event_;
}

Failure HttpReader::failure() const {
  if (too_long() && part_ != Part::kBody) {
    return {part_ == Part::kTarget ? 414U : 431U,
            "ERR the URL and the headers may have " + std::to_string(head_bytes_max_) +
                " bytes together; send large values in the body"};
  }
  return {400, std::string("ERR this port speaks HTTP/1.1, and the request is malformed: ") +
                   (too_long() ? "too many bytes between its chunks" : parser_->error())};
}

bool HttpReader::awaits_more() const {
  return event_ == Event::kFailed || (in_request() && parser_->has_body());
}

size_t HttpReader::capacity() const {
  size_t bytes = head_.target.capacity();
  for (const std::string& value : head_.headers) bytes += value.capacity();
  return bytes;
}

void HttpReader::on_begin() {
  part_ = Part::kTarget;
  parser_->begin_head();
  head_.method = Method::kGet;
  head_.target.clear();
  head_.present.reset();
  for (std::string& value : head_.headers) value.clear();
}

// Collects the next piece of a header's name. Returns false if the name is invalid.
bool HttpReader::on_name(std::string_view piece) {
  if (part_ == Part::kBody) return true;  // trailers are ignored
  if (std::exchange(part_, Part::kName) != Part::kName) name_size_ = 0;
  name_size_ += piece.copy(name_.data() + name_size_, name_.size() - name_size_);
  // Reject a name that contains a space. http-parser accepts "Content-Length : 5", which a proxy in
  // front may read differently.
  return piece.find(' ') == std::string_view::npos;
}

void HttpReader::on_value(std::string_view piece) {
  if (part_ == Part::kBody) return;
  if (std::exchange(part_, Part::kValue) != Part::kValue) {
    value_ = nullptr;
    for (size_t i = 0; i < kHeaderNames.size(); ++i) {
      if (kHeaderNames[i].size() != name_size_) continue;
      if (!equal_ignoring_case({name_.data(), name_size_}, kHeaderNames[i])) continue;
      value_ = &head_.headers[i];
      head_.present[i] = true;
    }
    if (value_ != nullptr && !value_->empty()) *value_ += ',';
  }
  if (value_ != nullptr) *value_ += piece;
}

void HttpReader::on_head() {
  part_ = Part::kBody;
  parser_->end_head();
  Parser::State& state = parser_->state;
  head_.method = method_of(state.method);
  head_.http_1_1 = state.http_major == 1 && state.http_minor >= 1;
  head_.keep_alive = parser_->keep_alive();
  head_.length = state.content_length != UINT64_MAX ? state.content_length : 0;
  head_.offers_upgrade = state.upgrade != 0;
  // Ignore the Upgrade header. Clients that offer HTTP/2 then continue with HTTP/1.1.
  state.upgrade = 0;
  for (std::string& value : head_.headers) {
    while (value.ends_with(' ') || value.ends_with('\t')) value.pop_back();
  }
}

}  // namespace azimuth::rest
