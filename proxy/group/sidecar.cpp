// A sidecar (client node) has neither a Redis nor a vote, and learns about its cluster from gossip.
#include "proxy/group/sidecar.h"

#include "health/base/received_text.h"
#include "health/leadership/era.h"
#include "proxy/base/log.h"
#include "proxy/group/topology_of.h"

namespace azimuth {
namespace {

constexpr Duration kAskWhyFirst = seconds(2);
constexpr Duration kAskWhyAgain = seconds(5);

}  // namespace

void Sidecar::choose_group(GroupView& view, NodeRecord& record) {
  if (view.leader_ready) {
    const NodeRecord* const leader = gossip_.find(view.leader);
    if (record.founding == 0 && leader != nullptr) record.founding = leader->founding;
  } else if (const std::uint32_t anew = founded_anew(gossip_.nodes(), voters_, record.founding)) {
    log_warning("follows",
                {{"text", "the new cluster that most of the former voters have created"}});
    record.founding = anew;
    voters_.clear();
    // Client sessions must not mistake an epoch of the new cluster for one of the old cluster. So
    // this sidecar gossips an epoch at least as high as any that it has used. The new primary
    // reacts by moving to a higher epoch.
    //
    // Epochs are divided into ranges called eras, and `azimuth member lost` starts a new era. The
    // voters that were declared lost must not enter that era, so a primary ignores gossiped epochs
    // of later eras. The only exception is an era's last epoch, which is why era_end() is used
    // here.
    view.epoch = era_of(view.epoch) == 0 ? view.epoch + 1 : era_end(view.epoch);
    first_epoch_ = record.epoch = view.epoch;
  }
}

void Sidecar::follow(const GroupView& view) {
  const NodeRecord* leader = view.leader_ready ? gossip_.find(view.leader) : nullptr;
  if (leader == nullptr) return;
  follow_history(history_, *leader, first_epoch_);
  // Skip the nodes that `azimuth member lost` has excluded, although their records still have
  // wants_vote. That command starts a new range of epochs (an "era"), so an excluded node has an
  // epoch from an earlier era.
  std::vector<const NodeRecord*> nodes = gossip_.nodes();
  std::erase_if(nodes,
                [&](const NodeRecord* each) { return era_of(each->epoch) < era_of(view.epoch); });
  voters_ = voters_by_gossip(nodes, leader->founding);
}

// There may be thousands of sidecars, and the voters are busy with an election. So each sidecar
// asks a voter why there is no primary only if the election takes long, and at a random moment.
const NodeRecord* Sidecar::explain_vacancy(Instant now, GroupView& view, bool may_ask,
                                           std::mt19937_64& random) {
  if (view.leader_ready || view.isolated) {
    ask_why_at_ = kNever;
    explanation_ = {};
    return nullptr;
  }
  if (ask_why_at_ == kNever) {
    const std::uint64_t spread_ms = random() % static_cast<std::uint64_t>(kAskWhyAgain.ms);
    ask_why_at_ = now + kAskWhyFirst + milliseconds(static_cast<std::int64_t>(spread_ms));
  }
  const NodeRecord* to_ask = nullptr;
  if (now >= ask_why_at_ && may_ask) {
    ask_why_at_ = now + kAskWhyAgain;
    std::vector<const NodeRecord*> voters = gossip_.nodes();
    std::erase_if(voters, [](const NodeRecord* each) {
      return !each->wants_vote || each->status != NodeStatus::kAlive;
    });
    if (!voters.empty()) to_ask = voters[random() % voters.size()];
  }
  for (const Why& each : explanation_) view.why.add(each);
  return to_ask;
}

void Sidecar::on_probe_reply(const std::string& voter, const ProbeReply& reply) {
  explanation_ = {};
  for (Why each : received_reasons(reply.why_codes, reply.why)) {
    if (explanation_.empty()) each.told_by = voter;
    explanation_.add(std::move(each));
  }
}

}  // namespace azimuth
