// Takes a backup: requests a full resync with the operator's login, normally from a replica, and
// streams the RDB file to the client.
#include <algorithm>
#include <functional>
#include <memory>
#include <utility>

#include "conf/units.h"
#include "proxy/backup/jobs.h"
#include "proxy/base/clock.h"
#include "proxy/group/group.h"
#include "proxy/merge/redis.h"

namespace azimuth::backup {
namespace {

constexpr Duration kSourcePatience = seconds(60);  // matches Redis's default repl-timeout
constexpr Duration kInfoPatience = seconds(5);
// How long a replica that lags may apply nothing, before the backup gives up on it.
constexpr Duration kCatchUpWithin = seconds(10);

// Reads a Redis's INFO over a separate connection.
class Observer {
 public:
  Observer(const Job& job, const Way& way) : job_(job), way_(way) {}

  // Returns the server's INFO, or an empty result if the login may not run INFO. That refusal is
  // not an error: a node without a Redis login of its own uses the operator's login, which may lack
  // that permission.
  merge::Info info() {
    if (!redis_) {
      redis_.emplace(job_.around.local || !job_.around.password.empty()
                         ? job_.connect_as_azimuth(way_, kInfoPatience)
                         : job_.connect_as_operator(way_, kInfoPatience));
    }
    const merge::Reply reply = redis_->reply_to({"INFO"});
    const std::string text = reply.text.value_or("");
    if (text.starts_with("NOPERM") || text.starts_with("NOAUTH")) return {};
    return merge::Info(merge::expect(reply, "INFO").text.value_or(""));
  }

  merge::Info info_or_empty() {
    try {
      return info();
    } catch (const Failure&) {
      redis_.reset();
      return {};
    }
  }

 private:
  const Job& job_;
  const Way& way_;
  std::optional<merge::Redis> redis_;
};

const Way& choose_source(const Surroundings& around, bool from_primary) {
  if (!around.why_no_backup.empty()) throw Failure(around.why_no_backup);
  if (around.replica && !from_primary) return *around.replica;
  if (!around.primary) throw Failure("there is no primary; azimuth status says why");
  if (from_primary || around.single || around.lone_member) return *around.primary;
  throw Failure("no replica is in sync. --from-primary takes the backup from " +
                around.primary->name + ", which then forks");
}

// Waits until the replica has every write that the primary has acknowledged so far, and throws if
// it stands still. Returns false if INFO is unavailable, so that the offsets cannot be compared.
bool await_primary(const Job& job, const Way& source, Observer& replica) {
  if (!job.around.primary) return false;
  const merge::Info primary = Observer(job, *job.around.primary).info_or_empty();
  std::uint64_t applied = 0;
  StepMeter meter;
  for (Instant deadline = clock_now() + kCatchUpWithin;; job.pause()) {
    const merge::Info info = replica.info();
    if (primary.all().empty() || info.all().empty()) return false;
    if (info.text("master_replid") == primary.text("master_replid")) {
      const std::uint64_t offset = info.number("master_repl_offset");
      if (offset >= primary.number("master_repl_offset")) return true;
      if (std::exchange(applied, offset) < offset) deadline = clock_now() + kCatchUpWithin;
      job.follow_step(source.name, meter, {StepStage::kStream, offset});
    }
    if (clock_now() > deadline) {
      throw Failure(source.name + " does not catch up with the primary: try again, at another " +
                    "node, or with --from-primary");
    }
  }
}

// Returns the progress of the copy in percent. `size` is 0 for a diskless transfer, whose size is
// not known in advance. The progress is then estimated from the key counts and the memory use in
// Redis's INFO.
std::uint64_t percent_copied(Observer& source, std::uint64_t bytes, std::uint64_t size) {
  if (size != 0) return bytes * 100 / size;
  const merge::Info info = source.info_or_empty();
  const std::uint64_t keys = info.number("current_save_keys_total");
  const std::uint64_t memory = info.number("used_memory");
  return std::max(keys == 0 ? 0 : info.number("current_save_keys_processed") * 100 / keys,
                  memory == 0 ? 0 : bytes * 100 / memory);
}

// Calls `on_wait` for each keep-alive, which Redis sends once a second until a copy begins.
class KeepAliveChannel final : public merge::Channel {
 public:
  KeepAliveChannel(merge::Redis redis, std::function<void()> on_wait)
      : channel_(std::move(redis).release()), on_wait_(std::move(on_wait)) {}

