// The cursors of SCAN, HSCAN, SSCAN and ZSCAN. Each Redis process seeds its hash function anew, so
// a cursor from another process would skip elements. A client's cursor therefore carries a "mark",
// a small number that identifies the server which issued the cursor. A scan restarts when a server
// with another mark answers. A client's cursor has one of two formats:
//
//   short   2^29 + code * 2^23 + Redis's cursor                          below 2^31
//   long    3 * 2^43 + restarts * 2^43 + mark * 2^29 + Redis's cursor     below 10^14
//
//   code  0 to 63     a cluster's primary, by its epoch. Its restarts are not counted.
//         64          kFormerPrimaryMark
//         65 to 127   one of 63 marks of other servers
//         128 to 190  one of 9 such marks, after each of 7 restarts
//
// Many programs keep a cursor in 32 bits, so a scan begins with short cursors. It changes to long
// ones for good when the cursor exceeds 23 bits. Lua prints both formats without rounding. Redis
// ignores a cursor's bits above the size of its hash table, so a marked cursor also works in a
// script and at an older node.
//
// Some Redis services appear as a different server on each connection, which would restart a scan
// for ever. So a scan restarts at most 7 times. A scan goes on without marks for good when it has
// no restart left, or the server's cursor needs more than 29 bits. If such a cursor looks like a
// marked one, 2^52 is added. A cursor holds all state, so it is valid at any node. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace azimuth {

// A mark is a small number that identifies the server which issued a cursor. This type holds both
// forms of a server's mark: the low 14 bits are used in long cursors, and the higher bits in short
// cursors. The value 0 means that there is no mark.
using CursorMark = std::uint32_t;

// A placeholder mark for a cursor from a former primary. It is used if that primary was replaced
// before azimuth had recorded its real mark.
inline constexpr CursorMark kFormerPrimaryMark = (65U << 14U) + 1;

// The value of ScanRequest::state for a new scan that should use the long cursor format from the
// start.
inline constexpr std::uint32_t kLongScanBegins = 32U << 14U;

// Returns the mark of the server called `name`, or 0 if the name is empty. Every build of azimuth
// computes the same mark for a name.
CursorMark mark_of_server(std::string_view name);
// Returns the mark of a cluster's primary. The marks of 64 consecutive epochs all differ.
CursorMark mark_of_primary(std::string_view replid, std::uint64_t epoch);

// A client's scan request, split into azimuth's state and the request for the server.
struct ScanRequest {
  // The mark, restart count and format of the client's cursor; 0 for a new scan.
  std::uint32_t state = 0;
  // The request with the server's own cursor. Empty if the client's request needs no change.
  std::string bytes = {};
};
// Splits the cursor in a client's scan `request` into azimuth's state and the server's own cursor.
// `request` must be complete. Set `keyed` if a key precedes the cursor, as in HSCAN, SSCAN and
// ZSCAN.
ScanRequest read_scan_request(std::string_view request, bool keyed);

// The beginning of a reply, up to the end of its cursor.
struct ScanHead {
  bool unfinished = false;  // More bytes are needed to parse the cursor.
  std::size_t size = 0;     // 0: this reply has no cursor
  std::uint64_t cursor = 0;

  // Returns the beginning of the reply as the client should get it, with the server's mark added to
  // the cursor. `state` is the request's ScanRequest::state. `server` is the mark of the server
  // that answered, or 0 if that is unknown, in which case the scan keeps its current mark.
  std::string marked(std::uint32_t state, CursorMark server) const;
};
ScanHead read_scan_head(std::string_view reply);

}  // namespace azimuth
