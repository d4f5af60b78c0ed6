#include "proxy/rest/call.h"

#include <array>
#include <charconv>
#include <utility>

#include "conf/letters.h"
#include "conf/text.h"

namespace azimuth::rest {
namespace {

constexpr std::string_view kTokenParameter = "_token";

// Removes the leading slashes, and the "http://host" that a client sends to a proxy.
std::string_view relative_path(std::string_view path) {
  if (!path.starts_with('/')) {
    for (int i = 0; i < 3; ++i) take_until(path, '/');
  }
  while (path.starts_with('/')) path.remove_prefix(1);
  return path;
}

CallKind kind_of(std::string_view path) {
  if (path.empty()) return CallKind::kCommand;
  const std::string_view first = take_until(path, '/');
  const auto is = [&](std::string_view word) { return equal_ignoring_case(first, word); };
  if (path.empty() && is("pipeline")) return CallKind::kPipeline;
  if (path.empty() && is("multi-exec")) return CallKind::kTransaction;
  return is("subscribe") || is("psubscribe") || is("monitor") ? CallKind::kEvents : CallKind::kPath;
}

bool absent_or(std::string_view header, std::string_view value) {
  return header.empty() || equal_ignoring_case(header, value);
}

Failure size_failure() {
  return {413, "ERR a request may have " + std::to_string(kRestRequestBytesMax / kMiB) +
                   " MiB, and one argument " + std::to_string(kBulkBytesMax / kMiB) + " MiB"};
}

}  // namespace

std::optional<bool> sends_token_late(const HttpHead& head) {
  constexpr std::string_view kName = "@upstash/redis@v";
  using Release = std::array<unsigned, 3>;
  std::string_view text = head[Header::kSdk];
  const size_t at = text.find(kName);
  if (at == std::string_view::npos) return std::nullopt;
  text.remove_prefix(at + kName.size());
  Release release{};
  for (unsigned& number : release) {
    const std::string_view digits = take_until(text, '.');
    std::from_chars(digits.data(), digits.data() + digits.size(), number);
  }
  return release >= Release{1, 34, 5} && release < Release{1, 38, 4};
}

std::optional<Failure> Call::begin(const HttpHead& head) {
  commands_.reset();
  const bool gets = head.method == Method::kGet || head.method == Method::kHead;
  if (!gets && head.method != Method::kPost && head.method != Method::kPut) {
    return Failure{405, "ERR method not allowed: use GET, HEAD, POST or PUT"};
  }
  if (!has_valid_escapes(head.target)) {
    return Failure{400, "ERR invalid percent-encoding in the URL: write %25 for a percent sign"};
  }
  query_ = head.target;
  std::string_view path = relative_path(take_until(query_, '?'));
  kind_ = kind_of(path);
  read_token(head);
  if (token_.empty()) {
    kind_ = CallKind::kBanner;
    if (gets && path.empty()) return std::nullopt;
    return Failure{401, "WRONGPASS the token is missing: send Authorization: Bearer TOKEN"};
  }
  if (std::optional<Failure> failure = read_format(head)) return failure;
  if (head.length > (has_json() ? kRestRequestBytesMax : kBulkBytesMax)) return size_failure();
  if (has_json()) {
    json_.begin(kind_ != CallKind::kCommand);
    return std::nullopt;
  }
  takes_body_ = kind_ == CallKind::kPath && !gets;
  has_body_ = false;
  const bool ends_empty = kind_ == CallKind::kPath && path.ends_with('/');
  commands_.begin_command();
  while (!path.empty()) add_decoded(take_until(path, '/'));
  if (ends_empty) commands_.add_argument("");
  return std::nullopt;
}

void Call::read_token(const HttpHead& head) {
  std::string_view value = head[Header::kAuthorization];
  const bool bearer = equal_ignoring_case(take_until(value, ' '), "bearer");
  while (value.starts_with(' ')) value.remove_prefix(1);
  token_ = bearer ? value : "";
  for (std::string_view rest = query_; token_.empty() && !rest.empty();) {
    std::string_view parameter = take_until(rest, '&');
    if (percent_decoded(take_until(parameter, '=')) == kTokenParameter) {
      token_ = percent_decoded(parameter);
    }
  }
}

std::optional<Failure> Call::read_format(const HttpHead& head) {
  if (!absent_or(head[Header::kContentEncoding], "identity") ||
      !absent_or(head[Header::kTransferEncoding], "chunked")) {
    return Failure{400, "ERR a compressed body is not supported"};
  }
  const bool base64 = equal_ignoring_case(head[Header::kEncoding], "base64");
  format_ = base64 ? Format::kBase64 : Format::kJson;
  if (absent_or(head[Header::kResponseFormat], "json")) return std::nullopt;
  if (!equal_ignoring_case(head[Header::kResponseFormat], "resp2")) {
    return Failure{400, "ERR Upstash-Response-Format must be json or resp2"};
  }
  if (base64 || kind_ == CallKind::kTransaction) {
    return Failure{400, "ERR the format resp2 cannot be combined with base64 or /multi-exec"};
  }
  format_ = Format::kResp2;
  return std::nullopt;
}

std::optional<Failure> Call::feed(std::string_view body) {
  if (has_json()) {
    if (!json_.feed(body)) return Failure{400, json_.error()};
  } else if (takes_body_ && !body.empty()) {
    if (!std::exchange(has_body_, true)) commands_.begin_argument();
    commands_.add_piece(body);
  }
  return check_size();
}

std::optional<Failure> Call::finish() {
  if (has_json()) return json_.finish() ? check_size() : Failure{400, json_.error()};
  if (has_body_) commands_.end_argument();
  while (kind_ == CallKind::kPath && !query_.empty()) {
    const std::string_view parameter = take_until(query_, '&');
    const size_t equals = parameter.find('=');
    const std::string name = percent_decoded(parameter.substr(0, equals));
    if (parameter.empty() || name == kTokenParameter) continue;
    commands_.add_argument(name);
    if (equals != std::string_view::npos) add_decoded(parameter.substr(equals + 1));
  }
  commands_.end_command();
  return check_size();
}

std::optional<Failure> Call::check_size() const {
  return commands_.too_large() ? std::optional(size_failure()) : std::nullopt;
}

void Call::add_decoded(std::string_view encoded) {
  if (encoded.find('%') == std::string_view::npos) return commands_.add_argument(encoded);
  commands_.add_argument(percent_decoded(encoded));
}

}  // namespace azimuth::rest
