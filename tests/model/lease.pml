/* Leases and ballots of three voters, whose lease_ms may differ and may change at a restart.
 * Asserted: no two nodes hold a lease at once, and no epoch has two leaders (I2).
 *
 * A message that was sent can be delivered at any later time, any number of times, or never. The model makes two
 * simplifications: a late Renew counts as a fresh one, and a late Grant counts as the latest one. Both can only
 * lengthen a leader's lease, so they cannot hide an overlap of two leases.
 *
 * check: BALLOTS=2 RESTARTS=0
 * check: BALLOTS=1 RESTARTS=1
 * finds: OWN_LEASE_COUNTED BALLOTS=1 RESTARTS=0
 * finds: LEASE_FROM_REPLY BALLOTS=1 RESTARTS=0
 * finds: LONGEST_LEASE_FORGOTTEN BALLOTS=1 RESTARTS=1
 * finds: PROMISE_TO_ANYONE BALLOTS=2 RESTARTS=0
 */
#define NOBODY 3
#define MIN(a, b) ((a) < (b) -> (a) : (b))
#define MAX(a, b) ((a) > (b) -> (a) : (b))

typedef Node {
  byte length;                                  /* lease_ms, in ticks: 1 or 2 */
  byte promised, promised_to, accepted, leader; /* on disk */
  byte longest;                                 /* on disk: the longest lease that it has granted */
  byte lease, held                              /* ticks left of its own lease, and of the one that it has granted */
}
Node node[3];

/* A ballot (one attempt at an election), the resulting leadership, and their messages. Ballot 0 is already won. */
typedef Ballot {
  byte epoch, coordinator;
  byte released;            /* the coordinator's own epoch, whose lease it gives up */
  byte promises;            /* The voters that have promised, as bits. */
  byte winner = NOBODY;
  bool leads;               /* Whether the winner is leading now. */
  byte grant[2]             /* For each lease length, the ticks left of the latest Grant, counted from its Renew. */
}
Ballot ballot[BALLOTS + 1];
byte ballots, restarts;
hidden byte i;

#define B ballot[b]
#define N node[n]

inline end_lead(n) {
  node[n].lease = 0;
  for (i : 0 .. BALLOTS) {
    if
    :: ballot[i].winner == n -> ballot[i].leads = false; ballot[i].grant[0] = 0; ballot[i].grant[1] = 0
    :: else
    fi
  }
}

inline promise(n, b) {
  end_lead(n);
  N.promised = B.epoch; N.promised_to = B.coordinator; N.held = 0;
  B.promises = (B.winner == NOBODY -> B.promises | 1 << n : 0)
}

inline start_ballot(n) {
  d_step {
    ballots < BALLOTS && N.held == 0;
    ballots++;
    ballot[ballots].epoch = N.promised + 1;
    ballot[ballots].coordinator = n;
    ballot[ballots].released = (N.leader == n -> N.accepted : 0);
    promise(n, ballots)
  }
}

#define IS_RELEASED (B.released == N.accepted && B.coordinator == N.leader)
#ifdef PROMISE_TO_ANYONE
#define IS_LATER (B.epoch >= N.promised && B.epoch > N.accepted)
#else
#define IS_LATER (B.epoch > N.promised)
#endif
inline on_prepare(n, b) {
  d_step { IS_LATER && (IS_RELEASED || N.held + N.lease == 0); promise(n, b) }
}

/* Announces node n as the winner of ballot b. This model lets any node that has promised win. The rules that choose
 * the winner are checked in choice.pml. */
inline announce(n, b) {
  d_step {
    B.winner == NOBODY && B.promises & 1 << n && B.promises != 1 << B.coordinator;
    for (i : 0 .. BALLOTS) { assert(ballot[i].winner == NOBODY || ballot[i].epoch != B.epoch) }
    B.winner = n; B.promises = 0
  }
}

/* The winner begins to lead. This also models a restarted leader that resumes its epoch. */
inline on_elected(n, b) {
  d_step {
    B.winner == n && !B.leads && N.promised == B.epoch && N.promised_to == B.coordinator;
    B.leads = true; N.accepted = B.epoch; N.leader = n
  }
}

inline on_renew(n, b) {
  d_step {
    B.winner != n && B.winner != NOBODY && node[B.winner].accepted >= B.epoch && B.epoch >= N.promised;
    end_lead(n);
    N.promised = B.epoch; N.promised_to = B.coordinator; N.accepted = B.epoch; N.leader = B.winner;
    N.held = MAX(N.held, N.length);
    N.longest = (restarts < RESTARTS -> MAX(N.longest, N.length) : 0);
    if
    :: B.leads -> B.grant[N.length - 1] = N.length
    :: else
    fi
  }
}

#define AGE(length) (length - B.grant[length - 1])
#if defined(OWN_LEASE_COUNTED)
#define LEASE_BY(granted) (N.length - AGE(granted))
#elif defined(LEASE_FROM_REPLY)
#define LEASE_BY(granted) MIN(N.length, granted)
#else
#define LEASE_BY(granted) (MIN(N.length, granted) - AGE(granted))
#endif

/* The leader receives a Grant and extends its lease. One Grant is enough, because its sender and the leader are a
 * majority of the three voters. */
inline on_grant(n, b, granted) {
  d_step {
    B.winner == n && B.grant[granted - 1] > 0 && LEASE_BY(granted) > N.lease;
    N.lease = LEASE_BY(granted);
    assert((node[0].lease > 0) + (node[1].lease > 0) + (node[2].lease > 0) == 1)
  }
}

/* A restarted voter has forgotten when it last granted a lease, so it waits for a full lease period. */
inline restart(n, new_length) {
  d_step {
    restarts < RESTARTS;
    restarts++; end_lead(n); N.length = new_length;
#ifdef LONGEST_LEASE_FORGOTTEN
    N.longest = 0;
#endif
    N.held = (N.leader == n -> 0 : MAX(N.longest, N.length))
  }
}

#define COUNT_DOWN(ticks) ticks = ticks - (ticks > 0)
inline tick() {
  d_step {
    for (i : 0 .. 2) { COUNT_DOWN(node[i].lease); COUNT_DOWN(node[i].held) }
    for (i : 0 .. BALLOTS) { COUNT_DOWN(ballot[i].grant[0]); COUNT_DOWN(ballot[i].grant[1]) }
    skip
  }
}

proctype voter(byte n) {
  do
  :: start_ballot(n)
  :: restart(n, 1)
  :: restart(n, 2)
  od
}

proctype messages(byte n; byte b) {
  do
  :: on_prepare(n, b)
  :: announce(n, b)
  :: on_elected(n, b)
  :: on_renew(n, b)
  :: on_grant(n, b, 1)
  :: on_grant(n, b, 2)
  od
}

init {
  byte n, b;
  atomic {
    ballot[0].epoch = 1; ballot[0].winner = 0; ballot[0].leads = true;
    for (n : 0 .. 2) {
      if
      :: N.length = 1
      :: N.length = 2
      fi;
      N.promised = 1; N.accepted = 1;
      run voter(n);
      for (b : 0 .. BALLOTS) { run messages(n, b) }
    }
  }
  do
  :: tick()
  od
}
