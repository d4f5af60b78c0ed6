#include "proxy/setup/aof_grant.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <vector>

#include "conf/quoted.h"
#include "proxy/control/redis/aof_watch.h"
#include "proxy/group/redis/blocking_socket.h"
#include "proxy/net/files.h"
#include "proxy/net/host_addresses.h"
#include "proxy/setup/launch.h"
#include "proxy/setup/refusal.h"

namespace azimuth::setup {
namespace {

constexpr const char* kUnits = "/etc/systemd/system/";
constexpr const char* kDropIns = "/etc/systemd/system/azimuth.service.d";

std::string keeper_of(const std::string& group) { return "azimuth-group-" + group + ".service"; }

// A purge of Redis's package, as after a move to Valkey, removes its group. systemd starts no
// command of a service whose group is missing, so another unit has to make the group again.
std::string keeper_text(const std::string& group) {
  return "# Written by azimuth, whose service could not start without this group.\n"
         "[Unit]\nDescription=Make sure that the group " +
         group + " exists\n[Service]\nType=oneshot\nExecStart=groupadd --force --system " + group +
         "\n";
}

std::string drop_in_text(const Account& service, const std::string& group) {
  std::string text =
      "# Written by azimuth, which reads Redis's append-only file after a crash. The service\n"
      "# cannot write there. To refuse this right for good, empty this file.\n";
  text += "[Unit]\nWants=" + keeper_of(group) + "\nAfter=" + keeper_of(group) + "\n";
  text += "[Service]\nSupplementaryGroups=" + group + "\n";
  const std::string settings = "/etc/" + group;
  if (is_readable_by(service, settings + "/no such file")) return text;  // it may enter already
  return text + "# Remove the next line if azimuth is to read certificates in that folder.\n" +
         "InaccessiblePaths=-" + settings + "\n";
}

// Adds `path` to `made`, unless the file exists. An operator's version is never replaced.
void make_file(const std::string& path, const std::string& text, std::vector<std::string>& made) {
  const OwnedFd file(::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644));
  if (file.fd < 0 && errno == EEXIST) return;
  if (file.fd >= 0 && ::fchmod(file.fd, 0644) == 0 && write_all(file.fd, text) &&
      ::fsync(file.fd) == 0)
    return made.push_back(path);
  const std::string why = std::strerror(errno);
  if (file.fd >= 0) ::unlink(path.c_str());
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

// Writes those files of systemd that are missing, says so, and returns their paths.
std::vector<std::string> grant_aof(const Home& home, const std::string& dir) {
  const std::string group = packaged_group_of(dir);
  if (group.empty()) return {};
  // The operator may have given the unit another user, or the group. It may then use /etc/redis.
  const Installation unit = find_installation(home.paths.settings(), {});
  if (unit.sight.unit == RunSight::Unit::kNone || !unit.account) return {};
  const Account& service = *unit.account;
  if (is_readable_by(service, dir)) return {};
  std::vector<std::string> made;
  make_file(kUnits + keeper_of(group), keeper_text(group), made);
  if (::mkdir(kDropIns, 0755) == 0) ::chmod(kDropIns, 0755);  // whatever the umask
  make_file(kDropIns + ("/aof-" + group) + ".conf", drop_in_text(service, group), made);
  if (made.empty()) return made;
  reload_units();
  std::printf("To find unreplicated writes after a crash, the service may read %s: see %s.\n",
              printable(dir).c_str(), made.back().c_str());
  return made;
}

}  // namespace

void let_service_read_aof(const Home& home, const Plan& plan, Files& files) {
  if (!plan.redis.address || !has_service(home)) return;
  for (const std::string& each : grant_aof(home, value_in(plan.redis.access, "dir")))
    files.add(each);
}

void allow_aof(const RunOptions& options, std::string dir) {
  const Settings& settings = options.settings;
  const Home home = find_home("");
  if (!home.is_system) throw Refusal("run this with sudo");
  if (!has_service(home)) throw Refusal("this machine has no azimuth.service");
  if (!settings.cluster || !settings.redis || runs_redis(settings))
    throw Refusal("only a member that does not start its Redis itself needs this");
  if (dir.empty()) dir = dir_of_redis(options);
  if (packaged_group_of(dir).empty()) {
    throw Refusal(printable(dir) + " is no folder that the group redis or valkey may read; " +
                  "`sudo azimuth doctor` says whether azimuth needs another step");
  }
  reload_units();
  if (grant_aof(home, dir).empty()) {
    std::fprintf(stderr,
                 "Nothing has changed. Either the service may read %s already, or its drop-in in "
                 "%s has been edited. To have that written anew, delete it.\n",
                 printable(dir).c_str(), kDropIns);
    return;
  }
  std::puts("That applies from the next start of azimuth.service.");
}

}  // namespace azimuth::setup
