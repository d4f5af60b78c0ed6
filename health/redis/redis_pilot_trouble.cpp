// What a Redis refuses: what of it keeps the Redis from being driven, when it is tried again, and
// what people are told.
#include <algorithm>
#include <string>
#include <utility>

#include "health/redis/redis_pilot.h"

namespace azimuth {

namespace {

constexpr Duration kRetryPassing = milliseconds(100);
constexpr Duration kRetryRefused = milliseconds(5000);
constexpr Duration kTapRefusedFor = milliseconds(10000);
constexpr Duration kTellTroubleAgain = milliseconds(10000);

}  // namespace

void RedisPilot::refused(Instant now, const std::string& what, std::string_view error) {
  std::string text = explain_refusal(what, error);
  const Duration delay = text.empty() ? kRetryPassing : kRetryRefused;
  refusals_[what] = {std::move(text), now + delay};
  if (what == kFenceName) fence_sent_.reset();
  tell_trouble(now);
}

void RedisPilot::accepted(Instant now, const std::string& what) {
  if (refusals_.erase(what) != 0) tell_trouble(now);
}

void RedisPilot::tell_trouble(Instant now) {
  // Without these no order can be carried out. (A setting that is refused may do without.)
  constexpr std::string_view kVital[] = {"INFO",   "ROLE",     "CONFIG GET", "REPLICAOF",
                                         kTapName, kFenceName, kLagName,     kReleaseName};
  std::string text, vital;
  for (const auto& [what, refusal] : refusals_) {
    if (text.empty()) text = refusal.text;
    if (vital.empty() && std::ranges::count(kVital, what) != 0) vital = refusal.text;
  }
  set_fact(facts_.trouble, vital);
  if (text == trouble_) return;
  trouble_ = text;
  out_.facts_changed = true;
  std::erase_if(told_troubles_,
                [&](const auto& told) { return now >= told.second + kTellTroubleAgain; });
  if (!told_troubles_.emplace(text, now).second) return;  // it comes and goes
  emit(text.empty() ? "redis_trouble_over" : "redis_trouble", text,
       text.empty() ? LogLevel::kInfo : LogLevel::kError);
}

void RedisPilot::tell_persistence() {
  if (known_.loading || awaits_aof()) return;  // Redis reports aof_enabled:0 while it loads
  if (extras_.text("aof_enabled") != "0" || saves_.value_or(true) || told_unsaved_ == known_.run_id)
    return;
  told_unsaved_ = known_.run_id;
  emit("redis_keeps_nothing",
       "appendonly is no and save is empty: what this Redis holds is gone when its process ends; "
       "if every Redis of the cluster ends at once, all data is lost",
       LogLevel::kWarn);
}

// An order that was carried out, and is undone in the same process, was undone by somebody else.
void RedisPilot::notice_other_hands() {
  if (facts_.run_id != known_.run_id || facts_.done_epoch != order_.epoch) return;
  const bool replica = known_.role == RedisRole::kReplica;
  const bool undone = facts_.done == OrderKind::kLead
                          ? replica
                          : facts_.done == OrderKind::kFollow && !dials_tunnel();
  if (!undone) return;
  const std::string words =
      replica ? known_.master_host + " " + std::to_string(known_.master_port) : "NO ONE";
  out_.repointed =
      "somebody else has sent REPLICAOF " + words +
      ", and azimuth undoes it: stop any Sentinel, operator or script that manages this Redis";
  emit("redis_repointed", *out_.repointed, LogLevel::kWarn);
}

// Redis holds a failed snapshot against writes only where it saves by itself and is set to.
std::string RedisPilot::disk_trouble() const {
  const bool matters = known_.append_failed || (saves_.value_or(false) && stops_unsaved_);
  return matters ? trouble_with_disk(known_) : std::string();
}

bool RedisPilot::pending_refusal(Instant now, const std::string& what) const {
  const auto found = refusals_.find(what);
  return found != refusals_.end() && now < found->second.retry_at;
}

// --- the owner's side ---

void RedisPilot::on_tap_trouble(Instant now, std::string_view reason) {
  refusals_[kTapName] = {std::string(reason), now + kTapRefusedFor};
  tell_trouble(now);
}

}  // namespace azimuth
