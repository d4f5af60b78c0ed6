#include "proxy/control/redis/supervised_redis.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <utility>

#include "conf/quoted.h"
#include "conf/text.h"
#include "health/config/store.h"
#include "health/redis/parked.h"
#include "health/replication/long_step.h"
#include "proxy/base/clock.h"
#include "proxy/base/log.h"
#include "proxy/base/random.h"
#include "proxy/base/script_name.h"
#include "proxy/control/redis/stopped_files.h"
#include "proxy/control/system/brief_question.h"
#include "proxy/control/system/memory.h"
#include "proxy/net/files.h"
#include "session/own_command.h"

namespace azimuth {
namespace {

constexpr SavedFile kRedisConfFile{"redis.conf", 64 * kMiB};
constexpr SavedFile kPlannedConfFile{"planned.conf", kRedisConfFile.bytes_max};
constexpr SavedFile kUnchangedConfFile{"unchanged.conf", kRedisConfFile.bytes_max};
constexpr SavedFile kAofOffFile{"aof.off"};
constexpr SavedFile kLastSaveFile{"last.save"};
constexpr SavedFile kLeftInDataDir{"../left"};
constexpr SavedFile kConfigInDataDir{"../cluster.config", saved::kConfig.bytes_max,
                                     saved::kConfig.if_damaged};
constexpr std::size_t kRedisLogPipeBytes = 1 * kMiB;
constexpr std::size_t kLastLinesMax = 10;
constexpr std::uint32_t kAwaitTurnMs = 10;
constexpr Duration kRedisListensWithin = seconds(30);
constexpr Duration kFormerRedisStillMax = seconds(60);
// Once Redis has run this long, its start counts as successful and the restart backoff is reset.
constexpr Duration kRedisSteadyAfter = seconds(10);
// SIGTERM is repeated at this interval, because Redis ignores the signal when unable to save at
// that moment.
constexpr Duration kAskToEndEvery = seconds(2);
// How long the save of a Redis with `save ""` may stand still. Only azimuth has asked for that
// save, so it must not make the stop hang.
constexpr Duration kRequestedSaveStillMax = seconds(20);
constexpr std::uint32_t kRefusalWaitMs = 500;
constexpr std::uint32_t kLastLookWaitMs = 1000;

// Redis logs even routine events as warnings. These words mark a warning as a real fault.
constexpr std::string_view kFaultWords[] = {
    "FATAL",        "CRITICAL",     "crashed by",   "ASSERTION",   "Out Of Memory",
    "No space",     "Can't ",       "Failed open",  "Write error", "Error writing",
    "Error moving", "Error trying", "saving error", "terminated"};

void log_if_failed(const Outcome& noted) {
  if (!noted.ok()) log_error("redis_not_configured", {{"reason", noted.error().message}});
}

bool asks_to_end(int number) { return number == SIGTERM || number == SIGINT; }

std::string log_file(const RedisConf& conf) {
  return data_directory(conf) / value_in(conf, "logfile");
}

// When Redis rejects a directive, it logs the directive as ">>> 'name values'". `line` is the part
// of a log line that has been read so far. Returns true if the values come next. The caller must
// keep them out of azimuth's log, because they may hold a password.
bool ends_before_values(std::string_view line) {
  return line.ends_with(' ') && line.find(">>> '") != line.npos;
}

// Chooses the log level for a line of Redis's log. Redis's warnings have " # " after the timestamp.
LogLevel level_of_line(std::string_view line) {
  const auto has = [&](std::string_view word) { return line.find(word) != line.npos; };
  const bool warns = line.find(" # ") < 48 && std::ranges::any_of(kFaultWords, has);
  return warns ? LogLevel::kWarn : LogLevel::kInfo;
}

}  // namespace

Result<std::unique_ptr<SupervisedRedis>> SupervisedRedis::open(const Settings& settings,
                                                               bool stands_in) {
  std::unique_ptr<SupervisedRedis> redis(new SupervisedRedis);
  RedisPlan& plan = redis->plan_;
  std::error_code ignored;
  plan.directory = std::filesystem::absolute(redis_directory(settings), ignored);
  if (stands_in) plan.working_directory = std::filesystem::current_path(ignored);
  plan.redis = *settings.redis;
  if (std::string& path = plan.redis.address.path; !path.empty()) {
    path = std::filesystem::absolute(path, ignored);
    if (path.size() > kUnixPathBytesMax) {
      return system_fault(printable(path) + " is too long for a UNIX socket: set redis.address " +
                          "to a shorter path, or to a port on 127.0.0.1");
    }
  }
  plan.member = settings.cluster.has_value();
  // A cluster member waits longer than a standalone node before it restarts a dead Redis, so that
  // loading the data does not compete with the failover.
  redis->backoff_ = Backoff(milliseconds(plan.member ? 500 : 100), seconds(10));
  plan.supervisor_password = password_hash(random_bytes(32));
  if (Outcome read = redis->read_command(); !read.ok()) return read.error();
  const char* const data_dir = settings.node.data_dir.c_str();
  if (std::filesystem::create_directories(data_dir, ignored)) ::chmod(data_dir, 0700);
  Result<std::unique_ptr<StateFile>> files = StateFile::open(plan.directory);
  if (!files.ok()) return files.error();
  // Keep the folder private, because CONFIG REWRITE writes passwords to a world-readable file.
  ::chmod(plan.directory.c_str(), 0700);
  redis->files_ = std::move(*files);
  redis->aof_off_ = std::filesystem::exists(redis->files_->path_of(kAofOffFile), ignored);
  int ends[2];
  if (::pipe2(ends, O_CLOEXEC) != 0) return system_fault(std::strerror(errno));
  redis->log_.emplace(ends[0]);
  redis->log_writer_.emplace(ends[1]);
  ::fcntl(ends[0], F_SETFL, O_NONBLOCK);
  ::fcntl(ends[0], F_SETPIPE_SZ, static_cast<int>(kRedisLogPipeBytes));
  return redis;
}

// Outside a cluster, azimuth logs in as a private user with a random password. A cluster member
// cannot use a random password, because its Redis presents the same login to the primary's Redis in
// order to replicate.
RedisSettings SupervisedRedis::adopt(RedisSettings redis) {
  plan_.redis.username = redis.username;
  plan_.redis.password = redis.password;
  if (!plan_.member) {
    redis.username = kSupervisorUser;
    redis.password = plan_.supervisor_password;
  } else if (redis.username.empty() && redis.password.empty()) {
    redis.password = value_in(command_.conf, "requirepass");
  }
  return redis;
}

// --- starting Redis

Outcome SupervisedRedis::read_command() {
  Result<RedisCommand> command = load_redis_command(plan_.redis.command);
  if (!command.ok()) return system_fault("redis.command: " + command.error().message);
  command_ = std::move(*command);
  return Done{};
}

bool SupervisedRedis::has_left() const {
  return plan_.member && ::access(files_->path_of(kLeftInDataDir).c_str(), F_OK) == 0;
}

// Prepares a start of Redis after `azimuth leave` has dissolved the cluster. From then on
// redis.conf is no longer generated, and the existing file is reused. `found` is that file's parsed
// content.
Outcome SupervisedRedis::keep_conf(const RedisConf& found) {
  // Refuse to start if redis.conf is missing. Redis could otherwise start without its data, and as
  // an empty primary it would wipe its replicas.
  if (found.empty()) {
    return system_fault("this node has left its cluster, and " + plan_.directory +
                        " no longer holds its Redis: disable azimuth, or delete the file `" +
                        saved::kLeft.name + "` to start anew");
  }
  // Detect a redis.conf that `azimuth leave` has failed to rewrite. Such a file still has the
  // directive with which a cluster member blocks writes (has_fence()), and is no newer than the
  // marker file `left`. Its ACL users may be outdated, so take the users from the cluster's
  // configuration in data_dir instead.
  std::error_code ignored;
  const auto time_of = [&](const SavedFile& file) {
    return std::filesystem::last_write_time(files_->path_of(file), ignored);
  };
  const bool outdated = has_fence(found) && time_of(kRedisConfFile) <= time_of(kLeftInDataDir);
  const Result<std::string> bytes = outdated ? files_->load_bytes(kConfigInDataDir) : std::string();
  if (!bytes.ok()) return bytes.error();
  const config::Cipher no_key{{}, [](std::string_view) { return std::nullopt; }};
  const Result<config::Store> cluster = config::Store::load(*bytes, no_key);
  if (!cluster.ok()) return files_->damaged(kConfigInDataDir, cluster.error().message);
  conf_ = conf_after_leave(found, cluster->record, cluster->memory);
  parked_ = awaits_aof_ = false;
  return conf_ == found ? Done{} : files_->replace(kRedisConfFile, conf_text(conf_));
}

// Writes two files for the next start. redis.conf is what Redis reads, and includes the changes
// that CONFIG REWRITE has saved. planned.conf is the configuration without those changes. A later
// start compares its configuration with planned.conf to detect the operator's edits.
//
// planned.conf is written last on purpose. After a crash between the two writes, an edit is then
// applied a second time instead of being lost.
Outcome SupervisedRedis::write_conf() {
  const auto load = [this](const SavedFile& file) -> Result<RedisConf> {
    const Result<std::string> text = files_->load_bytes(file);
    return text.ok() ? parse_conf(*text, files_->path_of(file)) : text.error();
  };
  const Result<RedisConf> before = load(kPlannedConfFile), left = load(kRedisConfFile);
  if (!before.ok()) return before.error();
  if (!left.ok()) return left.error();
  if (has_left()) return keep_conf(*left);
  plan_.memory_bytes = memory_limit_bytes();
  const RedisConf planned = planned_conf(command_.conf, plan_);
  conf_ = with_kept_changes(planned, *before, *left, load(kUnchangedConfFile).value_or({}));
  if (planned_before_.empty()) planned_before_ = *before;
  if (child_.pid() == 0 && !plan_.working_directory.empty()) {
    if (Outcome writable = check_can_save(conf_); !writable.ok()) return writable;
  }
  // Only a node without a cluster records which ACL users no client has changed. At the next start,
  // those users are defined by the operator's original `user` lines. A cluster member must instead
  // keep the lines that CONFIG REWRITE wrote, because it would mistake any difference for an edit
  // by the operator.
  awaits_users_ = !plan_.member;
  const DataSignatures data = data_signatures(conf_);
  const bool is_last_save = plan_.member && files_->read(kLastSaveFile) == data.snapshot + data.aof;
  AofUse last = before->empty() ? AofUse::kUnknown : AofUse::kOn;
  if (aof_off_ || (!left->empty() && !has_aof(*left))) last = AofUse::kOff;
  const Result<StartChoice> start = prepare_start(conf_, last, is_last_save);
  if (!start.ok()) return start.error();
  parked_ = start->parked;
  awaits_aof_ = start->file == StartFile::kSnapshotThenAof;
  // Write a file only if its content has changed, so that Redis can start on a full disk. Outside a
  // cluster, this helps only when Redis alone restarts. When azimuth restarts too, it generates a
  // new password for its Redis login, which changes both redis.conf and planned.conf.
  Outcome written = has_conf() ? Done{} : files_->replace(kRedisConfFile, conf_text(conf_));
  if (written.ok()) (void)files_->remove(kUnchangedConfFile);
  if (written.ok() && planned != *before)
    written = files_->replace(kPlannedConfFile, conf_text(planned));
  if (!written.ok()) return written;
  // Record in the file aof.off whether the AOF will miss writes after this start. Skip that for a
  // "parked" start, in which Redis loads the snapshot from its last orderly stop
  // (health/redis/parked.h). The existing AOF then stays valid until Redis has loaded the snapshot.
  if (!parked_) note_aof(start->file == StartFile::kAof ? AofUse::kOn : AofUse::kOff);
  return Done{};
}

std::set<std::string> SupervisedRedis::take_added_directives() {
  return added_directives(command_.conf, std::exchange(planned_before_, {}));
}

bool SupervisedRedis::has_conf() const { return files_->read(kRedisConfFile) == conf_text(conf_); }

void SupervisedRedis::note_change(const std::vector<config::Name>& names) {
  for (const config::Name& name : names) {
    const auto has = [&](const Directive& line) { return line.size() > 1 && line[1] == name.text; };
    if (name.text == "default" || std::ranges::any_of(command_.conf, has))
      changed_.insert(name.text);
  }
}

// Parses the raw reply to ACL LIST as if it were a redis.conf. RESP lines such as "*2" become
// directives too, which is harmless because only "user" lines are used.
void SupervisedRedis::on_users(std::string_view list) {
  RedisConf users = users_as_planned(planned_conf(command_.conf, plan_), conf_,
                                     parse_conf(list, "").value_or({}));
  std::erase_if(users, [&](const Directive& user) { return changed_.contains(user[1]); });
  awaits_users_ = false;
  // This file lists the ACL users that no client has changed. A failed write is ignored: the next
  // start then treats every user as changed.
  (void)files_->replace(kUnchangedConfFile, conf_text(users));
}

// Returns what Redis has written to its `logfile` since its last start, up to kRedisLogPipeBytes.
std::string SupervisedRedis::logged_to_file() const {
  std::string log;
  if (value_in(conf_, "logfile").empty()) return log;
  const OwnedFd file(::open(log_file(conf_).c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
  if (::lseek(file.fd, logged_, SEEK_SET) >= 0) read_up_to(file.fd, kRedisLogPipeBytes, log);
  return log;
}

// If Redis refused to start because of an ACL rule, removes that rule from redis.conf and returns
// true.
bool SupervisedRedis::drop_refused_rules() {
  // If redis.conf differs from what azimuth wrote, Redis has run CONFIG REWRITE. So it started
  // successfully, and no rule was refused.
  if (!has_conf()) return false;
  const std::string log = joined(last_lines_, "") + logged_to_file();
  const auto dropped = drop_refused_rule(conf_, planned_conf(command_.conf, plan_), log);
  for (const auto& [user, rule, closes] : dropped) {
    log_warning("redis_rule_dropped", {{"user", user}, {"rule", rule}, {"switched_off", closes}});
  }
  return !dropped.empty() && files_->replace(kRedisConfFile, conf_text(conf_)).ok();
}

// If Redis exited after starting from the snapshot of its last shutdown, that snapshot may be
// damaged. In that case, deletes the file last.save, which marks the snapshot as up to date. The
// next start then loads the AOF instead. Returns true if the file was deleted.
bool SupervisedRedis::drop_last_save(const Child::End& end) const {
  return parked_ && awaits_aof_ && end.signal != SIGKILL &&
         ::unlink(files_->path_of(kLastSaveFile).c_str()) == 0;
}

// Called after Redis has exited. Tries two remedies: dropping an ACL rule that Redis refused, and
// falling back from the shutdown snapshot to the AOF. Returns true if one of them was applied.
// Otherwise lets `repair_` check whether damaged files caused the exit, and returns false.
bool SupervisedRedis::prepare_retry(const Child::End& end) {
  if ((end.exit_code != 0 && drop_refused_rules()) || drop_last_save(end)) return true;
  repair_.on_log(logged_to_file());
  repair_.on_end(conf_);
  return false;
}

void SupervisedRedis::note_aof(AofUse use) {
  const bool off = use == AofUse::kOff;
  if (use == AofUse::kUnknown || std::exchange(aof_off_, off) == off) return;
  log_if_failed(off ? files_->replace(kAofOffFile, "") : files_->remove(kAofOffFile));
}

Outcome SupervisedRedis::spawn() {
  const OwnedFd lock(lock_redis_files(plan_.directory));
  if (lock.fd < 0) {
    return system_fault("cannot lock " + printable(plan_.directory + kRedisLockName) + ": " +
                        std::strerror(-lock.fd));
  }
  if (ask_briefly(plan_.redis.address, "", "")) {
    return system_fault("another server listens at " + to_string(plan_.redis.address) +
                        ". To use that one, remove redis.command; to run one beside it, remove "
                        "redis.address");
  }
  if (Outcome written = write_conf(); !written.ok()) return written;
  // A Redis that was killed while it saved has left a file that may be as large as the data.
  ::unlink(unfinished_snapshot(conf_, last_redis_pid(plan_.directory)).c_str());
  const bool loads_aof = has_aof(conf_) && !awaits_aof_;
  has_changed_files_ |= plan_.member && check_stopped_files(*files_, conf_, loads_aof);
  repair_.before_start(conf_, loads_aof);
  started_at_ = clock_now();
  std::vector<std::string> words = command_.program;
  words.push_back(files_->path_of(kRedisConfFile));
  if (awaits_aof_) words.insert(words.end(), {"--appendonly", "no"});
  if (parked_) words.insert(words.end(), kParkedOption.begin(), kParkedOption.end());
  last_lines_.clear();
  struct stat log{};
  logged_ = ::stat(log_file(conf_).c_str(), &log) == 0 ? log.st_size : 0;
  Outcome started = child_.start(words, {SIGTERM, log_writer_->fd, log_writer_->fd, lock.fd});
  if (started.ok()) {
    if (::ftruncate(lock.fd, 0) == 0) ::dprintf(lock.fd, "%d\n", child_.pid());
    log_info("redis_started", {{"pid", child_.pid()},
                               {"dir", plan_.directory},
                               {"maxmemory", value_in(conf_, "maxmemory", "0")}});
    return started;
  }
  if (started.error().code != ErrorCode::kUnavailable) return started;
  return system_fault(
      started.error().message +
      (words[0].find(' ') != std::string::npos
           ? "; write each word of redis.command in quotes of its own"
           : "; correct redis.command, or install your system's package of Redis (on "
             "Debian: apt-get install redis-server)"));
}

// Waits until no earlier Redis holds the files. If the previous azimuth was killed, its Redis may
// still be saving. Returns false if SIGTERM or SIGINT arrives first.
Result<bool> SupervisedRedis::await_former(const HeldSignals& signals) {
  StepMeter save;
  for (Instant ask_at = clock_now(); files_in_use();) {
    if (clock_now() >= ask_at) {
      const std::uint64_t bytes = unfinished_bytes(planned_conf(command_.conf, plan_));
      save.on_sample(clock_now(), {StepStage::kSave, bytes});
      if (save.still_for(clock_now()) > kFormerRedisStillMax) {
        return system_fault("the redis-server of an earlier azimuth still uses " +
                            printable(plan_.directory) + ", where redis.pid names it. It may be " +
                            "unable to save. Start azimuth again when it has ended");
      }
      log_warning("redis_still_running", {{"dir", plan_.directory},
                                          {"saved_bytes", bytes},
                                          {"advice", "it is given time to save and end"}});
      ask_to_end();
      ask_at = clock_now() + kAskToEndEvery;
    }
    if (asks_to_end(signals.take(kAwaitTurnMs))) return false;
  }
  return true;
}

Result<bool> SupervisedRedis::start() {
  const HeldSignals signals;
  for (const std::string& name : ignored_directives(command_.conf, plan_)) {
    log_warning("redis_directive_ignored", {{"name", name}, {"reason", "azimuth sets it"}});
  }
  if (Result<bool> free = await_former(signals); !free.ok() || !*free) return free;
  while (true) {
    if (Outcome spawned = child_.running() ? Done{} : spawn(); !spawned.ok())
      return spawned.error();
    if (asks_to_end(signals.take(kAwaitTurnMs))) return false;
    const std::optional<std::string> reply = ask_briefly(plan_.redis.address, "PING\r\n", "\n");
    const std::optional<Child::End> end = child_.take_end();
    pass_log_on();
    if (end && prepare_retry(*end)) continue;
    if (end && repair_.is_damaged() && plan_.member && !has_left()) {
      restart_later(*end, false);
      return true;
    }
    const std::string name = printable(command_.program.back());
    if (end) return system_fault(name + " " + end->text() + " at its start" + last_lines());
    const bool late = clock_now() - started_at_ > kRedisListensWithin;
    if (reply && (late || !reply->empty())) return true;
    if (late) {
      return system_fault(name + " does not listen at " + to_string(plan_.redis.address) +
                          ". A script must pass its arguments on to the server" + last_lines());
    }
  }
}

// --- supervising the running Redis

void SupervisedRedis::turn(bool has_primary) {
  const std::optional<Child::End> end = child_.take_end();
  pass_log_on();
  if (end) on_end(*end, has_primary);
  if (child_.running() || clock_now() < start_at_) return;
  if (files_in_use()) {
    ask_to_end();
    start_at_ = clock_now() + backoff_.next(~std::uint64_t{0});
    return log_warning("redis_still_running", {{"dir", plan_.directory}});
  }
  if (const Outcome read = read_command(); !read.ok()) {
    log_error("redis_conf_refused",
              {{"reason", read.error().message}, {"advice", "the last good one stays in use"}});
  }
  if (const Outcome spawned = spawn(); !spawned.ok()) {
    start_at_ = clock_now() + backoff_.next(~std::uint64_t{0});
    log_error("redis_not_started", {{"reason", spawned.error().message}});
  }
}

void SupervisedRedis::on_end(const Child::End& end, bool has_primary) {
  // If Redis crashed during a background save, kill the forked child too. It would otherwise hold
  // the lock on the files, perhaps for minutes.
  if (end.signal != 0 && end.signal != SIGTERM && files_in_use()) child_.signal(SIGKILL);
  // Under `azimuth wrap` without a cluster, azimuth takes the place of a plain redis-server. So a
  // clean exit of Redis, as after SHUTDOWN, ends azimuth too. So does the death of a primary
  // without an AOF: it would come back empty or from an older snapshot, and its replicas would copy
  // that.
  const bool ended_well = end.exit_code == 0 && end.signal == 0;
  if (!plan_.as_stock() || !(ended_well || (has_replicas_ && aof_off_)))
    return restart_later(end, !prepare_retry(end) && has_primary);
  start_at_ = kNever;
  left_dead_ = !ended_well;
  if (left_dead_) {
    log_error(
        "redis_not_restarted",
        {{"how", end.text()}, {"reason", "it has no AOF, and would erase its replicas' data"}});
  } else {
    log_info("redis_stopped", {{"how", end.text()}});
  }
  ::raise(SIGTERM);
}

// Schedules the next start of Redis. Damaged data files are moved aside right now, while they are
// known to be damaged. By the time of the next start an operator might have repaired them, and good
// files would be moved.
void SupervisedRedis::restart_later(const Child::End& end, bool has_primary) {
  if (repair_.is_damaged() && plan_.member) {
    const OwnedFd lock(lock_redis_files(plan_.directory));
    if (lock.fd >= 0 && repair_.set_aside(conf_, has_primary && !has_left())) backoff_.reset();
  }
  if (clock_now() - started_at_ >= kRedisSteadyAfter) backoff_.reset();
  const Duration delay = backoff_.next(static_cast<std::uint64_t>(clock_now().ms));
  start_at_ = clock_now() + delay;
  log_error("redis_ended", {{"pid", child_.pid()}, {"how", end.text()}, {"again_ms", delay.ms}});
}

Finding SupervisedRedis::down_finding() const {
  return repair_.is_damaged() ? repair_.damage_finding(conf_)
                              : own_redis_down(plan_.redis.command.front(), true, true);
}

void SupervisedRedis::pass_log_on() {
  char block[4096];
  for (std::size_t total = 0; total < kRedisLogPipeBytes; total += sizeof block) {
    const ssize_t n = ::read(log_->fd, block, sizeof block);
    if (n <= 0) return;
    for (const char c : std::string_view(block, static_cast<std::size_t>(n))) {
      if (ends_before_values(partial_line_)) {
        if (c != '\n') continue;
        partial_line_ += "...'";
      }
      if (c != '\n') partial_line_ += c;
      if (partial_line_.empty() || (c != '\n' && partial_line_.size() < kLogValueBytesMax))
        continue;
      log_event(level_of_line(partial_line_), kRedisLogEvent, {{"text", partial_line_}});
      repair_.on_log(partial_line_);
      last_lines_.push_back(std::exchange(partial_line_, {}));
      if (last_lines_.size() > kLastLinesMax) last_lines_.pop_front();
    }
  }
}

std::string SupervisedRedis::last_lines() const {
  const std::string file = value_in(command_.conf, "logfile");
  std::string text = file.empty() ? "" : ". Its log is " + printable(file);
  if (!last_lines_.empty()) text += ". Its last lines:";
  for (const std::string& line : last_lines_) text += "\n  " + printable(line);
  return text;
}

// --- stopping Redis

bool SupervisedRedis::files_in_use() const {
  return OwnedFd(lock_redis_files(plan_.directory)).fd == -EWOULDBLOCK;
}

// Sends SIGTERM to Redis. If our child is not running, also signals the process that owns Redis's
// socket or the lock on redis.pid, such as a Redis left by an earlier azimuth.
void SupervisedRedis::ask_to_end() const {
  int stray = 0;
  if (!child_.running()) {
    stray = process_behind(plan_.redis.address);
    if (stray == 0) stray = redis_lock_holder(plan_.directory);
  }
  for (const int number : {SIGTERM, SIGCONT}) {
    child_.signal(number);
    if (stray > 0) ::kill(stray, number);
  }
}

void SupervisedRedis::take_last_look(std::string login) {
  using Words = std::vector<std::string_view>;
  const std::string request = login + own_request(Words{"CONFIG", "GET", "save"}) +
                              own_request(Words{"CONFIG", "GET", "shutdown-on-sigterm"}) +
                              own_request(Words{"INFO"});
  const auto replies =
      ask_briefly(plan_.redis.address, request, "repl_backlog_active", kLastLookWaitMs);
  if (!replies) return;
  note_aof(aof_use(*replies));
  if (plan_.member) last_save_ = last_save(*replies);
  login_ = std::move(login);
}

// Sends SHUTDOWN SAVE if a final snapshot is wanted and Redis would not save one by itself. Returns
// true if the command was sent and no error came back within kRefusalWaitMs. A short wait is
// enough, because a Redis that is still writing its first AOF refuses immediately. The save may
// safely be interrupted, because Redis flushes its AOF before it saves.
bool SupervisedRedis::takes_save_request() const {
  if (last_save_ != LastSave::kOnRequest) return false;
  const std::string request =
      login_ + own_request(std::vector<std::string_view>{"SHUTDOWN", "SAVE"});
  const auto reply = ask_briefly(plan_.redis.address, request, "-", kRefusalWaitMs);
  return reply && reply->find('-') == std::string::npos;
}

bool SupervisedRedis::stop() {
  if (child_.pid() == 0) return true;
  const HeldSignals signals;
  const Instant since = clock_now();
  const std::string snapshot_before = data_signatures(conf_).snapshot;
  bool killed = false, ended_well = false;
  StepMeter save;
  Instant requested_at = kNever;
  for (Instant ask_at = since; child_.running() || (!killed && files_in_use());) {
    if (const Instant now = clock_now(); now >= ask_at) {
      const std::uint64_t bytes = unfinished_bytes(conf_);
      save.on_sample(now, {StepStage::kSave, bytes});
      const Duration still = save.still_for(now);
      log_event(still < kAskToEndEvery ? LogLevel::kInfo : LogLevel::kWarn, "redis_stopping",
                {{"pid", child_.pid()},
                 {"waited_ms", (now - since).ms},
                 {"saved_bytes", bytes},
                 {"advice", "it saves its data; a further signal kills it"}});
      requested_at = takes_save_request() ? earlier_of(requested_at, now) : kNever;
      if (requested_at != kNever && std::min(still, now - requested_at) >= kRequestedSaveStillMax) {
        log_warning("redis_save_given_up", {{"advice", "it will restart from its AOF"}});
        child_.signal(SIGKILL);
        ::unlink(unfinished_snapshot(conf_, child_.pid()).c_str());
      }
      ask_to_end();
      ask_at = clock_now() + kAskToEndEvery;
    }
    if (asks_to_end(signals.take(kAwaitTurnMs))) {
      child_.signal(SIGKILL);
      killed = true;
    }
    const std::optional<Child::End> end = child_.take_end();
    pass_log_on();
    if (end) log_info("redis_stopped", {{"how", end->text()}});
    if (end) ended_well = end->exit_code == 0 && end->signal == 0;
  }
  pass_log_on();
  const DataSignatures now = data_signatures(conf_);
  if (last_save_ != LastSave::kNone && ended_well && now.snapshot != snapshot_before) {
    log_if_failed(files_->replace(kLastSaveFile, now.snapshot + now.aof));
  }
  if (plan_.member && !has_left()) note_stopped_files(*files_, conf_);
  return !killed && !left_dead_;
}

}  // namespace azimuth
