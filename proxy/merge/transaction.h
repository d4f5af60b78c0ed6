// Runs the plans of a batch at the primary, as one transaction with the merge's marker.
#pragma once

#include <string>
#include <vector>

#include "health/merge/batch.h"
#include "proxy/merge/redis.h"

namespace azimuth::merge {

class Transaction {
 public:
  // Takes the commands out of the items that are not done. They must outlive this object.
  Transaction(Items items, const BatchPlanner& planner, std::string marker);

  // Returns false, and has written nothing, if a watched key or a guard has changed, or if a
  // command is too long to be guarded. A command that Redis refuses joins the losses of its item.
  bool run(Redis& redis);

 private:
  void add(Item& item);
  void select(int db);
  void frame(Command command);
  Command guarded() const;

  const std::string marker_;
  const Items items_;
  std::vector<Command> commands_;
  std::vector<Item*> owners_;  // of each command; null for SELECT and the marker's
  bool has_guards_ = false;
  int db_ = kUnknownDb;
  Stamp stamp_ = 0;
};

// Runs `commands` behind one write of the marker. Returns their replies; nothing if a watched key
// has changed.
std::optional<std::vector<Reply>> transact(Redis& redis, const std::string& marker,
                                           const std::vector<Command>& commands);

}  // namespace azimuth::merge
