#include "proxy/group/data_dir/aof_mark_file.h"

#include <string>
#include <system_error>
#include <utility>

#include "proxy/base/log.h"

namespace azimuth {

AofMarkFile::AofMarkFile(const StateFile& directory)
    : directory_(directory),
      mark_(decode_aof_mark(directory.read(saved::kAofMark), directory.read(saved::kAofReached),
                            directory.read(saved::kAofSize))) {}

AofMarkFile::~AofMarkFile() {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  wake_.notify_one();
  if (writer_.joinable()) writer_.join();
}

void AofMarkFile::set(const std::optional<AofMark>& mark) {
  if (mark == mark_) return;
  {
    const std::lock_guard lock(mutex_);
    mark_ = mark;
    changed_ = true;
  }
  wake_.notify_one();
  if (writer_.joinable()) return;
  try {
    writer_ = std::thread([this] { write_changes(); });
  } catch (const std::system_error& no_thread) {
    log_warning("aof_mark_not_saved", {{"reason", no_thread.what()}});
  }
}

void AofMarkFile::write_changes() {
  bool failing = false;
  const auto write = [this](const SavedFile& file, const std::string& text) -> Outcome {
    return directory_.read(file) == text ? Done{} : directory_.replace(file, text);
  };
  for (;;) {
    std::unique_lock lock(mutex_);
    wake_.wait(lock, [this] { return changed_ || stopping_; });
    if (!std::exchange(changed_, false)) return;
    const std::string text = mark_ ? encode(*mark_) : std::string();
    const std::string reached = mark_ && mark_->reached ? encode(*mark_->reached) : std::string();
    const std::string size = mark_ ? encode_size(*mark_) : std::string();
    lock.unlock();
    if (!write(saved::kAofSize, size).ok()) (void)write(saved::kAofSize, {});
    Outcome saved = write(saved::kAofReached, reached);
    // A failed write leaves an old offset in aof.reached. An election would then underestimate how
    // much data this Redis had. So empty the file, which works even on a full disk.
    if (!saved.ok()) (void)write(saved::kAofReached, {});
    if (saved.ok()) saved = write(saved::kAofMark, text);
    if (!saved.ok() && !failing) {
      log_warning("aof_mark_not_saved", {{"reason", saved.error().message}});
    }
    failing = !saved.ok();
  }
}

}  // namespace azimuth
