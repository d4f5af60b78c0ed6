// SCAN's cursor over a whole cluster, which is walked shard by shard. From the lowest bit: the
// shard's place (10 bits), a digest of who the primaries are (10), and that server's own cursor.
// This stays below 2^53, which JavaScript needs, up to 2^33 buckets on a server. Pure.
#pragma once

#include <cstddef>
#include <cstdint>

namespace azimuth::shards {

struct ScanCursor {
  static constexpr unsigned kFieldBits = 10;
  static constexpr uint64_t kFieldMask = (uint64_t{1} << kFieldBits) - 1;

  size_t shard = 0;
  uint64_t own = 0;

  // A server's cursor means nothing to another one. So the walk starts over if the primaries have
  // changed: SCAN may repeat keys, but must not miss any.
  static ScanCursor decode(uint64_t number, size_t shards, uint64_t digest) {
    const ScanCursor cursor{number & kFieldMask, number >> (2 * kFieldBits)};
    const bool same = (((number >> kFieldBits) ^ digest) & kFieldMask) == 0;
    return same && cursor.shard < shards ? cursor : ScanCursor();
  }

  // What the client gets after the shard has answered with its cursor `answered`; 0 at the end.
  uint64_t next(uint64_t answered, size_t shards, uint64_t digest) const {
    const size_t place = answered == 0 ? shard + 1 : shard;
    if (place == shards) return 0;
    return answered << (2 * kFieldBits) | (digest & kFieldMask) << kFieldBits | place;
  }
};

}  // namespace azimuth::shards
