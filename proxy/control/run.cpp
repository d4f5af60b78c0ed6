#include "proxy/control/run.h"

#include <malloc.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <cstdio>
#include <cstring>
#include <memory>
#include <optional>
#include <utility>

#include "proxy/base/log.h"
#include "proxy/command/handlers.h"
#include "proxy/control/control.h"
#include "proxy/control/system/file_limit.h"
#include "proxy/control/system/listening.h"
#include "proxy/control/system/memory.h"
#include "proxy/control/worker_threads.h"
#include "proxy/data/worker.h"
#include "proxy/front/fronts.h"
#include "proxy/front/resp.h"
#include "proxy/net/files.h"
#include "proxy/net/host_addresses.h"
#include "proxy/net/socket.h"
#include "proxy/shards/shards.h"

namespace azimuth {
namespace {

int fail_start(const std::string& text) {
  std::fprintf(stderr, "azimuth: %s\n", text.c_str());
  return kExitFault;
}

// Stops glibc from hoarding freed buffers, which are up to a few hundred KiB each. By default,
// glibc raises its mmap and trim thresholds after the first large blocks are freed. From then on it
// keeps large freed blocks instead of returning them to the system, in up to eight arenas per core.
// Fixed thresholds and one arena per thread prevent that.
void tune_memory(unsigned workers) {
  ::mallopt(M_ARENA_MAX, static_cast<int>(workers) + 1);
  ::mallopt(M_MMAP_THRESHOLD, static_cast<int>(4 * kMiB));
  ::mallopt(M_TRIM_THRESHOLD, static_cast<int>(1 * kMiB));
}

// Resolves Redis's address. Returns an empty one if that fails; RedisWatch tries again later.
SocketAddress redis_address(const RedisSettings& redis) {
  const Result<SocketAddress> address = address_to_dial(redis.address);
  if (address.ok()) return *address;
  log_warning("redis_address_unknown",
              {{"address", to_string(redis.address)}, {"reason", address.error().message}});
  return {};
}

std::unique_ptr<Front> make_front(Worker& worker, const ListenSettings& listener) {
  if (listener.protocol == Protocol::kRest) return make_rest_front(worker);
  if (listener.protocol == Protocol::kSentinel) return make_sentinel_front(worker);
  return std::make_unique<RespFront>(worker);
}

// Creates one io_uring per worker. Leaves `rings` empty if the workers are to use epoll.
Outcome make_rings(const NodeSettings& node, std::vector<std::unique_ptr<IoRing>>& rings) {
  while (node.io != Io::kEpoll && rings.size() < node.workers) {
    Result<std::unique_ptr<IoRing>> ring = IoRing::make();
    if (node.io == Io::kAuto && (!ring.ok() || (*ring)->sleeps_as_iowait())) {
      rings.clear();
      break;
    }
    if (!ring.ok()) return system_fault("node.io is io_uring, but " + ring.error().message);
    rings.push_back(std::move(*ring));
  }
  return Done{};
}

// Tells systemd (Type=notify) that clients can connect. `systemctl start` waits for this message.
// If the node exits first, `systemctl start` reports an error.
void tell_supervisor_ready() {
  const char* const name = std::getenv("NOTIFY_SOCKET");
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  const std::string_view path = name != nullptr ? name : "";
  if (path.empty() || path.size() >= sizeof(address.sun_path)) return;
  std::memcpy(address.sun_path, path.data(), path.size());
  if (path[0] == '@') address.sun_path[0] = '\0';  // an abstract socket, which has no file
  const OwnedFd socket(::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  if (socket.fd < 0) return;
  constexpr std::string_view kReady = "READY=1";
  const auto size = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + path.size());
  static_cast<void>(::sendto(socket.fd, kReady.data(), kReady.size(), MSG_NOSIGNAL,
                             reinterpret_cast<const sockaddr*>(&address), size));
}

// Runs the node until its workers have ended, and returns the exit code. `supervised` is the Redis
// that azimuth runs as a child process, or null if redis.command is not set.
int run_node(const RunOptions& options, const std::shared_ptr<const Settings>& settings,
             SupervisedRedis* supervised) {
  HeapTrimmer trimmer;
  Process process;
  process.memory.trim_heap = [&trimmer](uint64_t most) { trimmer.trim_above(most); };
  process.tls = options.tls;
  process.ends_with_redis = options.stands_in && !settings->cluster;
  process.memory_bytes = usable_memory_bytes();
  if (const Outcome made = make_rings(settings->node, process.rings); !made.ok()) {
    return fail_start(made.error().message);
  }
  WorkerThreads threads;
  if (const Outcome started = threads.open(settings->node.workers); !started.ok()) {
    return fail_start(started.error().message);
  }
  std::optional<Membership> membership;
  if (settings->cluster) {
    Result<Membership> prepared = prepare_membership(*settings, *options.keys);
    if (!prepared.ok()) return fail_start(prepared.error().message);
    membership = std::move(*prepared);
    process.link = link_settings(*settings, *membership);
    process.link->certificates = options.certificates;
  } else {
    process.lease.grant_for_ever();
  }

  Result<std::vector<Listening>> opened = open_listeners(*settings);
  if (!opened.ok()) return fail_start(opened.error().message);
  const std::vector<Listening>& listening = *opened;
  std::vector<std::string> endpoints;
  for (size_t i = 0; i < settings->listen.size(); ++i) endpoints.push_back(listening[i].text);

  Control control(process, options, settings, endpoints, std::move(membership));
  if (const Outcome control_opened = control.open(); !control_opened.ok()) {
    close_all(listening);
    return fail_start(control_opened.error().message);
  }
  if (supervised != nullptr) {
    const Result<bool> started = supervised->start();
    if (!started.ok() || !*started) {
      close_all(listening);
      return started.ok() ? 0 : fail_start(started.error().message);
    }
    control.supervise(*supervised);
  }
  const bool has_redis = has_own_redis(*settings);
  const SocketAddress redis = has_redis ? redis_address(*settings->redis) : SocketAddress{};
  const bool reads_in_zone = settings->shards && !settings->node.zone.empty();
  const auto floors = reads_in_zone ? std::make_shared<shards::SlotFloors>() : nullptr;
  for (unsigned i = 0; i < settings->node.workers; ++i) {
    process.workers.push_back(
        std::make_unique<Worker>(process, i, control.settings(), control.topology(), redis));
    Worker& worker = *process.workers.back();
    if (settings->shards) worker.set_shards(std::make_unique<shards::Shards>(worker, floors));
    for (size_t j = 0; j < endpoints.size(); ++j) {
      for (size_t n = i; n < listening[j].sockets.size(); n += settings->node.workers)
        worker.add_listener(listening[j].sockets[n], j, make_front(worker, settings->listen[j]));
    }
    if (settings->peer) worker.peers().links()->listen(listening.back().sockets[i]);
  }

  share_clients_with_cluster(process);
  process.applied.set_workers(settings->node.workers,
                              [&process](unsigned i) { process.workers[i]->wake(); });

  threads.run([&process, &control](size_t i) {
    process.workers[i]->run(process.rings.empty() ? nullptr : process.rings[i].get());
    control.worker_ended(i);
  });
  for (const std::string& endpoint : endpoints) {
    std::printf("azimuth ready listen=%s node=%s\n", endpoint.c_str(), settings->node.id.c_str());
  }
  std::fflush(stdout);
  tell_supervisor_ready();
  log_info("started", {{"version", AZIMUTH_VERSION},
                       {"node", settings->node.id},
                       {"listen", endpoints.front()},
                       {"redis", has_redis ? to_string(settings->redis->address) : "none"},
                       {"cluster", settings->cluster ? settings->cluster->name : "none"},
                       {"workers", settings->node.workers}});
  control.run(redis);
  threads.join();
  remove_socket_files(listening);
  return 0;
}

}  // namespace

int run_proxy(const RunOptions& options) {
  Settings settings = options.settings;
  set_log_level(settings.log.level);
  ::signal(SIGPIPE, SIG_IGN);
  tune_memory(settings.node.workers);
  raise_open_files(settings);
  std::unique_ptr<SupervisedRedis> redis;
  if (runs_redis(settings)) {
    Result<std::unique_ptr<SupervisedRedis>> opened =
        SupervisedRedis::open(settings, options.stands_in);
    if (!opened.ok()) return fail_start(opened.error().message);
    redis = std::move(*opened);
    settings.redis = redis->adopt(*settings.redis);
  }
  const int exit_code = run_node(options, std::make_shared<const Settings>(settings), redis.get());
  if (redis && !redis->stop()) return kExitFault;
  if (exit_code == 0) log_info("stopped", {{"node", settings.node.id}});
  event_log().flush();
  return exit_code;
}

}  // namespace azimuth
