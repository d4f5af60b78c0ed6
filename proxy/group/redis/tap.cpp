// The "tap" is azimuth's own replication connection to the local Redis. While the tap is
// "batching", it lets the replication stream gather in the socket between reads.
#include "proxy/group/redis/tap.h"

#include <algorithm>
#include <utility>

#include "conf/letters.h"
#include "conf/limits.h"
#include "health/base/beat.h"
#include "health/base/numbers.h"
#include "health/redis/redis_pilot_settings.h"
#include "proxy/base/clock.h"

namespace azimuth {
namespace {

// The interval between the tap's ACKs. It must be well below min-replicas-max-lag (one second), or
// Redis would refuse writes. It is also far below repl-timeout.
constexpr Duration kAckInterval = milliseconds(300);
// A replica takes no writes, so its tap acknowledges only as often as the pilot polls.
constexpr Duration kReplicaAckInterval = milliseconds(500);
constexpr Duration kStartInterval = milliseconds(20);
constexpr Duration kAskAgainAfter = milliseconds(100);
// Batching starts when two reads are at most this far apart. With rarer writes, the batch timer
// would cost more than batching saves.
constexpr Duration kBatchGapMax = milliseconds(5);
// The longest time for which input stays unread in the socket. Normally the input is read sooner,
// by the timer that announces the primary's offset to other nodes (Announcer in
// replication/proofs.h).
constexpr std::uint64_t kBatchMs = 10;

// The n-th word of a line, counted from 0.
std::string_view word(std::string_view line, int n) {
  for (; n > 0; --n) take_until(line, ' ');
  return take_until(line, ' ');
}

}  // namespace

Tap::Tap(uv_loop_t* loop, Hooks hooks)
    : hooks_(std::move(hooks)),
      client_(loop, {.on_open = [this] { on_open(); },
                     .on_lost = [this](std::string_view, int) { end(); },
                     .on_stream = [this](std::string_view bytes) { on_bytes(bytes); },
                     .on_wake = [this] { on_timer(); }}),
      backoff_(milliseconds(10), milliseconds(500)),
      batch_timer_(loop, [this] { on_batch_due(); }) {}

void Tap::set_target(const SocketAddress& address, const std::string& username,
                     const std::string& password) {
  address_ = address;
  client_.set_login(username, password);
}

void Tap::set_lineage(std::string_view replid, std::uint64_t offset) {
  known_replid_ = replid;
  known_offset_ = offset;
}

void Tap::set_wanted(bool wanted) {
  if (wanted == wanted_ || closing_) return;
  wanted_ = wanted;
  if (wanted) {
    backoff_.reset();
    arm_timer(milliseconds(0));
  } else {
    client_.close();
    leave_stream();
  }
}

void Tap::on_beat(Instant now) {
  if (attached() && join_beat(now, acknowledged_ + ack_interval(), ack_interval()) <= now)
    arm_timer(milliseconds(0));
}

void Tap::close() {
  wanted_ = false;
  closing_ = true;
  client_.stop();
  stop_batching();
  batch_timer_.close();
  phase_ = Phase::kAway;
}

// --- batches -----------------------------------------------------------------------------------

void Tap::allow_batches(bool allowed) {
  batches_allowed_ = allowed;
  if (batching_ && !allowed) batch_timer_.start(0);
}

void Tap::catch_up() {
  if (batching_) client_.read();
}

void Tap::plan_next_read() {
  const Instant before = std::exchange(read_at_, clock_now());
  if (!batches_allowed_ || (!batching_ && read_at_ - before > kBatchGapMax)) return;
  if (!hooks_.may_batch()) return stop_batching();
  if (!std::exchange(batching_, true)) client_.set_batching(true);
  batch_timer_.start(kBatchMs);
}

void Tap::on_batch_due() {
  const std::uint64_t before = applied_;
  if (batches_allowed_) catch_up();
  if (applied_ == before) end_batch();
}

void Tap::end_batch() {
  if (!batching_) return;
  stop_batching();
  // Read explicitly. Before Linux 4.18, epoll does not report input that was already waiting when
  // SO_RCVLOWAT was lowered.
  if (attached()) client_.read();
}

void Tap::stop_batching() {
  if (std::exchange(batching_, false)) client_.set_batching(false);
  batch_timer_.stop();
}

// --- connecting --------------------------------------------------------------------------------

void Tap::on_timer() {
  if (!wanted_) return;
  if (phase_ == Phase::kAway) return connect();
  // A primary's first PSYNC creates the backlog under a new replication id, and then waits for any
  // running save or rewrite. A second PSYNC with that id is answered at once.
  if (phase_ == Phase::kAsking) return known_replid_ != replid_ ? end() : arm_timer(kAskAgainAfter);
  if (phase_ != Phase::kStream) return;
  settled_ = !awaiting_start_;
  acknowledge();
}

void Tap::connect() {
  if (address_.size == 0) return arm_timer(backoff_.next(hooks_.random()));
  phase_ = Phase::kConnecting;
  client_.dial(address_, tls_);
}

void Tap::on_open() {
  line_.clear();
  phase_ = Phase::kGreeting;
  greetings_ = client_.has_login() ? 3 : 2;
  command({"REPLCONF", "capa", "eof", "capa", "psync2"});
  // Ask for an RDB without data. Redis 6 lacks this option, and sends the whole data set.
  command({"REPLCONF", "rdb-filter-only", ""});
}

// Closes the connection after a refusal, a disconnect or an invalid reply, and schedules a retry.
void Tap::end() {
  // Reconnect at once if the stream was stable. A promotion disconnects the tap, and the new
  // primary refuses writes until the tap is back.
  const bool at_once = std::exchange(settled_, false);
  if (at_once) backoff_.reset();
  client_.close();
  leave_stream();
  if (wanted_) arm_timer(at_once ? milliseconds(0) : backoff_.next(hooks_.random()));
}

void Tap::leave_stream() {
  const bool was_attached = phase_ == Phase::kStream;
  phase_ = Phase::kAway;
  stop_batching();
  if (was_attached) hooks_.on_detached();
}

// --- reading Redis's replies and stream --------------------------------------------------------

void Tap::on_bytes(std::string_view bytes) {
  while (!bytes.empty() && phase_ != Phase::kStream) {
    if (phase_ == Phase::kCopy) {
      skip_copy(bytes);
      continue;
    }
    const bool whole = bytes.find('\n') != std::string_view::npos;
    line_ += take_until(bytes, '\n');
    if (!whole) break;
    if (line_.ends_with('\r')) line_.pop_back();
    const std::string line = std::exchange(line_, {});
    if (!line.empty()) on_line(line);  // Redis sends empty lines as keep-alives.
    if (phase_ == Phase::kAway) return;
  }
  if (line_.size() > kSyncLineBytesMax) return end();
  if (phase_ != Phase::kStream || bytes.empty()) return;
  awaiting_start_ = false;
  applied_ += bytes.size();
  plan_next_read();
  hooks_.on_applied(applied_, bytes);
}

void Tap::on_line(const std::string& line) {
  if (phase_ == Phase::kAsking) return on_sync_reply(line);
  if (phase_ == Phase::kCopyHead) return on_copy_head(line);
  // Redis accepts PSYNC only when no reply is outstanding, so wait for the replies to AUTH and
  // REPLCONF. Errors in those replies are ignored, since any error that matters also shows in the
  // reply to PSYNC.
  if (phase_ != Phase::kGreeting || --greetings_ != 0) return;
  phase_ = Phase::kAsking;
  // Remember the position sent in PSYNC, because set_lineage() may be called before the reply.
  replid_ = known_replid_;
  applied_ = known_offset_;
  arm_timer(kAskAgainAfter);
  if (known_replid_.empty()) return command({"PSYNC", "?", "-1"});
  command({"PSYNC", known_replid_, std::to_string(known_offset_ + 1)});
}

void Tap::on_sync_reply(const std::string& line) {
  if (line.starts_with("+CONTINUE")) {
    const std::string_view replid = word(line, 1);
    if (!replid.empty()) replid_ = replid;
    awaiting_start_ = false;
    return start_stream();
  }
  if (line.starts_with("+FULLRESYNC")) {
    replid_ = word(line, 1);
    applied_ = leading_number(word(line, 2));
    phase_ = Phase::kCopyHead;
    return;
  }
  // Redis has refused PSYNC. Keep the replication position for the next attempt. The position
  // cannot be the cause, because Redis answers an unknown position with a full resync. NOMASTERLINK
  // and LOADING are temporary, so they are not reported to the operator.
  const bool passes = line.starts_with("-NOMASTERLINK") || line.starts_with("-LOADING");
  const RedisTrouble why =
      passes ? RedisTrouble() : explain_refusal("PSYNC", std::string_view(line).substr(1));
  end();
  if (!why.empty()) hooks_.on_trouble(why);
}

void Tap::on_copy_head(const std::string& line) {
  awaiting_start_ = line.starts_with(EofDelimiter::kPrefix);
  if (awaiting_start_) {
    delimiter_.begin(line);
    if (line.size() != EofDelimiter::kPrefix.size() + EofDelimiter::kBytes) return end();
  } else if (line.starts_with('$')) {
    copy_left_ = leading_number(std::string_view(line).substr(1));
  } else {
    return end();
  }
  phase_ = Phase::kCopy;
  if (!awaiting_start_ && copy_left_ == 0) start_stream();
}

// Discards the RDB payload. After an EOF delimiter, Redis sends nothing until it gets an ACK, so
// the delimiter always ends a chunk.
void Tap::skip_copy(std::string_view& bytes) {
  if (!awaiting_start_) {
    const std::size_t part = std::min<std::uint64_t>(copy_left_, bytes.size());
    bytes.remove_prefix(part);
    copy_left_ -= part;
    if (copy_left_ == 0) start_stream();
    return;
  }
  if (delimiter_.feed(std::exchange(bytes, {}))) start_stream();
}

void Tap::start_stream() {
  phase_ = Phase::kStream;
  acknowledge();
  hooks_.on_attached(replid_);
  if (phase_ == Phase::kStream) hooks_.on_applied(applied_, {});
}

Duration Tap::ack_interval() const { return primary_ ? kAckInterval : kReplicaAckInterval; }

void Tap::acknowledge() {
  acknowledged_ = clock_now();
  if (hooks_.may_ack()) command({"REPLCONF", "ACK", "0"});
  arm_timer(awaiting_start_ ? kStartInterval : ack_interval());
}

}  // namespace azimuth
