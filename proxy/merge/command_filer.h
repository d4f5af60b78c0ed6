// Puts the commands of a replication stream into the conflict log, for writes whose values cannot
// be read. A transaction's commands are logged as one unit. Owned by the merging thread.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>

#include "proxy/merge/losers.h"

namespace azimuth::merge {

// The reason and unit under which a command goes to the conflict log. With an empty reason, the
// command is not logged.
struct Label {
  std::string_view reason;
  UnitId unit = 0;  // if 0, the number of the enclosing transaction is used, if any
};
using LabelOf = std::function<Label(int db, const std::string& key)>;

// Labels every command with the reason `why`, which must outlive the result.
LabelOf all_as(std::string_view why);

class CommandFiler {
 public:
  // `db` is the database that is selected where the stream begins, and may be kUnknownDb. `losers`
  // must outlive this object.
  CommandFiler(LosersFile& losers, int db, LabelOf label_of)
      : losers_(losers), label_of_(std::move(label_of)), db_(db) {}

  // Takes the stream's next command, which ends at `offset`. Throws Failure.
  void add(const Words& words, std::uint64_t offset);

 private:
  LosersFile& losers_;
  const LabelOf label_of_;
  int db_;
  UnitId unit_ = 0;  // the number of the open transaction, or 0
  // True if the open transaction came from another member's merge. Such a transaction is not
  // logged, because that member will itself merge the same writes into the new primary.
  bool merged_ = false;
};

}  // namespace azimuth::merge
