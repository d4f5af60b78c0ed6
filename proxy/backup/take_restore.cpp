// Restores a backup. This node receives and checks the RDB file, and loads it into the local Redis
// while that Redis is a replica. Only afterwards is this node elected as the primary
// (health/leadership/leadership_types.h).
//
// To load the file, the job acts as the local Redis's primary for one full resync. That needs no
// access to Redis's folder, and no rights beyond those that azimuth already has.
//
// Invariants: the local Redis is fenced, that is, detached from the cluster's primary, so that the
// pilot (which normally sets Redis's role) leaves it alone. Redis loses its replication id before
// it sees the file, so a half-loaded Redis is never mistaken for a copy of the primary. The file is
// sent only to a replica that has azimuth's password and announces this node's address.
#include <poll.h>

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <functional>
#include <future>
#include <memory>
#include <string>
#include <system_error>
#include <thread>
#include <type_traits>
#include <utility>
#include <vector>

#include "conf/endpoint.h"
#include "conf/units.h"
#include "health/leadership/choice.h"
#include "health/redis/dial_watch.h"
#include "health/redis/server_release.h"
#include "proxy/backup/draft_file.h"
#include "proxy/backup/jobs.h"
#include "proxy/backup/rdb_check.h"
#include "proxy/base/clock.h"
#include "proxy/base/log.h"
#include "proxy/base/no_thread.h"
#include "proxy/base/random.h"
#include "proxy/group/group.h"
#include "proxy/group/redis/blocking_socket.h"
#include "proxy/net/socket.h"
#include "session/checkpoint.h"

namespace azimuth::backup {
namespace {

// --- loading the file ----------------------------------------------------------------------------

constexpr Duration kDialsWithin = seconds(30);
constexpr Duration kPutsBackWithin = seconds(3);
constexpr int kAcceptPollMs = 20;
constexpr std::size_t kReplidBytes = 20;
constexpr const char* kDisklessLoad = "repl-diskless-load";

struct Rdb {
  std::uint64_t size = 0;
  std::function<std::string(std::uint64_t offset, std::size_t most)> read;
};

// Returns the thread or future that `start` makes, or throws a Failure that says why there is none.
auto must_start(const auto& start) {
  try {
    return start();
  } catch (const std::system_error& no_thread) {
    throw Failure(why_no_thread(no_thread));
  }
}

// A fake primary on a loopback port, which serves one full resync. It runs on its own thread,
// because a Redis that loads from a socket answers INFO only while bytes keep arriving.
class OneCopyPrimary {
 public:
  OneCopyPrimary(const Surroundings& around, Rdb rdb)
      : around_(around),
        rdb_(std::move(rdb)),
        listener_(listen_on(*numeric_address(tcp_endpoint("127.0.0.1", 0)), 0)) {
    if (listener_.fd < 0) {
      throw Failure("no port on 127.0.0.1: " + std::generic_category().message(-listener_.fd));
    }
    thread_ = must_start(
        [this] { return std::jthread([this](const std::stop_token& stop) { run(stop); }); });
  }

  std::uint16_t port() const { return local_address(listener_.fd).port(); }
  const std::string& replid() const { return replid_; }
  std::uint64_t sent() const { return sent_; }
  bool was_dialed() const { return dialed_; }
  // Returns true once the connection on which Redis received the file has ended.
  bool ended() const { return ended_; }

 private:
  void run(const std::stop_token& stop) {
    for (bool asked = false; !asked && !stop.stop_requested();) {
      pollfd waiting{listener_.fd, POLLIN, 0};
      const int fd = ::poll(&waiting, 1, kAcceptPollMs) > 0 ? accept_from(listener_.fd) : -1;
      if (fd < 0) continue;
      dialed_ = true;
      try {
        BlockingSocket socket("Redis", stop, adopter_of(fd, around_.tunnel), kLongPatience);
        asked = shake_hands(socket);
        if (asked) send_copy(socket);
      } catch (const std::exception& failure) {
        log_debug("restore_connection_ended", {{"reason", failure.what()}});
      }
    }
    ended_ = true;
  }

