// What a Redis must have to load a full copy of another. Otherwise it drops its data, and exits.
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
