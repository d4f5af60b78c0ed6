// Keeps the commands of a tail (a former primary's unreplicated writes) by key. A key or hash field
// may have expired or been evicted before its value is read. Its commands are then all that shows
// what clients wrote, and the conflict log gets them in place of a deletion. Pure.
#pragma once

#include <cstddef>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "health/merge/change.h"

namespace azimuth::merge {

class KeyCommands {
 public:
  // `db` is the database in which the tail begins. Beyond `bytes_max` of memory, all commands are
  // dropped, and a vanished value counts as deleted.
  KeyCommands(int db, std::size_t bytes_max) : db_(db), bytes_left_(bytes_max) {}

  // Takes the next command that a client may have caused. `touches` must have taken it already.
  void add(const Words& words, const Touches& touches);

  // Fills `Change::commands` if something is missing from the values in `change` that the tail has
  // not removed. `has_expired` tells that Redis itself has removed the key, or may have.
  void explain(Change& change, const Touch& touch, bool has_expired) const;

 private:
  using Key = std::pair<int, std::string>;
  struct Kept {
    std::vector<KeyCommand> commands;  // since the key was last replaced
    bool ends_deleted = false;
  };

  void keep(const Effect& effect, const Words& words);
  void forget(const Effect& flush_or_swap);
  void end_step(const Touches& touches);

  int db_;
  std::size_t bytes_left_;
  bool in_transaction_ = false;
  bool is_foreign_ = false;  // the open transaction is another member's merge
  std::map<Key, Kept> keys_;
  std::map<Key, std::size_t> step_;  // how many commands each key has got in the open transaction
};

}  // namespace azimuth::merge
