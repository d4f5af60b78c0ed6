#include "health/replication/sync_gate.h"

#include <algorithm>
#include <utility>

#include "conf/defects.h"
#include "conf/letters.h"
#include "conf/limits.h"
#include "health/base/numbers.h"
#include "health/redis/redis_state.h"
#include "health/redis/server_release.h"

namespace azimuth {

namespace {

constexpr std::string_view kFullSync = "+FULLRESYNC";
constexpr std::string_view kPartialSync = "+CONTINUE";
// The length of an RDB header, such as "REDIS0012".
constexpr std::size_t kCopyHeadBytes = 9;
// With these replies, Redis 8 and Valkey 8 begin a copy on a second connection, which SyncGate
// could not inspect.
constexpr std::string_view kRedisTwoChannels = "+RDBCHANNELSYNC";
constexpr std::string_view kValkeyTwoChannels = "+DUALCHANNELSYNC";

}  // namespace

SyncGate::SyncGate(std::string replid, std::string announced)
    : replid_(std::move(replid)), announced_(std::move(announced)) {}

// In RESP, the value of a REPLCONF option comes two lines after its name, following the length
// line.
void SyncGate::on_replica(std::string_view bytes) {
  if (announced_.empty() || verdict_ != SyncVerdict::kHandshake) return;
  for (const char c : bytes) {
    if (c != '\n') {
      if (c != '\r' && replica_line_.size() < kSyncLineBytesMax) replica_line_ += c;
      continue;
    }
    if (lines_to_value_ > 0) {
      if (--lines_to_value_ == 0) (option_ == "ip-address" ? host_ : port_) = replica_line_;
    } else if (replica_line_ == "listening-port" || replica_line_ == "ip-address") {
      option_ = replica_line_;
      lines_to_value_ = 2;
    }
    replica_line_.clear();
  }
}

void SyncGate::set_release(unsigned copy_format, std::string name) {
  copy_format_ = copy_format;
  release_ = std::move(name);
}

std::size_t SyncGate::on_primary(std::string_view bytes) {
  const std::size_t kept_before = kept_.size();
  for (std::size_t i = 0; i < bytes.size(); ++i) {
    if (verdict_ == SyncVerdict::kRefused) return 0;
    if (verdict_ == SyncVerdict::kPartial || copy_ == Copy::kJudged) return bytes.size();
    const char c = bytes[i];
    // The copy begins after the line "$<size>" or "$EOF:<delimiter>".
    if (verdict_ == SyncVerdict::kFull && c == '\n' && line_.starts_with('$'))
      copy_ = Copy::kBegins;
    if (copy_ == Copy::kBegins) {
      kept_ += c;
      if (kept_.size() < 1 + kCopyHeadBytes) continue;
      judge_copy();
      if (verdict_ == SyncVerdict::kRefused) return i + 1 - (kept_.size() - kept_before);
      released_ = kept_.substr(0, kept_before);
      return bytes.size();
    }
    if (c == '\n') {
      judge(line_);
      line_.clear();
    } else if (line_.size() >= kSyncLineBytesMax) {
      refuse("a line without an end");
    } else if (line_.empty() && c != '+' && c != '-' && verdict_ != SyncVerdict::kFull) {
      refuse("something else than a line of status, as a bare SYNC would get");
    } else {
      line_ += c;
    }
    if (verdict_ == SyncVerdict::kRefused) return i;
  }
  if (verdict_ == SyncVerdict::kRefused) return 0;
  return bytes.size() - (kept_.size() - kept_before);
}

std::string SyncGate::take_released() { return std::exchange(released_, {}); }

// Checks the RDB header: "REDIS0012", or since Valkey 9 "VALKEY080". Other headers are left to
// Redis.
void SyncGate::judge_copy() {
  copy_ = Copy::kJudged;
  const std::string_view head = std::string_view(kept_).substr(1);
  for (const std::string_view maker : {"REDIS", "VALKEY"}) {
    unsigned format = 0;
    if (!head.starts_with(maker)) continue;
    if (!read_number(head.substr(maker.size()), format) || loads_copy(copy_format_, format)) return;
    refuse("a full copy in the format " + std::to_string(format) + ", which its own " + release_ +
           " cannot load: let this Redis be upgraded, or the primary be one of its version");
  }
}

void SyncGate::judge(std::string_view line) {
  if (verdict_ == SyncVerdict::kFull) return;
  if (line.ends_with('\r')) line.remove_suffix(1);
  // Record a refused login, but ignore the first reply. It answers the PING that a replica sends
  // before AUTH, so NOAUTH is normal there.
  if (std::exchange(pinged_, true) && is_login_refusal(line)) login_error_ = line.substr(1);
  // Compare only prefixes, because a Redis replica does the same. For example, it would accept
  // "+CONTINUED" as "+CONTINUE", so an exact comparison would let that line pass unchecked.
  if (line.starts_with(kFullSync)) {
    take_until(line, ' ');  // skip the first word, as Redis does; the replication id follows
    const std::string replid(take_until(line, ' '));
    const bool known = (!replid_.empty() && replid == replid_) || defective(Defect::kAnyFullSync);
    if (!known) return refuse("a full sync of the lineage " + replid + " instead of " + replid_);
    if (leading_number(line) >= offset_to_keep_) return accept(SyncVerdict::kFull);
    refuse("a full copy from a replica that lacks writes which this member has in its files");
  } else if (line.starts_with(kPartialSync)) {
    // +CONTINUE without an id keeps the replication id that the replica asked for.
    const std::string replid(line.substr(std::min(line.size(), kPartialSync.size() + 1)));
    if (replid.empty() || replid == replid_) return accept(SyncVerdict::kPartial);
    refuse("a partial sync to the lineage " + replid + " instead of " + replid_);
  } else if (line.starts_with(kRedisTwoChannels)) {
    refuse("a copy over two connections: the primary's Redis needs repl-rdb-channel no");
  } else if (line.starts_with(kValkeyTwoChannels)) {
    refuse(
        "a copy over two connections: the primary's Valkey needs "
        "dual-channel-replication-enabled no");
  }
}

void SyncGate::accept(SyncVerdict verdict) {
  const std::string replica = host_ + " " + port_;
  if (!announced_.empty() && replica != announced_) {
    return refuse("the replica is " + replica + " and not this node's " + announced_);
  }
  verdict_ = verdict;
}

void SyncGate::refuse(std::string why) {
  verdict_ = SyncVerdict::kRefused;
  why_ = std::move(why);
  line_.clear();
}

}  // namespace azimuth
