// Tests choose(), which picks an election's winner, over all states of three voters and a sample of
// five. a1 was the last leader. A state says which data each member really holds. An election sees
// only what the members report. The reports together are a Sight, and many different states can
// produce the same Sight. A choice must be right in all of them.

#include <algorithm>
#include <array>
#include <format>
#include <map>
#include <optional>
#include <random>
#include <tuple>

#include "health/leadership/choice.h"
#include "tests/catch.h"
#include "tests/health/ballot_answers.h"
#include "tests/health/effort.h"
#include "tests/health/timed_ballots.h"

namespace azimuth::choice_states_test {
namespace {

using test::Wait;

constexpr std::uint64_t kEpoch = 5;
// The highest replication offset that a member reports in this model. Its real offset can be one
// higher.
constexpr int kShownMax = 2;
constexpr int kNone = -1;
const std::array<std::string, 5> kNames{"a1", "b2", "c3", "d4", "e5"};
const std::string kReader = "r6";  // a member without a vote
const std::vector<Fork> kForks{{kEpoch, "r5", 0}};

Position at(int offset) {
  return offset == kNone ? Position{} : Position{kEpoch, 100 + static_cast<std::uint64_t>(offset)};
}

// --- the states ----------------------------------------------------------------------------------

// How a1's lead ended. With kPromotion, it had won the next epoch and died before its first write.
enum class Ending : std::uint8_t { kCrash, kOrderly, kPromotion };
// Which offsets have a checkpoint: all, all but 1, only 0, or none.
enum class Checkpoints : std::uint8_t { kAll, kResumed, kCeased, kNever };

// What the voters have saved about `quorum` writes. Release 0.5.0 saves nothing.
enum class Record : std::uint8_t { kOlderRelease, kQuorum, kOnlyAsync };

struct Story {
  Ending ending;
  Checkpoints checkpoints;
  Record record;

  bool ends_with_checkpoints() const { return checkpoints <= Checkpoints::kResumed; }
  // Without checkpoints, the AOF of a leader that stopped in order is assumed to be complete.
  bool trusts_aof() const { return ending == Ending::kOrderly && !ends_with_checkpoints(); }
  int checkpoint_in(int offset) const {
    if (checkpoints == Checkpoints::kNever) return kNone;
    return at(offset) >= covered_from() ? offset : 0;
  }
  Position covered_from() const {
    return ends_with_checkpoints() ? at(checkpoints == Checkpoints::kAll ? 0 : 2) : kNoLimit;
  }
};

std::vector<Story> all_stories(Record record) {
  std::vector<Story> stories;
  for (const Ending ending : {Ending::kCrash, Ending::kOrderly, Ending::kPromotion}) {
    for (const Checkpoints checkpoints :
         {Checkpoints::kAll, Checkpoints::kResumed, Checkpoints::kCeased, Checkpoints::kNever})
      stories.push_back({ending, checkpoints, record});
  }
  return stories;
}

enum class Kind : std::uint8_t {
  kWitness,
  kWitnessAway,
  kAway,
  kReplaced,    // by a blank machine, which cannot vote
  kRedisEnded,  // and it saves nothing
  kRedisDown,
  kIntact,
  kLost,
  kSnapshot,
  kAof
};

// What an election can see of a member.
struct Shown {
  Kind kind = Kind::kAway;
  // The offset that the member reports. For a file without a position, this is its last checkpoint.
  int known = kNone;
  // The leader has recorded that no `quorum` write beyond this offset relies on this follower. At a
  // leader that has stopped in order, it is the record for all other followers.
  int counted_to = kNone;
  int file_offset = kNone;  // of a snapshot whose replication id is in no fork table
  bool complete = false;    // the file is known to have all that the member had

