#include "health/merge/fork_records.h"

#include <algorithm>
#include <utility>

// A record and a question are each the words of one command. The file is a series of records.
// Readers ignore further words of a record, so that a later release can append some.
namespace azimuth::merge {
namespace {

constexpr std::string_view kForkRecordTitle = "fork", kForkQuestionTitle = "forks?";
constexpr Duration kFirstAskPause = milliseconds(100), kAskPauseMax = seconds(60);

std::string encode_record(const ForkRecord& record) {
  const auto& [fork, shared] = record;
  const SharedWrites writes = shared.rest.value_or(SharedWrites{});
  RecordWriter write;
  write(std::string(kForkRecordTitle), fork.replid, fork.offset, fork.from_files, shared.replid,
        shared.offset, writes.count, writes.hashes);
  return encode(write.record);
}

std::optional<ForkRecord> decode_record(const Words& words) {
  ForkRecord record;
  auto& [fork, shared] = record;
  SharedWrites& writes = shared.rest.emplace();
  std::string title;
  RecordReader read(words);
  read(title, fork.replid, fork.offset, fork.from_files, shared.replid, shared.offset, writes.count,
       writes.hashes);
  const bool is_sound =
      read.ok() && title == kForkRecordTitle && shared.offset <= fork.offset && writes.is_whole();
  return is_sound ? std::optional(record) : std::nullopt;
}

std::string encode_question(const std::vector<ForkPoint>& forks) {
  RecordWriter write;
  write(std::string(kForkQuestionTitle));
  for (const ForkPoint& fork : forks) write(fork.replid, fork.offset, fork.from_files);
  return encode(write.record);
}

std::vector<ForkPoint> decode_question(const Words& words) {
  std::vector<ForkPoint> forks;
  std::string title;
  RecordReader read(words);
  for (read(title); title == kForkQuestionTitle && !read.at_end();) {
    ForkPoint& fork = forks.emplace_back();
    read(fork.replid, fork.offset, fork.from_files);
  }
  return read.ok() ? forks : std::vector<ForkPoint>{};
}

bool has_fork(const std::vector<ForkPoint>& forks, const ForkPoint& fork) {
  return std::ranges::count(forks, fork) != 0;
}

}  // namespace

std::vector<ForkPoint> forks_in(const std::vector<Fork>& forks, const Origin& origin) {
  std::vector<ForkPoint> points;
  if (!forks.empty() && forks.front().epoch == origin.epoch && !origin.replid.empty())
    points.push_back(fork_at(origin));
  for (const Fork& each : forks) {
    const ForkPoint fork{each.replid, reach_of(forks, each.replid).value_or(UINT64_MAX)};
    if (fork.offset != UINT64_MAX && !has_fork(points, fork)) points.insert(points.begin(), fork);
  }
  return points;
}

ForkRecords::ForkRecords(std::string_view saved) {
  for (Words words; records_.size() < kRecordsMax;) {
    const std::size_t size = parse_command(saved, words);
    const auto record = size == 0 || size == kMalformed ? std::nullopt : decode_record(words);
    if (!record) return;
    records_.push_back(*record);
    saved.remove_prefix(size);
  }
}

void ForkRecords::want(Instant now, std::vector<ForkPoint> forks) {
  wanted_ = std::move(forks);
  ask_at_ = now;
  ask_pause_ = kFirstAskPause;
}

std::vector<ForkPoint> ForkRecords::missing() const {
  std::vector<ForkPoint> forks = wanted_;
  std::erase_if(forks, [&](const ForkPoint& fork) { return find(fork).has_value(); });
  return forks;
}

std::optional<SharedEnd> ForkRecords::find(const ForkPoint& fork) const {
  const auto found = std::ranges::find(records_, fork, &ForkRecord::fork);
  return found == records_.end() ? std::nullopt : std::optional(found->shared);
}

void ForkRecords::add(const ForkRecord& record) {
  keep(record);
  if (!has_fork(to_tell_, record.fork)) to_tell_.push_back(record.fork);
}

void ForkRecords::keep(const ForkRecord& record) {
  if (find(record.fork)) return;
  if (records_.size() == kRecordsMax) {
    const auto spare = std::ranges::find_if(
        records_, [&](const ForkRecord& each) { return !has_fork(wanted_, each.fork); });
    records_.erase(spare == records_.end() ? records_.begin() : spare);
  }
  records_.push_back(record);
  changed_ = true;
}

void ForkRecords::on_message(std::string_view message) {
  Words words;
  if (parse_command(message, words) != message.size()) return;
  if (const auto record = decode_record(words); record && has_fork(wanted_, record->fork))
    keep(*record);
  for (const ForkPoint& fork : decode_question(words)) {
    if (find(fork) && !has_fork(to_tell_, fork)) to_tell_.push_back(fork);
  }
}

std::vector<std::string> ForkRecords::take_messages(Instant now) {
  std::vector<std::string> messages;
  for (const ForkPoint& fork : std::exchange(to_tell_, {})) {
    if (const auto shared = find(fork)) messages.push_back(encode_record({fork, *shared}));
  }
  if (now < ask_at_) return messages;
  const std::vector<ForkPoint> forks = missing();
  if (!forks.empty()) messages.push_back(encode_question(forks));
  ask_at_ = forks.empty() ? kNever : now + ask_pause_;
  ask_pause_ = std::min(ask_pause_ + ask_pause_, kAskPauseMax);
  return messages;
}

bool ForkRecords::take_changed() { return std::exchange(changed_, false); }

std::string ForkRecords::text() const {
  std::string text;
  for (const ForkRecord& record : records_) text += encode_record(record);
  return text;
}

}  // namespace azimuth::merge
