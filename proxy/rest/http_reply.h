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

// Nothing if `bytes` is not HTTP/1. A body that was sent in chunks is joined, as far as it came.
std::optional<HttpReply> parse_http_reply(std::string_view bytes);

}  // namespace azimuth
