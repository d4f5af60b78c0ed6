// How the members agree to take over from the source, an external Redis that they replicate. Each
// voting member runs one Takeover, and keeps sending its stage to the others.
//
// From kFollowing, a member enters kHolding and pauses new writes. It is kDrained once the source
// has answered all of its requests. When all members are drained, each waits for its Redis to reach
// the source's offset (kCaughtUp). When all have caught up, they enter kCommitted.
//
// Invariants: a member can go back to the source from any stage but kCommitted. Only a committed
// member votes in the first election, which needs every voter. So a cluster exists only when nobody
// forwards to the source any more, and its primary has every write that the source acknowledged
// through azimuth. A member that sees another one committed finishes as soon as it can. Pure.
//
// A scale-down of the StatefulSet is a special case. The election then no longer needs the removed
// pod's vote, although that pod may be forwarding writes to the source again. So the election does
// not begin until all members have committed. Before the election, a scale-down aborts the attempt
// even at a member that has committed.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "conf/instant.h"

namespace azimuth {

// The values are part of the wire format, so keep their order.
enum class TakeoverStage : std::uint8_t {
  kWaiting,  // the member's Redis has not begun to copy the source
  kCopying,
  kCutOff,  // the member's Redis has a complete copy, but no longer keeps up with the source
  kFollowing,
  kHolding,
  kDrained,
  kCaughtUp,
  kCommitted,
};
std::string_view to_string(TakeoverStage stage);

struct TakeoverTerms {
  // Take over even if the source still has direct clients, or differs from the members' Redis in a
  // way that would make clients fail (Sight::unlike).
  bool force = false;
  bool without_source = false;  // the source is lost, so use the members' data as it is
  bool keep_source = false;     // do not block writes at the source afterwards

  friend bool operator==(const TakeoverTerms&, const TakeoverTerms&) = default;
};

// The maximum size of TakeoverNotice::ports.
inline constexpr std::size_t kTakeoverPortsMax = 240;

struct TakeoverNotice {
  std::uint64_t boot = 0, number = 0;  // a later notice of one process has a higher number
  TakeoverStage stage = TakeoverStage::kWaiting;
  std::uint64_t attempt = 0;  // the last attempt that the sender joined or refused
  TakeoverTerms terms;
  // While `stage` is earlier than kFollowing, this text says why the sender does not replicate from
  // the source. In later stages, it says why the sender gave up `attempt`, or is empty. The text
  // has at most kReasonBytesMax bytes.
  std::string why;
  // The local ports of the sender's connections to the source. Set from kDrained on.
  std::vector<std::uint16_t> ports;

  friend bool operator==(const TakeoverNotice&, const TakeoverNotice&) = default;
};
std::string encode(const TakeoverNotice& notice);
std::optional<TakeoverNotice> decode_takeover_notice(std::string_view bytes);

class Takeover {
 public:
  // A member gives up an attempt after pausing writes for this long.
  static constexpr Duration kHoldMax = milliseconds(2000);

  struct Sight {
    TakeoverStage stage = TakeoverStage::kWaiting;  // never later than kFollowing
    std::string why = {};  // why the local Redis does not follow the source
    // Describes a difference between the local Redis and the source that would make clients fail
    // after the takeover, for example at login. Empty if there is none.
    std::string unlike = {};
    std::string replid = {};  // the local Redis's replication id, while it has a whole copy
    std::uint64_t offset = 0;
    std::vector<std::string> others = {};  // the other voting members
    std::string absent = {};    // why the first election could not be held now; empty if it could
    std::uint32_t members = 0;  // how many members the first election needs
    bool voted = false;         // this member has voted in an election
    bool leaves = false;        // this member is a pod that is being scaled away
  };

  Takeover(std::string node, std::uint64_t boot);

  // Reports this member's current state. Call it regularly, and after each of the inputs below.
  void on_sight(Instant now, Sight sight);
  void on_notice(const std::string& from, TakeoverNotice notice);
  // Why a takeover cannot begin; empty if it can.
  std::string obstacle(const TakeoverTerms& terms) const;
  // Begins a new attempt to take over. Call it only if obstacle() returns "".
  void begin(Instant now, const TakeoverTerms& terms);
  // Call after a restart if this member had reached kCommitted with `terms`. The member returns to
  // that stage, because it may already have voted.
  void resume(const TakeoverTerms& terms);
  // Call once the source has answered all requests from this member.
  void on_drained(std::vector<std::uint16_t> ports);
  // If the caller should now ask the source for its final offset, returns the current attempt's
  // number; otherwise 0.
  std::uint64_t wants_end() const;
  // Whether this member may pause the source's writes, and then read the final offset. A pause
  // cannot be taken back, so an attempt without `force` first looks for clients that bypass
  // azimuth.
  bool has_checked_clients() const { return own_.terms.force || clients_checked_; }
  // Reports whether the source has such clients. If it has, this member goes on only once another
  // member has caught up. Call it only while wants_end() is not 0.
  void on_clients(bool are_direct);
  // Reports the source's final offset. `attempt` is what wants_end() returned before the request.
  void on_end(std::uint64_t attempt, std::string replid, std::uint64_t offset);
  // Abandons the current attempt. Does nothing unless this member is pausing writes (holds()).
  void give_up(std::string why);

  bool holds() const;
  bool committed() const { return own_.stage == TakeoverStage::kCommitted; }
  // Whether this member, as coordinator of the first election, must wait for another member that is
  // absent or has not committed.
  bool awaits_commits() const;
  const TakeoverNotice& own() const { return own_; }
  // Why the last attempt was given up; empty if it was not.
  const std::string& failure() const { return failure_; }
  // The last notice of each other member.
  const std::map<std::string, TakeoverNotice>& notices() const { return notices_; }
  // What to send to the other members now, if anything.
  std::optional<TakeoverNotice> take_notice(Instant now);
  Instant next_wakeup() const { return tell_at_; }

 private:
  std::string own_obstacle(const TakeoverTerms& terms) const;
  void enter(Instant now, std::uint64_t attempt, const TakeoverTerms& terms);
  void join(Instant now);
  void advance(Instant now);
  // The other members that have not reached `stage` in this attempt.
  std::vector<std::string> short_of(TakeoverStage stage) const;
  std::string awaited() const;

  const std::string node_;
  Sight sight_;
  TakeoverNotice own_, told_;
  std::map<std::string, TakeoverNotice> notices_;
  std::string failure_;
  Instant held_since_{}, resume_at_{}, tell_at_{};
  struct End {
    std::string replid;
    std::uint64_t offset = 0;
  };
  std::optional<End> end_;
  bool clients_checked_ = false;  // in this attempt
};

}  // namespace azimuth
