#include "proxy/tools/node_secret.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <map>
#include <optional>
#include <utility>

#include "conf/quoted.h"
#include "proxy/net/socket.h"
#include "proxy/net/tcp_listeners.h"
#include "proxy/tools/doctor_machine.h"
#include "proxy/tools/status_client.h"

namespace azimuth {
namespace {

constexpr std::string_view kNoListener = "this machine shows no listener on that port";

struct PasswordOffer {
  std::optional<SecretOrigin> origin = {};
  std::string why_withheld = {};  // from the last request
};

std::map<std::string, PasswordOffer> password_offers;  // by environment variable

// Whether `listener` may take the connections to `address`. An IPv6 socket may take IPv4 ones, too.
bool takes_connections(const Endpoint& listener, const SocketAddress& address) {
  const SocketAddress target = unmapped(address);
  if (is_wildcard(listener)) return is_ipv6(listener) || target.family() == AF_INET;
  // The texts have no IPv6 scope, which /proc/net does not show.
  const std::optional<SocketAddress> bound = numeric_address(listener);
  return bound && address_text(unmapped(*bound), false) == address_text(target, false);
}

// Judged by the modes of the file and of the folders above it.
bool is_readable_by(uid_t user, const std::string& file) {
  const auto account = find_account([&](const Account& each) { return each.user == user; });
  std::error_code error;
  mode_t right = S_IROTH;
  for (auto path = std::filesystem::canonical(file, error); path != "/"; right = S_IXOTH) {
    struct stat facts {};
    if (::stat(path.c_str(), &facts) != 0) return false;
    const bool in_group = account && account->groups.front() == facts.st_gid;
    const unsigned shift = facts.st_uid == user ? 6 : in_group ? 3 : 0;
    if ((facts.st_mode & (right << shift)) == 0) return false;
    path = path.parent_path();
  }
  return true;
}

}  // namespace

std::string why_withheld(const std::optional<SecretOrigin>& origin, const Endpoint& admin) {
  if (!origin || admin.kind != Endpoint::Kind::kTcp) return {};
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
  const bool owns_data = ::stat(origin->data_dir.c_str(), &folder) == 0 && folder.st_uid == user;
  if (user == 0 || user == ::geteuid() || owns_data || is_readable_by(user, origin->file))
    return {};
  return "the listener belongs to the user " + std::to_string(user) + ", who " +
         (origin->file.empty() ? "does not own " + printable(origin->data_dir)
                               : "cannot read " + printable(origin->file));
}

void offer_password(const char* variable, const std::string& password, SecretOrigin origin) {
  if (password.empty() || std::getenv(variable) != nullptr) return;
  ::setenv(variable, password.c_str(), 0);
  password_offers[variable].origin = std::move(origin);
}

const char* password_for(const char* variable, const Endpoint& admin) {
  PasswordOffer& offer = password_offers[variable];
  const std::string& why = offer.why_withheld = why_withheld(offer.origin, admin);
  if (why.empty()) return std::getenv(variable);
  // A node that is merely down is reported by the request. Later requests do not repeat the line.
  static bool warned = false;
  if (why != kNoListener && !std::exchange(warned, true)) {
    std::fprintf(stderr, "azimuth: sending no password to %s: %s\n", to_string(admin).c_str(),
                 why.c_str());
  }
  return nullptr;
}

std::string why_last_withheld(const char* variable) {
  return password_offers[variable].why_withheld;
}

}  // namespace azimuth
