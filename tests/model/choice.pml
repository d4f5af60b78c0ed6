/* Who wins among three members whose Redis may restart with less (choice.cpp, memory.cpp, aof_mark.cpp).
 * Asserted: the winner lacks no `quorum` write that any member, present or absent, is known to hold (I3, I5).
 * README.md has the two exceptions.
 *
 * A ballot is one step, since a voter that has promised changes only by a restart. A former leader goes on until it
 * hears of a later epoch.
 *
 * AOFS      the members with an AOF, as bits; the others have RDB files
 * FAULTS    restarts of one Redis or of all, and files that are put back
 * BEHIND    the first leader may stop counting the copies of member 2
 * OLD_DISK  the first leader's disk may be put back with its marks
 * check: AOFS=0 WRITES=2 ELECTIONS=2 FAULTS=1
 * check: AOFS=0 WRITES=1 ELECTIONS=2 FAULTS=2 BEHIND
 * check: AOFS=7 WRITES=1 ELECTIONS=1 FAULTS=2 BEHIND
 * check: AOFS=7 WRITES=2 ELECTIONS=1 FAULTS=3 OLD_DISK
 * check: AOFS=7 WRITES=1 ELECTIONS=2 FAULTS=1
 * check: AOFS=6 WRITES=2 ELECTIONS=1 FAULTS=3
 * check: AOFS=3 WRITES=2 ELECTIONS=1 FAULTS=3
 * finds: INTACT_IGNORED AOFS=0 WRITES=1 ELECTIONS=1 FAULTS=1
 * finds: BEHIND_STILL_COUNTED AOFS=0 WRITES=1 ELECTIONS=1 FAULTS=1 BEHIND
 * finds: LATE_RENEW_BELIEVED AOFS=0 WRITES=1 ELECTIONS=1 FAULTS=1 BEHIND
 * finds: RESTED_AOF_SPEAKS_FOR_ALL AOFS=7 WRITES=1 ELECTIONS=1 FAULTS=1 BEHIND
 * finds: MARKS_IGNORED AOFS=6 WRITES=1 ELECTIONS=1 FAULTS=2
 * finds: ANY_LEADER_AOF_WINS AOFS=7 WRITES=1 ELECTIONS=1 FAULTS=2 OLD_DISK
 * finds: RESTED_SNAPSHOT_WINS AOFS=6 WRITES=1 ELECTIONS=1 FAULTS=2
 */
#define NOBODY 3
#define COPIES 2
#define POSITION(epoch, offset) (4 * (epoch) + (offset)) /* 0: none */
#define NO_LIMIT 255
#define IN(n, set) ((set) >> (n) & 1)
#define MIN(a, b) ((a) < (b) -> (a) : (b))
#define MAX(a, b) ((a) > (b) -> (a) : (b))
#define EACH(v) for (v : 0 .. 2)

/* Sets of writes are bits. Only the assertion looks at them; the rules see positions. */
byte promised[3] = 1, accepted[3] = 1;
bool led[3], rested[3];                    /* in its accepted epoch */
bool leads[3];
byte data[3], at[3] = POSITION(1, 0);      /* Redis; without a position it has restarted from its AOF */
bool intact[3] = true;                     /* or else it has restarted */
byte file[3], file_at[3] = POSITION(1, 0); /* what outlasts a power cut */
bool rewrites[3];                          /* the AOF lacks a full copy */
byte marked[3], mark[3] = POSITION(1, 0);  /* aof.mark, and the writes that it stands for */
byte reached[3] = NO_LIMIT;                /* aof.reached; 0: it is no AOF to rely on */
byte table = 1;                            /* the epoch in which the fork table begins */

bool counted = true; /* member 2, by the first leader */
byte behind;         /* its record in group.members */
byte copied;         /* what member 2 has told that leader that it holds */
byte renew, told;    /* the record in a Renew on its way, and as member 2 has it */
bool was_in_sync;    /* member 2, within the last two rounds */

byte acknowledged, unflushed, writes, faults, epoch = 1;

#define HAS_AOF(n) IN(n, AOFS)
#define IS_READY(n) (leads[n] && at[n] / 4 == accepted[n])
#define FOLLOWS(n, leader) (IS_READY(leader) && promised[n] == accepted[leader] && accepted[n] == promised[n])

hidden byte i, last, leader, most, limit, uncertain, files, rank, top_rank;
hidden byte appended, whole, wins, runs, intact_ones, others;

/* --- writes and copies --- */

inline accept(n, new_epoch) {
  promised[n] = new_epoch; accepted[n] = new_epoch; led[n] = false; rested[n] = false; leads[n] = false;
  if
  :: n == 0 -> behind = 0; copied = 0; counted = true
  :: n == 2 -> told = 0; renew = 0; was_in_sync = false
  :: else
  fi
}

