// One row for each WhyCode (why.h): the enumerator, its code in /status and between nodes, and its
// sentence. In the sentence, {nodes} lists Why::nodes, and {0} to {2} are Why::details.
//
// Users' scripts match both the codes and the sentences, so change neither. Nodes of different
// releases send each other the values for {0} to {2}. So if a sentence needs different values, give
// it a new code. The manual lists the codes.

// Reasons why a new cluster is still waiting for its first election.
AZIMUTH_REASON(kAwaitsContact, "awaits_contact", "waiting to hear from the other nodes")
AZIMUTH_REASON(kAwaitsMember, "awaits_member",
               "waiting to hear from a member of the cluster; to found a new one, set "
               "bootstrap_expect to the number of members on each")
AZIMUTH_REASON(kAwaitsAdmission, "awaits_admission",
               "this node is new to the cluster ({nodes} is in it) and waits to hear from the "
               "primary")
AZIMUTH_REASON(kAwaitsKubernetes, "awaits_kubernetes",
               "waiting for Kubernetes to say how many replicas {0} has")
AZIMUTH_REASON(kAwaitsPods, "awaits_pods",
               "waiting for {nodes}: a new cluster needs all {0} pods of {1}")
AZIMUTH_REASON(kAwaitsFounders, "awaits_founders", "waiting for {0} (bootstrap_expect is {1}{2})")
AZIMUTH_REASON(kAwaitsFounderRedis, "awaits_founder_redis", "waiting for the Redis of {nodes}")
AZIMUTH_REASON(kAwaitsCoordinator, "awaits_coordinator", "waiting for {nodes} to elect")
AZIMUTH_REASON(kAwaitsVotes, "awaits_votes", "waiting for the vote of {nodes}")
AZIMUTH_REASON(kBootstrapDiffers, "bootstrap_differs",
               "bootstrap_expect is {0} here and {1} on {nodes}: make them equal, the number of "
               "members")
AZIMUTH_REASON(kClusterExists, "cluster_exists", "{nodes} is in a cluster and has gone")
AZIMUTH_REASON(kNoVoters, "no_voters", "no member wants a vote")
AZIMUTH_REASON(kSeveralDataSets, "several_data_sets",
               "the Redis of {nodes} hold data of unknown origin; the cluster takes one and the "
               "others become its copies")
AZIMUTH_REASON(kDataUncontrolled, "data_uncontrolled",
               "the Redis of {0} alone holds data, and cannot be controlled: fix that")
AZIMUTH_REASON(kOutsidePrimary, "outside_primary",
               "the Redis of {nodes} is a replica of {0}, which is no member: start azimuth "
               "beside that primary, too")

// Reasons why an election cannot begin, or has not ended.
AZIMUTH_REASON(kNoMajority, "no_majority", "no majority of the voters {0}: no word from {nodes}")
AZIMUTH_REASON(kHistoryLost, "history_lost",
               "{nodes} lost the election history, and the others are no majority of the voters "
               "{0}")
AZIMUTH_REASON(kStateLost, "state_lost",
               "this node has lost its state, and votes again when a primary has admitted it")
AZIMUTH_REASON(kJustStarted, "just_started",
               "just started: a lease that this node may have granted before runs out first")
AZIMUTH_REASON(kElecting, "electing", "an election is under way{0}")
AZIMUTH_REASON(kOtherElection, "other_election", "another election is running")
AZIMUTH_REASON(kLeaseExpired, "lease_expired",
               "the lease of {nodes} ran out: no majority of the voters answers")
AZIMUTH_REASON(kSteppedDown, "stepped_down", "{0}")
AZIMUTH_REASON(kWinnerSilent, "winner_silent", "{nodes} was elected and has not taken over")
AZIMUTH_REASON(kWinnerRemoved, "winner_removed", "{nodes} was removed from the cluster")
AZIMUTH_REASON(kWinnerRestarted, "winner_restarted",
               "the Redis of {nodes} has restarted during the election")
AZIMUTH_REASON(kBackupLost, "backup_lost", "{nodes} no longer holds the backup")

// Reasons why an election has found no member that can safely become the primary.
AZIMUTH_REASON(kAwaitsData, "awaits_data",
               "waiting for {nodes}, which may hold writes that no other has{0}{2}")
AZIMUTH_REASON(kAwaitsRedis, "awaits_redis",
               "waiting for the Redis of {nodes}, which may hold writes that no other has{2}")
AZIMUTH_REASON(kAwaitsNonVoter, "awaits_non_voter",
               "{0}; {nodes}, without a vote, may hold more, and is waited for up to 30 s")
AZIMUTH_REASON(kNonVoterAhead, "non_voter_ahead", "{0}; {nodes}, {1} more")
AZIMUTH_REASON(kNonVoterUnknown, "non_voter_unknown",
               "{0}; the Redis of {nodes}, without a vote, may hold more, since it does not "
               "answer yet, or has restarted with data of unknown age")
AZIMUTH_REASON(kUnknownAge, "unknown_age",
               "the Redis of {nodes} have restarted with data of unknown age, which may be more "
               "than that of {0}")
AZIMUTH_REASON(kBestUncontrolled, "best_uncontrolled",
               "the Redis of {0} holds more than the others, and cannot be controlled: fix that")
AZIMUTH_REASON(kBestDiverged, "best_diverged",
               "{nodes} is the most current, but has failed to apply a write")
AZIMUTH_REASON(kBestLags, "best_lags",
               "{0} is the most current and lacks {1} bytes of the last primary; waiting for "
               "{nodes}{2}")
