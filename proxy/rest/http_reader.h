// Reads the HTTP/1 requests of one connection with http-parser, one event at a time. It keeps the
// few headers that matter and no part of a body. Pure.
#pragma once

#include <http_parser.h>

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

namespace azimuth::rest {

// Why a request is not served: an HTTP status, and the text for {"error": ...}.
struct Failure {
  unsigned status = 0;
  std::string text;
};

enum class Header : uint8_t {
  kAuthorization,
  kSyncToken,
  kEncoding,
  kResponseFormat,
  kContentEncoding,
  kTransferEncoding,
  kExpect,
  kOrigin,
  kRequestHeaders,  // of a CORS preflight
  kCount,
};

struct HttpHead {
  http_method method = HTTP_GET;
  bool http_1_1 = true;
  bool keep_alive = false;
  std::string target;
  std::array<std::string, static_cast<size_t>(Header::kCount)> headers;

  // Empty if it is absent. The values of a repeated header are joined by commas.
  std::string_view operator[](Header name) const { return headers[static_cast<size_t>(name)]; }
};

class HttpReader {
 public:
  enum class Event : uint8_t { kNeedMore, kHead, kBody, kEnd, kFailed };

  HttpReader();
  HttpReader(const HttpReader&) = delete;
  HttpReader& operator=(const HttpReader&) = delete;

  // Consumes `input` up to the next event. After kFailed the connection is of no further use.
  Event next(std::string_view& input);
  // Valid from kHead until the next request begins.
  const HttpHead& head() const { return head_; }
  // After kBody: a part of the input.
  std::string_view body() const { return body_; }
  // After kFailed.
  Failure failure() const;
  // A request has begun and not ended.
  bool in_request() const { return part_ != Part::kNone; }
  // The client may still be sending: the request is malformed, or has a body that has not ended.
  bool awaits_more() const;
  // Bytes of memory.
  size_t capacity() const;

 private:
  enum class Part : uint8_t { kNone, kTarget, kName, kValue, kBody };

  static const http_parser_settings& callbacks();
  int on_begin();
  int on_name(std::string_view piece);
  int on_value(std::string_view piece);
  int on_head();
  int report(Event event);

  http_parser parser_{};
  HttpHead head_;
  Part part_ = Part::kNone;
  Event event_ = Event::kNeedMore;
  std::array<char, 32> name_{};  // longer than any name of interest
  size_t name_size_ = 0;
  std::string* value_ = nullptr;  // null while a header is skipped
  size_t head_bytes_ = 0;
  std::string_view body_;
};

}  // namespace azimuth::rest
