/* Models which of three members wins an election, when a Redis may restart with less data than it had (choice.cpp,
 * memory.cpp, checkpoints.cpp).
 * Asserted: the winner lacks no `quorum` write that any member, present or absent, really holds (I3, I5).
 * README.md has the two exceptions.
 *
 * A ballot (one attempt at an election) is modelled as one atomic step. That is sound because, once a voter has
 * promised, only a restart changes its state. A former leader keeps acting as the leader until it hears of a later
 * epoch.
 *
 * AOFS      the members with an AOF, as bits; the others have RDB files
 * FAULTS    restarts of one Redis or of all, and files that are put back
 * BEHIND    the first leader may stop counting the copies of member 2
 * GAP       a leader's Redis may refuse checkpoints for a while
 * ALWAYS    appendfsync always, and at most one file is put back: then no `quorum` write is lost at all (I18)
 * check: AOFS=0 WRITES=2 ELECTIONS=2 FAULTS=1
 * check: AOFS=0 WRITES=1 ELECTIONS=2 FAULTS=2 BEHIND
 * check: AOFS=7 WRITES=1 ELECTIONS=1 FAULTS=2 BEHIND
 * check: AOFS=7 WRITES=2 ELECTIONS=1 FAULTS=3
 * check: AOFS=7 WRITES=1 ELECTIONS=2 FAULTS=2
 * check: AOFS=7 WRITES=1 ELECTIONS=2 FAULTS=3 ALWAYS
 * check: AOFS=7 WRITES=1 ELECTIONS=1 FAULTS=2 GAP
 * check: AOFS=6 WRITES=2 ELECTIONS=1 FAULTS=3
 * check: AOFS=3 WRITES=2 ELECTIONS=1 FAULTS=3
 * finds: INTACT_IGNORED AOFS=0 WRITES=1 ELECTIONS=1 FAULTS=1
 * finds: BEHIND_STILL_COUNTED AOFS=0 WRITES=1 ELECTIONS=1 FAULTS=1 BEHIND
 * finds: LATE_RENEW_BELIEVED AOFS=0 WRITES=1 ELECTIONS=1 FAULTS=1 BEHIND
 * finds: CHECKPOINTS_IGNORED AOFS=7 WRITES=1 ELECTIONS=1 FAULTS=1
 * finds: UNCOVERED_IS_SAFE AOFS=7 WRITES=1 ELECTIONS=1 FAULTS=1
 * finds: ANY_CHECKPOINT_TRUSTED AOFS=7 WRITES=1 ELECTIONS=1 FAULTS=1 GAP
 * finds: REWRITING_ONE_COUNTED AOFS=7 WRITES=1 ELECTIONS=1 FAULTS=3 ALWAYS
 * finds: ANY_LEADER_AOF_WINS AOFS=7 WRITES=1 ELECTIONS=1 FAULTS=1
 * finds: RESTED_SNAPSHOT_WINS AOFS=6 WRITES=1 ELECTIONS=1 FAULTS=2
 */
#define NOBODY 3
#define COPIES 2
/* Packs an epoch and a replication offset into one byte. The value 0 means that the position is unknown. */
#define POSITION(epoch, offset) (4 * (epoch) + (offset))
#define NO_LIMIT 255
#define IN(n, set) ((set) >> (n) & 1)
#define MIN(a, b) ((a) < (b) -> (a) : (b))
#define MAX(a, b) ((a) > (b) -> (a) : (b))
#define EACH(v) for (v : 0 .. 2)

/* A set of writes is a bit mask with one bit per write. The assertions use these sets to detect a lost write. The
 * election rules see only positions, as the real code does. */
byte promised[3] = 1, accepted[3] = 1;
/* Whether the member has been the leader in its accepted epoch (`led`), and has then stopped cleanly (`rested`). */
bool led[3], rested[3];
bool leads[3];
/* The writes that each Redis holds, and its position. An AOF stores no position, so `at` is 0 after loading one. */
byte data[3], at[3] = POSITION(1, 0);
bool intact[3] = true;                     /* False after Redis has restarted. */
byte file[3], file_at[3] = POSITION(1, 0); /* The writes and the position that survive a power cut. */
bool rewrites[3];                          /* The AOF has not yet been rewritten after a full resync. */
byte checkpoint[3] = POSITION(1, 0), file_checkpoint[3] = POSITION(1, 0);
byte covered[3], file_covered[3];          /* the writes before that checkpoint */
byte checkpoints_from[3];
/* The first epoch in the fork table, which is the cluster's replication history. A replica whose position is from an
 * earlier epoch needs a full resync. */
byte table = 1;