  // Answers a replica's handshake, and returns true if the replica is the local Redis. The check is
  // needed because loopback ports are reused, and any local process can connect.
  bool shake_hands(BlockingSocket& socket) const {
    Conversation replica(socket, "Redis has closed the connection");
    std::string password, host, port;
    for (Command words = replica.hear(); words[0] != "PSYNC"; words = replica.hear()) {
      if (words[0] == "AUTH") password = words[2].empty() ? words[1] : words[2];
      if (words[0] == "REPLCONF" && words[1] == "ip-address") host = words[2];
      if (words[0] == "REPLCONF" && words[1] == "listening-port") port = words[2];
      socket.send(words[0] == "PING" ? "+PONG\r\n" : "+OK\r\n");
    }
    return password == around_.password && host + " " + port == around_.announced;
  }

  // Sends the file, and discards Redis's keep-alives. Never returns, but throws when the connection
  // ends.
  void send_copy(BlockingSocket& socket) {
    socket.send("+FULLRESYNC " + replid_ + " 0\r\n$" + std::to_string(rdb_.size) + "\r\n");
    while (sent_ < rdb_.size) {
      const std::string piece =
          rdb_.read(sent_, std::min<std::uint64_t>(kPieceBytes, rdb_.size - sent_));
      socket.send(piece);
      for (socket.flush(); socket.has_received(); socket.flush()) socket.receive();
      sent_ += piece.size();
    }
    for (;;) socket.receive();
  }

  const Surroundings& around_;
  const Rdb rdb_;
  const OwnedFd listener_;
  const std::string replid_ = random_hex(kReplidBytes);
  std::atomic<std::uint64_t> sent_{0};
  std::atomic<bool> dialed_{false}, ended_{false};
  std::jthread thread_;
};

std::string setting_of(merge::Redis& redis, const char* name) {
  const merge::Reply reply = redis.ask({"CONFIG", "GET", name});
  return reply.elements.size() == 2 ? reply.elements[1].text.value_or("") : "";
}

// Remembers the local Redis's repl-diskless-load setting. The destructor restores that value, even
// if the node is stopping.
class DisklessLoadSetting {
 public:
  DisklessLoadSetting(const Job& job, merge::Redis& redis)
      : job_{job.around, job.client, {}, {}, {}}, before_(setting_of(redis, kDisklessLoad)) {}
  DisklessLoadSetting(const DisklessLoadSetting&) = delete;
  DisklessLoadSetting& operator=(const DisklessLoadSetting&) = delete;

  ~DisklessLoadSetting() {
    try {
      merge::Redis redis = job_.connect_as_azimuth(*job_.around.local, kPutsBackWithin);
      // Retry, because Redis refuses CONFIG SET until it notices that the load was aborted.
      for (const Instant deadline = clock_now() + kPutsBackWithin; clock_now() < deadline;) {
        if (!redis.reply_to({"CONFIG", "SET", kDisklessLoad, before_}).error) return;
        job_.pause();
      }
    } catch (const std::exception& failure) {
      // The failure is harmless if Redis has exited, because a restart resets the setting.
      log_debug("restore_connection_ended", {{"reason", failure.what()}});
    }
  }

