#include "proxy/group/data_dir/state_file.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <string_view>
#include <system_error>
#include <utility>

#include "conf/limits.h"
#include "proxy/net/files.h"

namespace azimuth {
namespace {

constexpr const char* kName = "group.state";
constexpr const char* kMembersName = "group.members";
constexpr const char* kLockName = "lock";
constexpr const char* kSpareSuffix = ".spare";
constexpr std::size_t kSpareBytes = 4 * kKiB;
constexpr mode_t kFileMode = 0600;

std::string_view advice_for(int error) {
  switch (error) {
    case EACCES:
    case EPERM:
      return "; let this user write there, or set node.data_dir to another directory";
    case EROFS:
      return "; the file system is read-only: make it writable, or set node.data_dir to another "
             "directory";
    case ENOSPC:
    case EDQUOT:
      return "; make room on the disk";
    default:
      return "";
  }
}

Error disk_fault(const std::string& what, int error) {
  return system_fault(what + ": " + std::strerror(error) + std::string(advice_for(error)));
}

// Makes `name` in `directory` hold `bytes`, on the disk. 0 or an errno.
int write_file(int directory, const char* name, std::string_view bytes) {
  const int fd =
      ::openat(directory, name, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, kFileMode);
  if (fd < 0) return errno;
  int error = write_all(fd, bytes) && ::fsync(fd) == 0 ? 0 : errno;
  // A close that fails may be a write that failed late.
  if (::close(fd) != 0 && error == 0 && errno != EINTR) error = errno;
  return error;
}

// Takes the room that replace_by_spare() needs, while there is some.
void keep_spares(int directory) {
  for (const std::string name : {kName, kMembersName}) {
    const std::string spare = name + kSpareSuffix;
    if (::faccessat(directory, spare.c_str(), F_OK, 0) == 0) continue;
    if (write_file(directory, spare.c_str(), std::string(kSpareBytes, '\n')) != 0)
      ::unlinkat(directory, spare.c_str(), 0);
  }
}

// Needs no new block: the spare is overwritten in place, and the old file becomes the next spare.
// The first fsync makes sure that it is the spare on the disk, too.
bool replace_by_spare(int directory, const char* name, std::string_view bytes) {
  const std::string spare = std::string(name) + kSpareSuffix;
  const OwnedFd file(::openat(directory, spare.c_str(), O_WRONLY | O_CLOEXEC | O_NOFOLLOW));
  return file.fd >= 0 && ::fsync(directory) == 0 && write_all(file.fd, bytes) &&
         ::ftruncate(file.fd, std::ssize(bytes)) == 0 && ::fsync(file.fd) == 0 &&
         ::renameat2(directory, spare.c_str(), directory, name, RENAME_EXCHANGE) == 0 &&
         ::fsync(directory) == 0;
}

// The file's bytes, at most one more than may be; 0 or an errno.
int read_file(int directory, const char* name, std::string& out,
              std::size_t bytes_max = kGroupStateFileBytesMax) {
  const OwnedFd file(::openat(directory, name, O_RDONLY | O_CLOEXEC | O_NOFOLLOW));
  return file.fd >= 0 && read_up_to(file.fd, bytes_max + 1, out) ? 0 : errno;
}

}  // namespace

Result<std::unique_ptr<StateFile>> StateFile::open(const std::string& data_dir) {
  const std::string name = "node.data_dir " + data_dir;
  std::error_code failed;
  const bool made = std::filesystem::create_directories(data_dir, failed);
  if (failed) return disk_fault("cannot make " + name, failed.value());
  if (made) ::chmod(data_dir.c_str(), 0700);
  const int directory = ::open(data_dir.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (directory < 0) return disk_fault("cannot open " + name, errno);
  const int lock = ::openat(directory, kLockName, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
  const int error = errno;
  std::unique_ptr<StateFile> file(new StateFile(data_dir, directory, lock));
  if (lock < 0) return disk_fault("cannot write to " + name, error);
  if (::flock(lock, LOCK_EX | LOCK_NB) == 0) return file;
  if (errno != EWOULDBLOCK) return disk_fault("cannot lock " + name, errno);
  return system_fault(
      name +
      " is in use by another azimuth; stop that one, or give each node a data_dir of its "
      "own");
}

StateFile::StateFile(std::string data_dir, int directory, int lock)
    : path_(std::move(data_dir) + "/" + kName), directory_(directory), lock_(lock) {}

Result<std::optional<GroupState>> StateFile::load(const std::string& cluster,
                                                  const std::string& node) const {
  std::string text;
  const int error = read_file(directory_.fd, kName, text);
  if (error == ENOENT) return std::optional<GroupState>();
  if (error != 0) return disk_fault("cannot read " + path_, error);
  // A node that has lost its promises is safe to start as a new one: it waits before it votes.
  const std::string advice =
      ". This node does not start, since it might vote twice in one election. Put a copy of the "
      "file back that is known to be the latest; or, if there is none, move the file away: the "
      "node then joins as one that knows nothing";
  if (text.size() > kGroupStateFileBytesMax) {
    return system_fault(path_ + " is larger than a state can be" + advice);
  }
  Result<GroupState> state = decode_group_state(text);
  if (!state.ok()) return system_fault(path_ + ": " + state.error().message + advice);
  if (state->cluster != cluster || state->node != node) {
    return system_fault(path_ + " is that of node " + state->node + " in cluster " +
                        state->cluster + ", and this is " + node + " in " + cluster +
                        ": set node.data_dir to this node's own directory, or correct node.id and "
                        "cluster.name");
  }
  state->members = decode_members(read(kMembersName));
  keep_spares(directory_.fd);
  return std::optional<GroupState>(std::move(*state));
}

Outcome StateFile::save(const GroupState& state) {
  const bool all = std::exchange(in_doubt_, true);
  const auto write = [&](const char* name, const std::string& text) -> Outcome {
    return !all && read(name) == text ? Done{} : replace(name, text);
  };
  if (Outcome saved = write(kMembersName, encode(state.members)); !saved.ok()) {
    const auto remove = [this] {
      return (::unlinkat(directory_.fd, kMembersName, 0) == 0 || errno == ENOENT) &&
             ::fsync(directory_.fd) == 0;
    };
    const Result<std::string> old = load_bytes(kMembersName, kGroupStateFileBytesMax);
    const bool may_stay = !all && old.ok() && is_still_true(decode_members(*old), state.members);
    if (!may_stay && !remove()) return saved;
  }
  Outcome saved = write(kName, encode(state));
  in_doubt_ = !saved.ok();
  if (saved.ok()) keep_spares(directory_.fd);
  return saved;
}

bool StateFile::can_save() const {
  const std::string text = read(kName);
  return !text.empty() && replace(kName, text).ok();
}

std::string StateFile::read(const char* name) const {
  std::string text;
  return read_file(directory_.fd, name, text) == 0 ? text : std::string();
}

Result<std::string> StateFile::load_bytes(const char* name, std::size_t bytes_max) const {
  std::string text;
  const int error = read_file(directory_.fd, name, text, bytes_max);
  if (error == ENOENT || (error == 0 && text.size() <= bytes_max)) return text;
  return disk_fault("cannot read " + path_of(name), error != 0 ? error : EFBIG);
}

Outcome StateFile::append(const char* name, std::string_view text, bool durable) const {
  const OwnedFd file(::openat(directory_.fd, name, O_WRONLY | O_APPEND | O_CLOEXEC | O_NOFOLLOW));
  if (file.fd >= 0 && write_all(file.fd, text) && (!durable || ::fdatasync(file.fd) == 0))
    return Done{};
  const int error = errno;
  return disk_fault("cannot write " + path_of(name), error);
}

std::string StateFile::path_of(const char* name) const {
  return path_.substr(0, path_.rfind('/') + 1) + name;
}

Outcome StateFile::replace(const char* name, std::string_view text) const {
  const std::string what = "cannot write " + path_of(name);
  const std::string beside = std::string(name) + ".new";
  if (const int error = write_file(directory_.fd, beside.c_str(), text); error != 0) {
    ::unlinkat(directory_.fd, beside.c_str(), 0);  // a full disk needs the room
    if ((error == ENOSPC || error == EDQUOT) && replace_by_spare(directory_.fd, name, text))
      return Done{};
    return disk_fault(what, error);
  }
  if (::renameat(directory_.fd, beside.c_str(), directory_.fd, name) != 0)
    return disk_fault(what, errno);
  if (::fsync(directory_.fd) != 0) return disk_fault(what, errno);
  return Done{};
}

}  // namespace azimuth
