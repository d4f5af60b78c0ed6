// A backup: a full copy of a replica, asked for with the operator's login and passed on as it
// comes.
#include <algorithm>
#include <utility>

#include "proxy/backup/job.h"
#include "proxy/base/clock.h"
#include "proxy/merge/full_copy.h"

namespace azimuth::backup {
namespace {

constexpr Duration kSourcePatience = seconds(60);  // Redis's own repl-timeout
constexpr Duration kInfoPatience = seconds(5);
constexpr Duration kCatchUpWithin = seconds(10);

// INFO on a connection of its own. A backup goes on without it: a sidecar has no login, and the
// operator's may lack the right.
class Observer {
 public:
  Observer(const Job& job, const Way& way) {
    try {
      redis_.emplace(job.around.local || !job.around.password.empty()
                         ? job.connect_as_azimuth(way, kInfoPatience)
                         : job.connect_as_operator(way, kInfoPatience));
    } catch (const Failure&) {
      redis_.reset();
    }
  }

  std::optional<merge::Info> info() {
    try {
      if (redis_) return redis_->info();
    } catch (const Failure&) {
      redis_.reset();
    }
    return std::nullopt;
  }

 private:
  std::optional<merge::Redis> redis_;
};

const Way& choose_source(const Surroundings& around, bool from_primary) {
  if (!around.why_no_backup.empty()) throw Failure(around.why_no_backup);
  if (around.replica && !from_primary) return *around.replica;
  if (!around.primary) throw Failure("there is no primary; azimuth status says why");
  if (from_primary || around.single) return *around.primary;
  throw Failure("no replica is in sync. --from-primary takes the backup from " +
                around.primary->name + ", which then forks");
}

// The backup is to hold every write that was acknowledged before it was asked for.
void await_primary(const Job& job, const Way& source, Observer& replica) {
  if (!job.around.primary) return;
  const std::optional<merge::Info> primary = Observer(job, *job.around.primary).info();
  if (!primary) return;
  const Instant deadline = clock_now() + kCatchUpWithin;
  while (const std::optional<merge::Info> info = replica.info()) {
    if (info->text("master_replid") == primary->text("master_replid") &&
        info->number("master_repl_offset") >= primary->number("master_repl_offset")) {
      return;
    }
    if (clock_now() > deadline) {
      throw Failure(source.name + " does not catch up with the primary: try again, at another " +
                    "node, or with --from-primary");
    }
    job.pause();
  }
}

// The size of a diskless copy is not known, but Redis counts the keys that it has written.
std::uint64_t percent_copied(Observer& source, std::uint64_t bytes, std::uint64_t size) {
  if (size != 0) return bytes * 100 / size;
  const merge::Info info = source.info().value_or(merge::Info{});
  const std::uint64_t keys = info.number("current_save_keys_total");
  const std::uint64_t memory = info.number("used_memory");
  return std::max(keys == 0 ? 0 : info.number("current_save_keys_processed") * 100 / keys,
                  memory == 0 ? 0 : bytes * 100 / memory);
}

}  // namespace

std::string send_backup(const Job& job, bool from_primary) {
  const Way& source = choose_source(job.around, from_primary);
  const bool is_replica = job.around.replica && !from_primary;
  merge::Redis redis = job.connect_as_operator(source, kSourcePatience);
  Observer observer(job, source);
  if (is_replica) await_primary(job, source, observer);
  // Each may be refused. They ask for a copy that needs no disk there, for no stream behind it,
  // and for Valkey's own format instead of that of its oldest replicas.
  for (const auto& [option, value] :
       {std::pair("capa", "eof"), std::pair("rdb-only", "1"), std::pair("version", "99.0.0")}) {
    redis.send({"REPLCONF", option, value});
    redis.read();
  }
  const std::unique_ptr<merge::Channel> channel = std::move(redis).release();
  merge::FullCopy copy(*channel);
  const std::string step = "copying from " + source.name;
  job.client.report(step, 0);
  std::string error = copy.ask({"PSYNC", "?", "-1"});
  if (error.starts_with("-NOPERM") || error.starts_with("-ERR")) error = copy.ask({"SYNC"});
  check_permission(error, "copy its data", "+sync or +psync");
  if (!error.empty()) throw Failure("the Redis of " + source.name + " refuses a copy: " + error);

  std::uint64_t bytes = 0, percent = 0;
  Instant ask_at = clock_now();
  copy.read([&](std::string_view piece) {
    job.client.send_file(piece);
    bytes += piece.size();
    if (!job.client.is_report_due()) return;
    if (const Instant asked = clock_now(); asked >= ask_at) {
      percent =
          std::clamp<std::uint64_t>(percent_copied(observer, bytes, copy.size()), percent, 99);
      ask_at = asked + Duration{20 * (clock_now() - asked).ms};  // the copy stands still meanwhile
    }
    job.client.report(step, percent);
  });
  const char* const role = is_replica ? "the replica " : job.around.single ? "" : "the primary ";
  return size_text(bytes) + " from " + role + source.name;
}

}  // namespace azimuth::backup
