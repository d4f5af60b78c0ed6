#include "health/operations/damaged_data.h"

#include <algorithm>
#include <cstdlib>

#include "conf/split_epoch.h"

namespace azimuth {
namespace {

constexpr unsigned kFailedLoadsMin = 2;
constexpr Duration kSetAsideEvery = seconds(3600);

// The log messages with which Redis reports a damaged file. They come from aof.c and rdb.c of Redis
// 6.0 to 8.8 and Valkey 9, and all have the log level "warning".
constexpr std::string_view kDamageWords[] = {"Bad file format reading the append only file",
                                             "Unexpected end of file reading the append only file",
                                             "the truncated file is not the last file",
                                             "FATAL AOF MANIFEST FILE ERROR",
                                             "length. stat: No such file",
                                             "Internal error in RDB reading",
                                             "Short read or OOM loading DB",
                                             "Wrong RDB checksum",
                                             "Wrong signature trying to load DB"};
// Log messages that point to a cause other than damage. They take precedence, because Redis follows
// some of them with one of kDamageWords, or with a crash report.
constexpr std::string_view kOtherCauseWords[] = {
    "Out Of Memory",      "failed allocating",       "OOM in ",
    "Cannot allocate",    "allocation of",           "Permission denied",
    "No space left",      "Unknown command",         "no matching module",
    "responsible module", "Can't handle RDB format", "configured to handle more than"};

}  // namespace

void LoadEvidence::on_line(std::string_view line) {
  if (loaded_) return;
  const auto has = [line](std::string_view words) { return line.find(words) != line.npos; };
  loaded_ = has("Ready to accept connections") || has("now ready to accept connections");
  refused_ |= std::ranges::any_of(kDamageWords, has);
  other_cause_ |= std::ranges::any_of(kOtherCauseWords, has);
  is_valkey_ |= has("Valkey") || has("valkey-check-aof");
  // A crash report includes INFO. Only a primary's crash during loading points to the local files,
  // because a replica may have been loading a full resync.
  crashed_loading_ |= line.starts_with("loading:1");
  crashed_as_primary_ |= line.starts_with("role:master");
}

bool LoadEvidence::blames_files(bool valkeys_format) const {
  if (loaded_ || other_cause_ || (valkeys_format && !is_valkey_)) return false;
  return refused_ || (crashed_loading_ && crashed_as_primary_);
}

// A primary without a majority (in a network split) does not qualify, since it may lack
// acknowledged writes. The local Redis must also be `adopted`, which means that its data belongs to
// the cluster. Other data must never be replaced.
bool has_primary_to_copy(const GroupView& view, const GroupState& state) {
  return view.leader_ready && !view.leader.empty() && view.leader != state.node &&
         !is_split_epoch(view.epoch) && !view.removed && state.adopted;
}

Result<std::size_t> choose_aside_folder(unsigned failed_loads, bool has_primary,
                                        const std::vector<AsideFolder>& folders) {
  if (!has_primary) return system_fault("no primary is known to hold their data");
  if (failed_loads < kFailedLoadsMin) return system_fault("Redis gets another try");
  const auto first = [&](auto holds) {
    return static_cast<std::size_t>(std::ranges::find_if(folders, holds) - folders.begin());
  };
  // If a crash interrupted an earlier move, put the remaining files into the same folder.
  const std::size_t begun = first([](auto& each) { return each.exists && !each.has_namesake; });
  if (begun < folders.size()) return begun;
  const std::size_t unused = first([](auto& each) { return !each.exists; });
  if (unused == folders.size()) return system_fault("all folders for damaged files are in use");
  const auto is_recent = [](const AsideFolder& each) {
    return each.exists && std::abs(each.age.ms) < kSetAsideEvery.ms;
  };
  if (std::ranges::any_of(folders, is_recent))
    return system_fault("damaged files were set aside less than an hour ago");
  return unused;
}

Finding cannot_load(const std::string& directory, const std::string& why_kept) {
  return problem_of(
      "redis_down", "redis.command",
      "this node's Redis cannot load its files in " + directory +
          (why_kept.empty() ? "" : ", which stay because " + why_kept),
      "copy that folder, and find the damaged file's name in this node's log. "
      "`redis-check-aof --fix FILE` drops all writes from the damage on. To give up this node's "
      "data instead, stop it, and move its snapshot and its append-only files away");
}

Finding data_set_aside(const std::string& folder) {
  return warning_of("data_set_aside", folder,
                    folder + " holds files that this member's Redis could not load; writes that " +
                        "had reached no other member were not merged",
                    "check the disk, take what the cluster lacks from a repaired copy, and delete "
                    "the folder");
}

}  // namespace azimuth
