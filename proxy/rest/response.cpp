#include "proxy/rest/response.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <utility>

#include "conf/letters.h"

namespace azimuth::rest {
namespace {

constexpr std::string_view kMethods = "GET, HEAD, POST, PUT";

constexpr std::pair<unsigned, std::string_view> kReasonPhrases[] = {
    {200, "OK"},
    {202, "Accepted"},
    {204, "No Content"},
    {400, "Bad Request"},
    {401, "Unauthorized"},
    {403, "Forbidden"},
    {404, "Not Found"},
    {405, "Method Not Allowed"},
    {408, "Request Timeout"},
    {409, "Conflict"},
    {413, "Payload Too Large"},
    {414, "URI Too Long"},
    {429, "Too Many Requests"},
    {431, "Request Header Fields Too Large"},
    {500, "Internal Server Error"},
    {502, "Bad Gateway"},
    {503, "Service Unavailable"},
};

bool is_printable(std::string_view text) {
  return std::all_of(text.begin(), text.end(), [](char c) { return c >= ' ' && c <= '~'; });
}

void write_cors(Bytes& out, const HttpHead& request, std::string_view origin) {
  out << "\r\nVary: Origin\r\nAccess-Control-Allow-Origin: "
      << (origin == "*" ? origin : request[Header::kOrigin])
      << "\r\nAccess-Control-Expose-Headers: upstash-sync-token";
  if (request.method != Method::kOptions) return;
  out << "\r\nAccess-Control-Max-Age: 600\r\nAccess-Control-Allow-Methods: " << kMethods;
  const std::string_view wanted = request[Header::kRequestHeaders];
  if (!wanted.empty() && is_printable(wanted))
    out << "\r\nAccess-Control-Allow-Headers: " << wanted;
}

}  // namespace

std::string_view reason_phrase(unsigned status) {
  for (const auto& [known, phrase] : kReasonPhrases) {
    if (known == status) return phrase;
  }
  return "Status";
}

std::string_view http_date(std::time_t date) {
  thread_local std::time_t written = -1;
  thread_local std::array<char, 40> text{};
  thread_local size_t size = 0;
  if (std::tm parts{};
      std::exchange(written, date) != date && ::gmtime_r(&date, &parts) != nullptr) {
    size = std::strftime(text.data(), text.size(), "%a, %d %b %Y %H:%M:%S GMT", &parts);
  }
  return {text.data(), size};
}

std::string_view allowed_origin(const HttpHead& request, std::span<const std::string> origins) {
  const std::string_view origin = request[Header::kOrigin];
  if (origin.empty()) return {};
  for (const std::string& each : origins) {
    if (each == "*" || equal_ignoring_case(each, origin)) return each;
  }
  return {};
}

void write_head(Bytes& out, const ResponseHead& response, const HttpHead& request,
                std::span<const std::string> origins) {
  // A GET may write, and its URL may hold a token, so no response may be cached.
  out << "HTTP/1.1 " << uint64_t{response.status} << " " << reason_phrase(response.status)
      << "\r\nDate: " << http_date(response.date) << "\r\nCache-Control: no-store";
  if (response.status != 204) {
    out << "\r\nContent-Type: " << response.type;
    if (response.length) {
      out << "\r\nContent-Length: " << *response.length;
    } else {
      // Without this header, an nginx in front would buffer server-sent events.
      out << "\r\nX-Accel-Buffering: no";
      if (request.http_1_1) out << "\r\nTransfer-Encoding: chunked";
    }
  }
  if (!response.sync_token.empty()) out << "\r\nupstash-sync-token: " << response.sync_token;
  if (response.status == 401) out << "\r\nWWW-Authenticate: Bearer";
  if (response.status == 405) out << "\r\nAllow: " << kMethods;
  if (response.status == 429) out << "\r\nRetry-After: 1";
  if (response.close) out << "\r\nConnection: close";
  if (!response.close && !request.http_1_1) out << "\r\nConnection: keep-alive";
  const std::string_view origin = allowed_origin(request, origins);
  if (!origin.empty()) write_cors(out, request, origin);
  out << "\r\n\r\n";
}

void write_chunk(Bytes& out, std::string_view bytes) {
  if (bytes.empty()) return;
  char* const to = out.room(kDigitsMax);
  out.commit(std::to_chars(to, to + kDigitsMax, bytes.size(), 16).ptr);
  out << "\r\n" << bytes << "\r\n";
}

}  // namespace azimuth::rest
