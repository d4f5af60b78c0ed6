#include "proxy/net/open_files.h"

#include <sys/resource.h>

#include <algorithm>
#include <atomic>
#include <climits>

namespace azimuth {
namespace {

// A reserve is a range of descriptors that clients may not use. Its size is a fixed part for the
// node plus a part for each worker, because each worker has its own connections to other nodes and
// to Redis.
constexpr int kFileReserveOfNode = 20, kFileReserveOfWorker = 12;
// The number of descriptors that are reserved for dedicated connections to Redis. When new clients
// are already refused, this many connected clients can still begin to block or subscribe.
constexpr int kFileReserveOfDedicated = 32;
// About how many descriptors each worker, and the control thread, holds without any client.
constexpr int kFilesOfIdleThread = 10;

std::atomic<int> open_files_limit{INT_MAX};
std::atomic<unsigned> open_files_workers{1};

}  // namespace

int descriptor_ceiling(FileUse use, int limit, unsigned workers) {
  // Three reserves are kept from new clients: two of size `reserve`, and one for dedicated
  // connections. `most` caps each, so that together they take at most half of the `unused`
  // descriptors.
  const int unused = limit - kFilesOfIdleThread * (static_cast<int>(workers) + 1);
  const int most = std::clamp(unused / 6, 0, limit / 8);
  const int reserve =
      std::min(most, kFileReserveOfNode + kFileReserveOfWorker * static_cast<int>(workers));
  switch (use) {
    case FileUse::kClient:
      return limit - 2 * reserve - std::min(most, kFileReserveOfDedicated);
    case FileUse::kDedicated:
      return limit - 2 * reserve;
    case FileUse::kShared:
      return limit - reserve;
    case FileUse::kAdmin:
      return limit - reserve / 2;
    case FileUse::kLink:
      return limit - reserve / 4;
    case FileUse::kNode:
      break;
  }
  return INT_MAX;
}

int read_open_files_limit(unsigned workers) {
  rlimit files{};
  if (::getrlimit(RLIMIT_NOFILE, &files) != 0) return 0;
  const auto limit = static_cast<int>(std::min<rlim_t>(files.rlim_cur, INT_MAX));
  open_files_workers = workers;
  return open_files_limit.exchange(limit) != limit ? limit : 0;
}

bool may_keep(int fd, FileUse use) {
  return fd < descriptor_ceiling(use, open_files_limit, open_files_workers);
}

}  // namespace azimuth
