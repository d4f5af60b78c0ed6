#include "proxy/control/system/file_limit.h"

#include <fcntl.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>

#include "proxy/base/log.h"
#include "proxy/net/open_files.h"

namespace azimuth {
namespace {

// The number of descriptors that the node is assumed to need besides those of its clients: for
// listeners, connections to Redis and other files.
constexpr rlim_t kFilesBesideClients = 128;

// Grows the file descriptor table before the threads start. Linux doubles the table on demand. In a
// process with threads each doubling waits for an RCU grace period, which would stall the accepting
// worker and its clients.
void reserve_descriptors(rlim_t count) {
  constexpr rlim_t kReservedMax = 65536;  // a table this large takes 512 KiB of kernel memory
  const int last = static_cast<int>(std::min(count, kReservedMax)) - 1;
  if (const int fd = ::fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, last); fd >= 0) ::close(fd);
}

}  // namespace

void raise_open_files(const Settings& settings) {
  rlimit limit{};
  if (::getrlimit(RLIMIT_NOFILE, &limit) != 0) return;
  limit.rlim_cur = limit.rlim_max;
  ::setrlimit(RLIMIT_NOFILE, &limit);
  reserve_descriptors(std::min(settings.limits.clients_max + kFilesBesideClients, limit.rlim_max));
  watch_open_files(settings);
}

int lower_descriptor(int fd) {
  const int copy = ::fcntl(fd, F_DUPFD_CLOEXEC, 0);
  if (copy < 0) return fd;
  ::close(std::max(fd, copy));
  return std::min(fd, copy);
}

void watch_open_files(const Settings& settings) {
  const int limit = read_open_files_limit(settings.node.workers);
  if (limit == 0) return;
  const int room = descriptor_ceiling(FileUse::kClient, limit, settings.node.workers);
  if (static_cast<rlim_t>(room) >= settings.limits.clients_max + kFilesBesideClients) return;
  log_warning("few_open_files", {{"limit", limit},
                                 {"clients_max", settings.limits.clients_max},
                                 {"effect", "new clients are refused from " + std::to_string(room) +
                                                " open files on"}});
}

}  // namespace azimuth
