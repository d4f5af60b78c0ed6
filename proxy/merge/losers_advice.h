// Decides what azimuth advises about the writes that a merge has set aside. It advises no step that
// may tear a transaction, destroy a newer value or repeat a write. Owned by the calling thread.
#pragma once

#include <filesystem>
#include <string>
#include <string_view>

namespace azimuth::merge {

// Why `--apply` and `--restore` leave a write out (LosersLedger::may_be_in_data()).
inline constexpr const char* kMayBeInData =
    "it may be in the data already, or partly; check it by hand";

// Returns why `--apply` holds back a line with the reason `why` unless --reason names it, or "".
// `is_compared` is OpenEntry::is_compared.
std::string doubt_about(std::string_view why, bool is_compared);

// Returns the next step for the open writes of `merge_id`, with the --reason that they need. It
// reads the conflict log, so it blocks, and the merge must have synced its lines. Never throws.
std::string how_to_restore(const std::filesystem::path& data_dir, const std::string& merge_id);

}  // namespace azimuth::merge
