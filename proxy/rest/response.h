// Writes the head of an HTTP response, with CORS, and the chunks of a body. Pure.
#pragma once

#include <cstdint>
#include <ctime>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "proxy/rest/bytes.h"
#include "proxy/rest/http_reader.h"

namespace azimuth::rest {

inline constexpr std::string_view kJsonType = "application/json";
inline constexpr std::string_view kContinueResponse = "HTTP/1.1 100 Continue\r\n\r\n";
inline constexpr std::string_view kLastChunk = "0\r\n\r\n";

struct ResponseHead {
  unsigned status = 200;  // 204 answers a CORS preflight
  std::string_view type = kJsonType;
  // Without a length, the body is chunked. For HTTP/1.0, it ends when the connection closes.
  std::optional<uint64_t> length{};
  std::string_view sync_token{};
  bool close = false;
  std::time_t date = 0;  // Unix time
};

// Formats `date` like "Sun, 06 Nov 1994 08:49:37 GMT". The text is valid until the thread's next
// call.
std::string_view http_date(std::time_t date);

// Returns the HTTP reason phrase for `status`, such as "Not Found" for 404.
std::string_view reason_phrase(unsigned status);

// Returns the entry of `origins` (listen.cors_origins) that matches the request's Origin, or an
// empty text.
std::string_view allowed_origin(const HttpHead& request, std::span<const std::string> origins);

void write_head(Bytes& out, const ResponseHead& response, const HttpHead& request,
                std::span<const std::string> origins);
// Appends `bytes` as one chunk of a chunked body. Appends nothing if `bytes` is empty, because an
// empty chunk would end the body.
void write_chunk(Bytes& out, std::string_view bytes);

}  // namespace azimuth::rest
