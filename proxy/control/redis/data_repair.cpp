#include "proxy/control/redis/data_repair.h"

#include <fcntl.h>
#include <fnmatch.h>
#include <linux/magic.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstring>
#include <ctime>
#include <utility>

#include "conf/letters.h"
#include "conf/quoted.h"
#include "health/merge/changed_files.h"
#include "health/operations/snapshot_header.h"
#include "health/operations/torn_aof.h"
#include "proxy/backup/rdb_check.h"
#include "proxy/base/log.h"
#include "proxy/group/data_dir/state_file.h"
#include "proxy/net/files.h"

namespace azimuth {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t kManifestBytesMax = 1 * kMiB;
constexpr int kDataFileFlags = O_NONBLOCK | O_CLOEXEC;

Error repair_fault(const char* verb, const fs::path& path) {
  const std::string why = std::strerror(errno);
  return system_fault(std::string("azimuth cannot ") + verb + " " + printable(path.string()) +
                      " (" + why + ")");
}

// Reads the first `bytes_max` bytes of the file into `text`. On failure, returns false with errno
// set.
bool read_start(const fs::path& path, std::size_t bytes_max, std::string& text) {
  const int fd = ::open(path.c_str(), O_RDONLY | kDataFileFlags);
  return fd >= 0 && read_up_to(OwnedFd(fd).fd, bytes_max, text);
}

// Fails if any process has `path` open for writing, such as a Redis in another container. The test
// relies on the kernel refusing a read lease (F_SETLEASE) on such a file. It is skipped on network
// file systems, which also refuse leases for other reasons.
Outcome check_no_writer(const fs::path& path) {
  const OwnedFd file(::open(path.c_str(), O_RDONLY | kDataFileFlags));
  struct statfs disk{};
  if (::fstatfs(file.fd, &disk) != 0) return Done{};
  const auto kind = static_cast<std::uint32_t>(disk.f_type);
  if (kind == NFS_SUPER_MAGIC || kind == CIFS_SUPER_MAGIC || kind == SMB2_SUPER_MAGIC)
    return Done{};
  // If another process opens the file for writing while we hold the lease, the kernel sends us a
  // signal. The default, SIGIO, would kill this process, so ask for SIGURG, which is ignored.
  ::fcntl(file.fd, F_SETSIG, SIGURG);
  if (::fcntl(file.fd, F_SETLEASE, F_RDLCK) == 0 || errno != EAGAIN) return Done{};
  return system_fault("another process writes to " + printable(path.string()));
}

// Truncates an incomplete write at the end of one AOF file. Returns the file's new size in bytes.
Result<std::uint64_t> trim_file(const fs::path& path, bool drops_writes,
                                std::vector<TrimmedFile>& trimmed) {
  if (Outcome unused = check_no_writer(path); !unused.ok()) return unused.error();
  const OwnedFd file(::open(path.c_str(), O_RDWR | O_NOFOLLOW | kDataFileFlags));
  struct stat found{};
  if (file.fd < 0 || ::fstat(file.fd, &found) != 0) return repair_fault("open", path);
  const ReadAt read = [&file](std::uint64_t offset, std::size_t wanted) {
    std::string block;
    if (::lseek(file.fd, static_cast<off_t>(offset), SEEK_SET) >= 0)
      read_up_to(file.fd, wanted, block);
    return block;
  };
  const auto bytes = static_cast<std::uint64_t>(found.st_size);
  const std::uint64_t kept = aof_bytes_to_keep(bytes, read, drops_writes);
  if (kept == bytes) return kept;
  if (::ftruncate(file.fd, static_cast<off_t>(kept)) != 0) return repair_fault("shorten", path);
  trimmed.push_back({path, kept, bytes - kept});
  // Truncating has updated the file's modification time, so restore the old one.
  // choose_start_file() compares modification times to decide whether the AOF or the snapshot has
  // the newer data.
  const timespec times[] = {found.st_atim, found.st_mtim};
  ::futimens(file.fd, times);
  if (::fsync(file.fd) != 0) return repair_fault("sync", path);
  return kept;
}

// Returns the existing data files in the order in which to move them. The snapshot goes first. If
// the AOF went first and azimuth then crashed, Redis would load the older snapshot.
std::vector<fs::path> paths_to_move(const DataPaths& data) {
  std::vector<fs::path> paths = {data.snapshot, data.single_aof, data.manifest.parent_path()};
  std::erase_if(paths, [](const fs::path& each) { return ::access(each.c_str(), F_OK) != 0; });
  return paths;
}

std::vector<fs::path> data_files(const DataPaths& data) {
  std::vector<fs::path> files = {data.snapshot, data.single_aof};
  std::error_code error;
  for (fs::directory_iterator each(data.manifest.parent_path(), error), end; each != end;
       each.increment(error)) {
    files.push_back(each->path());
  }
  return files;
}

Outcome check_movable(const DataPaths& data) {
  for (const fs::path& file : data_files(data)) {
    if (Outcome unused = check_no_writer(file); !unused.ok()) return unused;
    const std::string name = file.filename();
    if (name.ends_with(".manifest") && !name.starts_with("temp-") && file != data.manifest)
      return system_fault(printable(file.string()) + " belongs to another server");
  }
  for (const fs::path& path : paths_to_move(data)) {
    struct stat own{};
    struct stat parent{};
    if (::lstat(path.c_str(), &own) != 0 || ::stat(path.parent_path().c_str(), &parent) != 0)
      return repair_fault("find", path);
    if (S_ISLNK(own.st_mode) || (S_ISDIR(own.st_mode) && own.st_dev != parent.st_dev))
      return system_fault(printable(path.string()) + " is a link or a mount point");
  }
  return Done{};
}

fs::path aside_path(const RedisConf& conf, std::size_t index) {
  return data_directory(conf) / ("damaged-" + std::to_string(index + 1));
}

AsideFolder look_at_aside(const fs::path& folder, const std::vector<fs::path>& paths) {
  struct stat found{};
  if (::stat(folder.c_str(), &found) != 0) return {};
  const auto is_there = [&](const fs::path& each) {
    return ::access((folder / each.filename()).c_str(), F_OK) == 0 || errno != ENOENT;
  };
  return {true, std::ranges::any_of(paths, is_there), seconds(std::time(nullptr) - found.st_mtime)};
}

bool syncs_folder(const fs::path& folder) {
  const int fd = ::open(folder.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  return fd >= 0 && ::fsync(OwnedFd(fd).fd) == 0;
}

// Moves the data files to a "damaged-N" folder, and returns that folder's path.
Result<std::string> move_aside(const RedisConf& conf, unsigned failed_loads, bool has_primary) {
  const DataPaths data = data_paths(conf);
  const std::vector<fs::path> paths = paths_to_move(data);
  std::vector<AsideFolder> folders(kAsideFoldersMax);
  for (std::size_t i = 0; i < folders.size(); ++i)
    folders[i] = look_at_aside(aside_path(conf, i), paths);
  const Result<std::size_t> index = choose_aside_folder(failed_loads, has_primary, folders);
  if (!index.ok()) return index.error();
  if (Outcome movable = check_movable(data); !movable.ok()) return movable.error();
  const fs::path folder = aside_path(conf, *index);
  if (::mkdir(folder.c_str(), 0700) != 0 && errno != EEXIST) return repair_fault("make", folder);
  for (const fs::path& path : paths) {
    if (::rename(path.c_str(), (folder / path.filename()).c_str()) != 0 || !syncs_folder(folder) ||
        !syncs_folder(folder.parent_path()))
      return repair_fault("move", path);
  }
  return folder.string();
}

// --- replacing the AOF by the snapshot

constexpr const char* kSnapshotCopyName = "temp-copy";
constexpr const char* kOutdatedFolderName = "outdated-aof";

// A path that cannot be examined is an error. If it counted as missing, the other file would win.
Result<bool> is_present(const fs::path& path) {
  if (::access(path.c_str(), F_OK) == 0) return true;
  return errno == ENOENT ? Result<bool>(false) : repair_fault("find", path);
}

Outcome remove_tree(const fs::path& path) {
  std::error_code error;
  fs::remove_all(path, error);
  errno = error.value();
  return error ? Outcome(repair_fault("delete", path)) : Done{};
}

// A Redis that is killed while it saves, copies or rewrites leaves its unfinished file behind, and
// never deletes it. A pod's volume has no room for such files beside an AOF.
Outcome remove_unfinished(const fs::path& folder) {
  std::error_code error;
  for (fs::directory_iterator each(folder, error), end; each != end; each.increment(error)) {
    for (const char* const pattern :
         {"temp-[0-9]*.rdb", "temp-rewriteaof-*.aof", kSnapshotCopyName}) {
      if (::fnmatch(pattern, each->path().filename().c_str(), 0) != 0) continue;
      if (Outcome unused = check_no_writer(each->path()); !unused.ok()) return unused;
      if (::unlink(each->path().c_str()) != 0) return repair_fault("delete", each->path());
    }
  }
  errno = error.value();
  return error ? Outcome(repair_fault("read", folder)) : Done{};
}

// A missing or damaged group.state gives no history. The node reports the damage when it starts.
GroupState saved_state(const fs::path& data_dir) {
  std::string text;
  if (data_dir.empty() || !read_start(data_dir / saved::kState.name, saved::kState.bytes_max, text))
    return {};
  return decode_group_state(text).value_or(GroupState{});
}

merge::ChangedFiles last_seen(const fs::path& data_dir) {
  std::string text;
  if (!data_dir.empty())
    read_start(data_dir / saved::kLastSeen.name, saved::kLastSeen.bytes_max, text);
  return merge::ChangedFiles(text);
}

Result<StartFacts> pod_facts(const RedisConf& conf, const PodFiles& pod) {
  constexpr std::uintmax_t kSpareBytes = 64 * kMiB;
  const DataPaths data = data_paths(conf);
  for (const fs::path& each : {data.snapshot, data.single_aof, data.manifest}) {
    if (const Result<bool> found = is_present(each); !found.ok()) return found.error();
  }
  const Result<bool> had_aof = is_present(pod.marker);
  if (!had_aof.ok()) return had_aof.error();
  StartFacts facts = start_facts(conf);
  facts.starter = Starter::kPod;
  facts.wants_aof = true;
  facts.last_aof = *had_aof ? AofUse::kOn : AofUse::kOff;

  std::string head;
  if (facts.snapshot_written_ns && !read_start(data.snapshot, kSnapshotHeaderBytes, head))
    return repair_fault("read", data.snapshot);
  if (head.empty()) facts.snapshot_written_ns.reset();  // an empty file must not replace an AOF
  const SnapshotHeader header = read_snapshot_header(head);
  facts.snapshot_began_s = header.began_s;
  const GroupState state = saved_state(pod.data_dir);
  facts.is_snapshot_in_history = is_in_history(header, state.forks);
  facts.is_aof_changed = last_seen(pod.data_dir).has_seen_more_than(aof_files_bytes(conf), state);
  // The volume must hold the copy, its growth as an AOF, and another snapshot.
  std::error_code error;
  const std::uintmax_t bytes = head.empty() ? 0 : fs::file_size(data.snapshot, error);
  facts.has_room = fs::space(data_directory(conf), error).available >= 3 * bytes + kSpareBytes;
  return facts;
}

// Fails for a damaged snapshot, which would replace an AOF that Redis could still load.
Outcome copy_snapshot(const fs::path& from, const fs::path& to) {
  const OwnedFd in(::open(from.c_str(), O_RDONLY | kDataFileFlags));
  struct stat found{};
  if (in.fd < 0 || ::fstat(in.fd, &found) != 0) return repair_fault("read", from);
  const OwnedFd out(
      ::open(to.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, found.st_mode & 0777U));
  if (out.fd < 0) return repair_fault("create", to);
  backup::RdbCheck check;
  bool is_compressed = false;  // by Valkey, as a whole; only Valkey can check such a file
  for (std::string block;; block.clear()) {
    if (!read_up_to(in.fd, kMiB, block)) return repair_fault("read", from);
    if (block.empty()) break;
    if (check.size() == 0) is_compressed = block.starts_with(backup::kValkeyEnvelope);
    check.feed(block);
    if (!write_all(out.fd, block)) return repair_fault("write", to);
  }
  if (!is_compressed && !check.finish().empty()) {
    return system_fault(printable(from.string()) + " is the newest data file, but is damaged. " +
                        "Replace it by a backup, or move it away to start from the AOF, if any");
  }
  return ::fsync(out.fd) == 0 ? Done{} : Outcome(repair_fault("sync", to));
}

// Deletes `old`, which is a file or a folder, or moves it to the folder outdated-aof.
Outcome clear_away(const fs::path& old, OldAof fate, std::vector<std::string>& report) {
  if (::access(old.c_str(), F_OK) != 0) return Done{};
  if (fate == OldAof::kDeleted) return remove_tree(old);
  const fs::path folder = old.parent_path() / kOutdatedFolderName, kept = folder / old.filename();
  if (::mkdir(folder.c_str(), 0777) != 0 && errno != EEXIST) return repair_fault("make", folder);
  if (Outcome removed = remove_tree(kept); !removed.ok()) return removed;
  if (::rename(old.c_str(), kept.c_str()) != 0 || !syncs_folder(folder))
    return repair_fault("move", old);
  report.push_back("moved " + printable(old.filename().string()) + " to " +
                   printable(folder.string()) + "; delete that folder if you miss no writes");
  return Done{};
}

// The snapshot is never changed, and its copy gets the AOF's name last. So after a crash at any
// step the snapshot is still the newer file, and the next call completes the work.
Outcome replace_aof(const RedisConf& conf, const PodFiles& pod, const StartChoice& choice,
                    std::vector<std::string>& report) {
  const DataPaths data = data_paths(conf);
  const fs::path folder = data_directory(conf), copy = folder / kSnapshotCopyName;
  if (Outcome copied = copy_snapshot(data.snapshot, copy); !copied.ok()) return copied;
  if (const fs::path past = pod.data_dir / saved::kPast.name; choice.forgets_past) {
    if ((::unlink(past.c_str()) != 0 && errno != ENOENT) || !syncs_folder(pod.data_dir))
      return repair_fault("delete", past);
  }
  for (const fs::path& old : {data.manifest.parent_path(), data.single_aof}) {
    if (Outcome cleared = clear_away(old, choice.old_aof, report); !cleared.ok()) return cleared;
  }
  if (!syncs_folder(folder) || ::rename(copy.c_str(), data.single_aof.c_str()) != 0 ||
      !syncs_folder(folder))
    return repair_fault("move", copy);
  return Done{};
}

}  // namespace

Result<StartFile> prepare_aof(const RedisConf& conf, const PodFiles& pod,
                              std::vector<std::string>& report) {
  const DataPaths data = data_paths(conf);
  const fs::path folder = data_directory(conf);
  for (const fs::path& file : data_files(data)) {
    if (Outcome unused = check_no_writer(file); !unused.ok()) return unused.error();
  }
  if (Outcome removed = remove_unfinished(folder); !removed.ok()) return removed.error();
  const Result<StartFacts> facts = pod_facts(conf, pod);
  if (!facts.ok()) return facts.error();
  const StartChoice choice = choose_start_file(*facts);
  if (choice.sets_snapshot_aside) {
    report.emplace_back("starting from the AOF, which somebody has shortened");
    if (Outcome moved = clear_away(data.snapshot, OldAof::kSetAside, report); !moved.ok())
      return moved.error();
  }
  if (choice.file == StartFile::kSnapshotAsAof) {
    report.push_back("starting the AOF from " + printable(data.snapshot.filename().string()));
    // The new AOF is smaller than the old one, which the node must not take for somebody's change.
    if (!facts->is_aof_changed && !pod.data_dir.empty() && !last_seen(pod.data_dir).changed())
      ::unlink((pod.data_dir / saved::kLastSeen.name).c_str());
    const Outcome replaced = replace_aof(conf, pod, choice, report);
    ::unlink((folder / kSnapshotCopyName).c_str());
    if (!replaced.ok()) return replaced.error();
  }
  if (facts->last_aof != AofUse::kOn &&
      OwnedFd(::open(pod.marker.c_str(), O_WRONLY | O_CREAT | kDataFileFlags, 0666)).fd < 0)
    return repair_fault("create", pod.marker);
  return choice.file;
}

// A multi-part AOF is trimmed in its last non-empty file. That need not be the last file, because a
// rewrite opens a new, empty file before the previous one is synced. Earlier files are left alone
// even if they end in an incomplete write. Trimming one of them would let Redis load a history with
// writes missing from the middle.
Outcome trim_aof(const DataPaths& data, bool drops_writes, std::vector<TrimmedFile>& trimmed) {
  if (::access(data.single_aof.c_str(), F_OK) == 0) {
    if (auto left = trim_file(data.single_aof, drops_writes, trimmed); !left.ok())
      return left.error();
  }
  std::string manifest;
  if (!read_start(data.manifest, kManifestBytesMax, manifest) && errno != ENOENT)
    return repair_fault("read", data.manifest);
  if (manifest.size() == kManifestBytesMax) return Done{};
  for (auto names = appended_files_in(manifest); !names.empty(); names.pop_back()) {
    const auto left = trim_file(data.manifest.parent_path() / names.back(), drops_writes, trimmed);
    if (!left.ok()) return left.error();
    if (*left > 0) break;
  }
  return Done{};
}

void DataRepair::before_start(const RedisConf& conf, bool loads_aof) {
  evidence_ = {};
  if (!loads_aof || !std::exchange(may_be_torn_, false)) return;
  const bool drops_writes = !equal_ignoring_case(value_in(conf, "aof-load-truncated"), "no");
  std::vector<TrimmedFile> trimmed;
  if (const Outcome done = trim_aof(data_paths(conf), drops_writes, trimmed); !done.ok())
    log_warning("aof_not_trimmed", {{"reason", done.error().message}});
  for (const auto& [path, kept, cut] : trimmed)
    log_warning("aof_trimmed", {{"file", path}, {"kept_bytes", kept}, {"cut_bytes", cut}});
}

void DataRepair::on_log(std::string_view lines) {
  while (!lines.empty()) evidence_.on_line(take_until(lines, '\n'));
}

void DataRepair::on_loaded() {
  evidence_.on_loaded();
  failed_loads_ = 0;
  may_be_torn_ = false;
}

void DataRepair::on_end(const RedisConf& conf) {
  const auto is_valkeys = [](const fs::path& file) {
    constexpr std::string_view kHead = "VALKEY";
    std::string head;
    return read_start(file, kHead.size(), head) && head == kHead;
  };
  // blames_files() is called twice on purpose. The first call looks only at Redis's log, and rules
  // out an ordinary crash without disk access that would delay the failover. The second call also
  // considers whether a file is in Valkey's format, which Redis wrongly reports as damage.
  const DataPaths data = data_paths(conf);
  const bool blamed = evidence_.blames_files(false) && !paths_to_move(data).empty() &&
                      evidence_.blames_files(std::ranges::any_of(data_files(data), is_valkeys));
  failed_loads_ = blamed ? failed_loads_ + 1 : 0;
  may_be_torn_ |= failed_loads_ == 1;
}

bool DataRepair::set_aside(const RedisConf& conf, bool has_primary) {
  const Result<std::string> folder = move_aside(conf, failed_loads_, has_primary);
  if (!folder.ok()) {
    const std::string& why = folder.error().message;
    if (std::exchange(why_kept_, why) != why || failed_loads_ == 1)
      log_error("data_damaged", {{"dir", data_directory(conf).string()}, {"kept_because", why}});
    return false;
  }
  log_error("data_set_aside", {{"folder", *folder}, {"effect", "this member takes a full copy"}});
  failed_loads_ = 0;
  return true;
}

Findings aside_findings(const RedisConf& conf) {
  Findings all;
  for (std::size_t i = 0; i < kAsideFoldersMax; ++i) {
    const fs::path folder = aside_path(conf, i);
    if (::access(folder.c_str(), F_OK) == 0) all.push_back(data_set_aside(folder));
  }
  return all;
}

Finding DataRepair::damage_finding(const RedisConf& conf) const {
  return cannot_load(data_directory(conf), why_kept_);
}

}  // namespace azimuth
