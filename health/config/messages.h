// The messages between nodes about the record of users and settings (record.h). Versions travel in
// datagrams, which may be lost, duplicated or late. Values travel only over TCP links, as a
// Question and its answer.
// Invariants: a datagram fits in kDatagramBytesMax; fields that a later release appends are
// skipped. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "health/config/change.h"
#include "health/config/record.h"
#include "health/config/user_files.h"
#include "health/config/values.h"

namespace azimuth::config {

// A warning for operators, which `azimuth status` shows.
struct Note {
  enum class Kind : std::uint8_t {
    kUsers,     // members differ in users, and `text` names those users
    kSettings,  // members differ in something else
    kLimit,     // some change cannot be replicated, or a node may have missed one
  };
  Kind kind = Kind::kLimit;
  std::string text;

  bool is_limit() const { return kind == Kind::kLimit; }
};

// In a Report, a member or witness (a voter without a Redis) tells the leader which version of the
// record it has.
struct Report {
  std::uint64_t epoch = 0;
  // The send time on the sender's clock. The leader echoes it in its Notice.
  std::uint64_t asked_ms = 0;
  RecordVersion version;
  std::uint64_t digest = 0;
  RecordVersion saved, applied;  // the record's versions on the sender's disk and in its Redis
  // A hash of the users and settings in the sender's Redis (LocalConfig::digest()).
  std::uint64_t present = 0;
  std::vector<Note> notes;
  bool informed = false;  // if false, the sender's record may be empty because of a lost disk
  // The sender's lease. It is 0 if the sender has no Redis, or runs an older release.
  std::uint32_t lease_ms = 0;
};

// The leader sends a Notice to answer a Report, or to ask for one.
struct Notice {
  std::uint64_t epoch = 0;
  std::uint64_t asked_ms = 0;  // copied from the Report; 0 asks for a Report
  bool ready = false;          // the leader's record holds every acknowledged change
  RecordVersion version;
  std::uint64_t digest = 0;
  bool may_read = false;  // the receiver may answer reads, for a time that counts from `asked_ms`
  std::vector<Note> notes;
  // The receiver has the same users as the primary. Always false from a leader of an older release.
  bool users_alike = false;
};

using Datagram = std::variant<Report, Notice>;
// Encodes `datagram`, leaving out any warnings (`notes`) that would make it too large.
std::string encode(const Datagram& datagram);
std::optional<Datagram> decode_datagram(std::string_view bytes);

// A request to the leader. kPrepare comes before a client's command runs, and kCommit after it
// (README.md).
struct Request {
  enum class Step : std::uint8_t { kPrepare, kCommit };
  Step step = Step::kPrepare;
  Change change;
  // For kCommit, these two are copied from the Verdict of kPrepare. If they are unset, any leader
  // may serve the request.
  std::string leader = {};
  std::uint64_t generation = 0;
  // Set in a kCommit that comes from users_dir. No client has run a command, so the leader applies
  // the rules itself. If there are no rules, it deletes the user.
  std::optional<FilesChange> files = {};
  // Set in a kCommit that changes the cluster's own values. `change` is then empty.
  std::optional<ValuesChange> values = {};
  std::optional<InitialChange> initial = {};  // set if `values` is from cluster.initial_durability
};

inline constexpr std::string_view kAligned = "all members have the primary's users and settings";

struct Verdict {
  enum class Kind : std::uint8_t {
    kWait,       // the node must repeat its request; clients never see this verdict
    kDone,       // kPrepare: the command may run. kCommit: the cluster has the change (I12)
    kAlone,      // the change cannot be shared, and affects only the primary
    kRefused,    // kPrepare: the command must not run. kCommit: part of the change was undone
    kDown,       // the command cannot run now
    kUncertain,  // the command has run, but other members may lack the change
  };
  Kind kind = Kind::kWait;
  // The reason for the verdict. After a successful request with `Change::align`, this is instead a
  // report for the operator. After a successful commit of CONFIG SET, it names any members that
  // have skipped the change. A leader of an older release leaves both empty. After a successful
  // change of values, it has remarks for the operator, one per line.
  std::string why = {};
  std::string leader = {};  // in a kWait for Request::values, set once the change is recorded
  std::uint64_t epoch = 0;
  // The leader's LocalConfig::generation(). The commit uses it to detect that the client's change
  // may have been overwritten.
  std::uint64_t generation = 0;
  // The name of the Redis user that azimuth logs in as. Pipelined changes of users share one
  // kPrepare step, but a change of this user or of `default` needs its own.
  std::string own_user = {};
  bool takes_files = true;    // the leader's release knows Request::files
  bool takes_values = false;  // the leader has read Request::values
};

struct Question {
  enum class Kind : std::uint8_t {
    kDelta,    // asks for a Delta with the changes after the version `since`
    kWhole,    // asks for a Delta with the whole record
    kSurvey,   // asks for a Survey
    kRequest,  // asks for the Verdict on `request`
    kValues,   // asks for a ValuesAnswer
  };
  Kind kind = Kind::kDelta;
  std::uint64_t epoch = 0;  // must match the receiver's epoch, except for the last two
  RecordVersion since = {};
  std::uint64_t id = 0;  // the request's id, which stays the same in retries
  Request request = {};
};

// The users and settings of a member's Redis, as hashes.
struct Survey {
  std::string version;  // the Redis version
  bool has_users = false;
  RecordVersion applied;
  std::map<Name, std::uint64_t> present;
  // The member's Startup::facts, such as its modules. Empty if the sender runs an older release.
  std::map<std::string, std::string> startup = {};
  // The users that Redis lacks now, but may load from its files at a restart. Unset if the sender
  // runs an older release.
  std::optional<std::set<Name>> filed = {};
};

// The cluster's values, for a node that has no record.
struct ValuesAnswer {
  KnownValues known;
  bool is_gathered = false;  // the sender leads a majority, and has every acknowledged change
};

// Whether these bytes are meant for decode_question(), and not for another part of the node.
bool is_question(std::string_view bytes);
std::string encode(const Question& question);
std::string encode(const Delta& delta);
std::string encode(const Survey& survey);
std::string encode(const Verdict& verdict);
std::string encode(const ValuesAnswer& answer);
std::optional<Question> decode_question(std::string_view bytes);
std::optional<Delta> decode_delta(std::string_view bytes);
std::optional<Survey> decode_survey(std::string_view bytes);
std::optional<Verdict> decode_verdict(std::string_view bytes);
std::optional<ValuesAnswer> decode_values_answer(std::string_view bytes);

}  // namespace azimuth::config
