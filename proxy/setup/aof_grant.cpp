#include "proxy/setup/aof_grant.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <cerrno>
#include <cstdio>
#include <cstring>

#include "conf/quoted.h"
#include "proxy/control/redis/aof_watch.h"
#include "proxy/group/redis/blocking_socket.h"
#include "proxy/net/files.h"
#include "proxy/net/host_addresses.h"
#include "proxy/setup/launch.h"
#include "proxy/setup/refusal.h"

namespace azimuth::setup {
namespace {

constexpr const char* kDropIns = "/etc/systemd/system/azimuth.service.d";

// The group goes by its number, or the service would no longer start once that package is purged.
std::string drop_in_text(const Account& service, const std::string& group, gid_t id) {
  std::string text =
      "# Written by azimuth, which reads Redis's append-only file after a crash. The service\n"
      "# cannot write there. To refuse this right for good, empty this file.\n"
      "[Service]\n# The group " +
      group + ":\nSupplementaryGroups=" + std::to_string(id) + "\n";
  const std::string settings = "/etc/" + group;
  if (is_readable_by(service, settings)) return text;
  return text + "# Remove the next line if azimuth is to read certificates in that folder.\n" +
         "InaccessiblePaths=-" + settings + "\n";
}

[[noreturn]] void cannot_write(const std::string& path) {
  const std::string why = std::strerror(errno);
  throw Refusal("cannot write " + path + ": " + why);
}

std::string dir_of_redis(const RunOptions& options) {
  const RedisSettings login = options.settings.redis.value_or(RedisSettings());
  const std::string name = "Redis at " + to_string(login.address);
  const SocketAddress address = must(address_to_dial(login.address), name + ": ");
  const TlsTarget tls = options.tls.target(login.address);
  const auto open = [&](RedisSocket& socket) { return socket.open(address, tls); };
  try {
    merge::Redis redis(blocking_server(name, {}, open, seconds(5), login.username, login.password));
    const merge::Reply reply = redis.ask({"CONFIG", "GET", "dir"});
    return reply.elements.empty() ? "" : reply.elements.back().text.value_or("");
  } catch (const merge::Failure& failure) {
    throw Refusal(std::string(failure.what()) + "; name Redis's folder: azimuth allow-aof DIR");
  }
}

}  // namespace

std::string grant_aof(const Account& user, const std::string& dir) {
  const Account service = account_of(user.name, "").value_or(user);  // with all its groups
  const std::string group = packaged_group_of(dir);
  struct stat facts {};
  if (group.empty() || is_readable_by(service, dir) || ::stat(dir.c_str(), &facts) != 0) return "";
  const std::string text = drop_in_text(service, group, facts.st_gid);
  std::string path = std::string(kDropIns) + "/aof-" + group + ".conf";
  if (::mkdir(kDropIns, 0755) == 0) ::chmod(kDropIns, 0755);  // whatever the umask
  const OwnedFd file(::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644));
  if (file.fd < 0 && errno == EEXIST) return "";
  if (file.fd < 0) cannot_write(path);
  if (::fchmod(file.fd, 0644) != 0 || !write_all(file.fd, text) || ::fsync(file.fd) != 0) {
    const int error = errno;
    ::unlink(path.c_str());
    errno = error;
    cannot_write(path);
  }
  reload_units();
  return path;
}

std::string granted_text(const std::string& dir, const std::string& file) {
  return "To find unreplicated writes after a crash, the service may read " + printable(dir) +
         ": see " + file + ".";
}

void allow_aof(const RunOptions& options, std::string dir) {
  const Settings& settings = options.settings;
  const Home home = find_home("");
  if (!home.is_system) throw Refusal("run this with sudo");
  if (!home.owner || !has_service(home)) throw Refusal("this machine has no azimuth.service");
  if (!settings.cluster || !settings.redis || runs_redis(settings))
    throw Refusal("only a member that does not start its Redis itself needs this");
  if (dir.empty()) dir = dir_of_redis(options);
  if (packaged_group_of(dir).empty()) {
    throw Refusal(printable(dir) + " is no folder that the group redis or valkey may read; " +
                  "`sudo azimuth doctor` says whether azimuth needs another step");
  }
  const std::string file = grant_aof(*home.owner, dir);
  if (file.empty()) {
    std::fprintf(stderr, "Nothing has changed: the user azimuth may read %s, or %s has its file.\n",
                 printable(dir).c_str(), kDropIns);
    return;
  }
  std::printf("%s\nThat applies from the next start of azimuth.service.\n",
              granted_text(dir, file).c_str());
}

}  // namespace azimuth::setup
