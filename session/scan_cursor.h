// The cursors of SCAN, HSCAN, SSCAN and ZSCAN. Each Redis process seeds its hash function anew, so
// with another one's cursor it would skip elements. A client's cursor therefore carries the mark of
// the server that gave it, and a scan starts again when a server with another mark answers.
//
//   bit 52: set     bits 32 to 51: the mark     bits 0 to 31: Redis's cursor
//
// A double holds such a number. Redis ignores the high bits of a cursor, so a marked one also works
// in a script and at an older node. A cursor holds all state, so it is valid at any node. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace azimuth {

// Below 2^20. 0: none.
using CursorMark = std::uint32_t;

// The mark of the server that `name` stands for, the same in every build. 0 for an empty name.
CursorMark mark_of_server(std::string_view name);

// A client's request as the server is to get it.
struct ScanRequest {
  CursorMark mark = 0;     // that its cursor had
  bool begins = false;     // the server's cursor is 0, which is valid everywhere
  std::string bytes = {};  // without the mark; empty if there was none
  // The server that must answer for the scan to go on; 0: any.
  CursorMark needs() const { return begins ? 0 : mark; }
};
// `request` is whole. `keyed`: a key stands in front of the cursor, as in all but SCAN.
ScanRequest read_scan_request(std::string_view request, bool keyed);

// The beginning of a reply, up to the end of its cursor.
struct ScanHead {
  bool unfinished = false;  // too few bytes have come to tell
  std::size_t size = 0;     // 0: this reply has no cursor
  std::uint64_t cursor = 0;

  // The server uses the high bits itself, as some services do. Its cursor is passed on unmarked.
  bool wide() const { return cursor > UINT32_MAX; }
  // What the client gets in its place. `needed`: ScanRequest::needs(). `server`: the mark of the
  // server that has answered; if that is not known (0), the scan goes on under its present mark.
  std::string marked(CursorMark needed, CursorMark server) const;
};
ScanHead read_scan_head(std::string_view reply);

}  // namespace azimuth
