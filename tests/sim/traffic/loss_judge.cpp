#include "tests/sim/traffic/loss_judge.h"

#include <algorithm>

#include "tests/sim/simulation.h"

namespace azimuth::sim {
namespace {

// Returns whether, in a Redis Cluster, the request can get -UNCERTAIN although a shard has answered
// it. The writes pipelined behind such a request are allowed to run. There are two cases:
// - An MSET is split across shards, and only one shard's reply is lost.
// - A script returns a redirect. Azimuth asks Redis whether it is genuine, and gets no reply.
bool may_be_answered(const Request& request) {
  return request.kind == Request::Kind::kMset ||
         (request.words.size() > 1 && script_named(request.words[1]) == &kErrorScript);
}

}  // namespace

void LossJudge::on_written(std::size_t bytes, std::uint64_t arrived) {
  written_.push_back({written_bytes_ += bytes, arrived});
}

void LossJudge::on_reply(const Request& request, const resp::Value& reply, std::uint64_t end) {
  while (written_.front().end < end) written_.pop_front();
  std::erase_if(losses_, [&](const Loss& each) { return each.arrived < request.end; });
  if (request.kind == Request::Kind::kQueued) return;
  const bool uncertain = reply.is_error() && reply.text.starts_with("UNCERTAIN ");
  // An -UNCERTAIN that says "the command ran" reports a write that reached too few replicas, or ran
  // only in part. No reply from Redis was lost in that case, so later writes may run.
  const bool lost = uncertain && !reply.text.starts_with("UNCERTAIN azimuth: the command ran") &&
                    !(by_key_ && may_be_answered(request));
  for (const Step& step : request.steps) {
    if (step.write == 0) continue;
    if (lost) losses_.push_back({step, written_.front().arrived});
    if (!uncertain && simulation_.ledger.has_run(step.write)) check(step);
  }
}

void LossJudge::check(const Step& step) {
  for (const Loss& loss : losses_) {
    const bool publishes = std::max(loss.step.key, step.key) >= kFirstChannel;
    if (by_key_ && loss.step.key != step.key && !publishes) continue;
    // A primary that has become a replica refuses a script, but runs the PUBLISH behind it. Azimuth
    // has sent both before it could know of the refusal.
    if (publishes && simulation_.ledger.ran_where_refused(step.write, loss.step.write)) continue;
    return simulation_.fail(machine_, "I6",
                            "write " + std::to_string(step.write) + " runs behind " +
                                std::to_string(loss.step.write) + ", which is uncertain");
  }
}

}  // namespace azimuth::sim
