// How the members of a cluster that copies from a source agree to take over from it. Each voting
// member has one of these, and tells the others its stage again and again.
//
//   following -> holding: no new write leaves -> drained: all are answered -> (all are drained)
//   -> caught up: its Redis has what the source had then -> (all have) -> committed
//
// Invariants: a member goes back to the source from any stage but the last. Only a committed member
// takes part in the first ballot, which needs every voter: so a cluster exists only when nobody
// forwards to the source any more, and its primary has all that the source acknowledged through
// azimuth. Members that find one committed finish the takeover as soon as they can. Pure.
//
// After a scale-down, the ballot no longer needs a pod that may have gone back to the source. So
// the ballot waits until all have committed, and until then a scale-down undoes a commit too.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "conf/instant.h"

namespace azimuth {

// Sent as a number.
enum class TakeoverStage : std::uint8_t {
  kWaiting,  // has not begun to copy
  kCopying,
  kCutOff,  // has a whole copy, which does not keep up with the source
  kFollowing,
  kHolding,
  kDrained,
  kCaughtUp,
  kCommitted,
};
std::string_view to_string(TakeoverStage stage);

struct TakeoverTerms {
  bool force = false;           // in spite of direct clients, and of Sight::unlike
  bool without_source = false;  // the source is lost: the copies are taken as they are
  bool keep_source = false;     // the source is not fenced afterwards

  friend bool operator==(const TakeoverTerms&, const TakeoverTerms&) = default;
};

// So many of a member's connections to the source fit into a notice.
inline constexpr std::size_t kTakeoverPortsMax = 240;

struct TakeoverNotice {
  std::uint64_t boot = 0, number = 0;  // a later notice of one process has a higher number
  TakeoverStage stage = TakeoverStage::kWaiting;
  std::uint64_t attempt = 0;  // the last that it took part in, or refused
  TakeoverTerms terms;
  // Why it does not follow, or else why it gave `attempt` up. At most kReasonBytesMax.
  std::string why;
  std::vector<std::uint16_t> ports;  // from kDrained on: of its connections to the source

  friend bool operator==(const TakeoverNotice&, const TakeoverNotice&) = default;
};
std::string encode(const TakeoverNotice& notice);
std::optional<TakeoverNotice> decode_takeover_notice(std::string_view bytes);

class Takeover {
 public:
  // A member gives up after it has held writes for so long.
  static constexpr Duration kHoldMax = milliseconds(2000);

  struct Sight {
    TakeoverStage stage = TakeoverStage::kWaiting;  // up to kFollowing
    std::string why = {};                           // it does not follow
    std::string unlike = {};  // why clients would fail here afterwards: at a login, or for a lack
    std::string replid = {};  // of the local Redis, while it has a whole copy
    std::uint64_t offset = 0;
    std::vector<std::string> others = {};  // the other voting members
    std::string absent = {};    // why the first ballot could not be held; empty: it could
    std::uint32_t members = 0;  // how many members the first ballot needs
    bool voted = false;         // this member has made a promise in a ballot
    bool leaves = false;        // this member is a pod that is being scaled away
  };

  Takeover(std::string node, std::uint64_t boot);

  // Call in each round, and after each of the inputs below.
  void on_sight(Instant now, Sight sight);
  void on_notice(const std::string& from, TakeoverNotice notice);
  // Why a takeover cannot begin; empty if it can.
  std::string obstacle(const TakeoverTerms& terms) const;
  // Requires that there is no obstacle.
  void begin(Instant now, const TakeoverTerms& terms);
  // This member had committed on these terms before its restart, and may have voted.
  void resume(const TakeoverTerms& terms);
  // No request of this member's is on its way to the source any more.
  void on_drained(std::vector<std::uint16_t> ports);
  // The attempt for which the source is to be asked where its stream ends; 0: none.
  std::uint64_t wants_end() const;
  // The answer to a question that was sent while wants_end() said `attempt`.
  void on_end(std::uint64_t attempt, std::string replid, std::uint64_t offset);
  // Does nothing unless holds().
  void give_up(std::string why);

  bool holds() const;
  bool committed() const { return own_.stage == TakeoverStage::kCommitted; }
  // True if this member would call the first ballot, and another is absent or has not committed.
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
};

}  // namespace azimuth
