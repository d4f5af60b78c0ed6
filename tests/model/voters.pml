/* Models changes to the electorate, which is the versioned list of voters (electorate.cpp, memory.cpp). Voters are
 * added and removed, and leaders change. The disk of node 0, which founded the cluster, may be "put back", that is,
 * restored to its state just after the founding. Asserted: as long as the disk is not put back, no node refuses a
 * leader, and two majorities never save different electorates under one version. After it is put back, the other two
 * nodes never adopt an electorate that stems from the old disk.
 *
 * A ballot is one step. One Renew at a time may be delayed, and then arrives at any later time, to anybody.
 *
 * FIRST   the first voters, as bits. Only a sole founder's disk is put back.
 * RANGES  how many ranges of versions a node remembers
 * check: FIRST=1 EPOCHS=3 CHANGES=2 RANGES=1
 * check: FIRST=7 EPOCHS=2 CHANGES=2 RANGES=2
 * finds: TWO_VOTERS_AT_ONCE FIRST=7 EPOCHS=2 CHANGES=2 RANGES=2
 * finds: ANY_LEADER_FOLLOWED FIRST=1 EPOCHS=3 CHANGES=2 RANGES=1
 * finds: ANY_PROMISE_BELIEVED FIRST=1 EPOCHS=3 CHANGES=2 RANGES=1
 */
#define IN(n, set) ((set) >> (n) & 1)
#define COUNT(set) (IN(0, set) + IN(1, set) + IN(2, set))
#define IS_MAJORITY(set, of) (2 * COUNT((set) & (of)) > COUNT(of))
#define EACH(v) for (v : 0 .. 2)
#define VERSIONS (EPOCHS + CHANGES + 1)
#define LATE 3 /* The array index that holds the delayed Renew instead of a node. */

/* Each node's copy of the electorate. Only the assertion reads `from_old_disk`, which a real node cannot know. */
byte voters[4], stamp[4], version[4]; /* `stamp` is the epoch of the electorate's leader. */
bool from_old_disk[4];

/* Each node's memory of the electorate versions that a majority has saved. An entry is a digest of that version's
 * leader and voters, or 0 if the node does not remember the version. */
byte digests[4 * VERSIONS], last_committed[4];
#define DIGEST(n, v) digests[VERSIONS * (n) + (v)]
#define DIGEST_OF(n) (8 * n + voters[n])

byte promised[3], accepted[4], saved_by[3]; /* saved_by: who has granted this leader's electorate, as bits */
bool leads[3], forgetful, put_back;         /* `forgetful` and `put_back` describe the founder. */
byte late_from, changes, epoch = 1;

hidden byte i, v, ranges, clash;

inline copy_electorate(into, source) {
  voters[into] = voters[source]; stamp[into] = stamp[source]; version[into] = version[source];
  from_old_disk[into] = from_old_disk[source]
}

inline copy_committed(into, source) {
  last_committed[into] = last_committed[source];
  for (v : 1 .. VERSIONS - 1) { DIGEST(into, v) = DIGEST(source, v) }
}

#define IS_NEWER(a, b) (stamp[a] > stamp[b] || stamp[a] == stamp[b] && version[a] > version[b])
inline adopt(taker, giver) {
  if
  :: IS_NEWER(giver, taker) -> copy_electorate(taker, giver); assert(taker == 0 || !from_old_disk[taker])
  :: else
  fi
}

/* Models contradicts(). Sets `clash` if the electorate history of `its` conflicts with what node `own` remembers. */
inline compare(own, its, with_versions) {
  clash = with_versions && IS_NEWER(its, own) && version[its] <= last_committed[own];
  for (v : 1 .. VERSIONS - 1) {
    clash = clash || DIGEST(own, v) != 0 && DIGEST(its, v) != 0 && DIGEST(own, v) != DIGEST(its, v)
  }
#ifdef ANY_LEADER_FOLLOWED
  clash = false;
#endif
  assert(put_back || !clash)
}

inline step_down(who) { leads[who] = false; saved_by[who] = 0 }

/* Whether node n has recorded its current version as saved by a majority. A sole voter is its own majority and does
 * so immediately, so the steps that use this condition must not happen earlier. */
#define HAS_NOTED(n) (last_committed[n] == version[n])

/* Models notice_put_back(). The founder's disk says that it has always been the only voter, but a Renew or a Prepare
 * names other voters. The founder concludes that its disk is an old copy, and steps down. */
inline notice(hearer, heard) {
#ifndef ANY_LEADER_FOLLOWED
  if
  :: hearer == 0 && voters[0] == 1 && HAS_NOTED(0) && DIGEST(0, 1) == 1 && voters[heard] != 1 ->
     assert(put_back);
     step_down(0); copy_electorate(0, heard); forgetful = true; last_committed[0] = 0;
     for (v : 1 .. VERSIONS - 1) { DIGEST(0, v) = 0 }
  :: else
  fi;
#endif
  skip
}

