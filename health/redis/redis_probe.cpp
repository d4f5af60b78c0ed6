#include "health/redis/redis_probe.h"

#include <array>
#include <utility>

#include "conf/names.h"

namespace azimuth {

namespace {

constexpr std::array<std::string_view, 3> kStatusNames = {"down", "stuck", "up"};
constexpr std::array<std::string_view, 12> kEventNames = {
    "redis_up",      "redis_down",     "redis_stuck",        "redis_restarted",
    "redis_loading", "redis_loaded",   "redis_role_changed", "redis_lineage_changed",
    "redis_refused", "redis_accepted", "redis_writes_fail",  "redis_writes_pass"};

// The pause between the end of one poll of Redis and the start of the next.
constexpr Duration kProbeInterval = seconds(1);
constexpr Duration kProbeStuckAfter = seconds(2);
constexpr Duration kProbeGiveUpAfter = seconds(15);  // the probe reconnects after this silence
// Redis's error texts appear in the log and in /status, so they are cut to this length.
constexpr size_t kProbeReasonBytesMax = 200;

}  // namespace

std::string_view to_string(RedisStatus status) { return name_of(kStatusNames, status); }
std::string_view to_string(RedisEventKind kind) { return name_of(kEventNames, kind); }

void RedisProbe::on_tick(Instant now, uint64_t random) {
  if (now < wakeup_) return;
  const std::string silence = "no reply for " + std::to_string((now - asked_).ms) + " ms";
  switch (phase_) {
    case Phase::kWaitToConnect:
      phase_ = Phase::kConnecting;
      outbox_.connect = true;
      wakeup_ = now + connect_timeout_;
      return;
    case Phase::kConnecting:
      return hang_up(now, "connect timed out", random);
    case Phase::kWaitToAsk:
      return ask(now);
    case Phase::kAsking:
      if (now - asked_ >= kProbeGiveUpAfter) return hang_up(now, silence, random);
      set_status(RedisStatus::kStuck, silence);
      wakeup_ = asked_ + kProbeGiveUpAfter;
  }
}

void RedisProbe::on_beat(Instant now) {
  if (phase_ != Phase::kWaitToAsk) return;
  rounds_.on_beat(now);
  wakeup_ = rounds_.due();
}

void RedisProbe::on_connected(Instant now) {
  if (phase_ == Phase::kConnecting) ask(now);
}

void RedisProbe::on_disconnected(Instant now, std::string_view reason, uint64_t random) {
  // Ignore the end of a connection that the probe has already given up.
  if (phase_ == Phase::kWaitToConnect) return;
  retry_later(now, random);
  set_status(RedisStatus::kDown, std::string(reason.substr(0, kProbeReasonBytesMax)));
}

void RedisProbe::on_closed(Instant now, std::string_view reason, uint64_t random) {
  if (has_worked_ && reachable()) return retry_later(now, random);
  on_disconnected(now, reason, random);
}

void RedisProbe::on_reply(Instant now, const RedisReply& reply, uint64_t random) {
  if (phase_ == Phase::kWaitToConnect || phase_ == Phase::kConnecting) return;
  if (!awaits_reply() || !take_answer(reply))
    return hang_up(now, "a reply that no Redis gives", random);
  if (++answers_ < kProbeCommands.size()) return;
  const bool was_ping = answers_ > kProbeCommands.size();
  outbox_.ping = !was_ping && !trouble_with_disk(state_).empty();
  if (outbox_.ping) return;
  state_.ping = was_ping ? refusal_of(reply.text) : RedisRefusal::kNone;
  finish_round(now);
}

// Records the reply to the oldest unanswered command. Returns false if the reply is malformed.
bool RedisProbe::take_answer(const RedisReply& reply) {
  if (answers_ == kProbeCommands.size()) return true;  // this is the reply to PING; accept any
  if (reply.kind == RedisReply::Kind::kError) {
    round_refusal_ = refusal_of(reply.text);
    round_error_ = reply.text.substr(0, kProbeReasonBytesMax);
    return true;
  }
  if (kProbeCommands[answers_][0] == "ROLE") {
    const bool is_sentinel = !reply.elements.empty() && reply.elements[0] == "sentinel";
    return apply_role(state_, reply) || (accepts_any_role_ && !is_sentinel);
  }
  if (reply.kind == RedisReply::Kind::kText) apply_info(state_, reply.text);
  return reply.kind == RedisReply::Kind::kText;
}

ProbeOutbox RedisProbe::take_outbox() { return std::exchange(outbox_, {}); }

void RedisProbe::ask(Instant now) {
  phase_ = Phase::kAsking;
  outbox_.ask = true;
  answers_ = 0;
  round_refusal_ = RedisRefusal::kNone;
  round_error_.clear();
  asked_ = now;
  wakeup_ = now + kProbeStuckAfter;
}

void RedisProbe::finish_round(Instant now) {
  phase_ = Phase::kWaitToAsk;
  rounds_.on_run(now, kProbeInterval);
  wakeup_ = rounds_.due();
  backoff_.reset();
  has_worked_ = true;
  state_.refusal = round_refusal_;
  set_status(RedisStatus::kUp,
             state_.version.empty() ? "it answers" : "it answers, " + state_.version_text());
  compare_with_last_round();
  last_ = state_;
}

void RedisProbe::retry_later(Instant now, uint64_t random) {
  phase_ = Phase::kWaitToConnect;
  has_worked_ = false;
  outbox_.connect = outbox_.ask = outbox_.ping = false;  // cancel any pending requests
  wakeup_ = now + backoff_.next(random);
}

void RedisProbe::hang_up(Instant now, std::string_view reason, uint64_t random) {
  outbox_.close = true;
  on_disconnected(now, reason, random);
}

void RedisProbe::set_status(RedisStatus status, std::string reason) {
  if (told_ && status == status_) return;
  told_ = true;
  status_ = status;
  constexpr std::array kByStatus = {RedisEventKind::kDown, RedisEventKind::kStuck,
                                    RedisEventKind::kUp};
  emit(kByStatus.at(static_cast<std::size_t>(status)), std::move(reason));
}

void RedisProbe::compare_with_last_round() {
  if (!last_.run_id.empty() && state_.run_id != last_.run_id) {
    emit(RedisEventKind::kRestarted, "run_id " + last_.run_id + " -> " + state_.run_id);
  }
  if (std::exchange(was_loading_, loading()) != loading()) {
    emit(was_loading_ ? RedisEventKind::kLoading : RedisEventKind::kLoaded,
         was_loading_ ? "its data set is being loaded" : "its data set is loaded");
  }
  if (last_.role != RedisRole::kUnknown && state_.role != last_.role) {
    emit(RedisEventKind::kRoleChanged,
         std::string(to_string(last_.role)) + " -> " + std::string(to_string(state_.role)));
  }
  if (!last_.replid.empty() && state_.replid != last_.replid) {
    emit(RedisEventKind::kLineageChanged, "replid " + last_.replid + " -> " + state_.replid);
  }
  const bool refused = state_.refusal != RedisRefusal::kNone;
  if (refused && state_.refusal != last_.refusal) {
    emit(RedisEventKind::kRefused, round_error_);
  } else if (!refused && last_.refusal != RedisRefusal::kNone) {
    emit(RedisEventKind::kAccepted, "it answers our questions again");
  }
  const std::string trouble = trouble_with_writes(state_).text();
  if (trouble.empty() != trouble_with_writes(last_).empty()) {
    emit(trouble.empty() ? RedisEventKind::kWritesPass : RedisEventKind::kWritesFail,
         trouble.empty() ? "it takes writes again" : trouble);
  }
}

void RedisProbe::emit(RedisEventKind kind, std::string reason) {
  outbox_.events.push_back({kind, std::move(reason)});
}

}  // namespace azimuth
