// Puts the commands of a replication stream into the file of losers, for writes whose values cannot
// be had. A transaction's commands are filed as one unit.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>

#include "proxy/merge/losers.h"

namespace azimuth::merge {

class CommandFiler {
 public:
  // What the command that writes a key is filed as. An empty reason leaves it out.
  struct Label {
    std::string_view reason;
    UnitId unit = 0;  // 0: that of its transaction, if any
  };
  using LabelOf = std::function<Label(int db, const std::string& key)>;

  // The stream begins in database `db`. `losers` must outlive this object.
  CommandFiler(LosersFile& losers, int db, LabelOf label_of)
      : losers_(losers), db_(db), label_of_(std::move(label_of)) {}

  // Takes the next command of the stream, which ends at `offset`.
  void operator()(const Words& words, std::uint64_t offset);

 private:
  LosersFile& losers_;
  int db_;
  LabelOf label_of_;
  UnitId unit_ = 0;      // of the open transaction
  bool merged_ = false;  // that transaction is a merge's, whose owner merges it again
};

}  // namespace azimuth::merge
