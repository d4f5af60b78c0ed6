#include "proxy/rest/http_reply.h"

#include <algorithm>
#include <charconv>
#include <cstdio>

#include "conf/letters.h"

namespace azimuth {
namespace {

std::string joined_chunks(std::string_view chunks) {
  std::string body;
  for (;;) {
    std::size_t size = 0;
    std::from_chars(chunks.data(), chunks.data() + chunks.size(), size, 16);
    const std::size_t line_end = chunks.find("\r\n");
    if (size == 0 || size > chunks.size() || line_end == std::string_view::npos) return body;
    body += chunks.substr(line_end + 2, size);
    chunks.remove_prefix(std::min(chunks.size(), line_end + size + 4));
  }
}

}  // namespace

std::optional<HttpReply> parse_http_reply(std::string_view bytes) {
  const std::size_t head_end = bytes.find("\r\n\r\n");
  if (head_end == std::string_view::npos) return std::nullopt;
  const std::string head = lower_case(bytes.substr(0, head_end));
  HttpReply reply;
  if (std::sscanf(head.c_str(), "http/1.%*d %3d", &reply.status) != 1) return std::nullopt;
  bytes.remove_prefix(head_end + 4);
  const bool is_chunked = head.find("\r\ntransfer-encoding: chunked") != std::string::npos;
  reply.body = is_chunked ? joined_chunks(bytes) : std::string(bytes);
  return reply;
}

}  // namespace azimuth
