// Gives the guarantees of `quorum` to the writes of a node that has missed the cluster's change to
// that durability. Such a node sends kInheritsAsyncNote (relay.h). The relay then withholds each
// piece of that stream's replies, and this guard says when the piece may pass.
//
//   on_withheld() -> Redis tells its offset -> the voters reach that offset -> judge() says kSafe
//
// Invariant (I3): the offset is asked after the piece was read, and only the promoted
// redis-server's answer counts. So it covers every write that the piece acknowledges. Owned by one
// worker.
#pragma once

#include <uv.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string_view>

#include "proxy/base/lease.h"
#include "proxy/peer/position_asker.h"

namespace azimuth {

// Unlike ROLE, this also names the process. Redis 6 takes no list of sections.
inline constexpr std::string_view kAskProcessAndOffset = "*2\r\n$4\r\ninfO\r\n$7\r\ndefault\r\n";

// What the guards of one worker share.
struct QuorumRule {
  bool in_force = false;         // the cluster's durability is `quorum`
  std::uint64_t timeout_ms = 0;  // how long a piece may wait for the voters
  // Returns a connection to the Redis at `redis`, whose question is kAskProcessAndOffset.
  std::function<std::shared_ptr<PositionAsker>(const SocketAddress& redis)> find_asker;
  // Makes the voters report without delay, for a while.
  std::function<void()> prompt_voters;
  // Makes the worker's loop turn when the safe offset reaches `offset`.
  std::function<void(std::uint64_t offset)> wake_at;
};

class QuorumGuard final : private StampListener {
 public:
  enum class Verdict : std::uint8_t { kWait, kSafe, kTooLate };

  // `rule` and `lease` must outlive this object.
  QuorumGuard(uv_loop_t* loop, const QuorumRule& rule, const Lease& lease,
              const SocketAddress& redis);
  QuorumGuard(const QuorumGuard&) = delete;
  QuorumGuard& operator=(const QuorumGuard&) = delete;
  ~QuorumGuard();

  // Call when a piece has been read, and no earlier one waits.
  void on_withheld();
  // Call in each turn of the loop while the piece waits. `epoch` is that of its stream.
  Verdict judge(std::uint64_t epoch);

 private:
  void ask();
  void on_stamp(Stamp stamp) override;

  uv_loop_t* const loop_;
  const QuorumRule& rule_;
  const Lease& lease_;
  const std::shared_ptr<PositionAsker> asker_;
  struct Piece {
    std::optional<std::uint64_t> offset;
    // When Redis first answered. The time of a slow command before that is not the voters'.
    std::optional<std::uint64_t> answered_ms;
    std::optional<std::uint64_t> ask_again_ms;  // the last answer had no offset
  } piece_;
};

}  // namespace azimuth