/* The first grant of an epoch lets the leader promote its Redis. An AOF that has won begins a new fork table. */
inline grant(n, to) {
  d_step {
    leads[to] && promised[n] <= accepted[to] && accepted[n] < accepted[to];
    accept(n, accepted[to]);
    if
    :: at[to] == 0 -> table = accepted[to]; mark[to] = 0; marked[to] = 0; reached[to] = NO_LIMIT
    :: else
    fi;
    at[to] = POSITION(accepted[to], at[to] % 4); intact[to] = true
  }
}

inline write(n) { d_step { IS_READY(n) && writes < WRITES; data[n] = data[n] | 1 << writes; writes++; at[n]++ } }

#ifdef BEHIND_STILL_COUNTED
#define IS_COUNTED(n, by) true
#else
#define IS_COUNTED(n, by) (counted || n != 2 || accepted[by] != 1)
#endif
inline replicate(n, from) {
  d_step {
    FOLLOWS(n, from);
    if
    :: HAS_AOF(n) && (at[n] / 4 < table || data[n] & ~data[from]) -> /* a full copy */
       rewrites[n] = true; reached[n] = 0;
       if
       :: mark[n] / 4 < table -> mark[n] = 0; marked[n] = 0
       :: else
       fi
    :: else -> reached[n] = (rewrites[n] -> 0 : NO_LIMIT)
    fi;
    data[n] = data[from]; at[n] = at[from]; intact[n] = true;
    acknowledged = acknowledged | (IS_COUNTED(n, from) -> data[n] : 0);
#ifdef BEHIND
    if
    :: n == 2 && accepted[n] == 1 -> copied = data[n]; was_in_sync = true; told = 0
    :: else
    fi
#endif
  }
}

/* --- disks --- */

/* An fsync, the end of a rewrite, or a snapshot. */
inline flush(n) {
  d_step {
    faults < FAULTS && intact[n] && (file_at[n] != at[n] || rewrites[n]);
    file[n] = data[n]; file_at[n] = at[n];
    reached[n] = (rewrites[n] -> NO_LIMIT : reached[n]); rewrites[n] = false
  }
}

#define APPENDS(n) (HAS_AOF(n) && intact[n] && !rewrites[n])
inline note_reached(n) { d_step { faults < FAULTS && APPENDS(n) && IS_READY(n); reached[n] = at[n] } }

/* A mark trails by more time than a leader that lives needs to flush, and to note where it is. */
#define IS_BEFORE(m, position) (led[m] && APPENDS(m) && MIN(file_at[m], reached[m]) < position)
inline note_mark(n) {
  d_step {
    faults < FAULTS && APPENDS(n) && mark[n] != file_at[n] && file_at[n] / 4 >= table &&
        !IS_BEFORE(0, file_at[n]) && !IS_BEFORE(1, file_at[n]) && !IS_BEFORE(2, file_at[n]);
    mark[n] = file_at[n]; marked[n] = file[n]
  }
}

/* A replica outlives its link, so its AOF is known to end at the mark. */
inline note_end(n) { d_step { faults < FAULTS && APPENDS(n) && !led[n] && mark[n] == at[n]; reached[n] = mark[n] } }
#define ENDS_AT_MARK(n) (at[n] == 0 && !led[n] && mark[n] != 0 && reached[n] == mark[n])

inline load(n) {
  unflushed = unflushed | (led[n] && APPENDS(n) -> data[n] & ~file[n] : 0);
  leads[n] = false; intact[n] = false; rewrites[n] = false;
  data[n] = file[n]; file_at[n] = (HAS_AOF(n) -> 0 : file_at[n]); at[n] = file_at[n]
}

inline restart(n) { d_step { faults < FAULTS; faults++; load(n) } }
inline restart_all() { d_step { faults < FAULTS; faults++; load(0); load(1); load(2) } }

/* Azimuth stops in order. Its Redis may be killed before it saves a snapshot, but its AOF is flushed. */
inline rest(n) {
  d_step { faults < FAULTS && IS_READY(n) && (!APPENDS(n) || file[n] == data[n]); leads[n] = false; rested[n] = true }
}

/* An operator puts the AOF of the first day back, and deletes aof.mark. */
inline put_back(n) {
  d_step {
    faults < FAULTS && HAS_AOF(n) && !intact[n];
    faults++; leads[n] = false; data[n] = 0; file[n] = 0; mark[n] = 0; marked[n] = 0; reached[n] = 0
  }
}

/* The first leader's whole disk is put back to an earlier time of its epoch. */
inline put_back_all() {
  d_step {
    faults < FAULTS && !intact[0] && promised[0] == 1;
    faults++; data[0] = 0; file[0] = 0; marked[0] = 0; mark[0] = POSITION(1, 0); reached[0] = mark[0]; rested[0] = false
  }
}

/* --- the record of a voter that is behind --- */

#define FIRST_LEADS (leads[0] && accepted[0] == 1)
inline stop_counting() { d_step { FIRST_LEADS && counted; counted = false } }
inline record() { d_step { FIRST_LEADS && !counted && behind == 0; behind = at[0] } }
inline send_renew() { d_step { FIRST_LEADS && promised[2] == 1; renew = behind } }

