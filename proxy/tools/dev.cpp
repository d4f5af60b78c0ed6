// Implements `azimuth dev`, a local playground. Each "zone" simulates an availability zone with one
// azimuth child process, which runs its own redis-server.
#include "proxy/tools/dev.h"

#include <fcntl.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <optional>
#include <utility>
#include <vector>

#include "conf/quoted.h"
#include "proxy/base/clock.h"
#include "proxy/net/files.h"
#include "proxy/tools/dev_zone.h"

namespace azimuth {
namespace {

constexpr uint32_t kTurnMs = 20;
// How often to check which zone is the primary, while no failover is expected.
constexpr Duration kQuietLookEvery = milliseconds(250);
constexpr Duration kDevStartsWithin = seconds(30);
// How long to wait for the nodes to exit after SIGTERM. This is longer than azimuth's default drain
// timeout, so that a normal shutdown can finish.
constexpr Duration kDevStopsWithin = seconds(15);
constexpr Duration kDurabilityChangesWithin = seconds(5);
constexpr Duration kAzimuthAgainAfter = milliseconds(1500);
// How many times a zone's azimuth is started before `azimuth dev` gives up at start-up. Retries are
// needed because another process may take the port chosen for Redis before Redis binds it.
constexpr int kFirstStartsMax = 3;
constexpr int kStartsMax = 1000;  // give up after starting one zone's azimuth this many times

// A new primary may be elected before this process learns that the old primary's process has died.
// So after a change of primary, wait this long for news of a death. If none comes, the change is
// reported as a switchover rather than a failover.
constexpr Duration kDeathIsKnownWithin = seconds(1);

Error errno_error(const std::string& what, int code) {
  return system_fault(what + ": " + std::strerror(code));
}

void remove_directory(const std::string& path) {
  // Retry, because a process that is still exiting may create another file in the directory.
  for (int tries = 0; tries < 50; ++tries) {
    std::error_code failed;
    std::filesystem::remove_all(path, failed);
    if (!std::filesystem::exists(path, failed)) return;
    ::usleep(20'000);
  }
}

// The body of the janitor, a child process that cleans up even if `azimuth dev` is killed. It waits
// until the parent closes the pipe `life` or dies, and then removes `path`. It detaches from the
// terminal and closes all other inherited descriptors first.
[[noreturn]] void be_janitor(int life, const std::string& path) {
  ::setsid();
  for (const int number : {SIGINT, SIGTERM, SIGHUP, SIGQUIT}) std::signal(number, SIG_IGN);
  ::prctl(PR_SET_NAME, "dev-janitor");
  const int null = ::open("/dev/null", O_RDWR | O_CLOEXEC);
  for (const int standard : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO}) ::dup2(null, standard);
  ::dup2(life, STDERR_FILENO + 1);
  ::close_range(STDERR_FILENO + 2, ~0u, 0);
  char byte = 0;
  while (::read(STDERR_FILENO + 1, &byte, 1) < 0 && errno == EINTR) {
  }
  remove_directory(path);
  ::_exit(0);
}

// A temporary directory that is removed with its content on destruction, or by a janitor process if
// this process is killed. make() forks, so call it before starting any thread.
class TemporaryDirectory {
 public:
  TemporaryDirectory() = default;
  ~TemporaryDirectory() {
    if (!path_.empty()) remove_directory(path_);
    if (life_ >= 0) ::close(life_);
    if (janitor_ > 0) ::waitpid(janitor_, nullptr, 0);
  }
  TemporaryDirectory(const TemporaryDirectory&) = delete;
  TemporaryDirectory& operator=(const TemporaryDirectory&) = delete;

  Outcome make() {
    const char* base = std::getenv("TMPDIR");
    std::string name = std::string(base != nullptr && *base != '\0' ? base : "/tmp");
    name += "/azimuth-dev-XXXXXX";
    if (::mkdtemp(name.data()) == nullptr) return errno_error("cannot make " + name, errno);
    path_ = name;
    int ends[2];
    if (::pipe2(ends, O_CLOEXEC) != 0) return errno_error("cannot make a pipe", errno);
    janitor_ = ::fork();
    if (janitor_ == 0) {
      ::close(ends[1]);
      be_janitor(ends[0], path_);
    }
    ::close(ends[0]);
    life_ = ends[1];
    if (janitor_ < 0) return errno_error("cannot fork", errno);
    return Done{};
  }
  const std::string& path() const { return path_; }

