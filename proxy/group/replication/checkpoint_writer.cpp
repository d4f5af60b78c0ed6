#include "proxy/group/replication/checkpoint_writer.h"

#include <algorithm>
#include <utility>

#include "conf/defects.h"
#include "conf/limits.h"
#include "conf/split_epoch.h"
#include "proxy/base/clock.h"
#include "proxy/base/log.h"

namespace azimuth {
namespace {

constexpr std::size_t kRoleElementsMax = std::size_t{3} * 1024;

}  // namespace

CheckpointWriter::CheckpointWriter(uv_loop_t* loop, const MemberRedis& redis, const Lease& lease,
                                   Hooks hooks)
    : redis_(redis),
      lease_(lease),
      hooks_(std::move(hooks)),
      client_(loop,
              {.on_open = [this] { write_if_due(); },
               .on_lost = [this](std::string_view reason, int) { on_lost(reason); },
               .on_reply = [this](const ParsedReply& reply) { on_reply(reply); },
               // Ignore a refused login. If Redis requires a login, the next command fails too, and
               // reports the error.
               .on_login_refused = [](const std::string&) {},
               .on_wake = [this] { tell(); }},
              kControlReplyBytesMax, kRoleElementsMax) {}

void CheckpointWriter::on_round(const GroupView& view, const GroupState& saved,
                                const GroupState& latest, const Gossip& gossip) {
  promised_ = std::min(saved.members.checkpoints_from, latest.members.checkpoints_from) != kNoLimit;
  const bool leads = view.leading && view.leader_ready && !closed_;
  if (machine_ && (!leads || machine_->lead().epoch != view.epoch)) {
    final_ = promised_ && machine_->writes() ? last() : Position{};
    machine_.reset();
    client_.close();
  }
  if (!leads) return;
  if (!machine_) {
    const LocalRedis& facts = redis_.control().pilot().facts();
    if (facts.run_id != saved.intact_run_id || facts.replid != view.replid) return;
    Checkpoints::Lead lead{saved.founding, view.epoch, {}, facts.replid, facts.run_id};
    if (is_split_epoch(view.epoch)) lead.base = base_of(saved.forks, {view.epoch, facts.offset});
    machine_.emplace(std::move(lead), facts.offset);
  }
  std::vector<const NodeRecord*> nodes = gossip.nodes();
  std::erase_if(nodes, [&](const NodeRecord* each) { return view.electorate.removes(each->id); });
  nodes.push_back(&gossip.self());
  machine_->set_needs(checkpoint_needs(nodes, view.electorate.voters, promised_));
  write_if_due();
}

void CheckpointWriter::on_stream(std::uint64_t offset, std::string_view bytes) {
  if (!machine_) return;
  last_write_.on_stream({machine_->lead().epoch, offset}, bytes);
  machine_->on_stream(offset, bytes);
  write_if_due();
}

void CheckpointWriter::hurry() {
  if (!machine_) return;
  machine_->hurry(clock_now() + milliseconds(kTellCopiesMs));
  write_if_due();
}

void CheckpointWriter::on_awaited() {
  if (!machine_) return;
  machine_->on_awaited(clock_now());
  hurry();
  if (machine_->trouble() != told_trouble_) tell();
}

void CheckpointWriter::close() {
  closed_ = true;
  machine_.reset();
  client_.stop();
}

Position CheckpointWriter::covered(Position copied) {
  if (copied.epoch != acknowledged_.epoch) acknowledged_ = {};
  const bool is_current = machine_ && machine_->lead().epoch == copied.epoch;
  if ((!promised_ && !(is_current && machine_->writes())) || defective(Defect::kUncoveredIsSafe)) {
    acknowledged_ = uncovered_ = copied;
  } else if (const auto offset = is_current ? machine_->covered(copied.offset) : std::nullopt) {
    acknowledged_ = std::max(acknowledged_, {copied.epoch, *offset});
    // The next checkpoint may have been waiting for an earlier checkpoint to replicate.
    write_if_due();
  }
  return acknowledged_;
}

Position CheckpointWriter::last() const {
  if (!machine_) return promised_ ? final_ : Position{};
  if (!machine_->writes()) return kNoLimit;
  return machine_->last_covering(uncovered_.epoch == machine_->lead().epoch ? uncovered_.offset
                                                                            : 0);
}

void CheckpointWriter::write_if_due() {
  if (!machine_) return;
  const Instant now = clock_now(), due = machine_->due_at(now);
  if (due == kNever) return;
  const RedisControl& redis = redis_.control();
  if (!lease_.holds(machine_->lead().epoch) || redis.pilot().facts().done != OrderKind::kLead)
    return;
  if (now < due) return client_.wake_in(ms_until(due, now));
  if (machine_->awaits_reply()) {
    client_.close();
    return on_lost("Redis does not answer");
  }
  if (client_.connected()) {
    client_.send(machine_->take(now));
    return client_.wake_in(ms_until(machine_->due_at(now), now));
  }
  if (!client_.socket().closed()) return;
  client_.set_login(redis.settings().username, redis.settings().password);
  redis.dial(client_);
}

void CheckpointWriter::on_reply(const ParsedReply& reply) {
  if (!machine_) return;
  if (machine_->on_reply(clock_now(), flat_reply(reply))) return tell();
  client_.close();
  on_lost(reply.kind == ParsedReply::Kind::kError ? reply.text : "another Redis answers");
}

// on_lost() may be called while the Group runs its state machines. So `hooks_` are not called here,
// but later from a timer.
void CheckpointWriter::on_lost(std::string_view reason) {
  if (!machine_) return;
  machine_->on_lost(clock_now(), reason);
  client_.wake_in(0);
}

void CheckpointWriter::tell() {
  if (!machine_) return;
  write_if_due();
  if (std::exchange(told_trouble_, trouble()).empty() && !told_trouble_.empty())
    log_warning("checkpoints_refused", {{"reason", told_trouble_}});
  hooks_.on_written();
  if (promised_ != machine_->writes()) hooks_.on_news();
}

}  // namespace azimuth
