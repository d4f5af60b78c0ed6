#include "session/scan_cursor.h"

#include <charconv>
#include <vector>

#include "conf/fnv.h"
#include "session/reply_writer.h"
#include "session/request_framer.h"

namespace azimuth {
namespace {

constexpr std::uint64_t kOwnCursors = std::uint64_t{1} << 29U;
constexpr std::uint64_t kLowestMarked = std::uint64_t{3} << 43U;
constexpr std::uint64_t kLookalikeShift = std::uint64_t{1} << 52U;
// A scan's state is restarts * kMarks + mark, or kUnchecked.
constexpr std::uint32_t kMarks = 1U << 14U;
constexpr std::uint32_t kUnchecked = 8 * kMarks;
constexpr std::uint32_t kDistinctEpochs = 64;
// "*2\r\n$20\r\n", the digits of the largest cursor, and "\r\n".
constexpr std::size_t kScanHeadBytesMax = 31;

bool read_cursor(std::string_view text, std::uint64_t& cursor) {
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), cursor);
  return error == std::errc() && end == text.data() + text.size();
}

bool looks_marked(std::uint64_t cursor) {
  return cursor - kLowestMarked < kUnchecked * kOwnCursors;
}

}  // namespace

CursorMark mark_of_server(std::string_view name) {
  return name.empty() ? 0 : static_cast<CursorMark>(fnv1a(name) % (kMarks - 1)) + 1;
}

CursorMark mark_of_primary(std::string_view replid, std::uint64_t epoch) {
  const std::uint64_t hash = fnv1a(replid) % (kMarks / kDistinctEpochs - 1) + 1;
  return static_cast<CursorMark>(hash * kDistinctEpochs + epoch % kDistinctEpochs);
}

ScanRequest read_scan_request(std::string_view request, bool keyed) {
  std::vector<std::string_view> args;
  collect_args(request.data(), request.data() + request.size(), args);
  const std::size_t at = keyed ? 2 : 1;
  std::uint64_t cursor = 0;
  if (args.size() <= at || !read_cursor(args[at], cursor) || cursor == 0) return {};
  const bool marked = looks_marked(cursor);
  if (!marked && !looks_marked(cursor - kLookalikeShift)) return {kUnchecked};
  const std::string own = std::to_string(marked ? cursor % kOwnCursors : cursor - kLookalikeShift);
  args[at] = own;
  auto state = static_cast<std::uint32_t>((cursor - kLowestMarked) / kOwnCursors);
  if (own == "0") state -= state % kMarks;  // which is valid at every server
  return {marked ? state : kUnchecked, encode_request(args)};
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

std::string ScanHead::marked(std::uint32_t state, CursorMark server) const {
  const CursorMark needed = state % kMarks, mark = server != 0 ? server : needed;
  const bool again = needed != 0 && needed != mark;
  const std::uint32_t next = state - needed + (again ? kMarks : 0) + mark;
  std::uint64_t shown = looks_marked(cursor) ? cursor + kLookalikeShift : cursor;
  if (mark != 0 && next < kUnchecked && (again || (cursor != 0 && cursor < kOwnCursors)))
    shown = kLowestMarked + next * kOwnCursors + (again ? 0 : cursor);
  return "*2\r\n" + bulk_reply(std::to_string(shown));
}

}  // namespace azimuth
