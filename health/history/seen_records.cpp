#include "health/history/seen_records.h"

#include "health/base/lookup.h"

namespace azimuth::history {

std::uint64_t SeenRecords::add(Record record) {
  if (records_.size() == kRecordsMax) records_.erase(records_.begin());
  records_.emplace(++revision_, std::move(record));
  return revision_;
}

void SeenRecords::update(std::uint64_t number, const Record& record) {
  Record* const kept = find_in(records_, number);
  if (kept == nullptr || *kept == record) return;
  *kept = record;
  ++revision_;
}

void SeenRecords::end(std::uint64_t number, Record record) {
  update(number, record);
  ended_.push_back(std::move(record));
}

const std::shared_ptr<const Report>& SeenRecords::report() const {
  if (report_ && report_->revision == revision_) return report_;
  Report report;
  for (const auto& [number, record] : records_) report.records.push_back(record);
  report.revision = revision_;
  report.seen_since_unix_ms = since_unix_ms_;
  report_ = std::make_shared<const Report>(std::move(report));
  return report_;
}

}  // namespace azimuth::history
