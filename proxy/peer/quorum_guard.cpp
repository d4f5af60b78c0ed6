#include "proxy/peer/quorum_guard.h"

#include "conf/split_epoch.h"
#include "proxy/redis/handshake.h"
#include "session/info_fields.h"
#include "session/replication_info.h"

namespace azimuth {
namespace {

constexpr std::uint64_t kGuardAsksAgainMs = 50;

}  // namespace

QuorumGuard::QuorumGuard(uv_loop_t* loop, const QuorumRule& rule, const Lease& lease,
                         const SocketAddress& redis)
    : loop_(loop), rule_(rule), lease_(lease), asker_(rule.find_asker(redis)) {}

QuorumGuard::~QuorumGuard() { asker_->forget(*this); }

void QuorumGuard::on_withheld() {
  piece_ = {};
  ask();
}

void QuorumGuard::ask() {
  piece_.ask_again_ms.reset();
  asker_->ask(*this, 0);
}

void QuorumGuard::on_stamp(Stamp stamp) {
  const std::uint64_t now_ms = uv_now(loop_);
  if (!piece_.answered_ms) piece_.answered_ms = now_ms;
  if (lease_.any_process() || lease_.is_promoted(process_of(info_value(stamp.text, "run_id"))))
    piece_.offset = written_offset(stamp.text);
  if (!piece_.offset) piece_.ask_again_ms = now_ms + kGuardAsksAgainMs;
}

QuorumGuard::Verdict QuorumGuard::judge(std::uint64_t epoch) {
  const std::uint64_t now_ms = uv_now(loop_);
  if (piece_.ask_again_ms && now_ms >= *piece_.ask_again_ms) ask();
  rule_.prompt_voters();
  // The copies on a side of a split without a majority are no quorum.
  if (piece_.offset && !is_split_epoch(epoch)) {
    rule_.wake_at(*piece_.offset);  // before the look, so that no advance is missed
    const Position safe = lease_.safe.get();
    if (safe.epoch == epoch && safe.offset >= *piece_.offset) return Verdict::kSafe;
  }
  const bool late = piece_.answered_ms && now_ms - *piece_.answered_ms >= rule_.timeout_ms;
  return late ? Verdict::kTooLate : Verdict::kWait;
}

}  // namespace azimuth
