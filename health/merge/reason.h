// Why a value is in the file of losers; examples/manual/splits.md explains each.
#pragma once

#include <array>
#include <string_view>

namespace azimuth::merge::reason {

inline constexpr std::string_view kSuperseded = "superseded";
inline constexpr std::string_view kConflict = "conflict";
inline constexpr std::string_view kExcluded = "excluded";
inline constexpr std::string_view kForbidden = "forbidden";
inline constexpr std::string_view kUnknownCommand = "unknown-command";
inline constexpr std::string_view kRenumbered = "renumbered";
inline constexpr std::string_view kFinished = "finished";
inline constexpr std::string_view kNotCarried = "not-carried";
inline constexpr std::string_view kQuorumListeners = "quorum-listeners";
// The name of kQuorumListeners in older files.
inline constexpr std::string_view kUnacknowledged = "unacknowledged";
inline constexpr std::string_view kUnverified = "unverified";
inline constexpr std::string_view kUnmerged = "unmerged";
inline constexpr std::string_view kInherited = "inherited";
inline constexpr std::string_view kRefused = "refused";
inline constexpr std::string_view kTooLarge = "too-large";

inline constexpr std::array kAll = {kSuperseded,      kConflict,       kExcluded,   kForbidden,
                                    kUnknownCommand,  kRenumbered,     kFinished,   kNotCarried,
                                    kQuorumListeners, kUnacknowledged, kUnverified, kUnmerged,
                                    kInherited,       kRefused,        kTooLarge};

}  // namespace azimuth::merge::reason
