#include "proxy/group/data_dir/background_file.h"

#include <utility>

#include "proxy/base/log.h"

namespace azimuth {

BackgroundFile::~BackgroundFile() {
  save_ = {};  // waits for the running write
  if (next_text_) (void)directory_.replace(file_, *next_text_);
}

void BackgroundFile::replace(std::string text) {
  next_text_ = std::move(text);
  poll();
}

void BackgroundFile::poll() {
  for (;;) {
    if (const std::optional<Outcome> saved = save_.take_result()) {
      if (!saved->ok() && !failed_)
        log_warning(failure_event_, {{"reason", saved->error().message}});
      failed_ = !saved->ok();
    }
    if (pending() || !next_text_) return;
    save_.start([this, text = std::move(*next_text_)] { return directory_.replace(file_, text); },
                wait_);
    next_text_.reset();
  }
}

}  // namespace azimuth
