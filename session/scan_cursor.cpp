#include "session/scan_cursor.h"

#include <charconv>
#include <vector>

#include "conf/fnv.h"
#include "conf/split_epoch.h"
#include "session/reply_writer.h"
#include "session/request_framer.h"

namespace azimuth {
namespace {

constexpr std::uint64_t kOwnInShort = std::uint64_t{1} << 23U;
constexpr std::uint64_t kOwnInLong = std::uint64_t{1} << 29U;
constexpr std::uint64_t kLowestShort = kOwnInLong;
constexpr std::uint64_t kLowestLong = std::uint64_t{3} << 43U;
constexpr std::uint64_t kLookalikeShift = std::uint64_t{1} << 52U;

// A scan's state is packed into one number, as restarts * kMarks + mark. The mark identifies the
// server that issued the cursor. kShortScan is added if the cursor has the short format (see
// scan_cursor.h).
constexpr std::uint32_t kMarks = 1U << 14U;
constexpr std::uint32_t kRestartsMax = 7;
constexpr std::uint32_t kUnchecked = (kRestartsMax + 1) * kMarks;
constexpr std::uint32_t kShortScan = 16 * kMarks;

// These constants define the ranges of the code that identifies the server in a short cursor (see
// the table in scan_cursor.h). The mark in a scan's state is that code plus 1, because 0 means no
// mark.
constexpr std::uint32_t kDistinctEpochs = 64;
constexpr std::uint32_t kFirstServerCode = kDistinctEpochs + 1;
constexpr std::uint32_t kServerCodes = 63;
constexpr std::uint32_t kFirstRestartCode = kFirstServerCode + kServerCodes;
constexpr std::uint32_t kCodesPerRestart = 9;
constexpr std::uint32_t kCodes = kFirstRestartCode + kRestartsMax * kCodesPerRestart;
static_assert(kLowestShort + kCodes * kOwnInShort <= std::uint64_t{1} << 31U);
static_assert(kFormerPrimaryMark / kMarks == kFirstServerCode && kLongScanBegins == 2 * kShortScan);

// The greatest length of a scan reply up to the end of its cursor. It consists of "*2\r\n$20\r\n",
// the 20 digits of the largest cursor, and "\r\n".
constexpr std::size_t kScanHeadBytesMax = 31;

bool read_cursor(std::string_view text, std::uint64_t& cursor) {
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), cursor);
  return error == std::errc() && end == text.data() + text.size();
}

bool looks_short(std::uint64_t cursor) { return cursor - kLowestShort < kCodes * kOwnInShort; }

bool looks_marked(std::uint64_t cursor) {
  return looks_short(cursor) || cursor - kLowestLong < kUnchecked * kOwnInLong;
}

std::uint32_t state_in_cursor(std::uint64_t marked) {
  if (!looks_short(marked)) return static_cast<std::uint32_t>((marked - kLowestLong) / kOwnInLong);
  const auto code = static_cast<std::uint32_t>((marked - kLowestShort) / kOwnInShort);
  const std::uint32_t restarts =
      code < kFirstRestartCode ? 0 : (code - kFirstRestartCode) / kCodesPerRestart + 1;
  return kShortScan + restarts * kMarks + code + 1;
}

std::uint32_t short_mark(CursorMark server, std::uint32_t restarts) {
  const std::uint32_t mark = server / kMarks;
  if (restarts == 0 || mark <= kFirstServerCode) return mark;
  return kFirstRestartCode + (restarts - 1) * kCodesPerRestart + mark % kCodesPerRestart + 1;
}

CursorMark both_marks(std::uint64_t long_mark, std::uint64_t code) {
  return static_cast<CursorMark>((code + 1) * kMarks + long_mark);
}

