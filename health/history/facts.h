// The facts that nodes contribute to the history. Each type is a topic of FactSet, and its key()
// says which earlier fact it replaces. Fields may only be appended.
//
// A term is one epoch of one primary. A lineage is the replication stream under one replication id.
// A tail is the part of a lineage that a member holds and the new primary lacks. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "conf/limits.h"
#include "health/history/fact_set.h"
#include "health/history/record.h"
#include "health/merge/set_aside.h"

namespace azimuth::history {

inline constexpr std::size_t kLineageBytes = 16, kWordsBytesMax = 300;

// Returns the name of a lineage. `id` is its replication id, or the id of a merge of its tail.
inline std::string lineage_of(std::string_view id) {
  return std::string(id.substr(0, kLineageBytes));
}

// An epoch alone names no term, because voters that have lost their disks may use it again.
struct Term {
  std::uint64_t epoch = 0;  // 0: no term
  std::string lineage = {};
  std::string primary = {};  // empty if unknown

  std::string key() const { return std::to_string(epoch) + " " + lineage; }
  friend bool operator==(const Term&, const Term&) = default;
};

void fields(auto& codec, MaybeConst<Term> auto& m) {
  codec(m.epoch), codec.text(m.lineage, kLineageBytes), codec.clipped(m.primary, kNameBytesMax);
}

// What the Redis of a new primary held when it was elected.
struct Start {
  enum class From : std::uint8_t {
    kOther,       // Redis has kept running, or nothing shows how old its file is
    kNothing,     // Redis has restarted, and has loaded nothing
    kOffset,      // Redis has loaded a file that ends at `at`
    kCheckpoint,  // Redis has loaded a file whose last checkpoint is `at`
  };
  From from = From::kOther;
  Position at = {};          // the data reaches at least this far
  std::string lineage = {};  // the lineage of `at`, for kOffset
  bool keyless = false;
};

void fields(auto& codec, MaybeConst<Start> auto& m) {
  codec.byte(m.from, Start::From::kCheckpoint), codec(m.at);
  codec.text(m.lineage, kLineageBytes), codec(m.keyless);
}

// A new primary takes writes. That primary states this, or its followers if its release is older.
struct Began {
  static constexpr std::uint8_t kTopic = 0;
  Term term = {};
  Term before = {};  // the last term of a majority that the author has seen
  std::int64_t unix_ms = 0;
  std::uint64_t last_accepted = 0;  // as in Elected
  // The offset up to which the new primary holds the lineage of `before`, if that is certain.
  std::optional<std::uint64_t> holds = {};
  std::optional<std::uint64_t> vacant_ms = {};  // since the author last heard of a ready primary
  bool handed_over = false;                     // a switchover has been completed
  bool forced = false, restored = false;
  Start start = {};            // release 0.6.0 states none, nor any of the following
  bool keeps_quorum = false;   // as in Choice
  bool holds_earlier = false;  // the new primary holds all that `before` began with
  bool only_quorum = false;  // the voters have heard of no other write of `before` (quorum_only.h)
  std::optional<Span> lacks = {};  // when the writes of `before` beyond `holds` were made

  std::string key() const { return term.key(); }
};

void fields(auto& codec, MaybeConst<Began> auto& m) {
  codec(m.term, m.before), codec.number(m.unix_ms, kUnixMsMax), codec(m.last_accepted);
  if (codec.has(m.holds)) codec(*m.holds);
  if (codec.has(m.vacant_ms)) codec(*m.vacant_ms);
  codec(m.handed_over, m.forced, m.restored);
  const bool knows = m.keeps_quorum || m.holds_earlier || m.only_quorum || m.lacks;
  if (codec.more(m.start.from != Start::From::kOther || m.start.at != Position{} || knows))
    codec(m.start);
  if (!codec.more(knows)) return;
  codec(m.keeps_quorum, m.holds_earlier, m.only_quorum);
  if (codec.has(m.lacks))
    codec.number(m.lacks->from_unix_ms, kUnixMsMax), codec.number(m.lacks->ms, kUnixMsMax);
}

// A primary says why it has given up its term. An empty `cause` takes that back.
struct Resigned {
  static constexpr std::uint8_t kTopic = 1;
  Term term = {};
  std::string cause = {};
  std::int64_t unix_ms = 0;
  std::uint64_t paused_ms = 0;  // how long writes had already been waiting
  bool hands_over = false, stops = false;

  std::string key() const { return term.key(); }
};

void fields(auto& codec, MaybeConst<Resigned> auto& m) {
  codec(m.term), codec.clipped(m.cause, kWordsBytesMax), codec.number(m.unix_ms, kUnixMsMax);
  codec(m.paused_ms, m.hands_over, m.stops);
}

// A former primary says that its lineage had no write beyond `offset` when `term` ended. Only the
// Redis process that led can show that, because a file may have lost its end.
struct Ended {
  static constexpr std::uint8_t kTopic = 2;
  Term term = {};
  std::uint64_t offset = 0;

  std::string key() const { return term.key(); }
};

void fields(auto& codec, MaybeConst<Ended> auto& m) { codec(m.term, m.offset); }

// A later primary says that the primary of `term` is awaited no longer. That member has been
// removed, or its Redis now has the cluster's data.
struct Settled {
  static constexpr std::uint8_t kTopic = 3;
  Term term = {};
  bool removed = false;

