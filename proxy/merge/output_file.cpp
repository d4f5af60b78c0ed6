#include "proxy/merge/output_file.h"

#include <fcntl.h>
#include <unistd.h>

#include <utility>

#include "proxy/merge/redis.h"
#include "proxy/net/files.h"

namespace azimuth::merge {

OutputFile::OutputFile(std::filesystem::path path)
    : path_(std::move(path)), file_(nullptr, std::fclose) {
  const int fd =
      ::open(path_.c_str(), O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
  if (fd >= 0) file_.reset(::fdopen(fd, "a"));
  if (!file_) cannot("write", path_);
  size_ = std::filesystem::file_size(path_);
}

void OutputFile::append(std::string_view bytes) {
  const std::size_t written = std::fwrite(bytes.data(), 1, bytes.size(), file_.get());
  if (written != bytes.size()) cannot("write", path_);
  size_ += bytes.size();
}

void OutputFile::sync() {
  if (std::fflush(file_.get()) != 0) cannot("write", path_);
  if (::fdatasync(::fileno(file_.get())) != 0) cannot("write", path_);
  if (name_synced_) return;
  const OwnedFd folder(::open(path_.parent_path().c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (folder.fd < 0 || ::fsync(folder.fd) != 0) cannot("write", path_);
  name_synced_ = true;
}

void OutputFile::rename(const std::filesystem::path& path) {
  sync();
  if (std::rename(path_.c_str(), path.c_str()) != 0) cannot("write", path_);
  path_ = path;
  name_synced_ = false;
  sync();
}

void OutputFile::check_room() const {
  if (std::filesystem::space(path_).available >= size_) return;
  throw Failure("too little disk space for " + path_.string());
}

}  // namespace azimuth::merge
