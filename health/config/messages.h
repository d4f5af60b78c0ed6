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

namespace azimuth::config {

// A warning for operators, which `azimuth status` shows.
struct Note {
  enum class Kind : std::uint8_t {
    kUsers,     // members differ in users, and the text names these
    kSettings,  // members differ in something else
    kLimit,     // some change cannot be replicated, or a node may have missed one
  };
  Kind kind = Kind::kLimit;
  std::string text;

  bool is_limit() const { return kind == Kind::kLimit; }
};

// A member or witness tells the leader which version of the record it has.
struct Report {
  std::uint64_t epoch = 0;
  // The send time on the sender's clock. The leader echoes it in its Notice.
  std::uint64_t asked_ms = 0;
  RecordVersion version;
  std::uint64_t digest = 0;
  RecordVersion saved, applied;  // the versions on its disk and in its Redis
  std::uint64_t present = 0;     // LocalConfig::digest()
  std::vector<Note> notes;
  bool informed = false;       // if false, the sender's record may be empty because of a lost disk
  std::uint32_t lease_ms = 0;  // the sender's lease; 0 without a Redis, or from an older release
};

// The leader answers a Report, or asks for one.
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
};

inline constexpr std::string_view kAligned = "all members have the primary's users and settings";

struct Verdict {
  enum class Kind : std::uint8_t {
    kWait,       // between nodes only: ask again
    kDone,       // kPrepare: the command may run. kCommit: the cluster has the change (I12)
    kAlone,      // the change cannot be shared, and affects only the primary
    kRefused,    // kPrepare: the command must not run. kCommit: part of the change was undone
    kDown,       // the command cannot run now
    kUncertain,  // the command has run, but other members may lack the change
  };
  Kind kind = Kind::kWait;
  // The reason for the verdict. After a successful request with `Change::align`, this is instead a
  // report for the operator, which a leader of an older release leaves empty.
  std::string why = {};
  std::string leader = {};
  std::uint64_t epoch = 0;
  std::uint64_t generation = 0;  // LocalConfig::generation() at the leader
  // The name of the Redis user that azimuth logs in as. Pipelined changes of users share one
  // kPrepare step, but a change of this user or of `default` needs its own.
  std::string own_user = {};
  bool takes_files = true;  // the leader's release knows Request::files
};

struct Question {
  enum class Kind : std::uint8_t {
    kDelta,    // answered by a Delta since `since`
    kWhole,    // answered by a whole Delta
    kSurvey,   // answered by a Survey
    kRequest,  // answered by a Verdict
  };
  Kind kind = Kind::kDelta;
  std::uint64_t epoch = 0;  // must match the receiver's epoch, except for kRequest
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
  std::map<std::string, std::string> startup = {};  // Startup::facts; an older release has none
  // The users that Redis lacks now, but may load from its files at a restart. Unset from an older
  // release.
  std::optional<std::set<Name>> filed = {};
};

// Whether these bytes are meant for decode_question(), and not for another part of the node.
bool is_question(std::string_view bytes);
std::string encode(const Question& question);
std::string encode(const Delta& delta);
std::string encode(const Survey& survey);
std::string encode(const Verdict& verdict);
std::optional<Question> decode_question(std::string_view bytes);
std::optional<Delta> decode_delta(std::string_view bytes);
std::optional<Survey> decode_survey(std::string_view bytes);
std::optional<Verdict> decode_verdict(std::string_view bytes);

}  // namespace azimuth::config
