#include "health/history/seen_change.h"

#include <algorithm>
#include <format>
#include <utility>

namespace azimuth::history {
namespace {

std::string count_of_keys(std::uint64_t count) {
  return std::to_string(count) + (count == 1 ? " key" : " keys");
}

}  // namespace

SeenChange::SeenChange(Record record, SeenTerm former, ServerInfo heir,
                       std::map<std::string, std::string> others, Instant now)
    : record_(std::move(record)),
      former_(std::move(former)),
      heir_(std::move(heir)),
      others_(std::move(others)),
      since_(now) {}

// --- evidence ------------------------------------------------------------------------------------

void SeenChange::on_info(const std::string& id, const ServerInfo& info) {
  const ServerInfo& before = former_.info;
  if (info.run_id.empty() || info.loading) return;
  if (info.replid == before.replid) former_.reached = std::max(former_.reached, info.offset);
  const bool is_former = info.run_id == before.run_id, is_heir = info.run_id == heir_.run_id;
  const bool still_follows =
      info.replica && info.replid == before.replid && info.asked_at >= since_ && is_whole(info);
  if (is_former || is_heir || still_follows || has_continued(info)) others_.erase(id);
  if (state_ != Former::kAway) return;
  if (is_former && info.linked && info.replid != before.replid) {
    state_ = has_continued(info) && info.fork == heir_.fork ? Former::kContinues : Former::kCopied;
  } else if (id == former_.id && !is_former && !is_heir) {
    state_ = Former::kRestarted;
  }
}

// Whether the new primary's offsets up to its fork are those of the former one. An AOF may hold
// more than its offset says.
bool SeenChange::heir_continues() const {
  return !heir_.replid2.empty() && heir_.replid2 == former_.info.replid &&
         !(record_.kind == Kind::kRestart && heir_.appends);
}

std::uint64_t SeenChange::lacked_bytes() const {
  return heir_continues() ? former_.reached - std::min(former_.reached, heir_.fork) : 0;
}

// A restart or a full copy can bring the former replication id back, and so hide another term.
bool SeenChange::is_whole(const ServerInfo& info) const {
  return info.whole_since <= former_.info.asked_at;
}

// Whether a server has gone from the former primary's stream to the new one's by a partial resync.
bool SeenChange::has_continued(const ServerInfo& info) const {
  return heir_continues() && is_whole(info) && info.replid == heir_.replid &&
         info.replid2 == heir_.replid2;
}

bool SeenChange::is_proven() const {
  return state_ == Former::kContinues && others_.empty() && lacked_bytes() == 0 && !is_hopeless();
}

bool SeenChange::is_hopeless() const {
  return record_.from == record_.to || !heir_continues() || !is_whole(heir_) ||
         heir_.has_diverged || state_ == Former::kCopied || state_ == Former::kRestarted;
}

bool SeenChange::started_empty() const {
  const ServerInfo& before = former_.info;
  // The new primary has got as far as the count of the keys, so they were deleted since.
  if (heir_continues() && before.keys_offset <= heir_.fork) return false;
  // Clients may have written before the first poll, so what was loaded tells more than the keys.
  if (record_.kind == Kind::kRestart && !heir_.appends && heir_.loaded_nothing)
    return *heir_.loaded_nothing && before.keys != 0;
  return heir_.full && heir_.keys == 0 && before.lasting_keys != 0;
}

// --- the outcome ---------------------------------------------------------------------------------

// Returns what is known about the data with which the new primary began, or "".
std::string SeenChange::known_words() const {
  const std::string& to = record_.to;
  if (const std::uint64_t bytes = lacked_bytes(); bytes != 0) {
    return std::format(
        "{} began without at least {} bytes of the replication stream, which also carries pings",
        to, bytes);
  }
  if (heir_continues() || former_.info.replid.empty() || !heir_.full) return {};
  const bool from_aof = record_.kind == Kind::kRestart && heir_.appends;
  return std::format("{} {}; it had {} at its first poll, against {} before", to,
                     from_aof ? "has loaded its AOF" : "shows an unrelated replication id",
                     count_of_keys(heir_.keys), former_.info.keys);
}

// Returns why no proof has been found, or "" if known_words() says that.
std::string SeenChange::doubt_words() const {
  const std::string &from = record_.from, &to = record_.to;
  if (record_.kind == Kind::kReelection) return "another server may have taken writes meanwhile";
  if (from == to || !heir_continues() || lacked_bytes() != 0) return {};
  if (!is_whole(heir_)) return to + " may have restarted, or taken a full copy";
  if (heir_.has_diverged) return to + " had failed to apply a write";
  switch (state_) {
    case Former::kAway:
      return from + " has not been seen as a replica since";
    case Former::kCopied:
      return from + " did not simply continue as a replica of " + to;
    case Former::kRestarted:
      return from + " has restarted since";
    case Former::kContinues:
      break;
  }
  return std::format("{} had every write of {}, but {} may have been the primary in between", to,
                     from, others_.begin()->second);
}

Record SeenChange::record() const {
  Record record = record_;
  if (is_proven()) {
    record.fate = Fate::kNothingLost;
    record.quorum_kept = true;
    record.outcome = std::format("nothing lost: {} kept running, and had no write that {} lacked",
                                 record.from, record.to);
    return record;
  }
  record.fate = is_pending() ? Fate::kPending : Fate::kUnknown;
  record.lacked_bytes = lacked_bytes();
  if (started_empty()) {
    record.back.to = Back::To::kEmpty;
    record.outcome = std::format(
        "writes may be lost: {} started empty, although the primary had {} at its last poll",
        record.to, count_of_keys(former_.info.keys));
    return record;
  }
  record.outcome = is_pending() ? "not known yet, writes may be lost" : "writes may be lost";
  const char* separator = ": ";
  for (const std::string& part : {known_words(), doubt_words()}) {
    if (!part.empty()) record.outcome += std::exchange(separator, "; ") + part;
  }
  return record;
}

}  // namespace azimuth::history
