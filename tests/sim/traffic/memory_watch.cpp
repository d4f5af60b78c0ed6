#include "tests/sim/traffic/memory_watch.h"

#include <malloc.h>
#include <zstd.h>

#include <set>

namespace azimuth::sim {
namespace {

std::set<const ZSTD_CCtx*> compressors;
std::set<const ZSTD_DCtx*> decompressors;

}  // namespace

std::size_t heap_bytes() {
  const struct mallinfo2 heap = ::mallinfo2();
  std::size_t of_zstd = 0;
  for (const ZSTD_CCtx* each : compressors) of_zstd += ZSTD_sizeof_CCtx(each);
  for (const ZSTD_DCtx* each : decompressors) of_zstd += ZSTD_sizeof_DCtx(each);
  const std::size_t all = heap.uordblks + heap.hblkhd;
  return all > of_zstd ? all - of_zstd : 0;
}

// NOLINTBEGIN(bugprone-reserved-identifier,readability-identifier-naming): the linker's names
extern "C" {

ZSTD_CCtx* __real_ZSTD_createCCtx();
ZSTD_DCtx* __real_ZSTD_createDCtx();
std::size_t __real_ZSTD_freeCCtx(ZSTD_CCtx* context);
std::size_t __real_ZSTD_freeDCtx(ZSTD_DCtx* context);

ZSTD_CCtx* __wrap_ZSTD_createCCtx() {
  ZSTD_CCtx* const context = __real_ZSTD_createCCtx();
  compressors.insert(context);
  return context;
}

ZSTD_DCtx* __wrap_ZSTD_createDCtx() {
  ZSTD_DCtx* const context = __real_ZSTD_createDCtx();
  decompressors.insert(context);
  return context;
}

std::size_t __wrap_ZSTD_freeCCtx(ZSTD_CCtx* context) {
  compressors.erase(context);
  return __real_ZSTD_freeCCtx(context);
}

std::size_t __wrap_ZSTD_freeDCtx(ZSTD_DCtx* context) {
  decompressors.erase(context);
  return __real_ZSTD_freeDCtx(context);
}

}  // extern "C"
// NOLINTEND(bugprone-reserved-identifier,readability-identifier-naming)

}  // namespace azimuth::sim