 private:
  std::string path_;
  // The write end of a pipe to the janitor, which removes the directory once this end is closed.
  int life_ = -1;
  int janitor_ = 0;
};

// Tracks which zone is the primary. After a failover, it reports which zone took over and how long
// the failover lasted.
class DevPrimary {
 public:
  // Polls the zones' /status. Returns a message for the user if the primary has changed, and
  // otherwise an empty string.
  std::string look(const DevZones& zones) {
    const Instant now = clock_now();
    if (zone_ != nullptr && !died_ && epoch_led_by(*zone_) == epoch_) {
      confirmed_ = now;
      return "";
    }
    for (const auto& zone : zones) {
      const uint64_t epoch = epoch_led_by(*zone);
      if (epoch <= epoch_) continue;
      if (!replaced_) replaced_ = clock_now();
      if (zone_ != nullptr && !died_ && now < *replaced_ + kDeathIsKnownWithin) return "";
      std::string news = tell_of(*zone);
      zone_ = zone.get();
      epoch_ = epoch;
      confirmed_ = now;
      died_ = replaced_ = std::nullopt;
      return news;
    }
    return "";
  }

  // Call when the azimuth or the Redis of `zone` has exited.
  void on_death(const DevZone& zone) {
    if (&zone == zone_ && !died_) died_ = clock_now();
  }

  // The zone of the last known primary, or null if none has been seen yet.
  const DevZone* zone() const { return zone_; }
  bool awaits_successor() const { return died_.has_value(); }

 private:
  std::string tell_of(const DevZone& successor) const {
    const bool same = &successor == zone_;
    if (zone_ == nullptr || !died_) return same ? "" : successor.name + " is the primary now";
    const std::string took = *died_ < *replaced_
                                 ? " after " + std::to_string((*replaced_ - *died_).ms)
                                 : " within " + std::to_string((*replaced_ - confirmed_).ms);
    return successor.name + (same ? " is the primary again" : " took over from " + zone_->name) +
           took + " ms";
  }

  const DevZone* zone_ = nullptr;
  uint64_t epoch_ = 0;
  Instant confirmed_;  // when zone_ was last seen to be the primary
  std::optional<Instant> died_, replaced_;
};

class Dev {
 public:
  Dev(const DevOptions& options, std::string directory)
      : options_(options), directory_(std::move(directory)) {}

  int run() {
    if (!plan()) return 2;
    for (const auto& zone : zones_) start_azimuth(*zone);
    const Instant deadline = clock_now() + kDevStartsWithin;
    while (goes_on() && !has_started(deadline)) {
    }
    if (is_cluster() && keeps_data()) await_durability();
    if (!exit_code_) print_welcome();
    while (goes_on()) watch();
    stop();
    return exit_code_.value_or(0);
  }

 private:
  bool is_cluster() const { return options_.zones > 1; }
  bool keeps_data() const { return !options_.directory.empty(); }

  void say(const std::string& text) { std::fprintf(stderr, "azimuth dev: %s\n", text.c_str()); }
  // Prints the error and sets the exit code to 1. Always returns false.
  bool fail(const std::string& text) {
    say(text);
    exit_code_ = 1;
    return false;
  }

  // Waits up to kTurnMs for a signal. Returns false once the program should stop.
  bool goes_on() {
    if (!exit_code_ && signals_.take(kTurnMs) != 0) {
      std::fputs("\nazimuth dev: stopping\n", stderr);
      exit_code_ = 0;
    }
    return !exit_code_;
  }

  bool plan() {
    if (const unsigned kept = zones_kept_in(directory_); kept > options_.zones) {
      const std::string zones = std::to_string(kept);
      return fail(directory_ + " holds a cluster of " + zones +
                  " zones, and fewer may lack some of its data; go on with all of them: azimuth "
                  "dev --zones " +
                  zones + " --dir " + shell_word(directory_) +
                  ", choose another directory, or delete what is " +
                  "in this one of zones that are gone for good");
    }
    Result<DevZones> zones = plan_zones(options_.zones, options_.base_port, directory_);
    if (!zones.ok()) return fail(zones.error().message);
    zones_ = std::move(*zones);
    const Outcome written = write_settings(zones_, directory_, keeps_data(), options_.durability);
    return written.ok() || fail(written.error().message);
  }

  bool start_azimuth(DevZone& zone) {
    zone.again_at = kNever;
    ++zone.starts;
    const OwnedFd log(options_.verbose ? ::dup(STDERR_FILENO)
                                       : ::open(zone.log_file().c_str(),
                                                O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600));
    if (log.fd < 0) return fail("cannot write " + zone.log_file() + ": " + std::strerror(errno));
    const Outcome started = zone.azimuth.start(
        {kOwnProgram, "run", "--config", zone.settings_file()}, {.errors = log.fd});
    return started.ok() || fail(started.error().message);
  }