// Returns the cursor for the client, which combines the server's cursor `own` with the mark that
// identifies the server. If the server has changed, the returned cursor restarts the scan. Returns
// 0 if the scan has ended, or has to continue with unmarked cursors.
std::uint64_t marked_cursor(std::uint64_t own, std::uint32_t state, CursorMark server) {
  const bool is_short = state == 0 || (state & kShortScan) != 0;
  const std::uint32_t needed = state % kMarks;
  std::uint32_t restarts = state % kShortScan / kMarks;
  const auto mark_now = [&] {
    return server == 0 ? needed : is_short ? short_mark(server, restarts) : server % kMarks;
  };
  if (needed != 0 && needed != mark_now()) {
    ++restarts;
    own = 0;
  } else if (own == 0) {
    return 0;
  }
  const bool widens = is_short && own >= kOwnInShort;
  const std::uint32_t mark = widens ? server % kMarks : mark_now();
  if (mark == 0 || restarts > kRestartsMax || own >= kOwnInLong) return 0;
  if (is_short && !widens) return kLowestShort + (mark - 1) * kOwnInShort + own;
  return kLowestLong + (std::uint64_t{restarts} * kMarks + mark) * kOwnInLong + own;
}

}  // namespace

CursorMark mark_of_server(std::string_view name) {
  if (name.empty()) return 0;
  const std::uint64_t hash = fnv1a(name) % (kMarks - 1);
  return both_marks(hash + 1, kFirstServerCode + hash % kServerCodes);
}

CursorMark mark_of_primary(std::string_view replid, std::uint64_t epoch) {
  const std::uint64_t hash = fnv1a(replid) % (kMarks / kDistinctEpochs - 1) + 1;
  const std::uint64_t turn = epoch % kDistinctEpochs;
  // After a network split or the loss of a region, the epoch often jumps by a multiple of 64, which
  // leaves `turn` unchanged. Mix in the epoch's higher digits, so that the old and the new primary
  // do not get the same `code`.
  const std::uint64_t jump =
      epoch < kFirstSplitEpoch ? 0 : epoch / kSplitEpochStep % kServerCodes + 1;
  const std::uint64_t code =
      is_split_epoch(epoch) ? kFirstServerCode + jump - 1 : (turn + jump) % kDistinctEpochs;
  return both_marks(hash * kDistinctEpochs + turn, code);
}

ScanRequest read_scan_request(std::string_view request, bool keyed) {
  std::vector<std::string_view> args;
  collect_args(request.data(), request.data() + request.size(), args);
  const std::size_t at = keyed ? 2 : 1;
  std::uint64_t cursor = 0;
  if (args.size() <= at || !read_cursor(args[at], cursor) || cursor == 0) return {};
  const bool marked = looks_marked(cursor);
  if (!marked && !looks_marked(cursor - kLookalikeShift)) return {kUnchecked};
  const std::uint64_t own_cursors = looks_short(cursor) ? kOwnInShort : kOwnInLong;
  const std::string own = std::to_string(marked ? cursor % own_cursors : cursor - kLookalikeShift);
  args[at] = own;
  std::uint32_t state = marked ? state_in_cursor(cursor) : kUnchecked;
  if (own == "0") state -= state % kMarks;  // Cursor 0 is valid at every server, so drop the mark.
  return {state, encode_request(args)};
}

ScanHead read_scan_head(std::string_view reply) {
  const std::string_view head = reply.substr(0, kScanHeadBytesMax);
  constexpr std::string_view kBegin = "*2\r\n$";
  if (!kBegin.starts_with(head.substr(0, kBegin.size()))) return {};
  // `digits` is the index at which the cursor begins, or 0 if no newline was found.
  const std::size_t digits = head.find('\n', kBegin.size()) + 1;
  const std::size_t end = digits != 0 ? head.find("\r\n", digits) : head.npos;
  if (end == head.npos) return {.unfinished = head.size() < kScanHeadBytesMax};
  ScanHead found;
  if (read_cursor(head.substr(digits, end - digits), found.cursor)) found.size = end + 2;
  return found;
}

std::string ScanHead::marked(std::uint32_t state, CursorMark server) const {
  std::uint64_t shown = marked_cursor(cursor, state, server);
  if (shown == 0) shown = looks_marked(cursor) ? cursor + kLookalikeShift : cursor;
  return "*2\r\n" + bulk_reply(std::to_string(shown));
}

}  // namespace azimuth
