#include "session/scan_cursor.h"

#include <charconv>
#include <vector>

#include "conf/fnv.h"
#include "session/reply_writer.h"
#include "session/request_framer.h"

namespace azimuth {
namespace {

constexpr std::uint64_t kMarkedBit = std::uint64_t{1} << 52U;
constexpr CursorMark kMarkMax = (1U << 20U) - 1;
constexpr std::string_view kPair = "*2\r\n";
// "*2\r\n$20\r\n", the digits of the largest cursor, and "\r\n".
constexpr std::size_t kScanHeadBytesMax = 31;

bool read_cursor(std::string_view text, std::uint64_t& cursor) {
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), cursor);
  return error == std::errc() && end == text.data() + text.size();
}

}  // namespace

CursorMark mark_of_server(std::string_view name) {
  return name.empty() ? 0 : static_cast<CursorMark>(fnv1a(name) % kMarkMax) + 1;
}

ScanRequest read_scan_request(std::string_view request, bool keyed) {
  std::vector<std::string_view> args;
  collect_args(request.data(), request.data() + request.size(), args);
  const std::size_t at = keyed ? 2 : 1;
  std::uint64_t cursor = 0;
  if (args.size() <= at || !read_cursor(args[at], cursor) || cursor / kMarkedBit != 1) return {};
  const std::string own = std::to_string(cursor & UINT32_MAX);
  args[at] = own;
  return {static_cast<CursorMark>(cursor >> 32U) & kMarkMax, own == "0", encode_request(args)};
}

ScanHead read_scan_head(std::string_view reply) {
  const std::string_view head = reply.substr(0, kScanHeadBytesMax);
  constexpr std::string_view kBegin = "*2\r\n$";
  if (!kBegin.starts_with(head.substr(0, kBegin.size()))) return {};
  const std::size_t digits = head.find('\n', kBegin.size()) + 1;  // 0: not found
  const std::size_t end = digits != 0 ? head.find("\r\n", digits) : head.npos;
  if (end == head.npos) return {.unfinished = head.size() < kScanHeadBytesMax};
  ScanHead found;
  if (read_cursor(head.substr(digits, end - digits), found.cursor)) found.size = end + 2;
  return found;
}

std::string ScanHead::marked(CursorMark needed, CursorMark server) const {
  const std::uint64_t mark = server != 0 ? server : needed;
  const bool again = needed != 0 && needed != mark;
  std::uint64_t shown = again ? 0 : cursor;
  if (again || (mark != 0 && cursor != 0 && !wide())) shown |= kMarkedBit | mark << 32U;
  std::string head(kPair);
  append_bulk(head, std::to_string(shown));
  return head;
}

}  // namespace azimuth