  bool has_started(Instant deadline) {
    for (const auto& zone : zones_) {
      const std::optional<Child::End> end = zone->azimuth.take_end();
      if (!end) continue;
      if (end->exit_code != 1 || zone->starts >= kFirstStartsMax) {
        print_log_end(*zone);
        return fail("azimuth of " + zone->name + " " + end->text());
      }
      zone->redis_port = any_free_port(ports_of(zones_)).value_or(zone->redis_port);
      const Outcome written = write_settings(zones_, directory_, keeps_data(), options_.durability);
      if (!(written.ok() ? start_azimuth(*zone) : fail(written.error().message))) return false;
    }
    if (clock_now() > deadline) {
      for (const auto& zone : zones_) print_log_end(*zone);
      return fail("azimuth did not answer in time");
    }
    for (const auto& zone : zones_) {
      zone->redis_pid = redis_process_of(*zone);
      if (zone->redis_pid == 0 || !azimuth_answers(*zone)) return false;
    }
    if (is_cluster() && !is_whole(zones_)) return false;
    return add_rest_user(*zones_.front()) && (!is_cluster() || !primary_.look(zones_).empty());
  }

  // A cluster with kept data takes a changed --durability only once it has a primary. It ignores an
  // unchanged one, which must not undo `azimuth config set`.
  void await_durability() {
    const Instant deadline = clock_now() + kDurabilityChangesWithin;
    while (clock_now() < deadline) {
      if (has_durability(zones_, options_.durability) || !goes_on()) return;
    }
    const std::string wanted(name_of(kInitialDurabilityNames, options_.durability));
    say("the cluster in " + directory_ + " has kept a durability other than " + wanted +
        "; to change it: azimuth config set durability " + wanted +
        " --addr 127.0.0.1:" + std::to_string(zones_[0]->admin_port));
  }

  void watch() {
    for (const auto& zone : zones_) {
      watch_azimuth(*zone);
      watch_redis(*zone);
    }
    if (!is_cluster() || (clock_now() < look_at_ && !primary_.awaits_successor())) return;
    look_at_ = clock_now() + kQuietLookEvery;
    const std::string news = primary_.look(zones_);
    if (news.empty()) return;
    say(news + " (its Redis is process " + std::to_string(primary_.zone()->redis_pid) + ")");
  }

  // Restarts a zone's dead azimuth, as a service manager would. Users kill that process to watch a
  // failover.
  void watch_azimuth(DevZone& zone) {
    const std::string who = "azimuth of " + zone.name + " ";
    if (clock_now() >= zone.again_at && start_azimuth(zone)) {
      say(who + "has started again, process " + std::to_string(zone.azimuth.pid()));
    }
    const std::optional<Child::End> end = zone.azimuth.take_end();
    if (!end) return;
    zone.redis_pid = 0;  // Redis exits when its azimuth does
    if (end->exit_code != 0 || (end->signal != 0 && end->signal != SIGKILL)) print_log_end(zone);
    if (!is_cluster()) {
      fail(who + end->text() + "; nothing is left, so this ends");
    } else if (zone.starts >= kStartsMax) {
      fail(who + end->text() + " for the " + std::to_string(zone.starts) + "th time");
    } else {
      say(who + end->text() + "; it starts again in a moment");
      primary_.on_death(zone);
      zone.again_at = clock_now() + kAzimuthAgainAfter;
    }
  }

  void watch_redis(DevZone& zone) {
    const int pid = redis_process_of(zone), before = std::exchange(zone.redis_pid, pid);
    if (pid == before) return;
    const std::string who = "redis-server of " + zone.name;
    if (before != 0) say(who + " has ended");
    if (before != 0) primary_.on_death(zone);
    if (pid != 0) say(who + " has started again, process " + std::to_string(pid));
  }

  // Stops every azimuth and waits for them. Each azimuth stops its own Redis.
  void stop() {
    const auto runs = [](const auto& zone) { return zone->azimuth.running(); };
    for (const auto& zone : zones_) {
      if (runs(zone)) zone->azimuth.signal(SIGTERM);
    }
    for (Instant deadline = clock_now() + kDevStopsWithin; std::ranges::any_of(zones_, runs);) {
      const bool insists = signals_.take(kTurnMs) != 0, late = clock_now() > deadline;
      if (insists) say("ending everything at once");
      if (late && keeps_data())
        say("redis-server is still saving its data; Ctrl-C ends it at once");
      if (late) deadline = clock_now() + kDevStopsWithin;
      for (const auto& zone : zones_) {
        if (runs(zone) && (insists || (late && !keeps_data()))) {
          if (const int redis = redis_process_of(*zone); redis != 0) ::kill(redis, SIGKILL);
          zone->azimuth.signal(SIGKILL);
        }
        zone->azimuth.take_end();
      }
    }
  }

