#include "proxy/backup/progress_bar.h"

#include <sys/ioctl.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>

#include "conf/quoted.h"
#include "proxy/backup/conversation.h"
#include "proxy/base/clock.h"

namespace azimuth::backup {
namespace {

constexpr Duration kDrawEvery = milliseconds(100);
constexpr std::size_t kBarColumns = 20;

}  // namespace

ProgressBar::ProgressBar() : on_terminal_(::isatty(STDERR_FILENO) == 1) {}

ProgressBar::~ProgressBar() {
  if (!step_.empty()) std::fputs("\r\x1b[K", stderr);
}

void ProgressBar::show(std::string_view step, std::uint64_t percent, std::uint64_t bytes) {
  if (!on_terminal_ || (step == step_ && clock_now() - drawn_ < kDrawEvery)) return;
  step_ = step;
  drawn_ = clock_now();
  percent = std::min<std::uint64_t>(percent, 100);
  std::string bar(percent * kBarColumns / 100, '#');
  bar.resize(kBarColumns, '.');
  std::string line = "[" + bar + "] " + std::to_string(percent) + " %  " + printable(step);
  if (bytes != 0) line += ", " + size_text(bytes);
  // A line that wraps cannot be drawn over.
  if (winsize size{}; ::ioctl(STDERR_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_col != 0) {
    line.resize(std::min<std::size_t>(line.size(), size.ws_col - 1U));
  }
  std::fprintf(stderr, "\r%s\x1b[K", line.c_str());
}

}  // namespace azimuth::backup
