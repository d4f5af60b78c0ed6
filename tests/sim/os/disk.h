// The data_dir of a machine: one folder of small files, which outlives the programs that use it.
//
// Invariants: a power cut loses only unsynced bytes. A change of a file name is durable at once.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>

#include "tests/sim/random.h"
#include "tests/sim/scheduler.h"

namespace azimuth::sim {

// The data_dir setting of every simulated node. Any directory that really exists will do, because
// azimuth checks only its existence on the real file system. All files that azimuth opens in it are
// redirected to the simulated Disk.
constexpr const char* kDataDir = "/proc";

class Disk {
 public:
  struct Inode {
    std::string bytes;
    std::size_t synced = 0;  // how many of `bytes` are synced
    // Whether the file has a disk block allocated, and so can be overwritten in place.
    bool has_block = false;
  };
  using Files = std::map<std::string, std::string>;
  // How much free space the disk has. With kInPlace it is full, but existing bytes can be
  // overwritten. With kNone even overwrites fail, as on a full copy-on-write file system.
  enum class Room : std::uint8_t { kEnough, kInPlace, kNone };

  Files files() const {
    Files all;
    for (const auto& [name, inode] : inodes) all[name] = inode->bytes;
    return all;
  }
  void set_files(const Files& files) {
    inodes.clear();
    for (const auto& [name, bytes] : files) put(name, bytes);
  }
  // Returns the file's content, or an empty string if the file does not exist.
  std::string read(const std::string& name) const {
    const auto found = inodes.find(name);
    return found != inodes.end() ? found->second->bytes : "";
  }
  void put(const std::string& name, const std::string& bytes) {
    inodes[name] = std::make_shared<Inode>(Inode{bytes, bytes.size(), !bytes.empty()});
  }
  void lose_power(Random& random) {
    for (auto& [name, inode] : inodes) {
      if (inode->synced >= inode->bytes.size()) continue;
      inode->synced += random.below(inode->bytes.size() - inode->synced + 1);
      inode->bytes.resize(inode->synced);
    }
  }

  std::map<std::string, std::shared_ptr<Inode>> inodes;
  Room room = Room::kEnough;
  bool was_full = false;  // at any time in this run
  Time sync_takes = 0;    // the duration of each fsync
  Time hangs_until = 0;   // no fsync ends before this time
  // Counts the slow fsyncs that have blocked azimuth's control thread, instead of running on a
  // background thread.
  unsigned blocking_syncs = 0;
  // Called after a program has renamed a file to `name`, or has deleted `name`.
  std::function<void(const std::string& name)> on_name = [](const std::string&) {};
  // Called after each change to the disk. The hook may kill the program.
  std::function<void()> on_step = [] {};
};

}  // namespace azimuth::sim
