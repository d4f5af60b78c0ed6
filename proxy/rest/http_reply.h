// Reads the reply to a request of azimuth's own, once the server has closed the connection. Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace azimuth {

struct HttpReply {
  int status = 0;
  std::string body;
};

// Returns nothing if `bytes` is not HTTP/1. Joins the chunks of a chunked body, even an incomplete
// one.
std::optional<HttpReply> parse_http_reply(std::string_view bytes);

}  // namespace azimuth
