// Reads the HTTP/1 requests of one connection, one event at a time, for REST and the admin pages.
// It keeps the few headers that matter and no part of a body.
//
// Invariant: no event is pending once the input is used up, so the caller can then simply wait for
// more input. Pure.
#pragma once

#include <array>
#include <bitset>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "conf/limits.h"

namespace azimuth::rest {

// Why a request is not served: an HTTP status, and the text for {"error": ...}.
struct Failure {
  unsigned status = 0;
  std::string text;
};

enum class Method : uint8_t { kGet, kHead, kPost, kPut, kOptions, kOther };

enum class Header : uint8_t {
  kAuthorization,
  kSyncToken,
  kEncoding,
  kResponseFormat,
  kContentEncoding,
  kTransferEncoding,
  kExpect,
  kOrigin,
  kRequestHeaders,  // Access-Control-Request-Headers, in a CORS preflight
  kAzimuthPage,
  kHost,
  kSdk,
  kCount,
};

struct HttpHead {
  Method method = Method::kGet;
  bool http_1_1 = true;
  bool keep_alive = false;
  bool offers_upgrade = false;  // the client offers another protocol, which is never accepted
  uint64_t length = 0;          // the Content-Length; 0 for a chunked body
  std::string target;
  std::array<std::string, static_cast<size_t>(Header::kCount)> headers;
  std::bitset<static_cast<size_t>(Header::kCount)> present;

  bool has(Header name) const { return present[static_cast<size_t>(name)]; }
  // Returns a header's value, or an empty text if it is absent. Repeated headers are joined by
  // commas.
  std::string_view operator[](Header name) const { return headers[static_cast<size_t>(name)]; }
};

class HttpReader {
 public:
  enum class Event : uint8_t { kNeedMore, kHead, kBody, kEnd, kFailed };

  // `head_bytes_max` limits the combined size of the request line and the headers.
  explicit HttpReader(size_t head_bytes_max = kRestHeadBytesMax);
  ~HttpReader();
  HttpReader(const HttpReader&) = delete;
  HttpReader& operator=(const HttpReader&) = delete;

  // Consumes `input` up to the next event. After kFailed, or the kEnd of a request without
  // keep_alive, the connection is of no further use.
  Event next(std::string_view& input);
  // Returns the request line and the headers. They are valid from the event kHead until the next
  // request begins.
  const HttpHead& head() const { return head_; }
  // After kBody, returns the piece of the body. The view points into the input.
  std::string_view body() const { return body_; }
  // After kFailed, returns the status and the text to respond with.
  Failure failure() const;
  // Returns true if a request has begun and has not ended yet.
  bool in_request() const { return part_ != Part::kNone; }
  // Returns true if the client may still be sending this request. That is so if its body has not
  // ended, or if it is malformed so that its end is unknown.
  bool awaits_more() const;
  // Returns the bytes of memory allocated for the URL and the headers.
  size_t capacity() const;

 private:
  enum class Part : uint8_t { kNone, kTarget, kName, kValue, kBody };

  class Parser;

  void on_begin();
  bool on_name(std::string_view piece);
  void on_value(std::string_view piece);
  void on_head();
  bool too_long() const { return silent_bytes_ >= head_bytes_max_; }

  std::unique_ptr<Parser> parser_;
  const size_t head_bytes_max_;
  HttpHead head_;
  Part part_ = Part::kNone;
  Event event_ = Event::kNeedMore;
  // Holds the current header's name. Every name in the enum Header fits.
  std::array<char, 32> name_{};
  size_t name_size_ = 0;
  std::string* value_ = nullptr;  // where the header's value is stored; null for an ignored header
  size_t silent_bytes_ = 0;       // the number of bytes parsed since the last event
  std::string_view body_;
};

}  // namespace azimuth::rest