AZIMUTH_REASON(kBestStale, "best_stale",
               "{0} is the most current, but lacks {1}; waiting for {nodes}{2}")
AZIMUTH_REASON(kNoRedis, "no_redis", "no voter has a Redis that answers")
AZIMUTH_REASON(kAllUncontrolled, "all_uncontrolled", "no Redis can be controlled: {0}")
AZIMUTH_REASON(kForceLacksVotes, "force_lacks_votes",
               "an election by force needs the votes of more voters: {nodes}")
AZIMUTH_REASON(kForceLacksRedis, "force_lacks_redis", "{nodes} has no Redis that answers")
AZIMUTH_REASON(kForceUncontrolled, "force_uncontrolled", "the Redis of {0} cannot be controlled")

// These reasons replace the advice to force an election when a safer step may help.
AZIMUTH_REASON(kOtherKey, "other_key",
               "datagrams arrive with another cluster key: give all nodes the same "
               "cluster.key_file")
AZIMUTH_REASON(kReleaseRefused, "release_refused",
               "the azimuth of {nodes} is older than 0.5.0, and is refused: upgrade one release at "
               "a time, or stop all nodes and upgrade them together")
AZIMUTH_REASON(kDiskHangs, "disk_hangs", "the disk of {nodes} hangs: fix that")
AZIMUTH_REASON(kAwaitsLoading, "awaits_loading",
               "wait until the Redis of {nodes} has loaded its data")
AZIMUTH_REASON(kPrimaryBusy, "primary_busy",
               "the Redis of {nodes} is busy, and has not answered since that node restarted")

// Reasons why a client node (a node with neither a Redis nor a vote) finds no primary.
AZIMUTH_REASON(kNoVoterAnswers, "no_voter_answers", "no node that votes answers")
AZIMUTH_REASON(kClusterReplaced, "cluster_replaced",
               "{nodes} is of another cluster of this name than the one that this node followed,"
               " of which nobody answers (if the cluster was created again, restart this node)")
AZIMUTH_REASON(kOlderEpoch, "older_epoch",
               "{nodes} is the primary of epoch {0}, and this node has heard of epoch {1} (if "
               "the cluster was created again, restart this node)")
AZIMUTH_REASON(kPrimaryUnknown, "primary_unknown", "no member knows of a primary")
AZIMUTH_REASON(kPrimarySilent, "primary_silent",
               "{nodes}, the last primary known, does not answer")
AZIMUTH_REASON(kPromoting, "promoting", "{nodes} is about to become the primary")

// Other problems of the cluster or of a member.
AZIMUTH_REASON(kUnknownData, "unknown_data",
               "the Redis of {nodes} holds data of unknown origin, and to join would wipe them")
AZIMUTH_REASON(kRemoved, "removed", "{nodes} was taken out of the cluster by an operator")
AZIMUTH_REASON(kScaledOut, "scaled_out",
               "{nodes} is out of the cluster until the replicas of the StatefulSet {0} include "
               "it")
AZIMUTH_REASON(kElectedByForce, "elected_by_force",
               "{nodes} was elected by force; before that: {0}")
AZIMUTH_REASON(kRedisUncontrolled, "redis_uncontrolled", "{nodes}: {0}")
AZIMUTH_REASON(kSplit, "split",
               "this side of a split has no majority: its writes are merged on healing, and "
               "`quorum` and `strong` are refused")
AZIMUTH_REASON(kNoAddress, "no_address",
               "this node does not know the address of {nodes}, the primary: if that lasts, add it "
               "to cluster.seeds, and restart this node")
AZIMUTH_REASON(kRedisTooOld, "redis_too_old", "{0}")
AZIMUTH_REASON(kOtherCluster, "other_cluster", "{0}")
AZIMUTH_REASON(kOldDataDir, "old_data_dir", "{0}")
AZIMUTH_REASON(kCannotVote, "cannot_vote", "{0}")
AZIMUTH_REASON(kClusterKey, "cluster_key", "{0}")
AZIMUTH_REASON(kTakeover, "takeover", "{0}")
AZIMUTH_REASON(kLeaving, "leaving", "{0}")

// These reasons also occur outside a cluster.
AZIMUTH_REASON(kDraining, "draining", "draining")
AZIMUTH_REASON(kNoPrimary, "no_primary", "{0}")
AZIMUTH_REASON(kNoConnection, "no_connection", "{0}")
AZIMUTH_REASON(kRedisUnasked, "redis_unasked", "Redis at {0} has not been asked yet")
AZIMUTH_REASON(kRedisDown, "redis_down", "Redis at {0} is down: {1}")
AZIMUTH_REASON(kRedisStuck, "redis_stuck", "Redis at {0} is stuck: {1}")
AZIMUTH_REASON(kRedisUnusable, "redis_unusable", "Redis at {0}: {1}")
AZIMUTH_REASON(kRedisLoading, "redis_loading", "Redis at {0} is loading its data set")
AZIMUTH_REASON(kRedisMode, "redis_mode", "{0}")
AZIMUTH_REASON(kShardDown, "shard_down", "{0}")
AZIMUTH_REASON(kLogin, "login", "{0}")
AZIMUTH_REASON(kListenerLogin, "listener_login", "{0}")
AZIMUTH_REASON(kCertificateExpired, "certificate_expired", "{0}")
AZIMUTH_REASON(kFileRefused, "file_refused", "{0}")
AZIMUTH_REASON(kHidden, "hidden", "the reason is shown to users who may run INFO")
AZIMUTH_REASON(kOther, "other", "{0}")
