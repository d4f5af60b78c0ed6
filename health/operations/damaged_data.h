// Decides whether a Redis has exited because its data files are damaged. If so, decides whether the
// node may move those files into another folder ("set them aside"), so that Redis can start empty
// and take a full copy.
//
// Invariants: files are moved only if Redis's own log shows damage at two starts in a row, and only
// while a primary with a majority holds every `quorum` write. No file is deleted or overwritten. To
// save disk space, the number of such folders and the frequency of moves are limited. Pure.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "conf/instant.h"
#include "conf/result.h"
#include "health/leadership/leadership_types.h"
#include "health/operations/findings.h"

namespace azimuth {

// What the log of one Redis process says about the loading of its files.
class LoadEvidence {
 public:
  void on_line(std::string_view line);
  // Call when Redis has loaded its files. A later exit is then not blamed on them.
  void on_loaded() { loaded_ = true; }
  // Whether damaged files made Redis exit, rather than wrong settings, a lack of memory or a kill.
  // Call after the exit. `valkeys_format` is true if a file is in Valkey 9's format, which Redis
  // wrongly reports as damage.
  bool blames_files(bool valkeys_format) const;

 private:
  bool loaded_ = false, refused_ = false, other_cause_ = false, is_valkey_ = false;
  bool crashed_loading_ = false, crashed_as_primary_ = false;
};

// Whether another member's data may replace that of this node's Redis.
bool has_primary_to_copy(const GroupView& view, const GroupState& state);

inline constexpr std::size_t kAsideFoldersMax = 3;

// One of the folders for damaged files.
struct AsideFolder {
  bool exists = false;
  bool has_namesake = false;  // the folder already has a file named like one that is to be moved
  Duration age{};  // time since the folder last changed; negative if the clock was set back
};

// Returns the index of the folder to move the files to, or an error that says why they must stay.
// `failed_loads` counts the consecutive starts for which blames_files() was true.
Result<std::size_t> choose_aside_folder(unsigned failed_loads, bool has_primary,
                                        const std::vector<AsideFolder>& folders);

// Reports that the Redis that this node starts (redis.command) cannot load the files in
// `directory`. `why_kept` says why the files were not moved away, and is empty outside a cluster.
Finding cannot_load(const std::string& directory, const std::string& why_kept);
Finding data_set_aside(const std::string& folder);

}  // namespace azimuth
