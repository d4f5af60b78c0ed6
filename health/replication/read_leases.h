// The rules of read leases, which let a replica answer reads that must see every acknowledged
// `quorum` write (I19). read_leases.md gives the reasons.
//
//   LeaseHolder --AskReadLease-----> LeaseGrantor --ROLE--> the primary
//   LeaseHolder <--ReadLeaseAnswer-- LeaseGrantor
//
// A lease's "floor" covers all that was acknowledged before the grant. A "report" is an offset that
// the holder's Redis has applied.
//
// Invariants: while a holder may use a lease, the safe offset does not exceed both that lease's
// floor and the holder's highest report. A read under the lease requires both. No lease is revoked,
// and none delays a write for longer than kReadLeaseRemembered. Pure.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "conf/instant.h"
#include "conf/position.h"
#include "conf/read_lease.h"
#include "health/gossip/node_record.h"

namespace azimuth {

// A holder may use a lease for this long after it has sent the question.
inline constexpr Duration kReadLeaseLasts = milliseconds(50);
// The leader respects a lease for this long after the question has arrived. That allows for a clock
// that runs 10 % faster than the holder's, and for rounding.
inline constexpr Duration kReadLeaseRemembered = milliseconds(kReadLeaseLasts.ms * 11 / 10 + 1);
// At this pace, a lease outlasts one lost datagram.
inline constexpr Duration kReadLeaseRenewal = milliseconds(kReadLeaseLasts.ms / 3);
// A report is late if it trails the quorum by more than this.
inline constexpr Duration kReportLateAfter = milliseconds(10);
// A holder keeps renewing for this long after LeaseHolder::want().
inline constexpr Duration kReadLeaseWantedFor = seconds(2);
// Reads wait for at most this long while a lease is LeaseStanding::kAwaited.
inline constexpr Duration kReadLeaseAwaitedMax = seconds(1);

// Returns why I19 does not cover the reads at `node` while `leader` leads `epoch`, or "" if it
// does. `votes` is ignored for a node without a Redis.
std::string why_lease_exempt(const NodeRecord& node, bool votes, const NodeRecord& leader,
                             std::uint64_t epoch);

// The leader's side.
class LeaseGrantor {
 public:
  // Call while this node holds the primary's lease. A new `epoch` starts the wait for the read
  // leases that an earlier leader, or an earlier process of this node, may have granted.
  void lead(Instant now, std::uint64_t epoch);
  // Call when `quorum` writes wait, and the voters have been asked to report at once.
  void on_writes_waiting(Instant now);
  // Call when `node` asks for a lease. Its question reports `applied`.
  void on_question(Instant now, const std::string& node, Position applied);
  void on_report(Instant now, std::string_view node, Position applied);
  // Grants a lease and returns its floor, or returns nothing if `node` is too slow. The caller must
  // still hold the primary's lease, and must have asked Redis for `written` after the question
  // `arrived`. If the holder has caught up, any offset that this process has asked for will do.
  std::optional<std::uint64_t> grant(Instant now, std::string_view node, Instant arrived,
                                     Position written);

  // Returns the position that may be acknowledged, given that enough voters hold `copied`.
  // Position{} means that nothing may be.
  Position limit(Instant now, Position copied);
  // When the last result of limit() may rise without a report; kNever if nothing is held back.
  Instant next_wakeup() const { return wakeup_; }
  // No member can use a lease from this time on, unless another is granted.
  Instant all_ended() const { return all_ended_; }
  // The total time for which leases have held back the safe offset while writes were waiting.
  Duration waited() const { return waited_; }

 private:
  struct Granted {
    std::uint64_t floor = 0;
    Instant until;
  };
  struct Applicant {
    std::deque<Granted> leases;  // in the order of their grants; floors only grow
    Instant asked;
    std::uint64_t reported = 0;
    // What a punctual report must reach, and since when the quorum has had that; kNever if unknown.
    std::uint64_t owed = 0;
    Instant owed_since = kNever;
    // After a late report, the member gets no lease until `barred_until`. A punctual report
    // shortens that to `pardoned_at`.
    Instant barred_until, pardoned_at;
    Duration bar;  // the length of the last bar; 0 after a punctual report
  };

  // Starts to time the member's report of `offset`, unless it owes another or no write waits.
  void owe(Applicant& member, Instant now, std::uint64_t offset) const;
  std::uint64_t allowed_by(Applicant& member, Instant now, std::uint64_t copied);

  std::uint64_t epoch_ = 0;
  std::map<std::string, Applicant, std::less<>> applicants_;
  std::uint64_t copied_ = 0;  // the offset that limit() was last given
  std::uint64_t safe_ = 0;    // the highest offset that limit() has returned in this epoch
  Instant inherited_until_, all_ended_, writes_wait_until_;
  Instant wakeup_ = kNever, held_back_since_ = kNever;
  Duration waited_;
};

// A member's lease as its workers see it.
struct HeldLease {
  std::uint64_t epoch = 0;
  bool exempt = false;
  Instant until = {};        // the lease may be used before this time
  Instant heard_until = {};  // the leader counts as heard before this time
  std::uint64_t offset = 0;  // covers the lease's floor, and every report in this epoch

  // The caller must have read the clock, and fetched this value, after its reads had begun.
  ReadLease at(Instant now, std::uint64_t read_epoch) const;
  friend bool operator==(const HeldLease&, const HeldLease&) = default;
};

// A replica's side.
class LeaseHolder {
 public:
  // A new `epoch` ends all leases. For `exempt`, see why_lease_exempt().
  void follow(std::uint64_t epoch, bool exempt);
  // Call while reads need a lease.
  void want(Instant now) { wanted_until_ = now + kReadLeaseWantedFor; }
  bool is_wanted(Instant now) const { return now < wanted_until_ && !held_.exempt; }
  // Call when a question is sent. Returns the position that the question reports.
  Position ask(Instant now);
  // Takes the leader's answer to the question sent at `asked`.
  void on_answer(Instant now, Instant asked, Position floor, bool granted);
  // Call when Redis has reached `applied`. Publish held() before that position is reported.
  void on_applied(Position applied);
  // Takes a proof (proxy/group/replication/proofs.h) that this process has asked for.
  void on_proof(Position written);
  // Whether held() covers all that earlier processes of this node have reported in this epoch. The
  // leader may still rely on those reports, so until then each floor must come from a new ROLE.
  bool has_caught_up() const { return first_proof_ && held_.offset >= *first_proof_; }
  const HeldLease& held() const { return held_; }

 private:
  void take_reached();

  HeldLease held_;
  Instant wanted_until_;
  Instant first_asked_ = kNever;
  std::optional<std::uint64_t> first_proof_;
  std::map<Instant, std::uint64_t> pending_;  // the floors that Redis lacks, by their lease's end
};

}  // namespace azimuth
