// `azimuth leave` at the node that was asked. It shares the guards and the conversation of a
// restore. The primary's node does the work (health/operations/leave.h), whatever becomes of
// this thread.
#include <chrono>
#include <future>
#include <memory>
#include <random>

#include "proxy/backup/job.h"
#include "proxy/base/clock.h"
#include "proxy/group/group.h"

namespace azimuth::backup {
namespace {

using leave::Answer;
using leave::Question;

constexpr Duration kLeaveWithin = seconds(30);
constexpr Duration kPrimarySilenceMax = seconds(5);

// Repeats the question to the primary's node until that says yes or no, or the time is over.
// Nothing: it has stopped answering.
std::optional<Answer> await_verdict(const Job& job, Question::Kind kind) {
  std::random_device random;
  const Question wish{kind, {std::uint64_t{random()} << 32U | random()}};
  const Instant deadline = clock_now() + kLeaveWithin;
  for (Instant heard = clock_now();; job.pause()) {
    // A command that was interrupted must not begin another attempt later.
    job.client.report("leaving", 0);
    const auto promise = std::make_shared<std::promise<std::optional<Answer>>>();
    std::future<std::optional<Answer>> future = promise->get_future();
    job.around.post([wish, promise](Group& group) {
      group.ask_to_leave(wish, [promise](const auto& given) { promise->set_value(given); });
    });
    while (future.wait_for(std::chrono::milliseconds(10)) != std::future_status::ready) job.pause();
    std::optional<Answer> answer = future.get();
    const Instant now = clock_now();
    if (answer) heard = now;
    const bool is_final = answer && answer->kind != Answer::Kind::kWait;
    if (is_final || now > deadline || now - heard > kPrimarySilenceMax) return answer;
  }
}

}  // namespace

std::string leave_cluster(const Job& job) {
  const std::string unchanged = ". Nothing was changed";
  if (!job.around.why_no_leave.empty()) throw Failure(job.around.why_no_leave);
  job.check_operator(*job.around.primary, "change who replicates from whom");
  const std::optional<Answer> preview = await_verdict(job, Question::Kind::kPreview);
  if (!preview || preview->kind == Answer::Kind::kWait) {
    throw Failure("the primary's node does not answer, or runs an older azimuth" + unchanged);
  }
  if (preview->kind == Answer::Kind::kNo) throw Failure(preview->text + unchanged);
  job.client.say({"ready", job.around.cluster, preview->text});
  job.client.hear();

  const std::optional<Answer> end = await_verdict(job, Question::Kind::kWish);
  if (!end) throw Failure("the primary's node has stopped answering. Start it, and leave again");
  if (end->kind == Answer::Kind::kNo) throw Failure(end->text + unchanged);
  if (end->kind == Answer::Kind::kYes) return end->text;
  throw Failure("not finished: " + end->text +
                ". The nodes keep trying; `azimuth leave` shows the end");
}

}  // namespace azimuth::backup
