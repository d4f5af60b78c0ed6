/* Read leases between a leader and one holder. The leader treats each holder separately.
 * Asserted: a read that the holder's Redis answers shows each write that was acknowledged before the read began (I19).
 *
 * The other voters copy each write at once, so only the leases hold an acknowledgement back. Datagrams are late, lost
 * or out of order, and the leader may refuse any lease. A sidecar's read is the same as the holder's own, because the
 * holder checks its lease when that read arrives.
 *
 * The primary may be busy at any time, so the leader may always skip ROLE for a holder that has caught up. It may also
 * always ask ROLE, as it must for a holder of release 0.6.0, and as a leader of that release does.
 *
 * LEASES can be under way at once. With CHANGES, the leader is replaced or restarts, once. With RESTARTS, the holder's
 * node and its Redis restart any number of times. The last two runs plant no defect. They show that reads are not
 * linearizable, and that the holder does answer reads.
 *
 * check: LEASES=2 WRITES=2 CHANGES=0 RESTARTS=0
 * check: LEASES=1 WRITES=2 CHANGES=1 RESTARTS=1
 * check: LEASES=2 WRITES=1 CHANGES=1 RESTARTS=1
 * finds: NO_MARGIN_FOR_DRIFT LEASES=1 WRITES=1 CHANGES=0 RESTARTS=0
 * finds: COUNTED_FROM_GRANT LEASES=1 WRITES=1 CHANGES=0 RESTARTS=0
 * finds: CLOCK_READ_EARLY LEASES=1 WRITES=1 CHANGES=0 RESTARTS=0
 * finds: ONLY_NEWEST_REMEMBERED LEASES=2 WRITES=1 CHANGES=0 RESTARTS=0
 * finds: GRANTS_WITHOUT_OWN_LEASE LEASES=1 WRITES=1 CHANGES=1 RESTARTS=0
 * finds: NEW_LEADER_DOES_NOT_WAIT LEASES=1 WRITES=1 CHANGES=1 RESTARTS=0
 * finds: FLOOR_BELOW_SAFE LEASES=1 WRITES=1 CHANGES=0 RESTARTS=0
 * finds: FLOOR_NOT_FROM_ROLE LEASES=1 WRITES=1 CHANGES=0 RESTARTS=1
 * finds: ANY_HOLDER_SKIPS_ROLE LEASES=1 WRITES=1 CHANGES=0 RESTARTS=1
 * finds: NO_ROLE_SINCE_RESTART LEASES=1 WRITES=1 CHANGES=1 RESTARTS=0
 * finds: GATE_FORGETS_REPORTS LEASES=1 WRITES=1 CHANGES=0 RESTARTS=1
 * finds: UNACKNOWLEDGED_IS_OWED LEASES=1 WRITES=1 CHANGES=0 RESTARTS=0
 * finds: HOLDER_MAY_NOT_ANSWER LEASES=1 WRITES=1 CHANGES=1 RESTARTS=0
 */
#define MIN(a, b) ((a) < (b) -> (a) : (b))
#define MAX(a, b) ((a) > (b) -> (a) : (b))

/* Times are ticks of the leader's clock. On the slowest clock that is allowed, a lease lasts DRIFT longer. */
#define LENGTH 1
#define DRIFT 1
#ifdef NO_MARGIN_FOR_DRIFT
#define REMEMBERED LENGTH
#else
#define REMEMBERED (LENGTH + DRIFT)
#endif

/* The stages of a lease, and of the read. Both are 0 while unused. */
mtype = { asked, arrived, role_answered, granted, held, begun, at_gate }

typedef Lease {
  mtype stage;
  byte floor;
  byte usable;           /* ticks left at the holder, counted from its question */
  byte remembered;       /* ticks left at the leader, counted from the question's arrival */
  byte promised = WRITES /* the floor that the leader remembers; WRITES holds nothing back */
}
Lease lease[LEASES];

/* The leader. An offset counts writes, and runs on from epoch 0 to epoch 1. */
bit epoch, changed;
byte written[2]; /* by epoch */
byte safe, reported;
byte first_role; /* the lowest offset that a ROLE of this process can have returned in this epoch */
byte waits; /* ticks until the leases of an earlier leader have ended */

/* The holder. Its leases and its report belong to the epoch that it follows. */
bit follows;
byte applied, highest_applied;
byte first_proof; /* the lowest offset that a proof for this process can have had in this epoch */
byte report; /* on its way to the leader; 0: none */

/* The clients: the last acknowledged write, and one read. */
byte acked, owed, required;
bit acked_in, owed_in;
mtype reading;
bit seemed_usable; /* only for CLOCK_READ_EARLY */
hidden byte i, limit;

#define L lease[l]

/* --- The holder --- */

inline drop(n) { lease[n].stage = 0; lease[n].floor = 0; lease[n].usable = 0 }
inline end_read() { reading = 0; owed = 0; owed_in = 0; required = 0 }
inline forget_as_holder() {
  for (i : 0 .. LEASES - 1) { drop(i) }
  highest_applied = 0;
  first_proof = written[follows];
  end_read()
}

inline ask(l) { d_step { L.stage == 0 && L.remembered == 0; L.stage = asked; L.usable = LENGTH + DRIFT } }

/* A lease takes effect once its floor is applied. */
inline take(l) {
  d_step {
    L.stage == granted && highest_applied >= L.floor;
#ifdef COUNTED_FROM_GRANT
    L.usable = LENGTH;
#endif
    L.stage = held
  }
}

