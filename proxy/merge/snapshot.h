// `data_dir/merge-ID.rdb`: all data of a Redis whose own writes can be neither merged nor filed.
// It is the last resort before that Redis is overwritten, and only an operator reads it.
//
// Invariants: a file has its name only once it is whole and durable. It takes half of the free
// space at most. An older one is removed only after a newer one is whole.
#pragma once

#include <cstddef>
#include <filesystem>
#include <string>

#include "proxy/merge/progress.h"
#include "proxy/merge/save.h"

namespace azimuth::merge {

inline constexpr std::size_t kSnapshotsKept = 3;

// Holds the id of a merge whose data an operator gives up.
inline constexpr const char* kDiscardName = "merge.discard";

// Makes one attempt, or throws Failure. Then it reports that the merge has failed because of `why`.
void keep_snapshot(const FormerPrimary& loser, const std::filesystem::path& data_dir,
                   const std::string& why, Progress& progress);

}  // namespace azimuth::merge
