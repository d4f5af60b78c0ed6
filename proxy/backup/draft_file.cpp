#include "proxy/backup/draft_file.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <utility>

#include "proxy/base/random.h"
#include "proxy/merge/redis.h"
#include "proxy/net/files.h"

namespace azimuth::backup {
namespace {

constexpr const char* kOwnFiles = "/proc/self/fd/";

}  // namespace

DraftFile::DraftFile(std::filesystem::path path)
    : path_(std::move(path)),
      hidden_(path_.parent_path() / (".azimuth-draft-" + random_hex(6))),
      file_(create()) {}

DraftFile::~DraftFile() {
  if (has_hidden_name_) ::unlink(hidden_.c_str());
}

int DraftFile::create() {
  if (::access(kOwnFiles, X_OK) == 0) {
    const int fd = ::open(path_.parent_path().c_str(), O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    if (fd >= 0) return fd;
  }
  const int fd = ::open(hidden_.c_str(), O_CREAT | O_EXCL | O_RDWR | O_CLOEXEC, 0600);
  check(fd >= 0);
  has_hidden_name_ = true;
  return fd;
}

void DraftFile::append(std::string_view bytes) { check(write_all(file_.fd, bytes)); }

std::string DraftFile::read(std::uint64_t offset, std::size_t most) const {
  std::string bytes(most, '\0');
  const ssize_t count = ::pread(file_.fd, bytes.data(), most, static_cast<off_t>(offset));
  if (count <= 0) throw merge::Failure("cannot read " + path_.string());
  bytes.resize(static_cast<std::size_t>(count));
  return bytes;
}

// linkat() cannot replace a file, so the draft is linked under a hidden name and then renamed.
void DraftFile::publish() {
  check(::fsync(file_.fd) == 0);
  if (!has_hidden_name_) {
    const std::string own = kOwnFiles + std::to_string(file_.fd);
    check(::linkat(AT_FDCWD, own.c_str(), AT_FDCWD, hidden_.c_str(), AT_SYMLINK_FOLLOW) == 0);
    has_hidden_name_ = true;
  }
  check(std::rename(hidden_.c_str(), path_.c_str()) == 0);
  has_hidden_name_ = false;
  const OwnedFd folder(::open(path_.parent_path().c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (folder.fd >= 0) check(::fsync(folder.fd) == 0 || errno == EINVAL);
}

void DraftFile::check(bool succeeded) const {
  if (!succeeded) merge::cannot("write", path_);
}

}  // namespace azimuth::backup
