#include "proxy/tools/progress_bar.h"

#include <sys/ioctl.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <utility>

#include "conf/quoted.h"
#include "conf/units.h"
#include "proxy/base/clock.h"

namespace azimuth {
namespace {

constexpr Duration kProgressBarEvery = milliseconds(100);
constexpr Duration kProgressLineEvery = seconds(5);
constexpr std::size_t kProgressBarColumns = 20;

}  // namespace

ProgressBar::ProgressBar() : on_terminal_(::isatty(STDERR_FILENO) == 1), shown_(clock_now()) {}

void ProgressBar::show(std::string_view step, std::uint64_t percent, std::uint64_t bytes) {
  const Instant now = clock_now();
  const bool is_new = step != step_;
  if (is_new) left_ = {};
  step_ = step;
  percent = std::min<std::uint64_t>(percent, 100);
  left_.on_share(now, static_cast<double>(percent) / 100);
  const bool is_due = on_terminal_ ? is_new || now - shown_ >= kProgressBarEvery
                                   : now - shown_ >= kProgressLineEvery;
  if (!is_due) return;
  shown_ = now;
  std::string text = printable(step);
  if (bytes != 0) text += ", " + size_text(bytes, SizeStyle::kLong);
  if (percent != 0 && !on_terminal_) text += ", " + std::to_string(percent) + " %";
  if (left_.in_seconds() != 0) text += ", " + time_left_text(left_.in_seconds());
  if (on_terminal_) {
    draw(percent, text);
  } else {
    std::fprintf(stderr, "%s\n", text.c_str());
  }
}

void ProgressBar::erase() {
  if (!std::exchange(is_drawn_, false)) return;
  std::fputs("\r\x1b[K", stderr);
}

void ProgressBar::draw(std::uint64_t percent, const std::string& text) {
  std::string bar(percent * kProgressBarColumns / 100, '#');
  bar.resize(kProgressBarColumns, '.');
  std::string line = "[" + bar + "] " + std::to_string(percent) + " %  " + text;
  // Cut the line to the terminal's width, because "\r" cannot overwrite a wrapped line.
  if (winsize size{}; ::ioctl(STDERR_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_col != 0) {
    line.resize(std::min<std::size_t>(line.size(), size.ws_col - 1U));
  }
  // The final "\r" lets the log of a node that shares the terminal overwrite the bar.
  std::fprintf(stderr, "\r%s\x1b[K\r", line.c_str());
  is_drawn_ = true;
}

}  // namespace azimuth
