#include "proxy/merge/shared_end.h"

#include "proxy/merge/survey.h"

namespace azimuth::merge {

// The backlog is read in growing portions, until a portion is enough.
std::optional<SharedEnd> read_shared_end(const Server& server, const std::string& replid,
                                         std::uint64_t fork) {
  for (std::uint64_t count = 256 * kKiB; count <= 64 * kMiB; count *= 4) {
    const Info info = Redis(server).info();
    if (info.text("master_replid") != replid) throw Failure("the primary has changed");
    const std::string stream = backlog_before(server, info, fork, count);
    std::optional<SharedEnd> shared = shared_end_of(stream, fork);
    if (shared || stream.size() < count) return shared;
  }
  return std::nullopt;
}

}  // namespace azimuth::merge