  void print_log_end(const DevZone& zone) {
    if (options_.verbose) return;
    std::ifstream file(zone.log_file());
    std::vector<std::string> lines;
    for (std::string line; std::getline(file, line);) {
      lines.push_back(line);
      if (lines.size() > 10) lines.erase(lines.begin());
    }
    for (const std::string& line : lines)
      std::fprintf(stderr, "  %s: %s\n", zone.name.c_str(), line.c_str());
  }

  void print_zones() {
    for (const auto& zone : zones_) {
      std::printf("%s\n", zone->name.c_str());
      std::printf("  clients    127.0.0.1:%u\n", static_cast<unsigned>(zone->listen_port));
      std::printf("  REST       http://127.0.0.1:%u\n", static_cast<unsigned>(zone->rest_port));
      std::printf("  status     http://127.0.0.1:%u/\n", static_cast<unsigned>(zone->admin_port));
      if (is_cluster()) std::printf("  azimuth    process %d\n", zone->azimuth.pid());
      std::printf("  its Redis  127.0.0.1:%u (redis-server, process %d)\n",
                  static_cast<unsigned>(zone->redis_port), zone->redis_pid);
      if (!options_.verbose) std::printf("  log        %s\n", zone->log_file().c_str());
    }
  }

  void print_welcome() {
    const auto port = static_cast<unsigned>(options_.base_port);
    const auto admin = static_cast<unsigned>(zones_[0]->admin_port);
    std::printf("Try it, in another terminal:\n  redis-cli -p %u SET greeting hello\n", port);
    std::printf("  azimuth status --addr 127.0.0.1:%u\n", admin);
    std::printf("  azimuth top --addr 127.0.0.1:%u\n", admin);
    if (is_cluster()) std::printf("  azimuth switchover --addr 127.0.0.1:%u\n", admin);
    std::printf("Or watch it in a browser: http://127.0.0.1:%u/\n\n", admin);
    if (is_cluster()) print_failover(port);
    print_zones();
    std::printf("\nFor @upstash/redis, put these into .env:\n");
    std::printf("UPSTASH_REDIS_REST_URL=http://127.0.0.1:%u\nUPSTASH_REDIS_REST_TOKEN=%s\n",
                static_cast<unsigned>(zones_[0]->rest_port), rest_token(*zones_[0]).c_str());
    if (keeps_data()) {
      std::printf("\nThe data is kept in %s. Ctrl-C stops everything.\n", directory_.c_str());
    } else {
      std::printf("\nThe data is in memory and goes with this process (--dir DIR keeps it). ");
      std::printf("Ctrl-C stops everything.\n");
    }
    std::printf("azimuth dev ready listen=127.0.0.1:%u\n", port);
    std::fflush(stdout);
  }

  void print_failover(unsigned port) {
    const DevZone* const primary = primary_.zone();
    std::printf("%s is the primary. Kill its Redis, or the whole node, and watch:\n",
                primary->name.c_str());
    std::printf("  while sleep 0.1; do redis-cli -p %u INCR n; done\n",
                port + (primary->listen_port == port ? 1U : 0U));
    std::printf("  kill -9 %d\n  kill -9 %d %d\n", primary->redis_pid, primary->redis_pid,
                primary->azimuth.pid());
    std::printf("What was killed starts again in a moment, and joins as a replica.\n\n");
  }

  const DevOptions& options_;
  std::string directory_;
  HeldSignals signals_;
  DevZones zones_;
  DevPrimary primary_;
  Instant look_at_;
  std::optional<int> exit_code_;  // set once the program should stop
};

}  // namespace

int run_dev(const DevOptions& options) {
  // A closed output pipe must not kill this process before it has stopped its children.
  std::signal(SIGPIPE, SIG_IGN);
  TemporaryDirectory temporary;
  std::string directory;
  if (options.directory.empty()) {
    const Outcome made = temporary.make();
    if (!made.ok()) {
      std::fprintf(stderr, "azimuth dev: %s\n", made.error().message.c_str());
      return 1;
    }
    directory = temporary.path();
  } else {
    std::error_code failed;
    directory = std::filesystem::absolute(options.directory, failed).string();
  }
  return Dev(options, directory).run();
}

}  // namespace azimuth
