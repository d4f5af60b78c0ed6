// Simulated system calls for files. They operate on the Disk of the Program that is currently
// running. The linker redirects the product's calls here, as described in system_calls.cpp.
#include <fcntl.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>

#include "tests/sim/os/program.h"
#include "tests/sim/os/thread.h"

namespace azimuth::sim {
namespace {

constexpr std::size_t kDiskBlockBytes = 4096;

class DiskFile final : public File {
 public:
  DiskFile(Program& program, std::shared_ptr<Disk::Inode> its_inode, bool appends)
      : inode(std::move(its_inode)), program_(program), at_(appends ? inode->bytes.size() : 0) {}

  std::string_view input() const override { return std::string_view(inode->bytes).substr(at_); }
  void consume(std::size_t bytes) override { at_ += bytes; }
  ssize_t why_no_input() override { return 0; }

  // A full disk may still accept some of the bytes.
  ssize_t write(std::string_view bytes) override {
    Disk* const disk = program_.disk;
    if (disk == nullptr) return -EIO;
    const bool in_place =
        inode->has_block && at_ < inode->bytes.size() && at_ + bytes.size() <= kDiskBlockBytes;
    if (disk->room == Disk::Room::kNone || (disk->room == Disk::Room::kInPlace && !in_place)) {
      bytes = bytes.substr(0, at_ == 0 ? 0 : program_.tcp.random.below(bytes.size()));
      if (bytes.empty()) return -ENOSPC;
    }
    program_.tcp.scheduler.note(bytes);
    inode->bytes.replace(at_, bytes.size(), bytes);
    inode->has_block = true;
    at_ += bytes.size();
    disk->on_step();
    return static_cast<ssize_t>(bytes.size());
  }

  const std::shared_ptr<Disk::Inode> inode;

 private:
  Program& program_;
  std::size_t at_;
};

// Applies `change` to the running program's disk. `change` must return 0 or an errno. Like a libc
// call, change_disk() returns 0 on success, and otherwise sets errno and returns -1.
int change_disk(const std::function<int(Disk&)>& change) {
  Disk* const disk = Program::current->disk;
  errno = disk != nullptr ? change(*disk) : EIO;
  if (errno != 0) return -1;
  disk->on_step();
  return 0;
}

// Blocks the calling thread for the simulated duration of one fsync. The program may crash during
// the wait, so `program.disk` can be null afterwards.
void await_disk(Program& program) {
  const auto hang_left = [&]() -> Time {
    if (program.disk == nullptr) return 0;
    return std::max<Time>(program.disk->hangs_until - program.tcp.scheduler.now(), 0);
  };
  const Time takes = program.disk != nullptr ? program.disk->sync_takes : 0;
  if (takes + hang_left() == 0) return;
  if (Thread::current == nullptr) {
    ++program.disk->blocking_syncs;
    return program.block_control(takes + hang_left());
  }
  Thread::current->sleep(takes);
  while (hang_left() > 0 && !Thread::current->joined) Thread::current->sleep(ms(200));
}

}  // namespace

// The build uses 64-bit file offsets, so some calls have other names, such as open64.
// NOLINTBEGIN(bugprone-reserved-identifier,readability-identifier-naming): the linker's names
extern "C" {

int __wrap_open64(const char*, int, int) {
  return Program::current->open(std::make_shared<File>());
}

int __wrap_openat64(int, const char* name, int flags, int) {
  Program& program = *Program::current;
  errno = program.disk == nullptr ? EIO : ENOENT;
  if (program.disk == nullptr) return -1;
  const bool exists = program.disk->inodes.contains(name);
  if (!exists && (flags & O_CREAT) == 0) return -1;
  if (!exists || (flags & O_TRUNC) != 0) program.disk->put(name, {});
  program.tcp.scheduler.note(name);
  const bool appends = (flags & O_APPEND) != 0;
  return program.open(std::make_shared<DiskFile>(program, program.disk->inodes[name], appends));
}

int __wrap_faccessat(int, const char* name, int, int) {
  const Disk* const disk = Program::current->disk;
  errno = ENOENT;
  return disk != nullptr && disk->inodes.contains(name) ? 0 : -1;
}

int __wrap_flock(int, int) { return 0; }

int __wrap_fsync(int fd) {
  await_disk(*Program::current);
  return change_disk([fd](Disk&) {
    if (const auto* const file = Program::current->file<DiskFile>(fd))
      file->inode->synced = file->inode->bytes.size();
    return 0;
  });
}

int __wrap_fdatasync(int fd) { return __wrap_fsync(fd); }

int __wrap_ftruncate64(int fd, off_t size) {
  return change_disk([=](Disk&) {
    Program::current->file<DiskFile>(fd)->inode->bytes.resize(static_cast<std::size_t>(size));
    return 0;
  });
}

int __wrap_unlinkat(int, const char* name, int) {
  Program::current->tcp.scheduler.note(name);
  return change_disk([name](Disk& disk) {
    if (disk.inodes.erase(name) == 0) return ENOENT;
    disk.on_name(name);
    return 0;
  });
}

int __wrap_renameat2(int, const char* from, int, const char* to, unsigned flags) {
  Program::current->tcp.scheduler.note(to);
  return change_disk([=](Disk& disk) {
    const bool exchanges = flags == RENAME_EXCHANGE;
    if (!disk.inodes.contains(from) || (exchanges && !disk.inodes.contains(to))) return ENOENT;
    std::swap(disk.inodes[from], disk.inodes[to]);
    if (!exchanges) disk.inodes.erase(from);
    disk.on_name(to);
    return 0;
  });
}

int __wrap_renameat(int, const char* from, int, const char* to) {
  return __wrap_renameat2(0, from, 0, to, 0);
}

}  // extern "C"
// NOLINTEND(bugprone-reserved-identifier,readability-identifier-naming)

}  // namespace azimuth::sim
