#include "proxy/group/leave/leave_driver.h"

#include <chrono>
#include <utility>

#include "proxy/base/log.h"

namespace azimuth {
namespace {

constexpr const char* kLeftText =
    "This node's cluster was dissolved by `azimuth leave`. To make a new one, stop all its\n"
    "azimuths, remove this file at each, and start them again.\n";

}  // namespace

Result<leave::State> load_leave_state(const StateFile& file) {
  const Result<std::string> bytes = file.load_bytes(saved::kLeaveState);
  if (!bytes.ok()) return bytes.error();
  if (bytes->empty()) return leave::State{};
  std::optional<leave::State> state = leave::decode_state(*bytes);
  const Result<std::string> left = file.load_bytes(saved::kLeft);
  if (!left.ok()) return left.error();
  if (!state) return file.damaged(saved::kLeaveState, "it is damaged");
  if (state->stage < leave::Stage::kLeft || !left->empty()) return std::move(*state);
  // The operator removed the file `left`, so delete the former cluster's files. If the leave is
  // unfinished, keep redis.found: it may be the only record of Redis's original settings.
  Outcome removed =
      state->stage == leave::Stage::kDone ? file.remove(saved::kFoundSettings) : Done{};
  for (const SavedFile& each : saved::kOfCluster) {
    if (removed.ok()) removed = file.remove(each);
  }
  if (!removed.ok()) return removed.error();
  return leave::State{};
}

LeaveDriver::LeaveDriver(const Settings& settings, const Membership& membership,
                         const Messenger& messenger, KeyChange& keys, Ask ask)
    : node_(settings.node.id),
      membership_(membership),
      messenger_(messenger),
      ask_(std::move(ask)),
      redis_(settings.redis),
      found_(*membership.file, keys),
      machine_(node_, membership.leave, [this](const leave::State& state) { return save(state); }) {
}

Outcome LeaveDriver::save(const leave::State& state) const {
  const StateFile& file = *membership_.file;
  // Write `left` only once: SupervisedRedis takes its modification time as the time of the leave.
  const bool leaves_now = state.stage >= leave::Stage::kLeft && file.read(saved::kLeft).empty();
  Outcome saved = leaves_now ? file.replace(saved::kLeft, kLeftText) : Done{};
  if (saved.ok()) saved = file.replace(saved::kLeaveState, encode(state));
  constexpr const char* kStageNames[] = {"given up", "pledged", "left", "done"};
  const char* const stage = kStageNames[static_cast<std::size_t>(state.stage)];
  if (saved.ok()) log_info("leave", {{"stage", stage}, {"text", state.report}});
  return saved;
}

void LeaveDriver::turn(Instant now, const leave::Sight& sight, bool piloted) {
  if (thread_.valid() && thread_.wait_for(std::chrono::seconds(0)) == std::future_status::ready) {
    const leave::Job job = thread_.get();
    machine_.on_job(now, job);
    if (job.failed) {
      if (std::exchange(last_failure_, job.text) != job.text) {
        log_warning("leave_failed", {{"reason", job.text}});
      }
      return;  // skip machine_.turn(), which would retry the job without a pause
    }
  }
  leave::Outbox outbox = machine_.turn(now, sight);
  for (const auto& each : outbox.questions) {
    ask(each.first, each.second, [this, each](const std::optional<leave::Answer>& answer) {
      machine_.on_answer(each.first, each.second, answer);
    });
  }
  if (outbox.job) next_job_ = std::move(outbox.job);
  if (!next_job_ || !redis_ || (piloted && next_job_->kind != leave::Job::Kind::kCheck)) return;
  const LeaveContext with{node_, *redis_, tls_.target(redis_->address), membership_.clients,
                          found_.values()};
  try {
    thread_ = std::async(std::launch::async, run_leave_job, *next_job_, with, stop_.get_token());
    next_job_.reset();
  } catch (const std::system_error& no_thread) {
    log_warning("leave_failed", {{"reason", no_thread.what()}});
  }
}

void LeaveDriver::ask(const std::string& node, const leave::Question& question, TakeAnswer take) {
  const NodeRecord* const record = messenger_.gossip().find(node);
  if (record == nullptr) return take(std::nullopt);
  ask_({node, messenger_.address_of(node), record->boot}, encode(question),
       [take = std::move(take)](const std::string& bytes) { take(leave::decode_answer(bytes)); });
}

void LeaveDriver::close() {
  stop_.request_stop();
  thread_ = {};
}

}  // namespace azimuth
