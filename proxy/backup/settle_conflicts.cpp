// Serves `azimuth conflicts --apply` and `--dismiss`. The node does the work, because it owns the
// files and has a way to the primary's Redis.
#include <mutex>

#include "proxy/backup/jobs.h"
#include "proxy/merge/losers_settle.h"
#include "proxy/merge/tail_file.h"

namespace azimuth::backup {
namespace {

std::string number_with_noun(std::uint64_t count, const std::string& noun) {
  return std::to_string(count) + " " + noun + (count == 1 ? "" : "s");
}

merge::SettledWrites apply_at_primary(const Job& job, const merge::LosersOptions& wanted,
                                      const merge::OnSettling& report) {
  const Surroundings& around = job.around;
  if (!around.primary || !around.quorum_replicas)
    throw Failure("there is no primary with a majority; azimuth status says why");
  merge::Redis redis = job.connect_as_operator(*around.primary, seconds(15));
  const auto show = [&](const std::string& line) { job.client.send_file(line); };
  try {
    return merge::apply_losers(wanted, redis, *around.quorum_replicas, report, show);
  } catch (const Failure& failure) {
    throw Failure(failure.what() + std::string(". Run the command again: it repeats no write"));
  }
}

std::string summary_of(const merge::SettledWrites& settled, const merge::LosersOptions& wanted,
                       const std::string& node) {
  const bool is_dry = wanted.dry_run;
  std::string text = is_dry ? "would apply " : wanted.apply ? "applied " : "dismissed ";
  text += number_with_noun(settled.writes, "write");
  if (settled.files != 0) text += " and " + number_with_noun(settled.files, "file");
  text += " of " + node;
  if (settled.left_out != 0)
    text += (is_dry ? "; would leave out " : "; left out ") + std::to_string(settled.left_out);
  if (settled.held_back != 0)
    text += (is_dry ? "; would hold back " : "; held back ") + std::to_string(settled.held_back);
  return text;
}

}  // namespace

std::string settle_conflicts(const Job& job) {
  const Surroundings& around = job.around;
  std::optional<merge::LosersOptions> wanted = merge::losers_options_from(job.client.hear());
  if (!wanted) throw Failure("this node knows no such request");
  if (around.data_dir.empty() || !around.local)
    throw Failure("this node is no member of a cluster, so it has no conflict log");
  wanted->data_dir = around.data_dir;
  job.check_operator(around.primary.value_or(*around.local), "settle conflicts");

  static std::mutex one_job;
  std::unique_lock lock(one_job, std::defer_lock);
  // A dry run takes no lock, since it waits for whoever reads its output.
  for (; !wanted->dry_run && !lock.try_lock(); job.pause())
    job.client.report("waiting for another run", 0);
  // A running merge may have logged only a part of a transaction so far.
  if (around.is_merging || !merge::pending_tails(around.data_dir).empty())
    throw Failure(around.node + " has a merge to finish first; `azimuth status` shows it");
  const auto report = [&](std::uint64_t percent) { job.client.report("working", percent); };
  const merge::SettledWrites settled = wanted->apply ? apply_at_primary(job, *wanted, report)
                                                     : merge::dismiss_losers(*wanted, report);
  for (const std::string& obstacle : settled.obstacles) job.client.say({"held", obstacle});
  for (const std::string& omission : settled.omissions) job.client.say({"left", omission});
  return summary_of(settled, *wanted, around.node);
}

}  // namespace azimuth::backup