  std::string key() const { return term.key(); }
};

void fields(auto& codec, MaybeConst<Settled> auto& m) { codec(m.term, m.removed); }

// A member says what has become of a tail.
struct Tail {
  static constexpr std::uint8_t kTopic = 4;
  enum class State : std::uint8_t {
    kMerging,
    kDone,
    kFailed,
    kUncounted,  // the merge is over, but its result was missed, as in a crash
  };
  std::string member = {}, merge_id = {};
  std::uint64_t found_in = 0;  // the cluster's epoch when the tail was found
  State state = State::kMerging;
  std::uint64_t merged = 0, superseded = 0, set_aside = 0;
  bool whole = false;  // the tail comes from the Redis process that led, so it lacks no write

  std::string key() const { return member + " " + merge_id.substr(0, kNameBytesMax); }
  friend bool operator==(const Tail&, const Tail&) = default;
};

void fields(auto& codec, MaybeConst<Tail> auto& m) {
  codec.text(m.member, kNameBytesMax), codec.clipped(m.merge_id, kNameBytesMax), codec(m.found_in);
  codec.byte(m.state, Tail::State::kUncounted), codec(m.merged, m.superseded, m.set_aside, m.whole);
}

// The primary describes a change of the members or their votes.
struct MembersChanged {
  static constexpr std::uint8_t kTopic = 5;
  std::uint64_t epoch = 0;
  std::int64_t unix_ms = 0;
  std::string words = {};

  std::string key() const { return std::to_string(unix_ms) + " " + words.substr(0, kNameBytesMax); }
};

void fields(auto& codec, MaybeConst<MembersChanged> auto& m) {
  codec(m.epoch), codec.number(m.unix_ms, kUnixMsMax), codec.clipped(m.words, kWordsBytesMax);
}

// A member says how much set-aside data still needs an operator.
struct Unresolved {
  static constexpr std::uint8_t kTopic = 6;
  std::string member = {};
  SetAside open = {};

  std::string key() const { return member; }
};

void fields(auto& codec, MaybeConst<Unresolved> auto& m) {
  codec.text(m.member, kNameBytesMax), codec(m.open.writes, m.open.files);
}

// One write of a client, in the replication stream of a term.
struct WriteMark {
  std::uint64_t offset = 0;  // of the write's first byte; data that ends before it lacks the write
  std::optional<std::uint64_t> checkpoint = {};  // the offset that an earlier checkpoint names
  // Since the term's first mark, on a steady clock that stands still while the node is down.
  std::int64_t at_ms = 0;

  friend bool operator==(const WriteMark&, const WriteMark&) = default;
};
inline constexpr std::size_t kWriteMarksMax = 12;  // so many fit into a fact

void fields(auto& codec, MaybeConst<WriteMark> auto& m) {
  codec(m.offset), codec.number(m.at_ms, kUnixMsMax);
  if (codec.has(m.checkpoint)) codec(*m.checkpoint);
}

// A primary says what its Redis holds, so that a later one can tell whether the data went back.
struct Held {
  static constexpr std::uint8_t kTopic = 7;
  Term term = {};
  bool has_keys = false;
  std::vector<WriteMark> writes = {};  // some of this term's writes, oldest first

  std::string key() const { return term.key(); }
};

void fields(auto& codec, MaybeConst<Held> auto& m) {
  codec(m.term, m.has_keys), codec.list(m.writes, kWriteMarksMax, codec);
}

// A member whose Redis has restarted says what its AOF has shown of a tail.
struct AofRead {
  static constexpr std::uint8_t kTopic = 9;
  std::string member = {}, merge_id = {};
  bool exact = false;     // the file's writes beyond the fork are known one by one
  bool has_tail = false;  // the Tail with the same key counts them
  std::string why = {};   // why it is not exact, in words for operators

  std::string key() const { return member + " " + merge_id.substr(0, kNameBytesMax); }
  friend bool operator==(const AofRead&, const AofRead&) = default;
};

void fields(auto& codec, MaybeConst<AofRead> auto& m) {
  codec.text(m.member, kNameBytesMax), codec.clipped(m.merge_id, kNameBytesMax);
  codec(m.exact, m.has_tail), codec.clipped(m.why, kWordsBytesMax);
}

inline constexpr std::size_t kValueBytesMax = 200, kWhoBytesMax = 160;

// The primary says that one of the cluster's values (conf/cluster_values.h) has changed.
struct ValueChanged {
  static constexpr std::uint8_t kTopic = 10;
  std::uint64_t epoch = 0;
  std::int64_t unix_ms = 0;
  std::string setting = {};
  std::string value = {};  // as TOML; empty if it was unset
  std::string who = {};

  std::string key() const {
    return std::to_string(unix_ms) + " " + setting.substr(0, kNameBytesMax);
  }
};

void fields(auto& codec, MaybeConst<ValueChanged> auto& m) {
  codec(m.epoch), codec.number(m.unix_ms, kUnixMsMax), codec.clipped(m.setting, kNameBytesMax);
  codec.clipped(m.value, kValueBytesMax), codec.clipped(m.who, kWhoBytesMax);
}

// Returns the fact of type T under `key`, or nothing if it is missing or malformed.
template <class T>
std::optional<T> fact_at(const FactSet& facts, const std::string& key) {
  const Fact* const fact = facts.find(T::kTopic, key);
  return fact != nullptr ? from_wire<T>(fact->body) : std::nullopt;
}

// Returns all well-formed facts of type T, oldest first.
template <class T>
std::vector<T> facts_of(const FactSet& facts) {
  std::vector<T> all;
  for (const Fact* fact : facts.oldest_first(T::kTopic)) {
    if (std::optional<T> value = from_wire<T>(fact->body)) all.push_back(std::move(*value));
  }
  return all;
}

}  // namespace azimuth::history