 private:
  const Job job_;
  const std::string before_;
};

// Throws if the loaded data exceeds maxmemory. With an eviction policy, 10 % more is allowed: a
// full cache may need a little more memory after loading, and then evicts the excess.
void check_memory(const Job& job, const merge::Info& info) {
  const std::uint64_t limit = info.number("maxmemory");
  const std::uint64_t slack = info.text("maxmemory_policy") == "noeviction" ? 0 : limit / 10;
  const std::uint64_t buffers = info.number("mem_replication_backlog");
  if (limit == 0 || info.number("used_memory") <= limit + slack + buffers) return;
  throw Failure("the data in the file needs more than the maxmemory of " + job.around.node + ", " +
                size_text(limit, SizeStyle::kLong));
}

// Returns the local Redis's INFO, or throws an error that says that Redis stopped during the load.
// Some files make Redis exit, such as one with the data of a module that is not loaded.
merge::Info info_while_loading(const Job& job, merge::Redis& redis) {
  try {
    return redis.info();
  } catch (const Failure&) {
    throw Failure("the Redis of " + job.around.node +
                  " stopped while it loaded the file; its log says why");
  }
}

// Makes the local Redis load `rdb`, and returns its INFO from right after the load. Talks to the
// client only if `is_backup` is set.
merge::Info give_copy(const Job& job, merge::Redis& redis, const Rdb& rdb, bool is_backup) {
  const std::string& node = job.around.node;
  const OneCopyPrimary primary(job.around, rdb);
  redis.ask({"REPLICAOF", "127.0.0.1", std::to_string(primary.port())});
  for (const Instant began = clock_now();; job.pause()) {
    const bool ended = primary.ended();
    merge::Info info = info_while_loading(job, redis);
    if (is_backup && primary.sent() != 0) check_memory(job, info);
    if (info.text("master_replid") == primary.replid() && info.number("loading") == 0) return info;
    if (ended) throw Failure("the Redis of " + node + " cannot load the file; its log says why");
    if (primary.sent() == 0 && clock_now() - began > kDialsWithin) {
      if (!primary.was_dialed()) {
        throw Failure("at " + node + ", " + not_connecting_text(primary.port()) +
                      "; SELinux or a firewall may forbid that: see troubleshooting.md in the "
                      "manual");
      }
      throw Failure("the Redis of " + node + " does not ask for the file; its log says why");
    }
    if (is_backup) job.client.report("loading into " + node, primary.sent() * 100 / rdb.size);
  }
}

// Makes the local Redis load an empty file, and waits until its old data is freed.
void drop_old_data(const Job& job) {
  // Redis may be silent meanwhile. So another thread waits for it, and this one tells the client.
  const auto load_empty = [&job] {
    merge::Redis redis = job.connect_as_azimuth(*job.around.local, kLongPatience);
    const auto read_empty = [](std::uint64_t, std::size_t) { return std::string(kEmptyRdb); };
    give_copy(job, redis, {kEmptyRdb.size(), read_empty}, false);
  };
  std::future<void> emptied =
      must_start([&] { return std::async(std::launch::async, load_empty); });
  StepMeter meter;
  while (emptied.wait_for(std::chrono::milliseconds(100)) != std::future_status::ready)
    job.follow_step(job.around.node, meter, {StepStage::kFlush});
  emptied.get();
  // After a lazy flush, the old data counts against maxmemory until Redis has freed it.
  merge::Redis redis = job.connect_as_azimuth(*job.around.local, kLongPatience);
  for (;; job.pause()) {
    const merge::Info info = redis.info();
    if (info.number("lazyfree_pending_objects") == 0) return;
    job.follow_step(job.around.node, meter, {StepStage::kFlush, info.number("used_memory") / kMiB});
  }
}

// Waits until the local Redis has rewritten its append-only file. The new data must be on disk
// before this node becomes the primary, or a power cut would bring the old data back.
void await_append_only_file(const Job& job, merge::Redis& redis) {
  for (StepMeter meter;; job.pause()) {
    const merge::Info info = redis.info();
    if (info.number("aof_rewrite_in_progress") == 0) {
      if (info.number("aof_enabled") != 0 && info.text("aof_last_bgrewrite_status") != "ok") {
        throw Failure("the Redis of " + job.around.node + " cannot write its append-only file");
      }
      if (info.number("aof_rewrite_scheduled") == 0) return;
    }
    RedisWork work;
    work.read(info);
    work.rewrite_failed = false;  // only this rewrite counts, and its failure ends the loop
    job.follow_step(job.around.node, meter, sample_of_child(work));
  }
}

// Loads the first `size` bytes of `file`. Throws if Redis does not load them, or if they exceed its
// maxmemory. Redis's former data is gone either way. Returns INFO, whose replication id is new
// and known to nobody else.
merge::Info load_into_local_redis(const Job& job, const DraftFile& file, std::uint64_t size) {
  merge::Redis first = job.connect_as_azimuth(*job.around.local, kLongPatience);
  const DisklessLoadSetting setting(job, first);
  // First load an empty RDB file, so that Redis loses its replication id. If Redis saves snapshots,
  // make this load go through the disk, so that it also overwrites the snapshot of the old data.
  if (!setting_of(first, "save").empty()) first.ask({"CONFIG", "SET", kDisklessLoad, "disabled"});
  drop_old_data(job);
  // Reconnect, since Redis's `timeout` may have closed the idle connection.
  merge::Redis redis = job.connect_as_azimuth(*job.around.local, kLongPatience);
  // Load the real file from the socket. If a file that crashes Redis reached the disk, Redis would
  // crash on it again at every start.
  redis.ask({"CONFIG", "SET", kDisklessLoad, "on-empty-db"});
  const auto read = [&](std::uint64_t offset, std::size_t most) { return file.read(offset, most); };
  merge::Info info = give_copy(job, redis, {size, read}, true);
  await_append_only_file(job, redis);
  return info;
}

// --- the steps of a restore ----------------------------------------------------------------------

using Stage = RestoreProgress::Stage;

constexpr Duration kReadyWithin = seconds(15);
// After the election, the restore waits for the other members to copy the new data. It stops
// waiting if no member has made progress for this long. The remaining members then catch up on
// their own.
constexpr Duration kIdleMemberWait = seconds(15);
constexpr const char* kKeepsOldData = ". The cluster keeps its old data";
constexpr const char* kNoSpareCopy =
    "only the primary has the old data while this node loads the file. If the primary loses it "
    "meanwhile, it is gone: take a backup first. `quorum` writes wait or fail until the end";

// Runs `task` on the control thread and returns its result. The task may outlive the job, so it
// must capture by value.
template <class Task>
auto ask_group(const Job& job, Task task) {
  using Answer = std::invoke_result_t<Task, Group&>;
  const auto packaged = std::make_shared<std::packaged_task<Answer(Group&)>>(std::move(task));
  std::future<Answer> answer = packaged->get_future();
  job.around.post([packaged](Group& group) { (*packaged)(group); });
  while (answer.wait_for(std::chrono::milliseconds(10)) != std::future_status::ready) job.pause();
  return answer.get();
}

RestoreProgress look_at_group(const Job& job) {
  return ask_group(job, [](Group& group) { return group.restore_progress(); });
}

// Whether at least two other members hold the data from before the restore.
bool has_spare_copy(const Job& job) {
  return ask_group(job, [node = job.around.node](Group& group) {
    return std::ranges::count_if(group.topology()->members, [&](const Member& member) {
             return member.id != node && member.alive && member.readiness == Readiness::kReady;
           }) >= 2;
  });
}

// Waits for has_spare_copy(), because a switchover takes members out of sync for a moment.
void await_spare_copy(const Job& job) {
  for (const Instant deadline = clock_now() + kReadyWithin; !has_spare_copy(job); job.pause()) {
    if (clock_now() < deadline) continue;
    throw Failure("a member has fallen out of sync since the command began: run it again");
  }
}

// Counts the keys in the local Redis, except azimuth's checkpoint keys (which store a replication
// offset). `info` is that Redis's INFO.
std::uint64_t application_keys(const Job& job, const merge::Info& info) {
  merge::Redis redis = job.connect_as_azimuth(*job.around.local, kReadyWithin);
  std::uint64_t sum = 0;
  for (const auto& [database, keys] : info.keyspace()) {
    sum += keys;
    if (redis.reply_to({"SELECT", std::to_string(database)}).error) continue;
    if (redis.reply_to({"TYPE", kCheckpointKey}).text == "string") --sum;
  }
  return sum;
}

void check_restorer(const Job& job) { job.check_operator(*job.around.local, "replace its data"); }

void check_fit(const Job& job, const merge::Info& info, const ServerRelease& release,
               const RdbCheck& check) {
  if (!loads_copy(copy_format(release), check.format())) {
    throw Failure("the file is from a newer or a different server: " + job.around.node + " runs " +
                  release.text + ", which cannot load RDB version " +
                  std::to_string(check.format()));
  }
  const std::uint64_t limit = info.number("maxmemory");
  if (limit != 0 && check.size() > limit) {
    throw Failure("the file is larger than the maxmemory of " + job.around.node + ", " +
                  size_text(limit, SizeStyle::kLong));
  }
}

// Receives and checks the client's file, and returns its size. Throws if the file is unusable.
std::uint64_t receive_file(const Job& job, const merge::Info& info, DraftFile& file) {
  const std::filesystem::path& folder = job.around.data_dir;
  const ServerRelease release = ask_group(job, [](Group& group) { return group.redis_release(); });
  RdbCheck check;
  for (Command message = job.client.hear(); message[0] != "end"; message = job.client.hear()) {
    if (const std::string flaw = check.feed(message[1]); !flaw.empty()) throw Failure(flaw);
    check_fit(job, info, release, check);
    // Leave disk space for the node's own state.
    if (std::filesystem::space(folder).available < check.size()) {
      throw Failure(job.around.node + " has too little disk space for the file in " +
                    folder.string() + ": it uses at most half of what is free");
    }
    file.append(message[1]);
  }
  if (const std::string flaw = check.finish(); !flaw.empty()) throw Failure(flaw);
  return check.size();
}

// Switches over if this node is the primary, so that another member keeps the old data and takes
// the writes during the load.
void step_down(const Job& job) {
  const OperationResult result = job.operate([](Group& group, const Operations::Answer& answer) {
    group.leading() ? group.step_down(answer) : answer({});
  });
  if (result.done()) return;
  throw Failure(job.around.node +
                " must be a replica to load the file, and cannot switch over: " + result.text);
}

// Keeps the local Redis out of the group for as long as this object exists.
class Reservation {
 public:
  explicit Reservation(const Job& job) : job_(job) {
    const OperationResult begun = job.operate(&Group::reserve_for_restore);
    if (!begun.done()) throw Failure(begun.text);
  }
  ~Reservation() {
    job_.around.post([](Group& group) { group.end_restore(); });
  }
  Reservation(const Reservation&) = delete;
  Reservation& operator=(const Reservation&) = delete;

