// Tracks how far the voters (the members that elect the primary) have replicated. A "position" is
// an epoch (one primary's term) and a replication offset.
#include "proxy/data/connections/voters.h"

#include <algorithm>
#include <utility>

#include "conf/defects.h"
#include "conf/split_epoch.h"
#include "proxy/base/log.h"
#include "proxy/data/worker.h"
#include "session/replication_info.h"

namespace azimuth {
namespace {

constexpr uint64_t kWarnEveryMs = 60'000;
// A request for the primary's offset is repeated after this time, since its connection may be lost.
constexpr uint64_t kAskAgainMs = 100;

uint64_t quorum_timeout_ms(const Worker& worker) {
  return std::max(worker.settings().hold.timeout_ms, kQuorumMsLeast);
}

}  // namespace

Voters::Voters(Backend& backend) : worker_(backend.worker()), backend_(backend) {}

std::optional<Position> Voters::safe() {
  if (!backend_.clustered()) return std::nullopt;
  const Position safe = worker_.process().lease.safe.get();
  const Topology& topology = backend_.topology();
  if (!topology.followed) return safe;
  if (topology.lineage.replid().empty()) return std::nullopt;
  // A position of another epoch proves nothing, because a failover by Sentinel or a managed service
  // may lose writes.
  return safe.epoch == topology.epoch ? safe : Position{};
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

// One request to the control thread serves all workers, so only the first worker sends it.
void Voters::prompt() {
  std::atomic<uint64_t>& asked_ms = worker_.process().lease.copies_awaited_ms;
  uint64_t last_ms = asked_ms.load(std::memory_order_relaxed);
  const uint64_t now_ms = worker_.now_ms();
  if (last_ms != 0 && now_ms < last_ms + kTellCopiesMs / 4) return;
  if (asked_ms.compare_exchange_strong(last_ms, now_ms)) worker_.process().await_copies();
}

void Voters::enlist(Upstream& upstream) {
  if (std::count(waiting_.begin(), waiting_.end(), &upstream) == 0) waiting_.push_back(&upstream);
}

void Voters::await(Upstream& upstream, uint64_t offset) {
  enlist(upstream);
  if (backend_.target().kind != TargetKind::kNear) return;  // the link will wake the worker
  Applied& safe = worker_.process().lease.safe;
  safe.want(worker_.index(), offset);
  const Position reached = this->safe().value_or(Position{});
  // The offset may have been reached just before want(), and then no wake-up would come.
  if (reached.epoch != 0 && reached.offset >= offset) worker_.wake();
}

void Voters::on_progress() {
  Links* const links = worker_.peers().links();
  // Other nodes are waiting for the voters too, so wake up at the next advance of the offset.
  if (links != nullptr && links->news().tell_safe()) {
    Applied& safe = worker_.process().lease.safe;
    const Position reported = safe.get();
    safe.want(worker_.index(), reported.epoch == 0 ? 0 : reported.offset + 1);
    if (safe.get() != reported) worker_.wake();
  }
  for (Upstream* each : std::exchange(waiting_, {})) {
    if (!each->closed()) each->check_voters();
  }
}

void Voters::await_offset(Upstream& upstream) {
  enlist(upstream);
  // Forget an old tag, because the clock of `asked_us` wraps.
  if (worker_.now_ms() >= tag_.wanted_until_ms) tag_.position.reset();
  tag_.wanted_until_ms = worker_.now_ms() + 2 * kAskAgainMs;
}

void Voters::on_tag(const Entry& tag, std::string_view answer) {
  if (worker_.now_ms() >= tag_.wanted_until_ms) return;
  const std::optional<uint64_t> offset = primary_offset(answer);
  if (!offset) return;
  tag_.asked_us = tag.start_us;
  tag_.position = Position{backend_.target().epoch, *offset};
  if (!waiting_.empty()) worker_.wake();
}

std::optional<Position> Voters::written_since(uint32_t since_us) const {
  const bool covers = tag_.position && tag_.position->epoch == backend_.target().epoch &&
                      static_cast<int32_t>(tag_.asked_us - since_us) > 0;
  return covers ? tag_.position : std::nullopt;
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

// --- one connection ----------------------------------------------------------------------------

// The highest position that a quorum has reached. Returns nothing if the azimuth release on the
// primary's node does not report it.
std::optional<Position> QuorumWaiter::safe_position() {
  if (backend_.topology().source) return std::nullopt;
  return io_.stream() != nullptr ? io_.stream()->safe() : backend_.voters().safe();
}

// How many replicas a quorum takes. Returns nothing if the primary has not reported that number.
std::optional<unsigned> QuorumWaiter::quorum_count() {
  if (backend_.topology().source) return backend_.topology().quorum_replicas;
  if (io_.stream() != nullptr) return io_.stream()->quorum();
  return backend_.voters().count();
}

void QuorumWaiter::prompt_voters() {
  io_.stream() != nullptr ? io_.stream()->await_safe() : backend_.voters().prompt();
}

// Prefers ROLE, whose offset is then compared with the voters' progress. WAIT is the last resort,
// because from Redis 7.2 on it covers only what its own connection has written.
const char* QuorumWaiter::ask(Line line, bool may_ask_role, bool handing_over) {
  Worker& worker = backend_.worker();
  const bool split =
      is_split_epoch(backend_.target().epoch) && can_refuse() && !defective(Defect::kQuorumInSplit);
  if (!split && safe_position() && may_ask_role) {
    prompt_voters();
    ask_offset(line, worker.now_us());
    return nullptr;
  }
  if (const std::optional<unsigned> replicas = quorum_count(); replicas && !split) {
    ask_wait(line, *replicas, worker.now_us());
    return nullptr;
  }
  const uint64_t stalled_ms = stall(worker.now_ms());
  if (handing_over) return nullptr;
  if (split) return "this side of a split has no majority";
  if (stalled_ms < worker.settings().hold.timeout_ms) return nullptr;
  backend_.voters().warn_uncounted();
  return "the primary has not said how many copies a quorum takes";
}

void QuorumWaiter::ask_ahead(bool may_ask_role) {
  const uint32_t now_us = backend_.worker().now_us();
  if (!may_ask_role || !may_overlap(now_us) || is_split_epoch(backend_.target().epoch)) return;
  prompt_voters();
  ask_offset(Line::kShared, now_us);
}

bool QuorumWaiter::in_time(uint32_t asked_us) const {
  Worker& worker = backend_.worker();
  return worker.now_us() - asked_us < quorum_timeout_ms(worker) * 1000;
}

std::optional<QuorumHold::Verdict> QuorumWaiter::take_answer(const Entry& question,
                                                             std::string_view answer) {
  if (!asks_offset(question)) {
    const Verdict verdict =
        on_wait(question, answer, in_time(question.start_us) ? quorum_count() : std::nullopt);
    // At offset 0, WAIT counts even azimuth's own replication connection. So also wait until the
    // voters have finished their first sync.
    const Position begin{backend_.target().epoch, 0};
    const bool held = backend_.topology().followed || safe_position().value_or(begin) >= begin;
    if (verdict != Verdict::kEnough || held) return verdict;
    on_offset(question, begin);
    return std::nullopt;
  }
  const std::optional<uint64_t> offset = primary_offset(answer);
  if (!offset) return on_no_offset(question, quorum_count());
  on_offset(question, {backend_.target().epoch, *offset});
  return std::nullopt;
}

// WAIT does not prove a quorum on every server version, so it is used only if the ACL denies the
// request for the offset.
QuorumHold::Verdict QuorumWaiter::take_unstamped(const Entry& question,
                                                 PositionStamps::Verdict verdict) {
  if (verdict == PositionStamps::Verdict::kAskAgain && in_time(question.start_us))
    return ask_offset_again(question);
  const bool denied = verdict == PositionStamps::Verdict::kDenied;
  return on_no_offset(question, denied ? quorum_count() : std::nullopt);
}

void QuorumWaiter::await(Upstream& upstream) {
  prompt_voters();
  backend_.voters().await(upstream, oldest()->written.offset);
}

// Replies that are withheld for a quorum have the same limit per client as the unread replies of a
// pipeline (I8). Clients::count_memory() limits the total of all clients. A paused stream still
// brings at most one window, which is not held against the client.
void QuorumWaiter::bound(ReplyIntake& intake, ClientRef arriving_for) {
  Worker& worker = backend_.worker();
  const size_t bytes = intake.kept_bytes() + bytes_of(arriving_for);
  if (bytes > worker.settings().limits.pipeline_bytes_max && !io_.awaits_voters()) {
    drop(arriving_for);
    intake.stop_keeping(Fate::kDrop);
    worker.clients().cut(arriving_for, CutReason::kOutputLimit, bytes);
  } else if (intake.kept_bytes() > kStreamThresholdBytes &&
             worker.client(arriving_for) == nullptr) {
    intake.stop_keeping(Fate::kDrop);
  }
}

// --- replies that are too large to withhold until the question is answered ---------------------

void QuorumWaiter::on_more_replies() {
  heard_us_ = backend_.worker().now_us();
  early_.asked_ms = 0;
  early_.written.reset();
}

bool QuorumWaiter::is_crowded(size_t bytes, const Client* client) const {
  if (bytes < kStreamThresholdBytes) return false;
  Worker& worker = backend_.worker();
  const OutputBufferLimit& limit = worker.clients().output_limit();
  uint64_t room = std::min(worker.settings().limits.pipeline_bytes_max, limit.share());
  if (client != nullptr) {
    const uint64_t most = limit.most_for(*client);
    room = std::min(room, most - std::min<uint64_t>(most, client->unread));
  }
  return bytes >= room / 2;
}

QuorumWaiter::Early QuorumWaiter::confirm_early(Upstream& upstream) {
  // A single Redis has no voters to wait for.
  if (!backend_.may_be_clustered() && quorum_count() == 0U) return Early::kRelease;
  const uint64_t now_ms = backend_.worker().now_ms();
  if (early_.since_ms == 0) early_.since_ms = now_ms;
  const std::optional<Position> safe = safe_position();
  if (!safe || now_ms - early_.since_ms >= quorum_timeout_ms(backend_.worker()) ||
      upstream.identity()->denies_role(now_ms) || is_split_epoch(backend_.target().epoch)) {
    return Early::kReadOn;
  }
  prompt_voters();
  if (!early_.written) ask_beside(upstream);
  if (!early_.written) return Early::kWait;
  if (safe->epoch >= early_.written->epoch && safe->offset >= early_.written->offset)
    return Early::kRelease;
  backend_.voters().await(upstream, early_.written->offset);
  return Early::kWait;
}

// The question's answer lies behind the replies that are not read, so the connection for reads asks
// for the offset instead.
void QuorumWaiter::ask_beside(Upstream& upstream) {
  Worker& worker = backend_.worker();
  backend_.voters().await_offset(upstream);
  early_.written = backend_.voters().written_since(heard_us_);
  if (early_.written) return;
  // The clock stands still during a turn, so only a later turn's request is known to be later.
  if (worker.now_us() == heard_us_) return backend_.retry_in(1);
  if (early_.asked_ms != 0 && worker.now_ms() - early_.asked_ms < kAskAgainMs) return;
  early_.asked_ms = worker.now_ms();
  backend_.pool().shared(*upstream.identity(), Role::kReads).ask_offset();
}

}  // namespace azimuth
