// The cursors of SCAN, HSCAN, SSCAN and ZSCAN. Each Redis process seeds its hash function anew, so
// with another one's cursor it would skip elements. A client's cursor therefore carries the mark of
// the server that gave it, and a scan starts again when a server with another mark answers.
//
//   short   2^29 + code * 2^23 + Redis's cursor                          below 2^31
//   long    3 * 2^43 + restarts * 2^43 + mark * 2^29 + Redis's cursor    below 10^14
//
//   code  0 to 63     a cluster's primary, by its epoch. Its restarts are not counted.
//         64          kFormerPrimaryMark
//         65 to 127   one of 63 marks of other servers
//         128 to 190  one of 9 such marks, after each of 7 restarts
//
// Many programs keep a cursor in 32 bits, so a scan begins with short cursors. It changes to long
// ones for good when Redis's needs more than 23 bits. Lua prints both exactly. Redis ignores the
// bits above its table's size, so a marked cursor also works in a script and at an older node.
//
// Some services show another server on each connection, so there are at most 7 restarts. A scan
// goes on without marks for good when it has no restart left, or the server's cursor needs more
// than 29 bits. If such a cursor looks like a marked one, 2^52 is added. A cursor holds all state,
// so it is valid at any node. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace azimuth {

// The low 14 bits are the mark in a long cursor, and the rest is that in a short one. 0: none.
using CursorMark = std::uint32_t;

// For a primary that has lost its place before its mark was noted.
inline constexpr CursorMark kFormerPrimaryMark = (65U << 14U) + 1;

// The state of a scan that begins with long cursors.
inline constexpr std::uint32_t kLongScanBegins = 32U << 14U;

// The mark of the server that `name` stands for, the same in every build. 0 for an empty name.
CursorMark mark_of_server(std::string_view name);
// The same for a cluster's primary. Those of 64 epochs in a row differ.
CursorMark mark_of_primary(std::string_view replid, std::uint64_t epoch);

// A client's request as the server is to get it.
struct ScanRequest {
  std::uint32_t state = 0;  // what its cursor says beside the server's; 0: a scan begins
  std::string bytes = {};   // with the server's own cursor; empty if the client has sent that
};
// `request` is whole. `keyed`: a key stands in front of the cursor, as in all but SCAN.
ScanRequest read_scan_request(std::string_view request, bool keyed);

// The beginning of a reply, up to the end of its cursor.
struct ScanHead {
  bool unfinished = false;  // too few bytes have come to tell
  std::size_t size = 0;     // 0: this reply has no cursor
  std::uint64_t cursor = 0;

  // What the client gets in its place. `state`: the request's. `server`: the mark of the server
  // that has answered; if that is not known (0), the scan goes on under its present mark.
  std::string marked(std::uint32_t state, CursorMark server) const;
};
ScanHead read_scan_head(std::string_view reply);

}  // namespace azimuth
