#include "health/replication/sync_meter.h"

#include <algorithm>
#include <utility>

#include "conf/letters.h"
#include "conf/limits.h"
#include "health/base/numbers.h"
#include "session/request_framer.h"

namespace azimuth {

namespace {

// The limit leaves room for AUTH, the only command of a handshake that may be long.
constexpr std::size_t kHandshakeBytesMax = 8 * kSyncLineBytesMax;

}  // namespace

std::string SyncAskReader::feed(std::string_view bytes) {
  if (lost_) return std::string(bytes);
  held_ += bytes;
  if (asked_) return {};
  std::size_t passes = 0;
  while (passes < held_.size()) {
    RequestFrame frame;
    ProtocolError error;
    const FrameStatus status = frame_request(held_.data() + passes, held_.data() + held_.size(),
                                             kAuthenticatedLimits, frame, error);
    if (status == FrameStatus::kNeedMore) break;
    lost_ = status == FrameStatus::kError;
    if (lost_) break;
    if (status == FrameStatus::kComplete && frame.stored > 0) {
      const bool partial = equal_ignoring_case(frame.args[0], "psync") && frame.stored >= 3;
      if (partial || equal_ignoring_case(frame.args[0], "sync")) {
        asked_ = true;
        ask_.replid = partial ? frame.args[1] : std::string_view("?");
        if (partial) read_number(frame.args[2], ask_.offset);
        break;
      }
    }
    passes += frame.size;
  }
  lost_ = lost_ || (!asked_ && held_.size() - passes > kHandshakeBytesMax);
  if (lost_) passes = held_.size();
  std::string out = held_.substr(0, passes);
  held_.erase(0, passes);
  passed_ += passes;
  return out;
}

std::string SyncAskReader::take_held() { return std::exchange(held_, {}); }

void SyncMeter::feed(std::string_view bytes) {
  while (!bytes.empty() && phase_ != Phase::kCopied) {
    if (phase_ == Phase::kCopying) return copy(bytes);
    if (phase_ == Phase::kPartial) {
      bytes_ += bytes.size();
      return;
    }
    const std::size_t end = bytes.find('\n');
    const std::string_view piece = bytes.substr(0, end);
    line_ += piece.substr(0, kSyncLineBytesMax - std::min(line_.size(), kSyncLineBytesMax));
    if (end == std::string_view::npos) return;
    bytes.remove_prefix(end + 1);
    std::string line = std::exchange(line_, {});
    if (line.ends_with('\r')) line.pop_back();
    on_line(line);
  }
  behind_copy_ += bytes.size();
}

std::uint64_t SyncMeter::reached(const SyncAsk& ask) const {
  if (phase_ == Phase::kPartial) return static_cast<std::uint64_t>(ask.offset - 1) + bytes_;
  return phase_ == Phase::kCopied ? offset_ + behind_copy_ : 0;
}

void SyncMeter::on_line(std::string_view line) {
  if (phase_ == Phase::kHandshake) {
    if (line.starts_with("+CONTINUE")) phase_ = Phase::kPartial;
    if (!line.starts_with("+FULLRESYNC ")) return;
    phase_ = Phase::kFull;
    take_until(line, ' ');
    replid_ = take_until(line, ' ');
    read_number(line, offset_);
    return;
  }
  // Empty lines keep the connection alive while the copy is being prepared.
  if (line.empty() || line.front() != '$') return;
  phase_ = Phase::kCopying;
  if (line.starts_with(EofDelimiter::kPrefix)) return delimiter_.begin(line);
  read_number(line.substr(1), total_);
  if (total_ == 0) phase_ = Phase::kCopied;
}

void SyncMeter::copy(std::string_view bytes) {
  bytes_ += bytes.size();
  const bool delimited = delimiter_.size() != 0;
  if (delimited ? !delimiter_.feed(bytes) : bytes_ < total_) return;
  if (!delimited) behind_copy_ = bytes_ - total_;
  bytes_ = delimited ? bytes_ - delimiter_.size() : total_;
  phase_ = Phase::kCopied;
}

}  // namespace azimuth
