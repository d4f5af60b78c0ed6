#include "proxy/setup/prompt.h"

#include <termios.h>
#include <unistd.h>

#include <array>
#include <cstdio>
#include <cstring>

#include "conf/limits.h"

namespace azimuth::setup {

std::string read_secret(const std::string& prompt) {
  termios before{};
  const bool terminal = ::tcgetattr(STDIN_FILENO, &before) == 0;
  if (terminal) {
    termios quiet = before;
    quiet.c_lflag = (quiet.c_lflag & ~static_cast<tcflag_t>(ECHO)) | ECHONL;
    ::tcsetattr(STDIN_FILENO, TCSANOW, &quiet);
    std::fputs(prompt.c_str(), stderr);
  }
  std::array<char, 32 * kKiB> line{};
  const bool read = std::fgets(line.data(), line.size(), stdin) != nullptr;
  if (terminal) ::tcsetattr(STDIN_FILENO, TCSANOW, &before);
  return read ? std::string(line.data(), std::strcspn(line.data(), "\r\n")) : std::string();
}

}  // namespace azimuth::setup