inline admit_read(l) {
  d_step {
    reading == begun && L.stage == held && (L.usable > 0 || seemed_usable);
#ifdef GATE_FORGETS_REPORTS
    required = L.floor;
#else
    required = highest_applied;
#endif
    reading = at_gate
  }
}

/* If Redis lacks the required offset, the primary answers instead. */
inline answer_read() {
  d_step {
    reading == at_gate;
    assert(applied < required || (applied >= owed && follows >= owed_in));
#ifdef HOLDER_MAY_NOT_ANSWER
    assert(applied < required || owed < WRITES || owed_in == 0);
#endif
    end_read()
  }
}

/* --- The leader. A deposed one may still get the holder's questions. --- */

#define IS_HEARD (follows == epoch)
inline on_question(l) { d_step { L.stage == asked; L.stage = arrived; L.remembered = (IS_HEARD -> REMEMBERED : 0) } }

inline on_role(l) {
  d_step {
    L.stage == arrived;
#ifndef FLOOR_NOT_FROM_ROLE
    L.floor = written[follows];
#endif
    L.stage = role_answered
  }
}

/* The question says whether the holder had caught up when it asked. To test that later only allows more. */
#ifdef ANY_HOLDER_SKIPS_ROLE
#define HAS_CAUGHT_UP true
#else
#define HAS_CAUGHT_UP (highest_applied >= first_proof)
#endif
inline skip_role(l) {
  d_step {
    L.stage == arrived && IS_HEARD && HAS_CAUGHT_UP;
#ifndef NO_ROLE_SINCE_RESTART
    L.floor = first_role;
#endif
    L.stage = role_answered
  }
}

#ifdef GRANTS_WITHOUT_OWN_LEASE
#define MAY_GRANT true
#else
#define MAY_GRANT IS_HEARD
#endif
inline grant(l) {
  d_step {
    L.stage == role_answered && MAY_GRANT;
#ifndef FLOOR_BELOW_SAFE
    L.floor = (IS_HEARD -> MAX(L.floor, safe) : L.floor);
#endif
#ifdef ONLY_NEWEST_REMEMBERED
    lease[1 - l].promised = WRITES;
#endif
    L.promised = (L.remembered > 0 -> L.floor : WRITES);
    L.stage = granted
  }
}

inline acknowledge() {
  d_step {
    waits == 0;
    limit = written[epoch];
    for (i : 0 .. LEASES - 1) { limit = MIN(limit, MAX(lease[i].promised, reported)) }
    safe = MAX(safe, limit);
    acked_in = (safe > acked -> epoch : acked_in);
    acked = MAX(acked, safe)
  }
}

inline begin_to_lead() {
  for (i : 0 .. LEASES - 1) { lease[i].remembered = 0; lease[i].promised = WRITES }
#ifndef NEW_LEADER_DOES_NOT_WAIT
  waits = REMEMBERED;
#endif
  first_role = written[epoch];
  changed = true; safe = 0; reported = 0
}

/* The successor has the first `kept` writes, and each acknowledged one is among them (I3). */
inline replace_leader(kept) {
  d_step { changed < CHANGES; epoch = 1; written[1] = kept; report = 0; begin_to_lead() }
}

inline restart_leader() {
  d_step {
    changed < CHANGES;
    for (i : 0 .. LEASES - 1) {
      if
      :: lease[i].stage == arrived || lease[i].stage == role_answered -> drop(i)
      :: else
      fi
    }
    begin_to_lead()
  }
}

/* --- The world --- */

#define COUNT_DOWN(ticks) ticks = ticks - (ticks > 0)
inline tick() {
  d_step {
    for (i : 0 .. LEASES - 1) {
      COUNT_DOWN(lease[i].usable); COUNT_DOWN(lease[i].remembered);
      lease[i].promised = (lease[i].remembered > 0 -> lease[i].promised : WRITES)
    }
    COUNT_DOWN(waits)
  }
}

active [LEASES] proctype one_lease() {
  byte l = _pid;
  do
  :: ask(l)
  :: on_question(l)
  :: on_role(l)
  :: skip_role(l)
  :: grant(l)
  :: take(l)
  :: admit_read(l)
  :: d_step { L.stage != 0; drop(l) } /* The lease is lost or refused, or ends early on a fast clock. */
#ifdef CLOCK_READ_EARLY
  :: d_step { reading == 0; seemed_usable = L.stage == held && L.usable > 0 }
#endif
  od
}

active proctype world() {
  do
  :: tick()
  :: d_step { written[epoch] < WRITES; written[epoch]++ }
  :: d_step { applied < written[follows]; applied++; highest_applied = MAX(highest_applied, applied) }
  :: d_step { IS_HEARD; report = applied }
  :: d_step { reported = MAX(reported, report); report = 0 }
  :: acknowledge()
  :: d_step { reading == 0; reading = begun; owed = acked; owed_in = acked_in }
#ifdef UNACKNOWLEDGED_IS_OWED
  :: d_step { reading == 0; reading = begun; owed = written[0] }
#endif
  :: answer_read()
  :: replace_leader(acked)
  :: replace_leader(written[0])
  :: restart_leader()
  :: d_step { !IS_HEARD; follows = epoch; applied = 0; written[0] = 0; forget_as_holder() }
#if RESTARTS
  :: applied = 0
  :: d_step { forget_as_holder() }
#endif
  od
}