bool counted = true; /* Whether the first leader counts the copies of member 2. */
byte behind;         /* The first leader's record, in group.members, of where member 2 fell behind. */
byte copied;         /* The writes that member 2 has confirmed to the first leader. */
byte renew, told;    /* The value of `behind` in a Renew in flight, and the value that member 2 has received. */
bool was_in_sync;    /* Whether member 2 was in sync within the last two rounds. */

bool was_put_back;
byte bare; /* The writes that were acknowledged without a checkpoint. */
byte acknowledged, writes, faults, epoch = 1;

#define HAS_AOF(n) IN(n, AOFS)
#define IS_READY(n) (leads[n] && at[n] / 4 == accepted[n])
#define FOLLOWS(n, leader) (IS_READY(leader) && promised[n] == accepted[leader] && accepted[n] == promised[n])

hidden byte i, last, leader, most, limit, uncertain, files, rank, top_rank;
hidden byte trusted, whole, wins, gap, intact_ones, others;

/* --- writes and copies --- */

#define APPENDS(n) (HAS_AOF(n) && intact[n] && !rewrites[n])
inline to_file(n) { file[n] = data[n]; file_at[n] = at[n]; file_checkpoint[n] = checkpoint[n]; file_covered[n] = covered[n] }
#ifdef ALWAYS
inline append(n) { if :: APPENDS(n) -> to_file(n) :: else fi; skip }
#else
inline append(n) { skip }
#endif

inline accept(n, new_epoch) {
  promised[n] = new_epoch; accepted[n] = new_epoch; led[n] = false; rested[n] = false; leads[n] = false;
  if
  :: n == 0 -> behind = 0; copied = 0; counted = true
  :: n == 2 -> told = 0; renew = 0; was_in_sync = false
  :: else
  fi
}

inline learn(n, from) {
  checkpoints_from[n] = MAX(MIN(checkpoints_from[n], POSITION(accepted[from], 0)), checkpoints_from[from])
}
inline hear(n, from) { d_step { FOLLOWS(n, from); learn(n, from) } }

/* Member n grants a lease to the leader `to`. The first grant of an epoch lets the leader promote its Redis and
 * write a checkpoint. If the leader loaded its data from an AOF, it has no position, so the replication history
 * (`table`) starts anew at this epoch. */
inline grant(n, to) {
  d_step {
    leads[to] && promised[n] <= accepted[to] && accepted[n] < accepted[to];
    accept(n, accepted[to]); learn(n, to);
    if
    :: at[to] == 0 -> table = accepted[to]
    :: else
    fi;
    at[to] = POSITION(accepted[to], at[to] % 4); intact[to] = true;
    if
    :: AOFS != 0 && checkpoints_from[to] != NO_LIMIT && checkpoint[to] / 4 < accepted[to] ->
       checkpoint[to] = at[to]; covered[to] = data[to]
    :: else
    fi;
    append(to)
  }
}

inline write(n) { d_step { IS_READY(n) && writes < WRITES; data[n] = data[n] | 1 << writes; writes++; at[n]++; append(n) } }

inline write_checkpoint(n) {
  d_step {
    AOFS != 0 && IS_READY(n); checkpoint[n] = at[n]; covered[n] = data[n]; append(n);
    checkpoints_from[n] = (checkpoints_from[n] == NO_LIMIT -> at[n] : checkpoints_from[n])
  }
}
inline cease(n) { d_step { IS_READY(n); checkpoints_from[n] = NO_LIMIT } }

#ifdef UNCOVERED_IS_SAFE
#define WAITS(n) false
#else
#define WAITS(n) (AOFS != 0 && checkpoints_from[n] != NO_LIMIT)
#endif
/* The writes on member n that the leader `by` may acknowledge. If the leader waits for checkpoints, these are only
 * the writes before n's checkpoint, and that checkpoint must be from the leader's own epoch. */
#define SAFE_AT(n, by) (!WAITS(by) -> data[n] : (checkpoint[n] / 4 == accepted[by] -> covered[n] : 0))
#if defined(ALWAYS) && !defined(REWRITING_ONE_COUNTED)
#define ARE_COPIES(n, by) (!rewrites[n] && !rewrites[by])
#else
#define ARE_COPIES(n, by) true
#endif

#ifdef BEHIND_STILL_COUNTED
#define IS_COUNTED(n, by) true
#else
#define IS_COUNTED(n, by) (counted || n != 2 || accepted[by] != 1)
#endif
inline replicate(n, from) {
  d_step {
    FOLLOWS(n, from);
    rewrites[n] = rewrites[n] || HAS_AOF(n) && (at[n] / 4 < table || data[n] & ~data[from]); /* a full copy */
    data[n] = data[from]; at[n] = at[from]; checkpoint[n] = checkpoint[from]; covered[n] = covered[from];
    intact[n] = true; append(n);
    others = (IS_COUNTED(n, from) && ARE_COPIES(n, from) -> SAFE_AT(n, from) : 0);
    bare = bare | (AOFS != 0 -> others & ~acknowledged & ~covered[n] : 0);
    acknowledged = acknowledged | others;
#ifdef BEHIND
    if
    :: n == 2 && accepted[n] == 1 -> copied = SAFE_AT(n, from); was_in_sync = true; told = 0
    :: else
    fi
#endif
  }
}