  bool is_member() const { return kind >= Kind::kAway; }
  bool promises() const { return kind == Kind::kWitness || kind > Kind::kReplaced; }
  bool answers() const { return kind > Kind::kRedisDown; }
  friend bool operator<(const Shown& a, const Shown& b) {
    return std::tie(a.kind, a.known, a.counted_to, a.file_offset, a.complete) <
           std::tie(b.kind, b.known, b.counted_to, b.file_offset, b.complete);
  }
};

// A member's real offsets before and after the failure.
struct Data {
  int had = kNone, has = kNone;
};

struct Voter {
  Shown shown;
  std::vector<Data> possible;  // all that can lie behind `shown`
};

std::vector<Voter> states_of(const Story& story, bool leader) {
  std::map<Shown, std::vector<Data>> states;
  const auto add = [&](Shown shown, Data data) {
    const bool has_record =
        leader && story.ending == Ending::kOrderly && !story.trusts_aof() && shown.promises();
    const bool may_lag = !leader && story.ending != Ending::kPromotion && data.had <= kShownMax;
    if (!has_record) states[shown].push_back(data);
    shown.counted_to = data.had;
    if (has_record || may_lag) states[shown].push_back(data);
  };
  const bool has_records = story.record != Record::kOlderRelease;
  const int least = leader && story.checkpoints == Checkpoints::kResumed ? 2 : 0;
  for (int had = least; had <= kShownMax + 1; ++had) {
    add({Kind::kAway}, {had, had});
    add({Kind::kRedisDown}, {had, had});
    add({Kind::kLost}, {had, kNone});
    if (had <= kShownMax) add({Kind::kIntact, had}, {had, had});
    if (has_records) add({Kind::kReplaced}, {had, kNone}), add({Kind::kRedisEnded}, {had, kNone});
    if (has_records && had <= kShownMax && !(leader && story.ending == Ending::kPromotion)) {
      add({.kind = Kind::kSnapshot, .known = had, .complete = true}, {had, had});
      if (!leader || at(had) >= story.covered_from())
        add({.kind = Kind::kAof, .known = story.checkpoint_in(had), .complete = true}, {had, had});
    }
    for (int has = 0; has <= std::min(had, kShownMax); ++has) {
      const int checkpoint = story.checkpoint_in(has);
      add({Kind::kSnapshot, has}, {had, has});
      add({Kind::kAof, checkpoint}, {had, leader && story.trusts_aof() ? had : has});
      if (leader && story.ending == Ending::kPromotion)
        add({Kind::kSnapshot, checkpoint, kNone, has}, {had, has});
    }
  }
  std::vector<Voter> voters;
  if (!leader) voters = {{{Kind::kWitness}, {Data{}}}, {{Kind::kWitnessAway}, {Data{}}}};
  for (const auto& [shown, possible] : states) voters.push_back({shown, possible});
  return voters;
}

// What one voter alone has heard from the leader.
struct Staleness {
  // Data that ends before `below` lacks many bytes, or a `quorum` write. With kMinute it lacks over
  // a minute of writes, but only at the voter `missing`.
  enum class Lack : std::uint8_t { kBytes, kQuorumWrite, kMinute };
  Lack lack = Lack::kBytes;
  int below = kNone;
  std::size_t knower = 0, missing = 0;

  int below_at(std::size_t voter) const {
    return lack != Lack::kMinute || voter == missing ? below : kNone;
  }
};

// The voters' reports, and a summary of all the states that produce them.
struct Sight {
  Story story;
  std::vector<Shown> voters = {};
  bool is_possible = false;
  bool absent_alone_holds = false;  // in some state, only absent voters hold a `quorum` write
  // For each voter, whether in some state it lacks:
  struct Lacks {
    bool acknowledged = false;  // a `quorum` write
    bool kept = false;          // a `quorum` write that some voter still holds
    bool wanted = false;        // a write that is worth waiting for
    // Its lowest offset among the states in which an absent voter holds more, if there are any.
    std::optional<int> beside_absent = {};
  };
  std::array<Lacks, kNames.size()> lacks = {};
  Staleness stale = {};

