#include "proxy/tools/node_secret.h"

#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <map>
#include <memory>
#include <optional>
#include <utility>

#include "conf/quoted.h"
#include "proxy/group/network/node_probe.h"
#include "proxy/net/socket.h"
#include "proxy/net/tcp_listeners.h"
#include "proxy/tools/status_client.h"

namespace azimuth {
namespace {

constexpr std::string_view kNoListener = "nothing on this machine listens there";

std::map<std::string, SecretOrigin> offered_origins;  // by environment variable

// Whether `listener` may take the connections to `address`. An IPv6 socket may take IPv4 ones, too.
bool takes_connections(const Endpoint& listener, const SocketAddress& address) {
  if (is_wildcard(listener)) return is_ipv6(listener) || address.family() == AF_INET;
  const std::string mapped = "::ffff:";
  const std::size_t skipped =
      address.family() == AF_INET && listener.host.starts_with(mapped) ? mapped.size() : 0;
  return numeric_address(tcp_endpoint(listener.host.substr(skipped), listener.port)) == address;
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
  const auto listeners = is_local_address(*address) ? tcp_listeners(admin.port) : std::nullopt;
  if (!listeners) return {};
  const auto listener = std::ranges::find_if(*listeners, [&](const TcpListener& each) {
    return takes_connections(each.address, *address);
  });
  if (listener == listeners->end()) return std::string(kNoListener);
  const uid_t user = listener->user;
  struct stat folder {};
  const bool owns_data = ::stat(origin.data_dir.c_str(), &folder) == 0 && folder.st_uid == user;
  if (user == 0 || user == ::geteuid() || owns_data || is_readable_by(user, origin.file)) return {};
  return "the listener belongs to the user " + std::to_string(user) + ", who cannot read " +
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
