// The latest records of a node's PrimaryObservers, as one report. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "health/history/record.h"

namespace azimuth::history {

class SeenRecords {
 public:
  static constexpr std::size_t kRecordsMax = 128;

  explicit SeenRecords(std::int64_t since_unix_ms) : since_unix_ms_(since_unix_ms) {}

  // Returns the number that names the record in the next two functions. Drops the oldest record if
  // there are too many.
  std::uint64_t add(Record record);
  void update(std::uint64_t number, const Record& record);
  // Like update(), for a record's final outcome.
  void end(std::uint64_t number, Record record);

  // Returns the records that have ended since the last call, even those that were dropped.
  std::vector<Record> take_ended() { return std::exchange(ended_, {}); }
  // Never null. The same object is returned until the records change.
  const std::shared_ptr<const Report>& report() const;

 private:
  std::int64_t since_unix_ms_;
  std::map<std::uint64_t, Record> records_;  // by number
  std::vector<Record> ended_;
  std::uint64_t revision_ = 0;
  mutable std::shared_ptr<const Report> report_;
};

}  // namespace azimuth::history
