#include "proxy/rest/http_reader.h"

#include <algorithm>
#include <utility>

#include "conf/letters.h"
#include "conf/limits.h"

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
    "access-control-request-headers"};

HttpReader& reader_of(http_parser* parser) { return *static_cast<HttpReader*>(parser->data); }

}  // namespace

HttpReader::HttpReader() {
  http_parser_init(&parser_, HTTP_REQUEST);
  parser_.data = this;
}

const http_parser_settings& HttpReader::callbacks() {
  static constexpr http_parser_settings kCallbacks = [] {
    http_parser_settings on{};
    on.on_message_begin = [](http_parser* parser) { return reader_of(parser).on_begin(); };
    on.on_url = [](http_parser* parser, const char* at, size_t size) {
      reader_of(parser).head_.target.append(at, size);
      return 0;
    };
    on.on_header_field = [](http_parser* parser, const char* at, size_t size) {
      return reader_of(parser).on_name({at, size});
    };
    on.on_header_value = [](http_parser* parser, const char* at, size_t size) {
      return reader_of(parser).on_value({at, size});
    };
    on.on_headers_complete = [](http_parser* parser) { return reader_of(parser).on_head(); };
    on.on_body = [](http_parser* parser, const char* at, size_t size) {
      reader_of(parser).body_ = {at, size};
      return reader_of(parser).report(Event::kBody);
    };
    on.on_message_complete = [](http_parser* parser) {
      reader_of(parser).part_ = Part::kNone;
      return reader_of(parser).report(Event::kEnd);
    };
    return on;
  }();
  return kCallbacks;
}

HttpReader::Event HttpReader::next(std::string_view& input) {
  if (event_ == Event::kFailed) return event_;
  event_ = Event::kNeedMore;
  if (input.empty()) return event_;  // http-parser would take that for the end of the connection
  const bool in_head = part_ != Part::kBody;
  const size_t most = in_head ? kRestHeadBytesMax - head_bytes_ : input.size();
  http_parser_pause(&parser_, 0);
  const size_t used =
      http_parser_execute(&parser_, &callbacks(), input.data(), std::min(input.size(), most));
  input.remove_prefix(used);
  head_bytes_ = in_head && event_ == Event::kNeedMore ? head_bytes_ + used : 0;
  const bool valid = parser_.http_errno == HPE_OK || parser_.http_errno == HPE_PAUSED;
  if (!valid || head_bytes_ == kRestHeadBytesMax) event_ = Event::kFailed;
  return event_;
}

Failure HttpReader::failure() const {
  if (head_bytes_ == kRestHeadBytesMax) {
    return {part_ == Part::kTarget ? 414U : 431U,
            "ERR the URL and the headers may have " + std::to_string(kRestHeadBytesMax) +
                " bytes together; send large values in the body"};
  }
  return {400, std::string("ERR this port speaks HTTP/1.1, and the request is malformed: ") +
                   http_errno_description(HTTP_PARSER_ERRNO(&parser_))};
}

bool HttpReader::awaits_more() const {
  const bool has_body = (parser_.flags & (F_CHUNKED | F_CONTENTLENGTH)) != 0;
  return event_ == Event::kFailed || (in_request() && has_body);
}

size_t HttpReader::capacity() const {
  size_t bytes = head_.target.capacity();
  for (const std::string& value : head_.headers) bytes += value.capacity();
  return bytes;
}

int HttpReader::report(Event event) {
  event_ = event;
  http_parser_pause(&parser_, 1);
  return 0;
}

int HttpReader::on_begin() {
  part_ = Part::kTarget;
  head_.method = HTTP_GET;
  head_.target.clear();
  for (std::string& value : head_.headers) value.clear();
  return 0;
}

int HttpReader::on_name(std::string_view piece) {
  if (part_ == Part::kBody) return 0;  // a trailer
  if (std::exchange(part_, Part::kName) != Part::kName) name_size_ = 0;
  name_size_ += piece.copy(name_.data() + name_size_, name_.size() - name_size_);
  // http-parser accepts "Content-Length : 5", which a proxy in front may read differently.
  return piece.find(' ') != std::string_view::npos;
}

int HttpReader::on_value(std::string_view piece) {
  if (part_ == Part::kBody) return 0;
  if (std::exchange(part_, Part::kValue) != Part::kValue) {
    value_ = nullptr;
    for (size_t i = 0; i < kHeaderNames.size(); ++i) {
      if (kHeaderNames[i].size() != name_size_) continue;
      if (equal_ignoring_case({name_.data(), name_size_}, kHeaderNames[i]))
        value_ = &head_.headers[i];
    }
    if (value_ != nullptr && !value_->empty()) *value_ += ',';
  }
  if (value_ != nullptr) *value_ += piece;
  return 0;
}

int HttpReader::on_head() {
  part_ = Part::kBody;
  parser_.upgrade = 0;  // clients that offer HTTP/2 this way go on with HTTP/1.1
  head_.method = static_cast<http_method>(parser_.method);
  head_.http_1_1 = parser_.http_major == 1 && parser_.http_minor >= 1;
  head_.keep_alive = http_should_keep_alive(&parser_) != 0;
  for (std::string& value : head_.headers) {
    while (value.ends_with(' ') || value.ends_with('\t')) value.pop_back();
  }
  return report(Event::kHead);
}

}  // namespace azimuth::rest
