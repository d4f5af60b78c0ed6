// Serves `azimuth leave` at the node that received the command. This job checks the operator's
// rights and talks to the client in the same way as a restore. The work itself is done by the
// primary's node (health/operations/leave.h), and continues there even if this job's thread ends.
#include <algorithm>
#include <random>

#include "proxy/backup/jobs.h"
#include "proxy/group/group.h"

namespace azimuth::backup {
namespace {

using leave::Question;
using Verdict = OperationResult::Kind;

OperationResult await_verdict(const Job& job, Question::Kind kind) {
  std::random_device random;
  const Question wish{kind, {std::uint64_t{random()} << 32U | random()}};
  job.client.report("leaving", 0);
  try {
    return job.operate(
        [wish](Group& group, const auto& answer) { group.leave_cluster(wish, answer); }, "leaving");
  } catch (const Failure&) {
    // Cancel the request, so that the node does not retry it after the command was interrupted.
    job.around.post([wish](Group& group) { group.cancel(wish.plan.id); });
    throw;
  }
}

// Whether a replica is taking a full copy, which has to end before its Redis is handed back.
bool is_copy_moving(const Job& job) {
  return std::ranges::any_of(job.around.steps(), [](const auto& each) {
    const LongStep& step = each.second;
    return step.moves() && step.stage != StepStage::kSave && step.stage != StepStage::kRewrite;
  });
}

}  // namespace

std::string leave_cluster(const Job& job) {
  const std::string unchanged = ". Nothing was changed";
  if (!job.around.why_no_leave.empty()) throw Failure(job.around.why_no_leave);
  job.check_operator(*job.around.primary, "change who replicates from whom");
  const OperationResult preview = await_verdict(job, Question::Kind::kPreview);
  if (preview.kind == Verdict::kRefused) throw Failure(preview.text + unchanged);
  if (!preview.done()) {
    throw Failure("the primary's node does not answer, or runs an older azimuth" + unchanged);
  }
  job.client.say({"ready", job.around.cluster, preview.text});
  job.client.hear();

  OperationResult end = await_verdict(job, Question::Kind::kWish);
  while (end.kind == Verdict::kUnfinished && is_copy_moving(job))
    end = await_verdict(job, Question::Kind::kWish);
  if (end.done()) return end.text;
  if (end.kind == Verdict::kRefused) throw Failure(end.text + unchanged);
  if (end.kind == Verdict::kUnknown) {
    throw Failure("the primary's node has stopped answering. Start it, and leave again");
  }
  throw Failure("not finished: " + end.text +
                ". The nodes keep trying; `azimuth leave` shows the end");
}

}  // namespace azimuth::backup