  bool has(Kind kind) const { return std::ranges::count(voters, kind, &Shown::kind) > 0; }
};

void add_state(Sight& sight, const std::vector<Data>& state) {
  const auto members = std::ranges::count_if(sight.voters, &Shown::is_member);
  const auto copies = std::min(members, std::ssize(state) / 2 + 1);
  int acknowledged = kNone, anywhere = kNone, there = kNone, absent = kNone;
  for (std::size_t i = 0; i < state.size(); ++i) {
    const auto had_it = [&](const Data& other) { return other.had >= state[i].had; };
    if (std::ranges::count_if(state, had_it) >= copies && sight.story.record != Record::kOnlyAsync)
      acknowledged = std::max(acknowledged, state[i].had);
    anywhere = std::max(anywhere, state[i].has);
    int& most = sight.voters[i].answers() ? there : absent;
    most = std::max(most, state[i].has);
  }
  const int kept = std::min(acknowledged, anywhere);
  // An election may lose the primary's `async` writes only if some Redis has kept running.
  const int wanted = sight.has(Kind::kIntact) ? kept : std::max(kept, state[0].has);
  sight.is_possible = true;
  sight.absent_alone_holds |= there < kept;
  for (std::size_t i = 0; i < state.size(); ++i) {
    Sight::Lacks& lacks = sight.lacks.at(i);
    lacks.acknowledged |= state[i].has < acknowledged;
    lacks.kept |= state[i].has < kept;
    lacks.wanted |= state[i].has < wanted;
    if (state[i].has < absent)
      lacks.beside_absent = std::min(lacks.beside_absent.value_or(absent), state[i].has);
  }
}

// Adds each state of `voters` that begins with `state`. No follower had more than the leader.
void add_states(Sight& sight, const std::vector<const Voter*>& voters, std::vector<Data>& state) {
  if (state.size() == voters.size()) return add_state(sight, state);
  for (const Data& data : voters[state.size()]->possible) {
    state.push_back(data);
    if (data.had <= state[0].had) add_states(sight, voters, state);
    state.pop_back();
  }
}

Sight sight_of(const Story& story, const std::vector<const Voter*>& voters) {
  Sight sight{story};
  for (const Voter* voter : voters) sight.voters.push_back(voter->shown);
  std::vector<Data> state;
  add_states(sight, voters, state);
  return sight;
}

// How the coordinator knows what the member without a vote holds.
enum class Heard : std::uint8_t { kNow, kIsCoordinator, kEarlier, kBeforeRedisStopped };

struct Reader {
  Shown shown;
  Heard heard = Heard::kNow;
};

std::vector<Reader> all_readers() {
  std::vector<Reader> readers{
      {{Kind::kAway}}, {{Kind::kRedisDown}}, {{Kind::kLost}}, {{Kind::kAof}}};
  for (const Kind kind : {Kind::kIntact, Kind::kSnapshot, Kind::kAof}) {
    for (int known = 0; known <= kShownMax; ++known) readers.push_back({{kind, known}});
    for (const Heard heard : {Heard::kIsCoordinator, Heard::kEarlier, Heard::kBeforeRedisStopped})
      readers.push_back({{kind, kShownMax}, heard});
  }
  return readers;
}

// --- the election --------------------------------------------------------------------------------

Promise promise_of(const Story& story, const Shown& shown, bool leader) {
  Promise promise;
  promise.has_redis = shown.is_member();
  promise.accepted = story.ending == Ending::kPromotion ? kEpoch + 1 : kEpoch;
  promise.led = leader ? promise.accepted : 0;
  promise.rested = leader && story.ending == Ending::kOrderly;
  promise.alive = shown.answers();
  promise.empty = shown.kind == Kind::kLost;
  promise.intact = shown.kind == Kind::kIntact;
  promise.restarted = shown.kind > Kind::kIntact;
  promise.known = promise.intact || (shown.kind == Kind::kSnapshot && shown.file_offset == kNone);
  promise.position.offset = at(shown.file_offset).offset;
  (promise.known ? promise.position : promise.checkpoint) = at(shown.known);
  // In the worst case, no follower has heard of a gap in the checkpoints.
  const bool knows_gap = leader || story.checkpoints == Checkpoints::kNever;
  promise.checkpoints_from = knows_gap ? story.covered_from() : at(0);
  if (!leader && !promise.intact) promise.counted_to = at(shown.counted_to);
  if (story.record == Record::kOlderRelease) return promise;
  promise.writes.quorum_epoch = story.record == Record::kQuorum ? kEpoch : 0;
  promise.disk = {.complete = shown.complete, .holds_nothing = shown.kind == Kind::kRedisEnded};
  promise.disk.from_aof = shown.kind == Kind::kAof;
  if (shown.kind == Kind::kSnapshot && !shown.complete && !story.ends_with_checkpoints())
    promise.rested = false;
  return promise;
}

void add_record(Promise& promise, const Staleness& stale) {
  switch (stale.lack) {
    case Staleness::Lack::kBytes:
      promise.writes.stale_below = at(stale.below);
      break;
    case Staleness::Lack::kQuorumWrite:
      promise.stale.confirmed = at(stale.below);
      break;
    case Staleness::Lack::kMinute:
      // The other entry is no reason to wait, since it spans only a minute.
      promise.stale.missed = {{kNames.at(stale.missing), at(stale.below), 60'001},
                              {kNames.at(stale.missing == 1 ? 2 : 1), at(kShownMax), 60'000}};
      break;
  }
}

test::Report report_of(const Shown& shown) {
  if (shown.kind == Kind::kAof) return {{}, true, true, at(shown.known)};
  return {at(shown.known), shown.kind == Kind::kRedisDown, shown.kind > Kind::kIntact};
}

// Returns what the coordinator knows of `reader`, after ballots have failed for an hour.
Holdings holdings_of(const Reader& reader) {
  const Instant now = Instant{} + seconds(3600), earlier = Instant{} + seconds(3541);
  const Holding holding = report_of(reader.shown).holding();
  LastHoldings last;
  if (reader.shown.kind == Kind::kAway) return {};
  if (reader.heard == Heard::kNow) return {{kReader, last.note(now, kReader, holding)}};
  if (reader.heard == Heard::kIsCoordinator) return last.known_to(now, kReader, holding);
  last.note(earlier, kReader, holding);
  if (reader.heard == Heard::kBeforeRedisStopped)
    last.note(now, kReader, report_of({Kind::kRedisDown}).holding());
  Holdings holdings = last.known_to(now, "a1", {});
  holdings.erase("a1");
  return holdings;
}

class Ballot {
 public:
  Ballot(const Sight& sight, Stake accepted) : story_(sight.story), accepted_(accepted) {
    for (std::size_t i = 0; i < sight.voters.size(); ++i) {
      const Shown& shown = sight.voters[i];
      const std::string& name = electorate_.voters.emplace_back(kNames.at(i));
      if (!shown.is_member()) witnesses_.push_back(name);
      if (shown.kind == Kind::kReplaced)
        blanks_[name] = {.kind = Holding::Kind::kEmpty, .keyless = true, .holds_nothing = true};
      if (shown.promises()) promises_[name] = promise_of(story_, shown, i == 0);
      // Except in release 0.5.0, a bare majority has saved a gap in the checkpoints.
      if (shown.promises() && story_.record != Record::kOlderRelease &&
          i <= sight.voters.size() / 2)
        promises_[name].checkpoints_from = story_.covered_from();
      const int record = shown.counted_to != kNone ? shown.counted_to : sight.voters[0].counted_to;
      if (i != 0 && record != kNone && sight.voters[0].promises())
        promises_["a1"].behind.push_back({name, at(record)});
    }
    if (sight.stale.below != kNone)
      add_record(promises_.at(kNames.at(sight.stale.knower)), sight.stale);
  }

  Choice decide() const { return decide(promises_, {}, {}); }

  // The reader promises too, if it is invited.
  Choice decide(const Reader& reader) const {
    Choice choice = decide(reader, promises_);
    if (choice.invited.empty()) return choice;
    const bool is_down = reader.heard == Heard::kBeforeRedisStopped;
    Promises more = promises_;
    more[kReader] = promise_of(story_, is_down ? Shown{Kind::kRedisDown} : reader.shown, false);
    return decide(reader, more);
  }

 private:
  Choice decide(const Reader& reader, const Promises& promises) const {
    std::vector<std::string> awaited;
    if (reader.shown.kind == Kind::kAway) awaited = {kReader};
    return decide(promises, holdings_of(reader), awaited);
  }

  Choice decide(const Promises& promises, Holdings reports,
                const std::vector<std::string>& awaited) const {
    reports.insert(blanks_.begin(), blanks_.end());
    return choose(
        {.electorate = electorate_,
         .entrants = list_entrants(electorate_, promises, std::move(reports), witnesses_, awaited),
         .forks = kForks,
         .accepted = accepted_});
  }

  Story story_;
  Stake accepted_;
  Holdings blanks_;
  Electorate electorate_{1, 1, {}};
  Promises promises_;
  std::vector<std::string> witnesses_;
};

// --- the judges ----------------------------------------------------------------------------------
// Each returns what is wrong with a choice, or null.

std::size_t index_of(const std::string& voter) { return static_cast<std::size_t>(voter[0] - 'a'); }

// Whether `node` does not answer, or another member is known to hold more.
bool is_surpassed(const Sight& sight, const Shown& reader, const std::string& node) {
  const Shown& its = node == kReader ? reader : sight.voters.at(index_of(node));
  if (node == "a1" && its.kind == Kind::kAof && sight.story.trusts_aof()) return false;
  const auto has_more = [&](const Shown& other) { return other.known > its.known; };
  return !its.answers() || has_more(reader) || std::ranges::any_of(sight.voters, has_more);
}

// The way in which an election without checkpoints is known to erase a `quorum` write. See "Limits"
// in health/leadership/absent_voters.md.
bool is_known_loss(const Sight& sight) {
  return sight.story.record == Record::kOlderRelease && sight.story.trusts_aof() &&
         sight.voters[0].kind == Kind::kSnapshot && sight.has(Kind::kAof);
}

// Whether the last leader answers with an AOF or a complete file of its own epoch, which no record
// shows to be short.
bool is_leader_back(const Sight& sight) {
  const Shown& a1 = sight.voters[0];
  if (sight.story.record == Record::kOlderRelease || sight.story.ending == Ending::kPromotion)
    return false;
  // After the last checkpoint of all, an AOF may hold any amount.
  const auto shows_more = [&](const Shown& one) {
    return one.counted_to > a1.known && sight.story.ends_with_checkpoints();
  };
  return (a1.kind == Kind::kAof || a1.complete) && a1.known != kNone &&
         a1.known >= sight.stale.below_at(0) && std::ranges::none_of(sight.voters, shows_more);
}

const char* judge_winner(const Sight& sight, const Reader& reader, const Choice& choice) {
  // An ordinary failover may lose what only the reader holds.
  if (is_surpassed(sight, choice.whole ? Shown{} : reader.shown, choice.winner))
    return "the winner is known to hold less";
  if (sight.absent_alone_holds) return "an absent voter alone holds a quorum write";
  if (choice.winner == kReader) {
    if (reader.heard == Heard::kBeforeRedisStopped) return "the winner's Redis is down";
    return nullptr;
  }
  const Sight::Lacks& lacks = sight.lacks.at(index_of(choice.winner));
  if (choice.whole && (lacks.acknowledged || !sight.has(Kind::kIntact)))
    return "this is no ordinary failover";
  if (!choice.whole && !reader.shown.answers() && sight.story.ending != Ending::kOrderly &&
      !is_leader_back(sight))
    return "the reader was not awaited";
  const int needed = sight.stale.below_at(index_of(choice.winner));
  if (lacks.beside_absent.value_or(needed) < needed)
    return "stale data wins while a voter is absent";
  if (!lacks.kept || is_known_loss(sight)) return nullptr;
  return "a quorum write is erased";
}

const char* judge_advice(const Sight& sight, const Reader& reader, const Choice& choice) {
  if (!choice.without_absent.empty() && is_surpassed(sight, reader.shown, choice.without_absent))
    return "force_after_ms elects one that is known to hold less";
  const std::vector<std::string>& named = choice.why.candidates;
  // The checkpoint of a file without a position does not bound that file from above.
  const Shown& a1 = sight.voters[0];
  const auto exceeds_file = [&](const Shown& other) { return other.known > a1.file_offset; };
  if (!named.empty() && named.front() == "a1" && choice.why.code == WhyCode::kUnknownAge &&
      sight.story.ending == Ending::kPromotion && at(a1.known) < sight.story.covered_from() &&
      (a1.kind == Kind::kAof ||
       !(exceeds_file(reader.shown) || std::ranges::any_of(sight.voters, exceeds_file))))
    return nullptr;
  if (named.empty() || !is_surpassed(sight, reader.shown, named.front())) return nullptr;
  // If no voter has any data, a reader whose Redis is down is the only hope.
  const bool has_data =
      sight.has(Kind::kIntact) || sight.has(Kind::kSnapshot) || sight.has(Kind::kAof);
  if (named.front() == kReader && reader.shown.kind == Kind::kRedisDown && !has_data)
    return nullptr;
  return "the advice names one that is known to hold less";
}

// Judges a wait that only an operator can end. For each member that could win, there must be a
// state in which it lacks a `quorum` write that still exists, or an unknown amount of data.
const char* judge_endless_wait(const Sight& sight) {
  if (std::ranges::count_if(sight.voters, &Shown::promises) <= std::ssize(sight.voters) / 2)
    return nullptr;
  const auto has_unknown_age = [&](const Shown& one) {
    return (one.kind == Kind::kAof || one.file_offset != kNone) &&
           at(one.known) < sight.story.covered_from();
  };
  if (std::ranges::any_of(sight.voters, has_unknown_age)) return nullptr;
  // No election sees this record, so the same answers are judged without it.
  const auto has_unseen_record = [&](const Shown& one) {
    return one.counted_to != kNone && !one.promises() && !sight.voters[0].promises();
  };
  if (std::ranges::any_of(sight.voters, has_unseen_record)) return nullptr;
  const bool all_are_there = !sight.has(Kind::kAway) && !sight.has(Kind::kRedisDown);
  const int most = std::ranges::max(sight.voters, {}, &Shown::known).known;
  for (std::size_t i = 0; i < sight.voters.size() && !all_are_there; ++i)
    if (sight.voters[i].known == most && most < sight.stale.below_at(i)) return nullptr;
  for (std::size_t i = 0; i < sight.voters.size(); ++i) {
    const Shown& one = sight.voters[i];
    if (one.answers() && (one.known != kNone || all_are_there) && !sight.lacks.at(i).kept)
      return "it waits for an operator without need";
  }
  return nullptr;
}

// Judges the first ballot. That may wait without need among five voters, after a gap in the
// checkpoints, and for the Redis of a leader that stopped in order.
const char* judge_wait(const Sight& sight) {
  if (sight.voters.size() > 3 || sight.story.checkpoints != Checkpoints::kAll) return nullptr;
  if (sight.story.ending == Ending::kOrderly && sight.voters[0].kind == Kind::kRedisDown)
    return nullptr;
  if (std::ranges::count_if(sight.voters, &Shown::promises) < 2) return nullptr;
  for (std::size_t i = 0; i < sight.voters.size(); ++i)
    if (sight.voters[i].answers() && !sight.lacks.at(i).wanted) return "it waits without need";
  return nullptr;
}

// Judges a wait that ends by itself, or an election that waits for nobody.
const char* judge_length(const Sight& sight, const Choice& choice, Wait wait) {
  if (wait == Wait::kOtherLength) return "the wait does not last 30 s";
  if (wait == Wait::kNone) {
    const bool may_lose = sight.lacks.at(index_of(choice.winner)).beside_absent.has_value();
    const bool is_hasty = may_lose && !choice.whole && !is_leader_back(sight);
    return is_hasty ? "an absent voter is not awaited, though the last leader is not back"
                    : nullptr;
  }
  if (is_leader_back(sight) || sight.voters[0].kind == Kind::kIntact)
    return "it waits, though the last leader is back";
  const bool all_are_there = !sight.has(Kind::kAway) && !sight.has(Kind::kRedisDown);
  return all_are_there ? "it waits, though no member is absent" : nullptr;
}

std::string text_of(const Shown& shown) {
  constexpr std::array kKinds{"witness", "absent witness", "away", "replaced", "ended",
                              "down",    "intact",         "lost", "snapshot", "AOF"};
  std::string text = kKinds.at(static_cast<std::size_t>(shown.kind));
  if (shown.known != kNone) text += std::format(" at {}", shown.known);
  if (shown.file_offset != kNone) text += std::format(", file to {}", shown.file_offset);
  if (shown.complete) text += ", complete";
  if (shown.counted_to != kNone) text += std::format(", counted to {}", shown.counted_to);
  return text;
}

std::string text_of(const Sight& sight, const Reader& reader) {
  std::string text =
      std::format("ending {}, checkpoints {}, record {}: ", static_cast<int>(sight.story.ending),
                  static_cast<int>(sight.story.checkpoints), static_cast<int>(sight.story.record));
  for (const Shown& one : sight.voters) text += text_of(one) + " | ";
  if (const Staleness& stale = sight.stale; stale.below != kNone) {
    text += std::format("{} knows of lack {} below {} at {} | ", kNames.at(stale.knower),
                        static_cast<int>(stale.lack), stale.below, kNames.at(stale.missing));
  }
  return text +
         std::format("reader {}, heard {}", text_of(reader.shown), static_cast<int>(reader.heard));
}

const Reader kNoReader{{Kind::kLost}};  // to the judges, an empty reader is as good as none

struct Trial {
  Stake accepted = Stake::kNothing;
  std::size_t elected = 0, invited = 0, waiting = 0, advised = 0;
  std::map<Wait, std::size_t> lengths = {};

  void judge(const Sight& sight, const Reader& reader, const Choice& choice) {
    const bool waits = choice.winner.empty();
    ++(waits ? waiting : elected);
    invited += choice.winner == kReader ? 1 : 0;
    advised += choice.why.candidates.empty() ? 0 : 1;
    const char* fault = (waits ? judge_advice : judge_winner)(sight, reader, choice);
    if (fault == nullptr && waits && reader.shown.kind == Kind::kLost)
      fault = accepted == Stake::kNothing ? judge_wait(sight) : judge_endless_wait(sight);
    if (fault == nullptr) return;
    FAIL(fault << ": " << text_of(sight, reader) << ": " << choice.winner << choice.why.text());
  }

  // Judges the election as time passes, without a reader.
  void judge_in_time(const Sight& sight) {
    const auto [choice, wait] =
        test::hold_ballots([&](Stake by_now) { return Ballot(sight, by_now).decide(); });
    ++lengths[wait];
    judge(sight, kNoReader, choice);
    if (wait == Wait::kForOperator) return;
    if (const char* const fault = judge_length(sight, choice, wait))
      FAIL(fault << ": " << text_of(sight, kNoReader) << ": " << choice.winner);
  }

  // The same, after any one voter that promises has heard which data is stale.
  void judge_with_stale_record(Sight sight, std::mt19937& random) {
    const std::size_t voters = sight.voters.size();
    sight.stale = {static_cast<Staleness::Lack>(random() % 3),
                   static_cast<int>(random() % kShownMax) + 1, random() % voters,
                   1 + random() % (voters - 1)};
    if (sight.voters[sight.stale.knower].promises()) judge_in_time(sight);
  }
};

void for_all_sights_of_three(Record record, const auto& visit) {
  for (const Story& story : all_stories(record)) {
    const std::vector<Voter> followers = states_of(story, false);
    for (const Voter& a : states_of(story, true)) {
      for (const Voter& b : followers) {
        for (const Voter& c : followers)
          if (const Sight sight = sight_of(story, {&a, &b, &c}); sight.is_possible) visit(sight);
      }
    }
  }
}

}  // namespace

TEST_CASE("I5: the winner, the advice and the wait are right in all states of three voters") {
  const std::vector<Reader> readers = all_readers();
  std::mt19937 random(3);
  Trial trial;
  for_all_sights_of_three(Record::kOlderRelease, [&](const Sight& sight) {
    const Ballot ballot(sight, trial.accepted);
    trial.judge(sight, kNoReader, ballot.decide());
    // The short form tries a tenth of the readers, and after a plain crash also one of each kind.
    const bool is_plain =
        sight.story.ending == Ending::kCrash && sight.story.checkpoints == Checkpoints::kAll;
    for (const Reader& reader : readers) {
      const bool is_drawn = random() % 10 < cases(10);
      if (is_drawn || (is_plain && reader.shown.known == 1))
        trial.judge(sight, reader, ballot.decide(reader));
    }
  });
  CHECK(trial.elected > 100'000);
  CHECK(trial.invited > 1000);
  CHECK(trial.waiting > 10'000);
  CHECK(trial.advised > 10'000);
}

TEST_CASE("I5: three voters wait for nobody, for 30 s or for an operator, as the rules say") {
  const Record record = GENERATE(Record::kQuorum, Record::kOnlyAsync);
  const std::vector<Reader> readers = all_readers();
  std::mt19937 random(4);
  Trial trial{Stake::kUnsaved};
  for_all_sights_of_three(record, [&](const Sight& sight) {
    trial.judge_in_time(sight);
    trial.judge_with_stale_record(sight, random);
    const Reader& reader = readers[random() % readers.size()];
    if (random() % 10 < cases(10))
      trial.judge(sight, reader, Ballot(sight, trial.accepted).decide(reader));
  });
  CHECK(trial.lengths[Wait::kNone] > 100'000);
  CHECK(trial.lengths[Wait::kHalfAMinute] > 1000);
  CHECK(trial.lengths[Wait::kForOperator] > 10'000);
}

TEST_CASE("I5: the winner, the advice and the wait are right in a sample of five voters") {
  const Record record = GENERATE(Record::kOlderRelease, Record::kQuorum, Record::kOnlyAsync);
  const std::vector<Reader> readers = all_readers();
  std::mt19937 random(5);
  const auto draw = [&](const auto& all) { return &all[random() % all.size()]; };
  Trial trial{record == Record::kOlderRelease ? Stake::kNothing : Stake::kUnsaved};
  for (const Story& story : all_stories(record)) {
    const std::vector<Voter> leaders = states_of(story, true), followers = states_of(story, false);
    for (unsigned i = 0; i < cases(5000); ++i) {
      const Sight sight = sight_of(story, {draw(leaders), draw(followers), draw(followers),
                                           draw(followers), draw(followers)});
      if (!sight.is_possible) continue;
      const Ballot ballot(sight, trial.accepted);
      const Reader& reader = *draw(readers);
      trial.judge(sight, reader, ballot.decide(reader));
      if (record == Record::kOlderRelease) {
        trial.judge(sight, kNoReader, ballot.decide());
      } else {
        trial.judge_in_time(sight);
        trial.judge_with_stale_record(sight, random);
      }
    }
  }
  CHECK(trial.elected > 1000);
  CHECK(trial.advised > 1000);
}

}  // namespace azimuth::choice_states_test
