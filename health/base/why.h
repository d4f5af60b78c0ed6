// Why there is no primary, why a node is not ready, or what else an operator should know. A reason
// is a code with the nodes that it concerns. Logic reads only these fields, and the sentence is
// written when the reason is shown. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace azimuth {

enum class WhyCode : std::uint8_t {
  kNone,
#define AZIMUTH_REASON(enumerator, code, sentence) enumerator,
#include "health/base/reasons.inc"
#undef AZIMUTH_REASON
};
// Returns the code that /status shows, such as "no_majority".
std::string_view to_string(WhyCode reason);
// Returns nullopt for an unknown code, which a newer release may send.
std::optional<WhyCode> reason_named(std::string_view code);

// What an operator is advised to do. why.cpp has the sentences. Nodes exchange the numbers, so
// append new remedies.
enum class Remedy : std::uint8_t {
  kNone,
  kStartRedis,
  kAddMember,
  kForce,
  kForceWithoutAbsent,
  kForceWithoutNonVoters,
  kForceWithoutUncontrolled,
  kForceWithoutDiverged,
  kForceDespiteLag,
  kForceHolder,
  kForceHolderOrVoter,
  kForceVoterOrHolder,
  kForceNewCluster,
  kRestartOrForce,
  kChooseData,
  kEmptyOrForce,
  kReplaceVoters,
};

// How advice spells a command: as Redis clients send it, or as it is typed in a shell.
enum class Spelling : std::uint8_t { kRedis, kShell };

inline constexpr std::string_view kForceCommand = "AZIMUTH ELECT FORCE";
// Returns the command that elects `node` by force. If `node` is empty, the text names no node, and
// the operator must choose one. In that case, with Spelling::kShell, the caller should append
// kHowToChoose to the advice.
std::string force_command(const std::string& node, Spelling spelling);
inline constexpr std::string_view kHowToChoose =
    ". Before you force an election, compare the members by `azimuth member list` and `azimuth top "
    "--once`. Then give azimuth elect --force the name of the one whose data is to be kept";

struct Why {
  // The text of a reason that arrived from another process as a finished sentence.
  struct Written {
    std::string fact, advice, shell_advice;

    friend bool operator==(const Written&, const Written&) = default;
  };

  WhyCode code = WhyCode::kNone;
  std::vector<std::string> nodes = {};
  // The values for the placeholders {0} to {2} in the sentence of `code` (reasons.inc).
  std::vector<std::string> details = {};
  Remedy remedy = Remedy::kNone;
  // The members that the advice suggests electing by force. The list is empty if the advice leaves
  // that choice to the operator.
  std::vector<std::string> candidates = {};
  // The id of the voter that reported this reason. It is set only at a client node (a node with
  // neither a Redis nor a vote).
  std::string told_by = {};
  std::optional<Written> written = {};  // if set, it is shown instead of this release's sentence

  bool empty() const { return code == WhyCode::kNone; }
  bool advises_force() const;
  // Returns this reason with its advice replaced.
  Why advising(Remedy other, std::vector<std::string> to_force = {}) const;

  std::string fact() const;
  // Returns the advice without its leading punctuation, or "" if there is none.
  std::string advice(Spelling spelling) const;
  // Returns the fact, followed by the advice.
  std::string text(Spelling spelling = Spelling::kRedis) const;

  friend bool operator==(const Why&, const Why&) = default;
};

// Wraps a finished `sentence` from another module in a Why. In reasons.inc, the template for `code`
// must be just "{0}", so that the sentence is shown unchanged. An empty `sentence` gives an empty
// Why.
Why coded(WhyCode code, std::string sentence, std::vector<std::string> nodes = {});

// Several reasons, the main one first. None of them is empty.
class Reasons {
 public:
  Reasons() = default;
  Reasons(Why why) { add(std::move(why)); }

  // Ignores an empty `why`, and one that is in the list already.
  void add(Why why);
  bool empty() const { return all_.empty(); }
  auto begin() const { return all_.begin(); }
  auto end() const { return all_.end(); }
  // Joins the sentences with semicolons.
  std::string text(Spelling spelling = Spelling::kRedis) const;
  // Whether text() contains `words`. Use this only to avoid adding a reason whose text the list
  // already has.
  bool repeats(std::string_view words) const { return text().find(words) != std::string::npos; }

  friend bool operator==(const Reasons&, const Reasons&) = default;

 private:
  std::vector<Why> all_;
};

// A datagram carries reasons twice: as codes, and as a sentence for a node that lacks a code.
inline constexpr std::size_t kReasonCodesBytesMax = 600;
// Encodes `reasons` as codes for a datagram. Returns "" in three cases: the list is empty, one of
// the reasons is known only as a sentence, or the result would exceed kReasonCodesBytesMax.
std::string encode_reasons(const Reasons& reasons);
// Returns no reasons if `bytes` are malformed, or have a code or a remedy of a newer release.
Reasons decode_reasons(std::string_view bytes);

// What is wrong with a Redis, and what to do about it.
struct RedisTrouble {
  std::string fact = {};  // empty if nothing is wrong
  std::string advice = {};
  std::string command = {};  // the command or setting that Redis refuses, if that is the trouble

  bool empty() const { return fact.empty(); }
  std::string text() const { return advice.empty() ? fact : fact + ": " + advice; }
};

// Joins names for a message, as in "a1, b2 and c3".
std::string listed(const std::vector<std::string>& names);

}  // namespace azimuth