inline on_renew(me, sent, sender) {
  notice(me, sent);
  compare(me, sent, true);
  if
  :: !clash && accepted[sent] >= promised[me] && !(accepted[sent] == accepted[me] && leads[me]) ->
     step_down(me); promised[me] = accepted[sent]; accepted[me] = accepted[sent];
     adopt(me, sent);
     if
     :: last_committed[sent] > last_committed[me] -> copy_committed(me, sent)
     :: else
     fi;
     if
     :: leads[sender] && stamp[me] == stamp[sender] && version[me] == version[sender] && !(me == 0 && forgetful) ->
        saved_by[sender] = saved_by[sender] | 1 << me
     :: else
     fi
  :: else
  fi
}

inline renew(n, to) { d_step { leads[n]; on_renew(to, n, n) } }
inline delay_renew(n) {
  d_step {
    leads[n] && accepted[LATE] == 0;
    late_from = n; accepted[LATE] = accepted[n]; copy_electorate(LATE, n); copy_committed(LATE, n); skip
  }
}
inline late_renew(n) { d_step { accepted[LATE] != 0 && late_from != n; on_renew(n, LATE, late_from) } }

#define IS_SAVED(n) (leads[n] && IS_MAJORITY(saved_by[n], voters[n]))
inline note_committed(n) {
  d_step {
    IS_SAVED(n) && last_committed[n] < version[n];
    last_committed[n] = version[n]; DIGEST(n, version[n]) = DIGEST_OF(n);
    ranges = 1;
    for (i : 1 .. version[n] - 1) {
      v = version[n] - i;
      ranges = ranges + (DIGEST(n, v) != 0 && DIGEST(n, v) != DIGEST(n, v + 1));
      DIGEST(n, v) = (ranges > RANGES -> 0 : DIGEST(n, v))
    }
    EACH(i) { assert(put_back || DIGEST(i, version[n]) == 0 || DIGEST(i, version[n]) == DIGEST_OF(n)) }
    skip
  }
}

#ifdef TWO_VOTERS_AT_ONCE
#define MAY_CHANGE(n) leads[n]
#else
#define MAY_CHANGE(n) IS_SAVED(n)
#endif
/* The leader n removes `other` from the voters, or adds it. Only a node that has saved the leader's current
 * electorate can be added. */
inline change(n, other) {
  d_step {
    changes < CHANGES && MAY_CHANGE(n) && (IN(other, voters[n]) || IN(other, saved_by[n]));
    changes++; voters[n] = voters[n] ^ 1 << other; version[n]++; saved_by[n] = 1 << n
  }
}

inline on_prepare(n, from) { d_step { from != 0 && IN(from, voters[from]); notice(n, from) } }

/* A coordinator takes a newer electorate from a promise, even if its ballot then fails. */
inline on_promise(n, from) {
  d_step {
    epoch < EPOCHS && IN(n, voters[n]) && IN(from, voters[n]) && IS_NEWER(from, n) && !(from == 0 && forgetful);
#ifdef ANY_PROMISE_BELIEVED
    compare(n, from, false);
#else
    compare(n, from, true);
#endif
    if
    :: !clash -> step_down(n); adopt(n, from)
    :: else
    fi
  }
}

#define MAY_PROMISE(m, n, set) (!IN(m, set) || !IS_NEWER(m, n) && !(m == 0 && forgetful))
inline elect(n, set) {
  d_step {
    epoch < EPOCHS && IN(n, voters[n]) && (set & ~voters[n]) == 0 && IS_MAJORITY(set, voters[n]) &&
        (voters[n] != 1 << n || HAS_NOTED(n)) &&
        MAY_PROMISE(0, n, set) && MAY_PROMISE(1, n, set) && MAY_PROMISE(2, n, set);
    epoch++;
    EACH(i) {
      if
      :: IN(i, set) -> step_down(i); promised[i] = epoch
      :: else
      fi
    }
    leads[n] = true; accepted[n] = epoch; stamp[n] = epoch; version[n]++; saved_by[n] = 1 << n;
    from_old_disk[n] = from_old_disk[n] || n == 0 && put_back && voters[0] == 1
  }
}

inline first_day() {
  promised[0] = 1; accepted[0] = 1; voters[0] = FIRST; stamp[0] = 1; version[0] = 1;
  leads[0] = true; saved_by[0] = 1;
  for (v : 1 .. VERSIONS - 1) { DIGEST(0, v) = 0 }
  DIGEST(0, 1) = DIGEST_OF(0); last_committed[0] = 1
}

proctype node(byte n; byte p; byte q) {
  do
  :: renew(n, p)
  :: renew(n, q)
  :: delay_renew(n)
  :: late_renew(n)
  :: note_committed(n)
  :: change(n, p)
  :: change(n, q)
  :: on_prepare(n, p)
  :: on_prepare(n, q)
  :: on_promise(n, p)
  :: on_promise(n, q)
  :: elect(n, (1 << n))
  :: elect(n, (1 << n | 1 << p))
  :: elect(n, (1 << n | 1 << q))
  :: elect(n, 7)
  od
}

init {
  atomic { d_step { first_day() }; run node(0, 1, 2); run node(1, 0, 2); run node(2, 0, 1) }
  /* The founder's disk is put back only after both other nodes know that a majority has saved a later version. */
  d_step { FIRST == 1 && last_committed[1] > 1 && last_committed[2] > 1; put_back = true; first_day() }
}
