#include "proxy/tools/top.h"

#include <poll.h>
#include <sys/ioctl.h>
#include <sys/signalfd.h>
#include <termios.h>
#include <unistd.h>

#include <array>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <limits>
#include <utility>
#include <vector>

#include "proxy/base/clock.h"
#include "proxy/live/screen.h"
#include "proxy/tools/status_client.h"

namespace azimuth {
namespace {

constexpr Duration kFrameLasts = seconds(1);
constexpr uint32_t kFirstFrameTimeoutMs = 5000;
// The request timeout for each frame after the first. It is short, because key presses are not
// handled while a request waits for the node.
constexpr uint32_t kFrameTimeoutMs = 1500;
constexpr useconds_t kCollectingUs = 300'000;

const char* variable(const char* name) {
  const char* const value = std::getenv(name);
  return value != nullptr ? value : "";
}

bool locale_is_utf8() {
  for (const char* name : {"LC_ALL", "LC_CTYPE", "LANG"}) {
    if (*variable(name) != 0) return ::strcasestr(variable(name), "utf") != nullptr;
  }
  return false;
}

bool has_terminal() {
  return ::isatty(STDOUT_FILENO) != 0 && std::strcmp(variable("TERM"), "dumb") != 0;
}

live::Screen present_screen() {
  live::Screen screen;
  winsize size{};
  if (::ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_col > 0 && size.ws_row > 0) {
    screen.columns = size.ws_col;
    screen.rows = size.ws_row;
  }
  screen.color = has_terminal() && prints_colors();
  screen.unicode = locale_is_utf8();
  return screen;
}

// Fetches the node's current statistics, history and events into `snapshot`, and returns "". On
// failure, returns the reason and leaves `snapshot` unchanged.
std::string refresh_snapshot(const Endpoint& node, uint32_t timeout_ms, live::Snapshot& snapshot) {
  live::Snapshot fresh;
  fresh.taken_unix_ms = (clock_now() + clock_day()).ms;
  for (const auto& [path, body] : {std::pair{"/live/now", &fresh.now},
                                   {"/live/history", &fresh.history},
                                   {"/live/events", &fresh.events}}) {
    Result<HttpReply> reply = http_request(node, "GET", path, timeout_ms);
    if (!reply.ok()) return reply.error().message;
    if (reply->status == 401) return why_unauthorized();
    if (reply->status == 404) return "it has no live page; for an older release use azimuth status";
    *body = std::move((*reply).body);
  }
  if (!live::draw(fresh, {.rows = std::numeric_limits<size_t>::max()}))
    return "what answers there is not azimuth";
  snapshot = std::move(fresh);
  return "";
}

// Switches the terminal to its alternate screen and to unbuffered input while this object exists.
// Signals are read through a signalfd, so that they cannot end the process before it has restored
// the terminal.
class FullScreen {
 public:
  FullScreen() {
    sigset_t signals;
    sigemptyset(&signals);
    for (const int each : {SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGTSTP, SIGWINCH})
      sigaddset(&signals, each);
    signals_ = ::signalfd(-1, &signals, SFD_CLOEXEC);
    if (signals_ >= 0) ::sigprocmask(SIG_BLOCK, &signals, nullptr);
    enter();
  }
  ~FullScreen() {
    restore();
    ::close(signals_);
  }
  FullScreen(const FullScreen&) = delete;
  FullScreen& operator=(const FullScreen&) = delete;

  static void show(const std::vector<std::string>& lines, size_t rows) {
    std::string frame;
    for (size_t i = 0; i < rows; ++i) {
      frame += "\033[" + std::to_string(i + 1) + "H\033[K" + (i < lines.size() ? lines[i] : "");
    }
    put(frame.c_str());
  }

  // Waits until `deadline`, a key or a signal. Returns false if the user wants to quit.
  bool wait(Instant deadline) {
    std::array<pollfd, 2> inputs = {
        {{signals_, POLLIN, 0}, {has_keys_ ? STDIN_FILENO : -1, POLLIN, 0}}};
    ::poll(inputs.data(), inputs.size(), static_cast<int>(ms_until(deadline, clock_now())));
    signalfd_siginfo caught{};
    if (inputs[0].revents != 0 && ::read(signals_, &caught, sizeof caught) > 0) {
      if (caught.ssi_signo != SIGTSTP) return caught.ssi_signo == SIGWINCH;
      restore();
      std::raise(SIGSTOP);
      enter();
      return true;
    }
    if (inputs[1].revents == 0) return true;
    std::array<char, 64> keys{};
    return ::read(STDIN_FILENO, keys.data(), keys.size() - 1) > 0 &&
           std::strchr(keys.data(), 'q') == nullptr;
  }

 private:
  static void put(const char* text) {
    std::fputs(text, stdout);
    std::fflush(stdout);
  }
  void enter() {
    has_keys_ = ::tcgetattr(STDIN_FILENO, &saved_) == 0;
    termios unbuffered = saved_;
    unbuffered.c_lflag &= ~static_cast<tcflag_t>(ICANON | ECHO);
    if (has_keys_) ::tcsetattr(STDIN_FILENO, TCSANOW, &unbuffered);
    put("\033[?1049h\033[?25l");
  }
  void restore() {
    put("\033[?25h\033[?1049l");
    if (has_keys_) ::tcsetattr(STDIN_FILENO, TCSANOW, &saved_);
  }

  int signals_ = -1;
  bool has_keys_ = false;
  termios saved_{};
};

void keep_drawing(const Endpoint& node, live::Snapshot snapshot) {
  FullScreen terminal;
  std::string alert;
  Instant due = clock_now() + kFrameLasts;
  do {
    if (clock_now() >= due) {
      due = clock_now() + kFrameLasts;
      alert = refresh_snapshot(node, kFrameTimeoutMs, snapshot);
      if (!alert.empty()) alert.insert(0, "Out of date. " + to_string(node) + ": ");
    }
    const live::Screen screen = present_screen();
    FullScreen::show(live::draw(snapshot, screen, alert).value(), screen.rows);
  } while (terminal.wait(due));
}

}  // namespace

int run_top(const std::string& address, bool once) {
  const Endpoint node = AskedNode("top", address).endpoint();
  live::Snapshot snapshot;
  const std::string why_not = refresh_snapshot(node, kFirstFrameTimeoutMs, snapshot);
  if (!why_not.empty()) {
    std::fprintf(stderr, "azimuth top: cannot ask the admin listener at %s (--addr): %s\n",
                 to_string(node).c_str(), why_not.c_str());
    return 1;
  }
  // The first request made the node start collecting statistics from the other nodes. Wait for
  // those statistics to arrive, and fetch a second time.
  ::usleep(kCollectingUs);
  refresh_snapshot(node, kFirstFrameTimeoutMs, snapshot);
  if (!once && has_terminal()) {
    keep_drawing(node, std::move(snapshot));
    return 0;
  }
  live::Screen screen = present_screen();
  screen.rows = std::numeric_limits<size_t>::max();
  const std::vector<std::string> lines = live::draw(snapshot, screen).value();
  for (const std::string& line : lines) std::puts(line.c_str());
  return std::fflush(stdout) == 0 ? 0 : 1;
}

}  // namespace azimuth
