// The cursors of SCAN, HSCAN, SSCAN and ZSCAN. Each Redis process seeds its hash function anew, so
// with another one's cursor it would skip elements. A client's cursor therefore carries the mark of
// the server that gave it, and a scan starts again when a server with another mark answers.
//
//   3 * 2^43 + restarts * 2^43 + mark * 2^29 + Redis's cursor        (at most 7 restarts)
//
// That is below 10^14, so Lua prints it exactly. Redis ignores the bits above its table's size, so
// a marked cursor also works in a script and at an older node. A scan goes on without marks for
// good when it has no restart left, or the server's cursor needs more than 29 bits. If such a
// cursor looks like a marked one, 2^52 is added. A cursor holds all state, so it is valid at any
// node. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace azimuth {

// Below 2^14. 0: none.
using CursorMark = std::uint32_t;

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
