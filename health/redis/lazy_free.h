// The settings that make Redis free large keys in the background. Without them, a huge key that
// expires silences the primary, and then each successor, since that must free the same key. Pure.
#pragma once

#include <array>
#include <string_view>

namespace azimuth {

// Three of Redis's settings are left out. Redis 6.0 would not start with lazyfree-lazy-user-flush.
// With replica-lazy-flush, a replica would load a full copy while its old data still takes memory.
// With lazyfree-lazy-eviction, Redis sees no memory come back for a large key, and evicts more.
inline constexpr std::array<std::string_view, 3> kLazyFreeSettings = {
    "lazyfree-lazy-expire", "lazyfree-lazy-server-del", "lazyfree-lazy-user-del"};

}  // namespace azimuth