 private:
  const Job& job_;
};

void await_fence(const Job& job) {
  for (const Instant deadline = clock_now() + kReadyWithin;; job.pause()) {
    const RestoreProgress progress = look_at_group(job);
    if (progress.stage == Stage::kFenced) return;
    if (progress.stage == Stage::kFailed) throw Failure(progress.why);
    if (clock_now() > deadline) throw Failure("the Redis of " + job.around.node + " is silent");
  }
}

// Makes this node the primary. From here on, the restore continues even if the client disconnects.
void await_election(const Job& job, const std::string& replid) {
  job.client.report("making " + job.around.node + " the primary", 0);
  ask_group(job, [replid](Group& group) { group.commit_restore(replid); });
  for (;; job.pause()) {
    const RestoreProgress progress = look_at_group(job);
    if (progress.stage == Stage::kFailed) throw Failure(progress.why);
    if (progress.stage != Stage::kAsking) return;
  }
}

// Returns one of `members` with its long step, preferring a step that moves and is far along. The
// stage is kNone if none of them reports a step.
std::pair<std::string, LongStep> foremost_step(const Job& job,
                                               const std::vector<std::string>& members) {
  StepsByMember steps = job.around.steps();
  const auto foremost = std::ranges::max_element(members, {}, [&](const std::string& id) {
    return std::pair(steps[id].moves(), steps[id].stage);
  });
  if (foremost == members.end()) return {};
  return {*foremost, steps[*foremost]};
}

RestoreProgress await_copies(const Job& job) {
  for (Instant busy = clock_now();; job.pause()) {
    RestoreProgress progress = look_at_group(job);
    if (progress.stage == Stage::kFailed) throw Failure(progress.why + ": restore again");
    const auto [id, step] = foremost_step(job, progress.lacking);
    // `copying` covers the members of older releases, which report no steps.
    if (step.moves() || (progress.copying && step.stalled_s == 0)) busy = clock_now();
    if (progress.stage == Stage::kDone || clock_now() - busy > kIdleMemberWait) return progress;
    const std::size_t members = progress.holders.size() + progress.lacking.size();
    try {
      if (step.moves()) {
        job.client.report(id + " is " + step.activity(), step.percent);
      } else {
        job.client.report("copying to the other members", progress.holders.size() * 100 / members);
      }
    } catch (const Failure&) {
      continue;  // The client has disconnected. Keep waiting, so that the outcome is still logged.
    }
  }
}

// Receives and loads the file, makes this node the primary, and returns the number of keys. Sets
// `reservation` before the load. The operator's confirmation, the upload and the load can each take
// long, so the operator's rights and has_spare_copy() are checked again along the way.
std::uint64_t replace_data(const Job& job, const merge::Info& info, bool had_spare_copy,
                           std::optional<Reservation>& reservation) {
  DraftFile file(std::filesystem::absolute(job.around.data_dir) / "restore.rdb");
  const std::uint64_t size = receive_file(job, info, file);
  job.client.report("loading into " + job.around.node, 0);
  check_restorer(job);
  step_down(job);
  // Take the local Redis out of the group right after stepping down. Otherwise the setting
  // cluster.prefer might make this node the primary again.
  reservation.emplace(job);
  if (had_spare_copy) await_spare_copy(job);
  await_fence(job);
  log_info("restore_loading", {{"bytes", size}});
  const merge::Info loaded = load_into_local_redis(job, file, size);
  const std::uint64_t keys = application_keys(job, loaded);
  log_info("restore_loaded", {{"keys", keys}});
  check_restorer(job);
  await_election(job, loaded.text("master_replid"));
  return keys;
}

}  // namespace

std::string take_restore(const Job& job) {
  const Surroundings& around = job.around;
  if (!around.why_no_restore.empty()) throw Failure(around.why_no_restore);
  check_restorer(job);
  if (!around.primary) throw Failure("there is no primary; azimuth status says why");
  if (look_at_group(job).stage != Stage::kFailed) {
    throw Failure("a restore is under way at " + around.node);
  }
  if (!around.replica) {
    throw Failure(
        "no replica is in sync. A restore needs one, so that the primary can keep the "
        "old data until the file has been loaded");
  }
  const merge::Info info = job.connect_as_azimuth(*around.local, kReadyWithin).info();
  const bool spare = has_spare_copy(job);
  job.client.say({"ready", around.cluster, std::to_string(application_keys(job, info)),
                  spare ? "" : kNoSpareCopy});

  std::optional<Reservation> reservation;
  std::uint64_t keys = 0;
  try {
    keys = replace_data(job, info, spare, reservation);
  } catch (const Failure& failure) {
    throw Failure(failure.what() + std::string(kKeepsOldData));
  }
  const RestoreProgress progress = await_copies(job);
  std::string done = std::to_string(keys) + (keys == 1 ? " key is on " : " keys are on ") +
                     listed(progress.holders);
  if (!progress.lacking.empty()) done += "; still to copy them: " + listed(progress.lacking);
  if (const auto [id, step] = foremost_step(job, progress.lacking); step.stalled_s != 0)
    done += "; " + id + " is " + step.text();
  if (!progress.durable)
    done += ". Until more members have them, a failover can bring the old data back";
  if (!progress.lacking.empty())
    done += ". The cluster goes on trying; watch it with azimuth status";
  if (!progress.durable) throw Failure(done);
  return done;
}

}  // namespace azimuth::backup
