#include "proxy/group/replication/copies.h"

#include <variant>

#include "conf/defects.h"
#include "conf/limits.h"

namespace azimuth {

void Copies::lead(const GroupView& view, const std::string& self, std::uint64_t offset) {
  offset_.set_rules(view.epoch, view.quorum_copies, view.counted);
  offset_.on_written(offset);
  allows_quorum_ = view.allows_quorum;
  voters_ = view.counted;
  std::erase(voters_, self);
  publish();
}

void Copies::on_written(std::uint64_t offset) {
  offset_.on_written(offset);
  publish();
}

void Copies::on_grants(const std::vector<ReplicaProgress>& replicas) {
  for (const ReplicaProgress& each : replicas) {
    if (!each.whole) offset_.forget(each.id);
  }
  for (const ReplicaProgress& each : replicas) {
    if (each.in_sync) offset_.on_applied(each.id, {offset_.epoch(), each.offset});
  }
  publish();
}

std::vector<std::string> Copies::await() {
  std::vector<std::string> silent;
  for (const std::string& voter : voters_) {
    send_(voter, TellApplied{offset_.epoch()});
    if (!talking_.contains(voter)) silent.push_back(voter);
  }
  return silent;
}

void Copies::on_applied(Instant now, const std::string& leader, Position applied) {
  applied_ = applied;
  if (asked(now)) send_(leader, HasApplied{applied_});
}

void Copies::on_redis(const LocalRedis& redis) {
  if (!redis.alive || redis.loading || !redis.counts_as_copy()) applied_ = {};
}

bool Copies::on_message(Instant now, const std::string& from, const GroupMessage& message) {
  if (const auto* asked = std::get_if<TellApplied>(&message)) {
    asked_until_ = now + milliseconds(kTellCopiesMs);
    if (asked->epoch == applied_.epoch) send_(from, HasApplied{applied_});
    return true;
  }
  const auto* told = std::get_if<HasApplied>(&message);
  if (told == nullptr) return false;
  talking_.insert(from);
  offset_.on_applied(from, told->position);
  publish();
  return true;
}

void Copies::publish() {
  Position safe = limit_(offset_.get());
  if (!allows_quorum_) safe = {};
  if (defective(Defect::kSafeBeforeFirstCopy)) safe.epoch = offset_.epoch();
  if (safe != safe_.get()) safe_.set(safe);
}

}  // namespace azimuth
