// What nodes say to each other about users and settings. Versions travel as datagrams, which may be
// lost, doubled or late. Values travel only over links, as a question and its answer.
//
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

// A sentence for `azimuth status`.
struct Note {
  enum class Kind : std::uint8_t {
    kUsers,     // members differ in users, and the text names these
    kSettings,  // members differ in something else
    kLimit,     // something is not shared, or a node may not have it
  };
  Kind kind = Kind::kLimit;
  std::string text;

  bool is_limit() const { return kind == Kind::kLimit; }
};

// A member or witness tells the leader what it has.
struct Report {
  std::uint64_t epoch = 0;
  std::uint64_t asked_ms = 0;  // the sender's clock; comes back in the Notice
  Stamp version;
  std::uint64_t digest = 0;
  Stamp saved, applied;       // the versions on its disk and in its Redis
  std::uint64_t present = 0;  // LocalConfig::digest()
  std::vector<Note> notes;
  bool informed = false;       // else its record may be empty because it has lost its disk
  std::uint32_t lease_ms = 0;  // the sender's, if it has a Redis; an older release does not say
};

// The leader answers a Report, or asks for one.
struct Notice {
  std::uint64_t epoch = 0;
  std::uint64_t asked_ms = 0;  // of the Report; 0: it asks for one
  bool ready = false;          // its record holds every change that was ever answered
  Stamp version;
  std::uint64_t digest = 0;
  bool may_read = false;  // the receiver may answer reads, for a time that counts from `asked_ms`
  std::vector<Note> notes;
  bool users_alike = false;  // the receiver's users are the primary's; an older leader does not say
};

using Datagram = std::variant<Report, Notice>;
// Leaves out the notes that do not fit.
std::string encode(const Datagram& datagram);
std::optional<Datagram> decode_datagram(std::string_view bytes);

// The two steps around a client's command (README.md).
struct Request {
  enum class Step : std::uint8_t { kPrepare, kCommit };
  Step step = Step::kPrepare;
  Change change;
  // For kCommit, from the Verdict of kPrepare. Without them it goes to whichever node leads.
  std::string leader = {};
  std::uint64_t generation = 0;
  // For kCommit: there is no client, so the leader runs the rules. Without any it deletes the user.
  std::optional<FilesChange> files = {};
};

inline constexpr std::string_view kAligned = "all members have the primary's users and settings";

struct Verdict {
  enum class Kind : std::uint8_t {
    kWait,       // between nodes only: ask again
    kDone,       // kPrepare: the command may run. kCommit: the cluster has the change (I12)
    kAlone,      // it cannot be shared, and concerns the primary alone
    kRefused,    // kPrepare: it must not run. kCommit: a part of it was undone
    kDown,       // it cannot run now
    kUncertain,  // it has run, and the others may not have it
  };
  Kind kind = Kind::kWait;
  std::string why = {};  // kDone of an align: lines for the operator; an older leader has none
  std::string leader = {};
  std::uint64_t epoch = 0;
  std::uint64_t generation = 0;  // LocalConfig::generation() at the leader
  std::string own_user = {};     // a change of any other user needs no kPrepare of its own
  bool takes_files = true;       // the leader's release knows Request::files
};

struct Question {
  enum class Kind : std::uint8_t {
    kDelta,    // answered by a Delta since `since`
    kWhole,    // answered by a whole Delta
    kSurvey,   // answered by a Survey
    kRequest,  // answered by a Verdict
  };
  Kind kind = Kind::kDelta;
  std::uint64_t epoch = 0;  // the first three are answered only in this epoch
  Stamp since = {};
  std::uint64_t id = 0;  // of the request; the same when it is asked again
  Request request = {};
};

// What a member's Redis has, as hashes.
struct Survey {
  std::string version;  // of Redis
  bool has_users = false;
  Stamp applied;
  std::map<Name, std::uint64_t> present;
  std::map<std::string, std::string> startup = {};  // Startup::facts; an older release has none
  // The users that Redis lacks and may restart with. An older release does not say.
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
