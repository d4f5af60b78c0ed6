#include "router/transient.h"

namespace azimuth {
namespace {

struct TransientRow {
  std::string_view text;
  Transient kind;
  // If true, any error with the same first word as `text` matches. This is set where servers word
  // the rest differently, and no other error starts with that word.
  bool by_first_word = false;
};

constexpr TransientRow kTransients[] = {
    {"LOADING Redis is loading the dataset in memory", Transient::kLoading, true},
    {"LOADING Valkey is loading the dataset in memory", Transient::kLoading},
    {"READONLY You can't write against a read only replica.", Transient::kNotPrimary, true},
    {"READONLY Can not run script with write flag on readonly replica", Transient::kNotPrimary},
    {"MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.",
     Transient::kNotPrimary, true},
    {"MASTERDOWN Link with MASTER is down, replica-serve-stale-data is set to 'no' and "
     "'allow-stale' flag is not set on the script.",
     Transient::kNotPrimary},
    {"UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)",
     Transient::kNotPrimary},
    {"NOREPLICAS Not enough good replicas to write.", Transient::kNoReplicas, true},
    {"CLUSTERDOWN The cluster is down", Transient::kClusterDown},
    {"CLUSTERDOWN The cluster is down and only accepts read commands", Transient::kClusterDown},
    {"CLUSTERDOWN Hash slot not served", Transient::kUnserved},
    {"TRYAGAIN Multiple keys request during rehashing of slot", Transient::kTryAgain},
};

// An outage counts as over after this long without a refusal. Azimuth retries a refused command
// every 100 ms, so a gap of this length means that the server has accepted the command.
constexpr std::uint64_t kRefusalGapMsMax = 1000;

std::string_view first_word_of(std::string_view text) { return text.substr(0, text.find(' ')); }

}  // namespace

Transient transient_of(std::string_view reply, bool of_script) noexcept {
  constexpr std::string_view kRefusedExec = "-EXECABORT Transaction discarded because of: ";
  if (!reply.starts_with('-')) return Transient::kNone;
  reply.remove_prefix(!of_script && reply.starts_with(kRefusedExec) ? kRefusedExec.size() : 1);
  if (reply.ends_with("\r\n")) reply.remove_suffix(2);
  for (const TransientRow& row : kTransients) {
    const bool loosely = row.by_first_word && !of_script;
    if (loosely ? first_word_of(reply) == first_word_of(row.text) : reply == row.text) {
      return row.kind;
    }
  }
  return Transient::kNone;
}

bool Outage::outlasts(std::uint64_t hold_ms, std::uint64_t now_ms) noexcept {
  if (now_ms >= ends_ms_) since_ms_ = now_ms;
  const bool over = now_ms - since_ms_ >= hold_ms;
  // Once the outage has lasted `hold_ms`, azimuth stops retrying. Refusals then come only as often
  // as clients send commands. So a longer gap is needed to end the outage.
  ends_ms_ = now_ms + (over ? hold_ms : kRefusalGapMsMax);
  return over;
}

}  // namespace azimuth
