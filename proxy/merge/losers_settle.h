// Applies or dismisses the open entries of the conflict log. An entry is applied at most once:
//
//   WATCH, read -> MULTI, add receipts, write, EXEC -> WAIT -> the ledger -> remove the receipts
//
// - A receipt is a write's id in the set kReceiptsKey. It is written in the entry's transaction, so
//   after a failover the data has both or neither. A later run skips the writes that have receipts.
// - A write that is left out gets no receipt, and stays open. One that is left out only in part
// gets
//   a second receipt, and stays open too.
// - Each transaction watches the receipts, so one that is still in flight cannot run beside its
//   repetition.
// - Each transaction sets a merge's marker key, so a deposed primary does not merge it again.
// - The receipts of inherited writes stay, because other members may have logged the same writes.
//
// A dry run reads and plans in the same way, and stops before MULTI.
//
// Both functions block and throw Failure. Apart from dry runs, only one thread may run them on a
// data_dir at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "proxy/merge/losers_command.h"
#include "proxy/merge/redis.h"

namespace azimuth::merge {

inline constexpr const char* kReceiptsKey = "azimuth:merge:applied";  // in database 0

struct SettledWrites {
  std::uint64_t writes = 0, files = 0;
  // The selected writes that stay open: with their whole entry, or although it was applied.
  std::uint64_t held_back = 0, left_out = 0;
  std::vector<std::string> obstacles, omissions;  // why, for the first few of each
};

// Takes the percentage that is done. It is called only where the work may stop, and may throw.
using OnSettling = std::function<void(std::uint64_t percent)>;
// Takes the next line of a dry run (losers_preview.h). It may throw.
using OnPreview = std::function<void(const std::string& line)>;

// `replicas` is the number of replicas that must have a write before it counts as applied.
SettledWrites apply_losers(const LosersOptions& wanted, Redis& primary, std::size_t replicas,
                           const OnSettling& report, const OnPreview& show);
// Also dismisses the kept files that `wanted` selects. Nothing is deleted.
SettledWrites dismiss_losers(const LosersOptions& wanted, const OnSettling& report);

}  // namespace azimuth::merge
