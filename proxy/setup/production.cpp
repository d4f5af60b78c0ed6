#include "proxy/setup/production.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <fstream>
#include <optional>
#include <vector>

#include "conf/limits.h"
#include "conf/quoted.h"
#include "conf/units.h"
#include "proxy/base/random.h"
#include "proxy/control/system/memory.h"
#include "proxy/group/redis/blocking_socket.h"
#include "proxy/net/files.h"
#include "proxy/net/host_addresses.h"
#include "proxy/net/own_certificate.h"
#include "proxy/setup/launch.h"
#include "proxy/setup/refusal.h"
#include "proxy/setup/setup.h"
#include "proxy/tools/status_client.h"

namespace azimuth::setup {
namespace {

constexpr std::size_t kPortPasswordBytes = 16;
// An empty Redis already uses a few MiB, so a smaller limit is surely a mistaken unit.
constexpr std::uint64_t kMaxmemoryBytesMin = 16 * kMiB;
constexpr const char* kDailyTimer = "azimuth-backup.timer";
// The units of the distributions' packages, as in azimuth.service.
constexpr std::string_view kRedisUnits[] = {"redis-server.service", "valkey-server.service",
                                            "redis.service", "valkey.service", "redis6.service"};
constexpr const char* kOvercommitFile = "/etc/sysctl.d/90-azimuth.conf";

void tell_done(const std::string& text) {
  std::puts(text.c_str());
  std::fflush(stdout);
}

// Always returns false, for the caller to pass on.
bool tell_undone(const std::string& text) {
  std::fprintf(stderr, "Warning: %s\n", text.c_str());
  return false;
}

std::uint64_t maxmemory_bytes(const std::string& typed) {
  const std::uint64_t machine = usable_memory_bytes();
  std::optional<std::uint64_t> bytes = count_of("bytes", typed);
  if (typed.ends_with('%')) {
    const auto percent = count_of("percent", typed.substr(0, typed.size() - 1));
    if (percent && *percent <= 100) bytes = machine / 100 * *percent;
  }
  if (!bytes || *bytes < kMaxmemoryBytesMin || *bytes > machine) {
    throw Mistake("--maxmemory: write a size such as 2gb, or a share such as 60%, between " +
                  size_text(kMaxmemoryBytesMin) + " and this machine's " + size_text(machine));
  }
  return *bytes;
}

// Sends CONFIG SET to the node's own client port, so that the cluster keeps the value.
bool set_maxmemory(const std::string& bytes, const Plan& plan, const Settings& settings) {
  const Endpoint port = reached_locally(settings.listen.front().address);
  try {
    std::vector<SettingsError> errors;
    RedisSettings link;
    if (const auto own = read_tls_contexts({settings}, errors).listener(0); own && errors.empty()) {
      link.tls = true;
      link.tls_fingerprints = {own_fingerprint(*own)};
    }
    const SocketAddress address = must(address_to_dial(port));
    const TlsTarget tls = tls_towards(port, link);
    const auto open = [&](RedisSocket& socket) { return socket.open(address, tls); };
    const Login& login = plan.redis.login;
    merge::Redis(blocking_server("the node", {}, open, seconds(20), login.username, login.password))
        .ask({"CONFIG", "SET", "maxmemory", bytes});
    return true;
  } catch (const std::runtime_error& failure) {
    return tell_undone(printable(failure.what()));
  }
}

bool finish_maxmemory(const std::string& typed, const Plan& plan, const Settings& settings,
                      bool is_member) {
  const std::uint64_t bytes = maxmemory_bytes(typed);
  if (!is_member || !set_maxmemory(std::to_string(bytes), plan, settings)) {
    return tell_undone("maxmemory is not set. Send to any member: CONFIG SET maxmemory " +
                       std::to_string(bytes));
  }
  tell_done("Every member's Redis gets a maxmemory of " + size_text(bytes) + ".");
  return true;
}

bool finish_backups(const Home& home, bool is_member) {
  if (!has_service(home) || !has_unit(kDailyTimer)) {
    tell_undone(std::string("the other member takes daily backups, but this node has no ") +
                kDailyTimer + ". Schedule `azimuth backup FILE` yourself.");
    return true;
  }
  if (!is_member || !switch_unit(kDailyTimer, true)) {
    return tell_undone(std::string("daily backups are not on yet: sudo systemctl enable --now ") +
                       kDailyTimer);
  }
  tell_done(std::string(kDailyTimer) + " keeps a backup of each weekday in /var/backups/azimuth.");
  return true;
}

bool write_setting(const char* path, int flags, std::string_view text) {
  const OwnedFd file(::open(path, O_WRONLY | O_CLOEXEC | flags, 0644));
  return file.fd >= 0 && write_all(file.fd, text);
}

// Only this one value is applied, because loading all of sysctl.d could undo others' changes.
void allow_overcommit() {
  ::mkdir("/etc/sysctl.d", 0755);
  const bool is_saved = write_setting(kOvercommitFile, O_CREAT | O_EXCL,
                                      "# Written by azimuth, so that Redis can fork.\n"
                                      "vm.overcommit_memory = 1\n") ||
                        errno == EEXIST;
  if (is_saved && write_setting("/proc/sys/vm/overcommit_memory", 0, "1\n"))
    return tell_done(std::string("Set vm.overcommit_memory to 1, also in ") + kOvercommitFile +
                     ".");
  const std::string why = std::strerror(errno);
  tell_undone((is_saved ? "cannot set vm.overcommit_memory, as in a container"
                        : std::string("cannot write ") + kOvercommitFile) +
              ": " + why + ". `azimuth doctor` says whether Redis needs it.");
}

// The unit is found through the process, so a unit that runs another Redis is never stopped.
void switch_off_unused_redis() {
  const std::string pid = unused_redis_pid();
  if (pid.empty()) return;
  std::ifstream groups("/proc/" + pid + "/cgroup");
  for (std::string line; std::getline(groups, line);) {
    const std::string unit = line.substr(line.rfind('/') + 1);
    if (!std::ranges::contains(kRedisUnits, unit)) continue;
    if (!switch_unit(unit, false)) break;
    return tell_done("Switched off " + unit + ", whose Redis was empty and unused.");
  }
  tell_undone("an empty Redis still listens at port 6379. Stop it, unless you need it.");
}

}  // namespace

void check_production(const Options& options, const Home& home) {
  const ProductionOptions& given = options.production;
  if (given.tls.chain.empty() != given.tls.key.empty())
    throw Mistake("--tls-cert and --tls-key go together");
  if (!options.move.file.empty() && (!given.tls.chain.empty() || given.sentinel_auth)) {
    throw Mistake(
        "--sentinel-conf takes TLS and the password from the Sentinel and its Redis: leave out "
        "--tls-cert, --tls-key and --sentinel-auth");
  }
  if (given.sentinel_auth && options.sentinel.empty())
    throw Mistake("--sentinel-auth needs --sentinel NAME");
  if (options.no_start && (given.prepare_host || !given.maxmemory.empty()))
    throw Mistake("--no-start only writes files, so it excludes --maxmemory and --prepare-host");
  if (!given.maxmemory.empty()) maxmemory_bytes(given.maxmemory);
  if (given.prepare_host && !has_service(home))
    throw Refusal("--prepare-host needs sudo, systemd and azimuth.service, and excludes --dir");
  if (given.daily_backups && !(has_service(home) && has_unit(kDailyTimer))) {
    throw Refusal(std::string("--daily-backups needs sudo, systemd and the package's ") +
                  kDailyTimer + ", and excludes --dir. Or schedule `azimuth backup FILE` yourself");
  }
}

void plan_production(const ProductionOptions& options, const Home& home, Plan& plan) {
  // A limit below the size of existing data would evict keys, or refuse writes.
  if (!options.maxmemory.empty() && (plan.redis.address || plan.source)) {
    throw Refusal(
        "--maxmemory is for a new, empty Redis. Leave it out, and send CONFIG SET maxmemory to "
        "any member once the cluster has its data");
  }
  plan.daily_backups = options.daily_backups;
  if (!options.admin.empty()) plan.admin_password = random_hex(kPortPasswordBytes);
  if (options.sentinel_auth) plan.sentinel_login.password = random_hex(kPortPasswordBytes);
  if (options.tls.chain.empty()) return;
  if (!plan.redis.closed) keep_clients_local(plan);
  const std::string lines = tls_lines(options.tls.chain, options.tls.key);
  plan.listeners = {{plan.clients, lines}};
  if (plan.sentinel.port != 0) {
    const Endpoint sentinel = tcp_endpoint(plan.clients.host, plan.sentinel.port);
    check_free(sentinel, false, kStopSentinel);
    plan.listeners.push_back({sentinel, "protocol = \"sentinel\"\n" + lines});
    plan.sentinel.port = 0;
  }
  adopt_certificate(options.tls, home, plan);
}

std::string production_join_options(const ProductionOptions& options) {
  const CertificateOptions& tls = options.tls;
  return (tls.chain.empty()
              ? ""
              : " --tls-cert " + shell_word(tls.chain) + " --tls-key " + shell_word(tls.key)) +
         (options.prepare_host ? " --prepare-host" : "");
}

bool finish_production(const ProductionOptions& options, const Home& home, const Plan& plan,
                       const Settings& settings, bool is_member) {
  const std::string file = printable(plan.paths.settings());
  if (!options.admin.empty()) {
    tell_done("The admin port listens at " + to_string(plan.admin) + ". Its password is in " +
              file + ", under [admin].");
  }
  if (options.sentinel_auth)
    tell_done("The Sentinel port's password is in " + file + ", under [sentinel].");
  if (plan.certificate && plan.redis.closed)
    tell_done("Clients need TLS, and the password in " + printable(plan.paths.password()) + ".");
  report_certificate(plan, settings);
  if (options.prepare_host && !is_member) {
    tell_undone("--prepare-host has changed nothing. `azimuth doctor` says what the host needs.");
  } else if (options.prepare_host) {
    allow_overcommit();
    if (!plan.redis.address && !plan.source) switch_off_unused_redis();
  }
  const bool has_limit =
      options.maxmemory.empty() || finish_maxmemory(options.maxmemory, plan, settings, is_member);
  return (!plan.daily_backups || finish_backups(home, is_member)) && has_limit;
}

}  // namespace azimuth::setup