/* --- disks --- */

/* Member n's data reaches its disk. This stands for an fsync, the end of an AOF rewrite, or a snapshot. */
inline flush(n) { d_step { faults < FAULTS && intact[n]; to_file(n); rewrites[n] = false } }

inline load(n) {
  leads[n] = false; intact[n] = false; rewrites[n] = false;
  data[n] = file[n]; file_at[n] = (HAS_AOF(n) -> 0 : file_at[n]); at[n] = file_at[n];
  checkpoint[n] = file_checkpoint[n]; covered[n] = file_covered[n]
}

inline restart(n) { d_step { faults < FAULTS; faults++; load(n) } }
inline restart_all() { d_step { faults < FAULTS; faults++; load(0); load(1); load(2) } }

/* The leader's azimuth shuts down cleanly, although its Redis may still be killed before it saves. If the leader
 * writes no checkpoints, the model assumes that its AOF has been flushed by then. */
inline rest(n) {
  d_step {
    faults < FAULTS && IS_READY(n) && (WAITS(n) || !APPENDS(n) || file[n] == data[n]);
    leads[n] = false; rested[n] = !rewrites[n];
#ifdef BEHIND
    behind = (accepted[n] == 1 && behind == 0 && WAITS(n) -> checkpoint[n] : behind)
#endif
  }
}

/* An operator replaces the member's AOF with an old copy from before the first write. */
inline put_back(n) {
  d_step {
    faults < FAULTS && HAS_AOF(n) && !intact[n] && !was_put_back && (WAITS(n) || !rested[n]);
#ifdef ALWAYS
    was_put_back = true;
#endif
    faults++; file[n] = 0; file_checkpoint[n] = POSITION(1, 0); file_covered[n] = 0; load(n)
  }
}

/* --- the record of a voter that is behind --- */

#define FIRST_LEADS (leads[0] && accepted[0] == 1)
inline stop_counting() { d_step { FIRST_LEADS && counted; counted = false } }
inline record() { d_step { FIRST_LEADS && !counted && behind == 0; behind = (WAITS(0) -> checkpoint[0] : at[0]) } }
inline send_renew() { d_step { FIRST_LEADS && promised[2] == 1; renew = behind } }

/* A Grant makes the leader count member 2 again. It may arrive after that member's Redis has restarted. */
inline count_again() {
  d_step { FIRST_LEADS && was_in_sync; behind = 0; counted = true; acknowledged = acknowledged | copied }
}

#ifdef LATE_RENEW_BELIEVED
inline on_renew() { d_step { promised[2] == 1; told = renew } }
#else
inline on_renew() { d_step { promised[2] == 1 && !was_in_sync; told = renew } }
#endif

/* Two rounds of lease renewal pass in which member 2 is not in sync. The model assumes that no datagram is delayed
 * for longer, so any Renew still in flight is dropped. */
inline fall_behind() {
  d_step {
    was_in_sync; was_in_sync = false;
#ifndef ANY_DELAY
    renew = 0
#endif
  }
}

/* --- the choice --- */

#ifdef INTACT_IGNORED
#define IS_WHOLE(n) true
#else
#define IS_WHOLE(n) intact[n]
#endif
#ifdef CHECKPOINTS_IGNORED
#define HOLDS(n) at[n]
#else
#define HOLDS(n) (at[n] != 0 -> at[n] : checkpoint[n])
#endif
#define HAS_POSITION(n) (at[n] != 0 || checkpoint[n] >= checkpoints_from[n])

/* Models is_uncertain() and has_all(). Sets `uncertain` to the members that may hold more than any of `voters`
 * reports, and `whole` to whether `voters` are known to have every acknowledged write. */
