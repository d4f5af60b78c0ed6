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

// Writes `bytes` to the file `name` and waits for the disk. Returns 0 or an errno.
int write_file(int directory, const char* name, std::string_view bytes) {
  const int fd =
      ::openat(directory, name, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, kFileMode);
  if (fd < 0) return errno;
  int error = write_all(fd, bytes) && ::fsync(fd) == 0 ? 0 : errno;
  // Some file systems report a failed write only at close().
  if (::close(fd) != 0 && error == 0 && errno != EINTR) error = errno;
  return error;
}

// Creates the spare files for replace_by_spare() while the disk still has room.
void keep_spares(int directory) {
  for (const std::string name : {saved::kState.name, saved::kMembers.name}) {
    const std::string spare = name + kSpareSuffix;
    if (::faccessat(directory, spare.c_str(), F_OK, 0) == 0) continue;
    if (write_file(directory, spare.c_str(), std::string(kSpareBytes, '\n')) != 0)
      ::unlinkat(directory, spare.c_str(), 0);
  }
}

// Replaces a file on a full disk. This function overwrites a preallocated spare file, and then
// swaps the names of the two files. The first fsync makes the previous swap durable. Without that
// fsync, a crash could undo that swap. The half-written spare would then become the real file.
bool replace_by_spare(int directory, const char* name, std::string_view bytes) {
  const std::string spare = std::string(name) + kSpareSuffix;
  const OwnedFd file(::openat(directory, spare.c_str(), O_WRONLY | O_CLOEXEC | O_NOFOLLOW));
  return file.fd >= 0 && ::fsync(directory) == 0 && write_all(file.fd, bytes) &&
         ::ftruncate(file.fd, std::ssize(bytes)) == 0 && ::fsync(file.fd) == 0 &&
         ::renameat2(directory, spare.c_str(), directory, name, RENAME_EXCHANGE) == 0 &&
         ::fsync(directory) == 0;
}