  void send(std::string_view bytes) override { channel_->send(bytes); }
  std::string receive() override {
    std::string bytes = channel_->receive();
    has_begun_ = has_begun_ || bytes.find('$') != std::string::npos;
    if (!has_begun_ && bytes.starts_with('\n')) on_wait_();
    return bytes;
  }

 private:
  const std::unique_ptr<merge::Channel> channel_;
  const std::function<void()> on_wait_;
  bool has_begun_ = false;
};

merge::FullCopy begin_copy(const Job& job, const Way& source, Observer& observer) {
  merge::Redis redis = job.connect_as_operator(source, kSourcePatience);
  // These options ask for a diskless transfer, for no replication stream after it, and for Valkey's
  // current RDB format instead of its oldest. Errors are ignored, since all are optional.
  redis.reply_to({"REPLCONF", "capa", "eof"});
  redis.reply_to({"REPLCONF", "rdb-only", "1"});
  redis.reply_to({"REPLCONF", "version", "99.0.0"});
  // Redis first lets a running child finish, and may then write the whole copy to its disk.
  const auto on_wait = [&job, &source, &observer, meter = StepMeter()]() mutable {
    RedisWork work;
    work.read(observer.info_or_empty());
    const StepSample child = sample_of_child(work);
    job.follow_step(source.name, meter,
                    child.stage != StepStage::kNone ? child : StepSample{StepStage::kPrepare});
  };
  const auto watched = [&] {
    return std::make_unique<KeepAliveChannel>(std::move(redis), on_wait);
  };
  merge::FullCopy copy{merge::Redis(merge::Server{watched, {}, {}})};
  std::string error = copy.ask({"PSYNC", "?", "-1"});
  if (error.starts_with("-NOPERM") || error.starts_with("-ERR")) error = copy.ask({"SYNC"});
  check_permission(error, "copy its data", "+sync or +psync");
  if (!error.empty()) throw Failure("the Redis of " + source.name + " refuses a copy: " + error);
  return copy;
}

}  // namespace

std::string send_backup(const Job& job, bool from_primary) {
  const Way& source = choose_source(job.around, from_primary);
  const bool is_replica = job.around.replica && !from_primary;
  Observer observer(job, source);
  const bool caught_up = !is_replica || await_primary(job, source, observer);
  const std::string step = "copying from " + source.name;
  merge::FullCopy copy = merge::FullCopy::fresh(observer.info_or_empty(), [&] {
    job.client.report(step, 0);
    return begin_copy(job, source, observer);
  });

  std::uint64_t bytes = 0, percent = 0;
  Instant ask_at = clock_now();
  copy.read([&](std::string_view piece) {
    job.client.send_file(piece);
    bytes += piece.size();
    if (!job.client.is_report_due()) return;
    if (job.around.post)
      job.around.post([](Group& group) { group.own_transfers().on_transfer(clock_now()); });
    if (const Instant asked = clock_now(); asked >= ask_at) {
      percent =
          std::clamp<std::uint64_t>(percent_copied(observer, bytes, copy.size()), percent, 99);
      // INFO stalls the transfer, so spend only about a twentieth of the time on it.
      ask_at = asked + Duration{20 * (clock_now() - asked).ms};
    }
    job.client.report(step, percent);
  });
  const char* const role = is_replica ? "the replica " : job.around.single ? "" : "the primary ";
  return size_text(bytes, SizeStyle::kLong) + " from " + role + source.name +
         (caught_up ? ""
                    : " (it may lack the latest writes: the primary does not answer, or the login "
                      "lacks +info)");
}

}  // namespace azimuth::backup
