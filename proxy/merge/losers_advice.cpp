#include "proxy/merge/losers_advice.h"

#include <optional>

#include "proxy/merge/losers_entries.h"
#include "proxy/merge/redis.h"

namespace azimuth::merge {
namespace {

// Returns the options beside --merge with which `--apply` takes some open writes of `merge_id`.
// Returns nothing if all of them come from a comparison, or if the log cannot be read.
std::optional<std::string> options_for(const std::filesystem::path& data_dir,
                                       const std::string& merge_id) {
  LosersOptions wanted;
  wanted.merge = merge_id;
  std::optional<std::string> options;
  try {
    LosersReader reader(data_dir);
    for (const OpenEntry& entry : open_entries(reader, LosersLedger(data_dir), wanted, [] {})) {
      const std::optional<Loser> loser = reader.line_at(entry.places[0]).loser;
      if (entry.is_compared || !loser) continue;
      if (loser->loss.reason == reason::kUnverified) continue;
      if (doubt_about(loser->loss.reason, false).empty()) return "";
      options = " --reason " + loser->loss.reason;
    }
  } catch (const std::exception&) {
    return std::nullopt;
  }
  return options;
}

}  // namespace

std::string doubt_about(std::string_view why, bool is_compared) {
  why = reason::present_name(why);
  if (is_compared) return "it may only be old data, or a part of a transaction; check it by hand";
  if (why == reason::kInherited)
    return "a former primary holds it too; if that never returns, add --reason inherited";
  if (why == reason::kQuorumListeners)
    return "its client may have got an error and repeated it; add --reason quorum-listeners";
  if (why == reason::kExcluded) return "merge.keys excludes it; add --reason excluded";
  if (why == reason::kUnverified) return "the data may have had it already; check it by hand";
  return {};
}

std::string how_to_restore(const std::filesystem::path& data_dir, const std::string& merge_id) {
  const std::string command = "`azimuth conflicts --merge " + merge_id;
  const std::optional<std::string> options = options_for(data_dir, merge_id);
  if (!options) return command + " --open` lists what the data may lack; check that by hand";
  return "look at them first; " + command + *options +
         " --apply --dry-run` shows what would be written back, and --key chooses among them";
}

}  // namespace azimuth::merge