/* By a Grant, which may come after the voter's Redis has restarted. */
inline count_again() {
  d_step { FIRST_LEADS && was_in_sync; behind = 0; counted = true; acknowledged = acknowledged | copied }
}

#ifdef LATE_RENEW_BELIEVED
inline on_renew() { d_step { promised[2] == 1; told = renew } }
#else
inline on_renew() { d_step { promised[2] == 1 && !was_in_sync; told = renew } }
#endif

/* Two rounds pass without the voter being in sync. No datagram takes longer. */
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
#ifdef MARKS_IGNORED
#define HOLDS(n) at[n]
#else
#define HOLDS(n) (at[n] != 0 -> at[n] : mark[n])
#endif
#define REACHED(n) (reached[n] != 0 && reached[n] < mark[n] -> NO_LIMIT : reached[n])
#ifdef ANY_LEADER_AOF_WINS
#define OUTRUNS(n) false
#define HAS_APPENDED(n) (at[n] == 0)
#else
#define OUTRUNS(n) (!rested[leader] && \
    (intact[n] || ENDS_AT_MARK(n) -> HOLDS(n) > HOLDS(leader) : at[n] == 0 && HOLDS(n) > REACHED(leader)))
#define HAS_APPENDED(n) (at[n] == 0 && reached[n] != 0)
#endif

/* uncertain_members() and has_all() */
inline survey(voters) {
  last = 0; leader = NOBODY; most = 0; uncertain = 0; intact_ones = 0;
  EACH(i) { last = MAX(last, IN(i, voters) * accepted[i]); most = MAX(most, IN(i, voters) * HOLDS(i)) }
  EACH(i) { leader = (IN(i, voters) && led[i] && accepted[i] == last -> i : leader) }
  appended = leader != NOBODY && HAS_APPENDED(leader);
  most = (appended && rested[leader] -> POSITION(last + 1, 0) : most);
  EACH(i) {
    limit = (i == 2 && IN(2, voters) && told != 0 -> told : NO_LIMIT);
    limit = (i == 2 && IN(0, voters) && behind / 4 == last -> MIN(limit, behind) : limit);
    limit = (IN(i, voters) && IS_WHOLE(i) -> at[i] : limit);
    uncertain = uncertain | (limit > most) << i;
    intact_ones = intact_ones + (IN(i, voters) && IS_WHOLE(i))
  }
  others = IN(0, uncertain) + IN(1, uncertain) + IN(2, uncertain);
#ifndef RESTED_AOF_SPEAKS_FOR_ALL
  others = (appended && rested[leader] -> 3 - intact_ones : others);
#endif
  whole = leader != NOBODY && IS_WHOLE(leader) || intact_ones > 0 && others < COPIES
}

inline rank_of(n) {
  rank = 16 * HOLDS(n) + 8 * ((at[n] == 0) != whole) + (at[n] == 0 -> 4 * (n == leader) + accepted[n] : 0);
#ifdef RESTED_SNAPSHOT_WINS
  rank = (rested[n] && at[n] != 0 -> NO_LIMIT : rank);
#endif
}

/* fullest(), where any of equals may come first */
inline is_fullest(voters, best) {
  wins = appended && !whole; top_rank = 0;
  EACH(i) {
    wins = wins && (!IN(i, voters) || i == leader || !OUTRUNS(i));
    rank_of(i); top_rank = MAX(top_rank, IN(i, voters) * rank)
  }
  rank_of(best);
  wins = (wins -> best == leader : rank == top_rank)
}

/* held_by_files(): a person decides */
inline doubt_files(voters, best) {
  runs = intact[best]; files = 0;
  EACH(i) {
    files = files + (IN(i, voters & uncertain) && i != best && at[i] == 0 && !ENDS_AT_MARK(i) &&
                     (runs || HOLDS(i) <= (appended -> REACHED(leader) : 0)))
  }
  wins = wins && (whole || files < COPIES || HOLDS(best) == 0 || best == leader && (rested[best] || at[best] == 0))
}

#define KNOWN_AT(n) ((at[n] != 0 -> data[n] : data[n] & marked[n]) & ~(intact[n] || ENDS_AT_MARK(n) -> 0 : unflushed))
#define IS_EXCUSED(n, voters) (n == 2 && !IN(2, voters) && behind != 0 && !whole)
inline elect(voters, best) {
  d_step {
    IN(best, voters);
    survey(voters);
    is_fullest(voters, best);
    doubt_files(voters, best);
    wins = wins && (whole || (uncertain & ~voters) == 0);
    EACH(i) { assert(!wins || IS_EXCUSED(i, voters) || (acknowledged & KNOWN_AT(i) & ~data[best]) == 0) }
    if
    :: wins && epoch < ELECTIONS -> /* nothing is asserted after the last one */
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
  :: note_reached(n)
  :: note_mark(n)
  :: note_end(n)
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
#ifdef OLD_DISK
  :: put_back_all()
#endif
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
