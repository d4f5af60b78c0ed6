// Deliberate defects, which prove that the simulator would notice such bugs. Each defect is a line
// in the product that does the wrong thing while the defect is switched on.
//
// Invariant: outside of the simulator's own build (AZIMUTH_DEFECTS) every one is off, and known to
// be off at compile time. Pure; tests/sim owns the switch.
#pragma once

#include <cstdint>

namespace azimuth {

enum class Defect : std::uint8_t {
  kNone,
  kPromiseNotSaved,        // a promise is answered and not put on the disk
  kLineagesCompared,       // offsets are compared across lineages
  kLeaseFromReply,         // the lease is counted from when the grant came back
  kVoteDuringLease,        // a promise is given while another's lease lives
  kNoWaitAfterBoot,        // a voter that has just started forgets that it may have granted a lease
  kIntactIgnored,          // a Redis that has lost its memory counts as if it had not
  kLowestWins,             // the candidate that has seen the least is chosen
  kAnyDiskWins,            // of data that have lost their lineage the first are chosen
  kEmptyIsLost,            // an empty Redis is taken for one that has lost its data
  kAnyLeaderAofWins,       // the last leader's AOF wins, however old it is known to be
  kRestedSnapshotWins,     // a leader that stopped in order wins with any snapshot
  kCheckpointsIgnored,     // any offset wins over an AOF, whatever its checkpoint says
  kUncoveredIsSafe,        // a `quorum` write is acknowledged before a checkpoint covers it
  kQuorumUseUnsaved,       // no voter saves that the epoch has `quorum` writes
  kAnyAofIsSynced,         // an AOF counts as complete without `appendfsync always`
  kMissedWritesIgnored,    // a replica wins although it has missed over a minute of writes
  kConfirmedIgnored,       // an old copy of a synced AOF wins without later `quorum` writes
  kAnyCheckpointTrusted,   // checkpoints decide although later writes went without one
  kForceNamesLastLeader,   // the advice to elect by force names the last leader
  kReadersForgotten,       // an absent member without a vote is not waited for
  kBehindStillCounted,     // a voter's copies count although the leader has saved that they do not
  kOwnLeaseCounted,        // the leader takes each grant to be as long as its own lease
  kAnyLeaderFollowed,      // a leader from a disk that was put back in time is followed
  kFormerIdAdopted,        // a Redis is overwritten because it once was the group's
  kAnyFullSync,            // a full sync is taken from whoever offers one
  kPromiseToAnyone,        // one epoch is promised to two coordinators
  kFenceLiftedEarly,       // a Redis is opened for writes before its node may lead
  kAmnesiacVotes,          // a voter that has lost its state votes as if it had not
  kTwoVotersAtOnce,        // the electorate changes again before a majority knows the last change
  kHandOverWithoutTarget,  // a successor leads before it has all that the old leader had
  kRemovedVoterCounts,     // the lease is counted with the grants of voters that were taken out
  kQuorumByOwnView,        // the size of a quorum is taken from gossip, not from the electorate
  kAllAcksCount,           // what a replica without a vote acknowledges counts for a quorum
  kRemovalAnsweredEarly,   // a change of members is said to be done before a majority has it
  kWriteAfterLease,        // the leader goes by its lease for longer than it was granted
  kEpochsCompared,         // an offset of an older epoch is taken for one of this epoch
  kTapOfAnotherProcess,    // what the tap has pushed is believed of whatever process answers
  kFloorLostAtReconnect,   // a token does not raise the floor
  kTooFewDirect,           // too few replicate straight from the primary for `quorum` writes
  kOwnSource,              // a replica chooses its source itself, among its neighbours
  kBehindFeeds,            // a replica that is ahead of its new source takes a copy of less from it
  kSplitOutranks,          // what a split wrote counts as progress in an election
  kMostWritesWin,          // the side with most writes wins, though it may lack `quorum` writes
  kSidesShareEpoch,        // two sides take the same epoch
  kSplitOverwrites,        // any Redis follows a split's leader, whatever it holds
  kQuorumInSplit,          // a side without a majority acknowledges `quorum` writes
  kConfigNotSaved,         // a change of users is reported as saved, and is not
  kConfigAnsweredEarly,    // a change of users is answered before a majority has it
  kConfigNotGathered,      // a new leader goes by its own record of users
  kConfigNotRestored,      // a Redis that has restarted keeps the users of its file
  kReadsWithOldUsers,      // a replica answers reads without the leader's permission
  kDriftIgnored,           // the record keeps a right that an operator has taken away directly
  kReadBeforeTag,          // a read goes to a replica before the last write's position is known
  kTagIgnored,             // a write's position does not raise the floor
  kFloorNotShared,         // by default, a connection's write does not raise the others' floor
  kBystanderTold,          // a connection that only had to reach a floor is told that it is lost
  kNodeFloorIgnored,       // the offset that the primary's node announces does not route reads
  kLossNotTold,            // a session is not told that a failover has lost its write
  kFarReadUntagged,        // what a session reads at another node's primary gets no position
  kLostLinkRepeats,        // what a lost link had not confirmed is sent again
  kHalfReplyKept,          // a client with half of a reply stays when the rest is lost
  kUncertainAsUnsent,      // a write that may have run is said not to have
  kOutputUnbounded,        // all that a client does not read is buffered
  kSentCallRepeats,        // a write that a lost shard may have run is sent again
  kQueuedCountKept,        // a transaction's replies are counted for the next call too
  kAskingAnswered,         // the reply to an ASKING is taken for the call's
  kReplicaAsCurrent,       // a shard's replica is believed to have all
  kLoginBehindOthers,      // a login on a client's own connection does not travel alone
  kRepeatedAsAnother,      // a refused request is repeated as its client, whoever had sent it
  kSubscribedTooLate,      // a subscriber stays although its successor was promoted before it came
  kCacheKept,              // a tracking client is not told to drop its cache
  kRunsBehindUncertain,    // writes run behind an uncertain write of their client
  kQuestionRepeatedBare,   // a question about rights is repeated without its MULTI and DISCARD
  kOvertakingReadKept,     // a read that has run before an earlier one of its slot is not repeated
  kSubscribedTooEarly,     // a subscriber listens to the successor while that is a replica
  kTimeoutAnew,            // a blocked pop is sent again with its whole timeout
  kDollarAnew,             // an XREAD is sent again with its `$`
  kQueuedForgotten,        // a transaction goes on at the next primary without its last command
  kWatchForgotten,         // a transaction runs at the next primary without its WATCH
  kCursorBelieved,         // a scan goes on with the cursor of another process
  kSourceUsersDropped,     // only the first leader after a takeover records the source's users
  kRestoreNotCounted,      // a restore counts as durable as soon as another node leads
  kFoundNotResealed,       // the operator's masterauth stays encrypted under a former cluster key
  kSafeBeforeFirstCopy,    // `strong` reads see restored data that only the primary has
  kSentUnsaved,            // leadership's messages go out although its state could not be saved
  kLeaseNotDropped,        // the workers keep a lease that the leader has given up
  kLeadsWithoutUsers,      // a Redis is promoted before it has the cluster's users
  kStandbysNotAwaited,     // a Redis is promoted before the subscribers have moved to it
  kTailOverwritten,        // a former primary replicates before its own writes are saved
  kPledgeIgnored,          // a node that has pledged to leave still takes part in elections
  kTransactionRepeated,    // a whole transaction that writes counts as repeatable
  // Other clients' requests follow a socket's first transaction at once.
  kSentBehindFirstTransaction,
  kSubscribeOvertaken,   // a request does not wait for an unconfirmed SUBSCRIBE
  kConfirmationIgnored,  // the confirmation of a SUBSCRIBE raises no floor
  kLoginAmongPushes,     // a wrong password is sent on a connection that gets pushes
  kReturnProvesNoLoss,   // the history trusts a former primary that returns without a tail
  kMergedUnasked,        // a former primary's writes are merged although nobody has asked for it
  // Read leases (I19).
  kReadLeaseNoMargin,       // the leader allows nothing for the drift of clocks
  kReadLeaseFromGrant,      // the holder counts a lease from the answer's arrival
  kOnlyNewestReadLease,     // the leader remembers only a holder's newest lease
  kRemoteLeaseIgnored,      // a read at another member's replica needs no lease
  // The history's claims.
  kAsyncUseUntold,     // an `async` write leaves it on record that its epoch had none
  kAnyElectionKeeps,   // every election is said to have kept all `quorum` writes
  kDoubtTooShort,      // the doubtful time leaves out what a file may have lost
  kForkRecordedShort,  // the record of a fork lacks the last command before it
  // A change of the cluster's durability.
  kMissedQuorumIgnored,  // a node that has missed the change goes on acknowledging as `async`
  kOpenConnectionsStay,  // open connections keep the levels that they began with
};

#ifdef AZIMUTH_DEFECTS
bool defective(Defect defect);
#else
constexpr bool defective(Defect) { return false; }
#endif

}  // namespace azimuth
