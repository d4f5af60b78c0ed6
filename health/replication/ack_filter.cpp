#include "health/replication/ack_filter.h"

#include "conf/limits.h"
#include "session/request_framer.h"
#include "session/words.h"

namespace azimuth {
namespace {

constexpr std::string_view kNothing = "*3\r\n$8\r\nREPLCONF\r\n$3\r\nACK\r\n$1\r\n0\r\n";
constexpr std::string_view kNoWriteYet = "*3\r\n$8\r\nREPLCONF\r\n$3\r\nACK\r\n$1\r\n1\r\n";

// Whether `frame` is a command that a replica normally sends to its primary. PSYNC must have
// exactly two arguments, because a third one (FAILOVER) would promote the receiving server.
bool is_of_replica(const RequestFrame& frame) {
  const auto is = [&](std::string_view name) { return same_word(frame.args[0], name); };
  return is("replconf") || is("ping") || is("auth") || is("sync") ||
         (is("psync") && frame.argc == 3);
}

}  // namespace

bool AckFilter::feed(std::string_view bytes, bool counts, std::string& out) {
  held_ += bytes;
  const char* at = held_.data();
  const char* const end = at + held_.size();
  while (at < end) {
    RequestFrame frame;
    ProtocolError error;
    const FrameStatus status = frame_request(at, end, kAuthenticatedLimits, frame, error);
    if (status == FrameStatus::kError) return false;
    if (status == FrameStatus::kNeedMore) break;
    if (status == FrameStatus::kComplete && !is_of_replica(frame)) return false;
    const bool is_ack = status == FrameStatus::kComplete && frame.stored >= 3 &&
                        same_word(frame.args[0], "replconf") && same_word(frame.args[1], "ack");
    const bool passes = !is_ack || (counts && frame.args[2] != "0");
    out += passes ? std::string_view(at, frame.size) : counts ? kNoWriteYet : kNothing;
    at += frame.size;
  }
  held_.erase(0, static_cast<std::size_t>(at - held_.data()));
  return held_.size() <= kSyncHeldBytesMax;
}

}  // namespace azimuth
