// The properties that decide whether one Redis can load a full copy (a full resync) of another.
// They must be compared beforehand, because a Redis that cannot load the copy drops its own data
// and then exits.
#pragma once

#include <cstdint>

namespace azimuth {

struct CopyNeeds {
  std::uint32_t databases = 0;  // the setting `databases`; 0 if nothing is known of this Redis
  std::uint32_t format = 0;     // the snapshot format, from copy_format()
  std::uint64_t modules = 0;    // the loaded modules, from module_bits()
  friend bool operator==(const CopyNeeds&, const CopyNeeds&) = default;
};

}  // namespace azimuth
