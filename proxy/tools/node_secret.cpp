#include "proxy/tools/node_secret.h"

#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <map>
#include <memory>
#include <optional>
#include <sstream>
#include <utility>

#include "conf/quoted.h"
#include "proxy/group/network/node_probe.h"
#include "proxy/net/socket.h"
#include "proxy/tools/status_client.h"

namespace azimuth {
namespace {

constexpr const char* kTcpTable = "/proc/net/tcp";
constexpr std::string_view kNoListener = "nothing on this machine listens there";

std::map<std::string, SecretOrigin> offered_origins;  // by environment variable

// The address as the kernel's tables spell it: 32-bit words in this machine's byte order.
std::string table_text(const SocketAddress& address) {
  std::array<std::uint32_t, 4> words{};
  const bool is_v6 = address.family() == AF_INET6;
  const std::size_t at =
      is_v6 ? offsetof(sockaddr_in6, sin6_addr) : offsetof(sockaddr_in, sin_addr);
  std::memcpy(words.data(), reinterpret_cast<const char*>(address.get()) + at, sizeof words);
  std::array<char, 40> text{};
  std::snprintf(text.data(), text.size(), "%08X%08X%08X%08X:%04X", words[0], words[1], words[2],
                words[3], address.port());
  return is_v6 ? std::string(text.data()) : std::string(text.data()).erase(8, 24);
}

// The user whose socket takes connections to `address`. An IPv6 socket may take IPv4 ones, too.
std::optional<uid_t> listening_user(const SocketAddress& address) {
  const std::string wanted = table_text(address), port = wanted.substr(wanted.find(':'));
  for (const std::string version : {"", "6"}) {
    if (version.empty() && address.family() == AF_INET6) continue;
    const std::string mapped = wanted.size() < 32 ? "0000000000000000FFFF0000" + wanted : wanted;
    std::ifstream table(kTcpTable + version);
    for (std::string line; std::getline(table, line);) {
      std::istringstream row(line);
      std::string skipped, local, state;
      uid_t user = 0;
      row >> skipped >> local >> skipped >> state >> skipped >> skipped >> skipped >> user;
      if (!row || state != "0A" || !local.ends_with(port)) continue;  // 0A: listening
      if (local == wanted || local == mapped || local[local.find_first_not_of('0')] == ':')
        return user;
    }
  }
  return std::nullopt;
}

// The file is read directly, since the static binary has no name service switch.
bool is_main_group(uid_t user, gid_t group) {
  const std::unique_ptr<FILE, int (*)(FILE*)> users(std::fopen("/etc/passwd", "re"), std::fclose);
  while (const passwd* const each = users ? ::fgetpwent(users.get()) : nullptr) {
    if (each->pw_uid == user) return each->pw_gid == group;
  }
  return false;
}

// Judged by the modes of the file and of the folders above it.
bool is_readable_by(uid_t user, const std::string& file) {
  std::error_code error;
  mode_t right = S_IROTH;
  for (auto path = std::filesystem::canonical(file, error); path != "/"; right = S_IXOTH) {
    struct stat facts {};
    if (::stat(path.c_str(), &facts) != 0) return false;
    const unsigned shift = facts.st_uid == user ? 6 : is_main_group(user, facts.st_gid) ? 3 : 0;
    if ((facts.st_mode & (right << shift)) == 0) return false;
    path = path.parent_path();
  }
  return true;
}

}  // namespace

std::string why_withheld(const SecretOrigin& origin, const Endpoint& admin) {
  if (origin.file.empty() || admin.kind != Endpoint::Kind::kTcp) return {};
  std::string error;
  const std::optional<SocketAddress> address = resolve_address(reached_locally(admin), error);
  if (!address) return std::string(kNoListener);
  if (!is_local_address(*address) || ::access(kTcpTable, R_OK) != 0) return {};
  const std::optional<uid_t> user = listening_user(*address);
  if (!user) return std::string(kNoListener);
  struct stat folder {};
  const bool owns_data = ::stat(origin.data_dir.c_str(), &folder) == 0 && folder.st_uid == *user;
  if (*user == 0 || *user == ::geteuid() || owns_data || is_readable_by(*user, origin.file))
    return {};
  return "the listener belongs to the user " + std::to_string(*user) + ", who cannot read " +
         printable(origin.file);
}

void offer_password(const char* variable, const std::string& password, SecretOrigin origin) {
  if (password.empty() || std::getenv(variable) != nullptr) return;
  ::setenv(variable, password.c_str(), 0);
  offered_origins[variable] = std::move(origin);
}

const char* password_for(const char* variable, const Endpoint& admin) {
  const std::string why = why_withheld(offered_origins[variable], admin);
  if (why.empty()) return std::getenv(variable);
  // A node that is merely down is reported by the request. Later requests do not repeat the line.
  static bool warned = false;
  if (why != kNoListener && !std::exchange(warned, true)) {
    std::fprintf(stderr, "azimuth: sending no password to %s: %s\n", to_string(admin).c_str(),
                 why.c_str());
  }
  return nullptr;
}

}  // namespace azimuth