// Reads up to bytes_max + 1 bytes, so the caller can detect an oversized file. Returns 0 or errno.
int read_file(int directory, const SavedFile& saved, std::string& out) {
  const OwnedFd file(::openat(directory, saved.name, O_RDONLY | O_CLOEXEC | O_NOFOLLOW));
  return file.fd >= 0 && read_up_to(file.fd, saved.bytes_max + 1, out) ? 0 : errno;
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
    : data_dir_(std::move(data_dir)), directory_(directory), lock_(lock) {}

Result<std::optional<GroupState>> StateFile::load(const std::string& cluster,
                                                  const std::string& node) const {
  std::string text;
  const int error = read_file(directory_.fd, saved::kState, text);
  if (error == ENOENT) return std::optional<GroupState>();
  if (error != 0) return disk_fault("cannot read " + path(), error);
  if (text.size() > saved::kState.bytes_max)
    return damaged(saved::kState, "it is larger than a state can be");
  Result<GroupState> state = decode_group_state(text);
  if (!state.ok()) return damaged(saved::kState, state.error().message);
  if (state->cluster != cluster || state->node != node) {
    return system_fault(path() + " is that of node " + state->node + " in cluster " +
                        state->cluster + ", and this is " + node + " in " + cluster +
                        ": set node.data_dir to this node's own directory, or correct node.id and "
                        "cluster.name");
  }
  state->members = decode_members(read(saved::kMembers));
  keep_spares(directory_.fd);
  // The file aof.mark shows that an older release has run here. `checkpoints_from` in group.members
  // guarantees that `quorum` writes are covered by checkpoints (replication positions stored in
  // Redis's data). The older release wrote no checkpoints, so withdraw that guarantee. Also remove
  // that release's own files, which would be stale after another downgrade.
  if (!read(saved::kAofMark).empty()) {
    if (std::exchange(state->members.checkpoints_from, kNoLimit) != kNoLimit) {
      if (Outcome done = replace(saved::kMembers, encode(state->members)); !done.ok())
        return done.error();
    }
    // The older release wrote "0 \n" to aof.reached when Redis's AOF might lack the data of a full
    // resync. So clear `rested`, which claims that Redis's files hold every acknowledged write.
    if (read(saved::kAofReached) == "0 \n") state->rested = 0;
    for (const SavedFile& file : {saved::kAofReached, saved::kAofSize, saved::kAofMark})
      (void)remove(file);
  }
  return std::optional<GroupState>(std::move(*state));
}

Outcome StateFile::save(const GroupState& state) {
  const bool all = std::exchange(in_doubt_, true);
  const auto write = [&](const SavedFile& file, const std::string& text) -> Outcome {
    return !all && read(file) == text ? Done{} : replace(file, text);
  };
  Outcome members = write(saved::kMembers, encode(state.members));
  // If the save fails, nothing acts on the new state, so the old group.members stays true.
  if (Outcome written = write(saved::kState, encode(state)); !written.ok()) return written;
  if (!members.ok()) {
    const auto unlink = [this] {
      return (::unlinkat(directory_.fd, saved::kMembers.name, 0) == 0 || errno == ENOENT) &&
             ::fsync(directory_.fd) == 0;
    };
    const Result<std::string> old = load_bytes(saved::kMembers);
    // group.members could not be written. Delete the old file, unless two conditions hold: its
    // content is still correct, and a power cut cannot bring back an even older version. If the
    // previous save failed (`all`), its rename may not be durable, so the second condition requires
    // an fsync of the directory.
    const bool may_stay = old.ok() && is_still_true(decode_members(*old), state.members) &&
                          (!all || ::fsync(directory_.fd) == 0);
    if (!may_stay && !unlink()) return members;
  }
  in_doubt_ = false;
  keep_spares(directory_.fd);
  return Done{};
}

Outcome StateFile::rewrite_state() const {
  const std::string text = read(saved::kState);
  if (text.empty()) return system_fault("cannot read " + path());
  return replace(saved::kState, text);
}

Result<std::string> StateFile::load_bytes(const SavedFile& file) const {
  std::string text;
  const int error = read_file(directory_.fd, file, text);
  if (error == ENOENT || (error == 0 && text.size() <= file.bytes_max)) return text;
  return disk_fault("cannot read " + path_of(file), error != 0 ? error : EFBIG);
}

Outcome StateFile::append(const SavedFile& file, std::string_view text, bool durable) const {
  const OwnedFd out(
      ::openat(directory_.fd, file.name, O_WRONLY | O_APPEND | O_CLOEXEC | O_NOFOLLOW));
  if (out.fd >= 0 && write_all(out.fd, text) && (!durable || ::fdatasync(out.fd) == 0))
    return Done{};
  const int error = errno;
  return disk_fault("cannot write " + path_of(file), error);
}

Outcome StateFile::remove(const SavedFile& file) const {
  for (const char* const suffix : {kSpareSuffix, ""}) {
    const std::string name = std::string(file.name) + suffix;
    const int error = ::unlinkat(directory_.fd, name.c_str(), 0) == 0 ? 0 : errno;
    if (error != 0 && error != ENOENT)
      return disk_fault("cannot remove " + path_of(file) + suffix, error);
  }
  return Done{};
}

bool StateFile::set_aside(const SavedFile& file) const {
  const std::string aside = std::string(file.name) + ".damaged";
  return ::renameat(directory_.fd, file.name, directory_.fd, aside.c_str()) == 0 || errno != ENOENT;
}

Error StateFile::damaged(const SavedFile& file, const std::string& how) const {
  return system_fault(path_of(file) + ": " + how + ". " + file.if_damaged);
}

Outcome StateFile::replace(const SavedFile& file, std::string_view text) const {
  const char* const name = file.name;
  const std::string what = "cannot write " + path_of(file);
  const std::string beside = std::string(name) + ".new";
  if (const int error = write_file(directory_.fd, beside.c_str(), text); error != 0) {
    // Delete the partly written file, since it takes up space on a disk that may be full.
    ::unlinkat(directory_.fd, beside.c_str(), 0);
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