inline survey(voters) {
  last = 0; leader = NOBODY; most = 0; uncertain = 0; intact_ones = 0;
  EACH(i) { last = MAX(last, IN(i, voters) * accepted[i]); most = MAX(most, IN(i, voters) * HOLDS(i)) }
  EACH(i) { leader = (IN(i, voters) && led[i] && accepted[i] == last -> i : leader) }
  trusted = leader != NOBODY && at[leader] == 0; /* is_taken_on_trust() */
#ifndef ANY_LEADER_AOF_WINS
  trusted = trusted && rested[leader] && checkpoints_from[leader] == NO_LIMIT;
  EACH(i) { trusted = trusted && !(IN(i, voters) && (IS_WHOLE(i) || at[i] == 0 && HAS_POSITION(i) && HOLDS(i) > HOLDS(leader))) }
#endif
  most = (trusted -> POSITION(last + 1, 0) : most);
  EACH(i) {
    limit = (i == 2 && IN(2, voters) && told != 0 -> told : NO_LIMIT);
    limit = (i == 2 && IN(0, voters) && behind / 4 == last -> MIN(limit, behind) : limit);
    limit = (IN(i, voters) && IS_WHOLE(i) -> at[i] : limit);
    uncertain = uncertain | (limit > most) << i;
    intact_ones = intact_ones + (IN(i, voters) && IS_WHOLE(i))
  }
  others = IN(0, uncertain) + IN(1, uncertain) + IN(2, uncertain);
  whole = leader != NOBODY && IS_WHOLE(leader) || intact_ones > 0 && others < COPIES
}

inline rank_of(n) {
  rank = 16 * HOLDS(n) + 8 * ((at[n] == 0) != whole) + (at[n] == 0 -> 4 * (n == leader) + accepted[n] : 0);
#ifdef RESTED_SNAPSHOT_WINS
  rank = (rested[n] && at[n] != 0 -> NO_LIMIT : rank);
#endif
}

/* Models fullest(). Any of several equally ranked members may win. */
inline is_fullest(voters, best) {
  top_rank = 0;
  EACH(i) { rank_of(i); top_rank = MAX(top_rank, IN(i, voters) * rank) }
  rank_of(best);
  wins = (trusted -> best == leader : rank == top_rank)
}

/* Models held_by_files(): if the files cannot be compared, nobody wins and an operator decides. */
inline doubt_files(voters, best) {
  files = 0; gap = false;
  EACH(i) {
    files = files + (IN(i, voters & uncertain) && i != best && at[i] == 0);
#ifndef ANY_CHECKPOINT_TRUSTED
    gap = gap || IN(i, voters & uncertain) && HOLDS(best) < MIN(checkpoints_from[i], POSITION(accepted[i] + 1, 0))
#endif
  }
  trusted = trusted || leader != NOBODY && rested[leader] &&
                       (HAS_POSITION(leader) || best == leader && checkpoints_from[leader] == NO_LIMIT);
  wins = wins && (whole || trusted || files == 0 || !gap)
}

/* The writes that the assertion counts as held by member n. After n has loaded an AOF, a write whose acknowledgement
 * waited for a checkpoint counts only if that checkpoint is in the AOF too. */
#define KEPT_BY(n) (at[n] != 0 -> data[n] : data[n] & (covered[n] | bare))
#define IS_EXCUSED(n, voters) (n == 2 && !IN(2, voters) && behind != 0 && !whole)
inline elect(voters, best) {
  d_step {
    IN(best, voters);
    survey(voters);
    is_fullest(voters, best);
    doubt_files(voters, best);
    wins = wins && (whole || (uncertain & ~voters) == 0);
    EACH(i) { assert(!wins || IS_EXCUSED(i, voters) || (acknowledged & KEPT_BY(i) & ~data[best]) == 0) }
#ifdef ALWAYS
    assert(!wins || (acknowledged & ~data[best]) == 0);
#endif
    if
    :: wins && epoch < ELECTIONS -> /* The last election's result is not applied, as no assertion follows. */
       acknowledged = acknowledged & data[best];
       epoch++;
       EACH(i) { promised[i] = (IN(i, voters) -> epoch : promised[i]); leads[i] = leads[i] && !IN(i, voters) }
       accept(best, epoch); led[best] = true; leads[best] = true
    :: else
    fi
  }
}

proctype member(byte n; byte p; byte q) {
  do
  :: grant(n, p)
  :: grant(n, q)
  :: write(n)
  :: replicate(n, p)
  :: replicate(n, q)
  :: flush(n)
  :: write_checkpoint(n)
#ifdef GAP
  :: cease(n)
  :: hear(n, p)
  :: hear(n, q)
#endif
  :: restart(n)
  :: rest(n)
  :: put_back(n)
  :: elect(7, n)
  :: elect((7 - (1 << p)), n)
  :: elect((7 - (1 << q)), n)
  od
}

init {
  atomic { led[0] = true; leads[0] = true; run member(0, 1, 2); run member(1, 0, 2); run member(2, 0, 1) }
  do
  :: restart_all()
#ifdef BEHIND
  :: stop_counting()
  :: record()
  :: send_renew()
  :: on_renew()
  :: count_again()
  :: fall_behind()
#endif
  od
}
