// Keeps one small file of data_dir up to date, without making the control thread wait for a slow
// disk.
//
// Invariants: the latest text is written last, and texts in between may be skipped. A failed write
// is not repeated. Of several failures in a row, the first is logged. Owned by the control thread.
#pragma once

#include <optional>
#include <string>

#include "proxy/group/data_dir/background_save.h"
#include "proxy/group/data_dir/state_file.h"

namespace azimuth {

class BackgroundFile {
 public:
  // `directory` must outlive this object. `failure_event` is the name of the log event that reports
  // a failed write. `wait` is as in BackgroundSave::start().
  BackgroundFile(const StateFile& directory, const SavedFile& file, const char* failure_event,
                 Duration wait = BackgroundSave::kHealthySave)
      : directory_(directory), file_(file), failure_event_(failure_event), wait_(wait) {}
  // Waits until the latest text is written.
  ~BackgroundFile();

  void replace(std::string text);
  // Collects the result of a finished write, and starts the next write if a newer text is waiting.
  // The owner must call this regularly (see next_wakeup()).
  void poll();
  // Whether the latest text is still on its way to the disk.
  bool pending() const { return save_.pending(); }
  // Whether the write of the latest text has failed.
  bool failed() const { return failed_ && !pending(); }
  Instant since() const { return save_.since(); }
  Instant next_wakeup(Instant now) const { return save_.next_wakeup(now); }

 private:
  const StateFile& directory_;
  const SavedFile file_;
  const char* const failure_event_;
  const Duration wait_;
  std::optional<std::string> next_text_;
  bool failed_ = false;  // whether the last finished write has failed
  BackgroundSave save_;
};

}  // namespace azimuth
