#include "proxy/data/voters.h"

#include <algorithm>
#include <utility>

#include "proxy/base/log.h"
#include "proxy/data/worker.h"

namespace azimuth {
namespace {

constexpr uint64_t kWarnEveryMs = 60'000;

}  // namespace

Voters::Voters(Backend& backend) : worker_(backend.worker()), backend_(backend) {}

std::optional<Position> Voters::safe() {
  if (!backend_.clustered()) return std::nullopt;
  const Position safe = worker_.process().lease.safe.get();
  const Topology& topology = backend_.topology();
  if (!topology.followed) return safe;
  if (topology.lineage.replid().empty()) return std::nullopt;
  return safe.epoch == topology.epoch ? safe : Position{};  // the next history may lack this one's
}

std::optional<unsigned> Voters::count() {
  const QuorumCount::Seen seen = worker_.process().lease.quorum.seen();
  if (seen != seen_) {
    const unsigned largest = seen.since(std::exchange(seen_, seen));
    backend_.pool().for_each([largest](Upstream& each) { each.on_quorum_count(largest); });
    if (Links* const links = worker_.peers().links()) links->news().look_at_quorum();
  }
  if (seen.raises == 0 && backend_.clustered()) return std::nullopt;
  return seen.now;
}

// The first worker to come asks for all of them.
void Voters::prompt() {
  std::atomic<uint64_t>& asked_ms = worker_.process().lease.copies_awaited_ms;
  uint64_t last_ms = asked_ms.load(std::memory_order_relaxed);
  const uint64_t now_ms = worker_.now_ms();
  if (last_ms != 0 && now_ms < last_ms + kTellCopiesMs / 4) return;
  if (asked_ms.compare_exchange_strong(last_ms, now_ms)) worker_.process().await_copies();
}

void Voters::await(Upstream& upstream, uint64_t offset) {
  if (std::count(waiting_.begin(), waiting_.end(), &upstream) == 0) waiting_.push_back(&upstream);
  if (backend_.target().kind != TargetKind::kNear) return;  // the link will wake the worker
  Applied& safe = worker_.process().lease.safe;
  safe.want(worker_.index(), offset);
  const Position reached = this->safe().value_or(Position{});
  if (reached.epoch != 0 && reached.offset >= offset) worker_.wake();  // reached just before want()
}

void Voters::on_progress() {
  Links* const links = worker_.peers().links();
  if (links != nullptr && links->news().tell_safe()) {  // other nodes wait for the next step
    Applied& safe = worker_.process().lease.safe;
    const Position reported = safe.get();
    safe.want(worker_.index(), reported.epoch == 0 ? 0 : reported.offset + 1);
    if (safe.get() != reported) worker_.wake();
  }
  for (Upstream* each : std::exchange(waiting_, {})) {
    if (!each->closed()) each->check_voters();
  }
}

void Voters::warn_uncounted() {
  if (warned_ms_ != 0 && worker_.now_ms() - warned_ms_ < kWarnEveryMs) return;
  warned_ms_ = worker_.now_ms();
  log_warning("quorum_not_said",
              {{"node", backend_.target().node},
               {"reason", "the primary has not said how many copies a `quorum` write takes"},
               {"effect", "`quorum` writes and `strong` reads at this node are refused"},
               {"advice", "that node's azimuth is older than this one's: upgrade it"}});
}

}  // namespace azimuth
