// A restore: the file is received and checked, loaded into the local Redis as a replica, and only
// then is this node elected (health/leadership/restore.h).
#include <algorithm>
#include <future>
#include <memory>
#include <system_error>
#include <type_traits>
#include <utility>

#include "health/leadership/choice.h"
#include "health/redis/server_release.h"
#include "proxy/backup/draft_file.h"
#include "proxy/backup/job.h"
#include "proxy/backup/load.h"
#include "proxy/backup/rdb_check.h"
#include "proxy/base/clock.h"
#include "proxy/base/log.h"
#include "proxy/group/group.h"

namespace azimuth::backup {
namespace {

using Stage = RestoreProgress::Stage;

constexpr Duration kReadyWithin = seconds(15);
// A member that answers, and has not been copying for so long, is left to catch up by itself.
constexpr Duration kIdleMemberWait = seconds(15);
constexpr const char* kKeepsOldData = ". The cluster keeps its old data";
constexpr const char* kNoSpareCopy =
    "only the primary has the old data while this node loads the file. If the primary loses it "
    "meanwhile, it is gone: take a backup first. `quorum` writes wait or fail until the end";

// Runs `task` on the control thread. It may outlive the job, and so must capture by value.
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

// Whether the old data is on two members besides this one.
bool has_spare_copy(const Job& job) {
  return ask_group(job, [node = job.around.node](Group& group) {
    return std::ranges::count_if(group.topology()->members, [&](const Member& member) {
             return member.id != node && member.alive && member.readiness == Readiness::kReady;
           }) >= 2;
  });
}

// A hand-over takes members out of sync for a moment.
void await_spare_copy(const Job& job) {
  for (const Instant deadline = clock_now() + kReadyWithin; !has_spare_copy(job); job.pause()) {
    if (clock_now() < deadline) continue;
    throw Failure("a member has fallen out of sync since the command began: run it again");
  }
}

void check_restorer(const Job& job) { job.check_operator(*job.around.local, "replace its data"); }

void check_fit(const Job& job, const merge::Info& info, const RdbCheck& check) {
  const ServerRelease release = server_release(info.text("redis_version"), info.text("server_name"),
                                               info.text("valkey_version"));
  if (!loads_copy(copy_format(release), check.format())) {
    throw Failure("the file is from a newer or a different server: " + job.around.node + " runs " +
                  release.text + ", which cannot load RDB version " +
                  std::to_string(check.format()));
  }
  const std::uint64_t limit = info.number("maxmemory");
  if (limit != 0 && check.size() > limit) {
    throw Failure("the file is larger than the maxmemory of " + job.around.node + ", " +
                  size_text(limit));
  }
}

// Returns the size of the file, which is whole.
std::uint64_t receive_file(const Job& job, const merge::Info& info, DraftFile& file) {
  const std::filesystem::path& folder = job.around.data_dir;
  RdbCheck check;
  for (Command message = job.client.hear(); message[0] != "end"; message = job.client.hear()) {
    if (const std::string flaw = check.feed(message[1]); !flaw.empty()) throw Failure(flaw);
    check_fit(job, info, check);
    if (std::filesystem::space(folder).available < check.size()) {  // the node's state needs room
      throw Failure(job.around.node + " has too little disk space for the file in " +
                    folder.string() + ": it uses at most half of what is free");
    }
    file.append(message[1]);
  }
  if (const std::string flaw = check.finish(); !flaw.empty()) throw Failure(flaw);
  return check.size();
}

// Another member keeps the old data and takes the writes while this one loads.
void step_down(const Job& job) {
  const OperationResult result = job.operate([](Group& group, const Operations::Answer& answer) {
    group.leading() ? group.step_down(answer) : answer({});
  });
  if (result.done()) return;
  throw Failure(job.around.node +
                " must be a replica to load the file, and cannot switch over: " + result.text);
}

// Keeps the local Redis out of the group for its lifetime.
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

// From here on the restore goes on without its client.
void await_election(const Job& job, const std::string& replid) {
  job.client.report("making " + job.around.node + " the primary", 0);
  ask_group(job, [replid](Group& group) { group.commit_restore(replid); });
  for (;; job.pause()) {
    const RestoreProgress progress = look_at_group(job);
    if (progress.stage == Stage::kFailed) throw Failure(progress.why);
    if (progress.stage != Stage::kAsking) return;
  }
}

RestoreProgress await_copies(const Job& job) {
  for (Instant busy = clock_now();; job.pause()) {
    RestoreProgress progress = look_at_group(job);
    if (progress.stage == Stage::kFailed) throw Failure(progress.why + ": restore again");
    if (progress.copying) busy = clock_now();
    if (progress.stage == Stage::kDone || clock_now() - busy > kIdleMemberWait) return progress;
    const std::size_t members = progress.holders.size() + progress.lacking.size();
    try {
      job.client.report("copying to the other members", progress.holders.size() * 100 / members);
    } catch (const Failure&) {
      continue;  // the client has left, and the log is still to say how the restore ended
    }
  }
}

// Returns the number of keys once this node leads with them. `reservation` is set on the way.
// The question, the upload and the load can each take long, so what was checked is checked again.
std::uint64_t replace_data(const Job& job, const merge::Info& info, bool had_spare_copy,
                           std::optional<Reservation>& reservation) {
  DraftFile file(std::filesystem::absolute(job.around.data_dir) / "restore.rdb");
  const std::uint64_t size = receive_file(job, info, file);
  job.client.report("loading into " + job.around.node, 0);
  check_restorer(job);
  step_down(job);
  reservation.emplace(job);  // at once, or cluster.prefer might make this node the primary again
  if (had_spare_copy) await_spare_copy(job);
  await_fence(job);
  log_info("restore_loading", {{"bytes", size}});
  const merge::Info loaded = load_into_local_redis(job, file, size);
  log_info("restore_loaded", {{"keys", loaded.keys()}});
  check_restorer(job);
  await_election(job, loaded.text("master_replid"));
  return loaded.keys();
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
  job.client.say({"ready", around.cluster, std::to_string(info.keys()), spare ? "" : kNoSpareCopy});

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
  if (progress.durable) return done;
  throw Failure(done + ". Until more members have them, a failover can bring the old data back");
}

}  // namespace azimuth::backup
