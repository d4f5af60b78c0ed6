#include "proxy/front/spool.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <string>
#include <utility>

#include "proxy/base/log.h"

namespace azimuth {
namespace {

// The bytes that all workers together keep in temporary files.
std::atomic<uint64_t> spooled_bytes{0};

std::string spool_directory() {
  const char* const directory = std::getenv("TMPDIR");
  return directory != nullptr && *directory != '\0' ? directory : "/tmp";
}

// Returns the descriptor of a new file without a name, or -1. The file is created and then
// unlinked, because some containers' file systems do not support O_TMPFILE.
int open_unnamed() {
  std::string path = spool_directory() + "/azimuth-XXXXXX";
  const int fd = ::mkostemp(path.data(), O_CLOEXEC);
  if (fd >= 0) ::unlink(path.c_str());
  return fd;
}

rest::Failure cannot_spool(unsigned status, const std::string& reason) {
  log_warning("spool_failed", {{"directory", spool_directory()}, {"reason", reason}});
  return {status, "ERR azimuth: cannot keep this large request in a temporary file: " + reason};
}

}  // namespace

std::optional<rest::Failure> Spool::expect(uint64_t bytes) {
  if (file_ || bytes <= kRestInMemoryBytesMax) return std::nullopt;
  if (const int fd = open_unnamed(); fd >= 0) file_.emplace(fd);
  if (file_ || bytes <= kGatheredRequestBytesMax) return std::nullopt;
  return cannot_spool(413, std::strerror(errno));
}

std::optional<rest::Failure> Spool::store() {
  std::string_view bytes = commands_.in_memory();
  if (bytes.size() <= kRestInMemoryBytesMax) return std::nullopt;
  if (std::optional<rest::Failure> failure = expect(bytes.size()); !file_) return failure;
  reserved_ += bytes.size();
  if ((spooled_bytes += bytes.size()) > kRestSpooledBytesMax) {
    return cannot_spool(503, "too many others are under way");
  }
  while (!bytes.empty()) {
    const ssize_t n = ::write(file_->fd, bytes.data(), bytes.size());
    if (n <= 0) return cannot_spool(503, std::strerror(errno));
    bytes.remove_prefix(static_cast<size_t>(n));
  }
  commands_.move_out();
  return std::nullopt;
}

std::optional<std::string_view> Spool::next(rest::Bytes& buffer) {
  const uint64_t stored = commands_.moved_out();
  if (!file_ || read_ >= stored) {
    const std::string_view part = commands_.in_memory().substr(read_ - stored, kReceiveBlockBytes);
    read_ += part.size();
    return part;
  }
  std::string part(std::min<uint64_t>(stored - read_, kReceiveBlockBytes), '\0');
  const ssize_t n = ::pread(file_->fd, part.data(), part.size(), static_cast<off_t>(read_));
  if (n != static_cast<ssize_t>(part.size())) {
    cannot_spool(500, n < 0 ? std::strerror(errno) : "the file has shrunk");
    return std::nullopt;
  }
  commands_.restore(std::exchange(read_, read_ + part.size()), part, buffer);
  return buffer.view();
}

void Spool::reset() {
  if (reserved_ != 0) spooled_bytes -= reserved_;
  reserved_ = read_ = 0;
  file_.reset();
  commands_.reset();
}

}  // namespace azimuth
