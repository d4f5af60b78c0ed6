#include "proxy/peer/replication_first.h"

#include <utility>

#include "proxy/base/clock.h"

namespace azimuth {
namespace {

constexpr std::uint64_t kStaysBulkMs = 1000;

}  // namespace

BulkWriter::~BulkWriter() {
  if (waits_) std::erase(gate_->waiting_, this);
}

void BulkWriter::become_bulk(ReplicationFirst& gate) {
  gate_ = &gate;
  bulk_until_ms_ = uv_now(gate.loop_) + kStaysBulkMs;
}

bool BulkWriter::ask_gate() {
  if (waits_) return true;
  if (uv_now(gate_->loop_) > bulk_until_ms_) gate_ = nullptr;
  if (gate_ == nullptr || !gate_->is_shut()) return false;
  waits_ = true;
  gate_->waiting_.push_back(this);
  gate_->recheck_.open(gate_->loop_, [] {});
  gate_->recheck_.start_within(1);
  return true;
}

bool ReplicationFirst::is_shut() const {
  return on_ && !closed_ && board_.urgent_backlog(uv_now(loop_)) > kTunnelBehindBytes;
}

void ReplicationFirst::release_waiting() {
  if (is_shut()) return recheck_.start_within(1);
  // A writer may end others, or come back to the list.
  for (std::size_t left = waiting_.size(); left != 0 && !waiting_.empty(); --left) {
    BulkWriter* const next = waiting_.front();
    waiting_.pop_front();
    next->waits_ = false;
    next->on_tunnels_drained();
  }
}

void ReplicationFirst::close() {
  closed_ = true;
  for (BulkWriter* each : std::exchange(waiting_, {})) each->waits_ = false;
  recheck_.close();
}

void ReplicationFirst::Tunnel::on_change(const ReplicationFirst& gate, std::uint64_t offset,
                                         bool line_is_full) {
  if (offset == 0) {
    *this = {};
    return;
  }
  if (!place_) place_ = gate.board_.take();
  if (!place_) return;
  // The loop's time stands still during a turn. With it, the time that the worker has taken to fill
  // the line, mostly by compressing, would count as a stall of the replica.
  const Instant now{static_cast<std::int64_t>(monotonic_ns() / 1'000'000)};
  priority_.on_change(now, offset, gate.board_.beyond(offset), line_is_full);
  place_->blames_worker.offset = priority_.excused_offset();
  place_->blames_worker.until_ms = static_cast<std::uint64_t>(priority_.blames_worker_until().ms);
  place_->holds_writes.offset = priority_.tolerated_offset();
  place_->holds_writes.until_ms = static_cast<std::uint64_t>(priority_.holds_writes_until().ms);
}

}  // namespace azimuth
