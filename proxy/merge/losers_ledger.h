// The ledger, `data_dir/losers.settled`, records which writes of the conflict log have been dealt
// with. The log itself is never changed, so that older releases can read it. A write is *open* if
// the data lacks it (health/merge/standing.h), and the ledger has not settled it.
//
// The ledger is only appended to, and a line that cannot be read is skipped:
//
//   applied ID | dismissed ID | refused ID | refused ID partly | refused ID restored
//   inherited REPLID BEGIN END MERGE | merged REPLID BEGIN END | unacknowledged MERGE
//
// Release 0.6.0 ignores the word after the ID, so it never applies those writes either.
//
// All functions block, and any thread may call them.
#pragma once

#include <cstdint>
#include <filesystem>
#include <set>
#include <stop_token>
#include <string>
#include <utility>
#include <vector>

#include "health/merge/standing.h"
#include "proxy/merge/losers.h"

namespace azimuth::merge {

inline constexpr const char* kLedgerName = "losers.settled";

// Names a write: the lines that one merge has logged for one change of a key. A damaged line and a
// kept file have ids too. The ids are stored, so their computation must not change.
using WriteId = std::uint64_t;
WriteId write_id(const LoggedLine& line);
WriteId kept_file_id(const std::filesystem::path& file);

enum class Settlement : std::uint8_t {
  kApplied,
  kDismissed,
  // The write may be in the data, wholly or partly: Redis refused one command of its transaction,
  // or an interrupted merge or replication may have written it. It stays open.
  kRefused,
  // Some lines of the write are applied, and the others were left out. It stays open, and is never
  // applied again.
  kPartlyApplied,
  // `--restore` has printed the write, so it may be in the data. It stays open.
  kRestored,
};

// These functions append to the ledger durably, or throw Failure.
void record_settlement(const std::filesystem::path& data_dir, Settlement settlement,
                       const std::vector<WriteId>& ids);
void record_inheritance(const std::filesystem::path& data_dir, const Inheritance& news);
// Records kRestored from outside the node, as the user who owns the log: the node could not open a
// ledger that root has created. Only for a process with one thread. Throws Failure.
void record_restoring(const std::filesystem::path& data_dir, const std::vector<WriteId>& ids);

// The ledger as it was when this object was made.
class LosersLedger {
 public:
  // Throws Failure if the ledger exists and cannot be read.
  explicit LosersLedger(std::filesystem::path data_dir);

  // A damaged line is open until it is dismissed.
  bool is_open(const LoggedLine& line) const;
  // `mark` is one of the settlements that leave a write open.
  bool has_mark(WriteId id, Settlement mark) const { return marks_.contains({id, mark}); }
  // If so, neither `--apply` nor `--restore` repeats the write, nor the rest of its transaction.
  bool may_be_in_data(WriteId id) const { return has_mark(id, Settlement::kRefused); }
  // Returns the snapshots and damaged tail files that nobody has dismissed.
  std::vector<std::filesystem::path> open_files() const;
  const Inheritance& inheritance() const { return inheritance_; }

 private:
  const std::filesystem::path data_dir_;
  std::vector<WriteId> settled_;  // sorted
  std::set<std::pair<WriteId, Settlement>> marks_;
  Inheritance inheritance_;
};

// Sorts `ids`, removes the duplicates, and returns how many are left.
std::uint64_t keep_distinct(std::vector<WriteId>& ids);

struct LosersTally {
  std::uint64_t open = 0, replaced = 0;  // numbers of writes
  bool has_inherited = false;            // some open write is inherited
  std::uint64_t warned = 0;              // the open writes, without those of a cache
};
// Counts the writes of `merge_id`, or all if it is empty. Throws Failure if the log cannot be read,
// or if `stop` is requested.
LosersTally tally_losers(const std::filesystem::path& data_dir, const LosersLedger& ledger,
                         const std::string& merge_id = {}, const std::stop_token& stop = {});

}  // namespace azimuth::merge
