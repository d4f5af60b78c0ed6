#include "proxy/group/merge/set_aside_watch.h"

#include <algorithm>
#include <chrono>

#include "proxy/base/log.h"
#include "proxy/base/no_thread.h"
#include "proxy/merge/losers_ledger.h"
#include "proxy/merge/tail_file.h"

namespace azimuth {
namespace {

constexpr Duration kRecountPause = milliseconds(500);
constexpr Duration kRecountRetry = seconds(30);
constexpr Duration kAskForMergedEvery = seconds(10);

std::string stamp_of_conflict_files(const std::filesystem::path& data_dir) {
  std::vector<std::filesystem::path> files = merge::merge_files(data_dir, ".rdb");
  for (const auto& file : merge::merge_files(data_dir, ".damaged")) files.push_back(file);
  for (const char* name : {merge::kOlderLosersName, merge::kLosersName, merge::kLedgerName})
    files.push_back(data_dir / name);
  merge::RecordWriter write;
  for (const std::filesystem::path& file : files) {
    std::error_code missing;
    write(std::filesystem::file_size(file, missing),
          std::filesystem::last_write_time(file, missing).time_since_epoch().count());
  }
  return merge::encode(write.record);
}

}  // namespace

std::string SetAsideWatch::on_tick(Instant now) {
  try {
    advance(now);
  } catch (const std::exception& failure) {
    log_warning("conflicts_not_counted", {{"reason", failure.what()}});
    due_ = true;
    look_at_ = now + kRecountRetry;
  }
  const bool asks = seen_.has_inherited && now >= ask_at_;
  if (asks) ask_at_ = now + kAskForMergedEvery;
  const bool tells = std::exchange(tells_, false) && !seen_.inheritance.merged.empty();
  return asks || tells ? to_text(merge::MergedRanges{asks, seen_.inheritance.merged}) : "";
}

void SetAsideWatch::on_message(std::string_view message) {
  const std::optional<merge::MergedRanges> told = merge::merged_ranges_from(message);
  if (!told) return;
  tells_ |= told->asks;
  for (const merge::StreamRange& range : told->ranges) {
    if (seen_.inheritance.is_news(range) && std::ranges::count(news_.merged, range) == 0)
      news_.merged.push_back(range);
  }
}

void SetAsideWatch::on_saved(const merge::Split& split) {
  if (!split.inherits()) return;
  // A member that has been the primary since has inherited the writes under the shared id.
  news_.inherited[split.id()] =
      split.shared_replid.empty()
          ? merge::StreamRange{split.replid, split.fork, split.begin}
          : merge::StreamRange{split.shared_replid, split.fork, split.shared_end};
}

void SetAsideWatch::on_unacknowledged(const std::string& merge_id) {
  if (!seen_.writes || seen_.inheritance.unacknowledged.contains(merge_id)) return;
  due_ |= news_.unacknowledged.insert(merge_id).second;
}

std::optional<SetAside> SetAsideWatch::open() const {
  if (!seen_.writes) return std::nullopt;
  return SetAside{*seen_.writes, seen_.files.size()};
}

void SetAsideWatch::advance(Instant now) {
  if (thread_.valid()) {
    if (thread_.wait_for(std::chrono::seconds(0)) == std::future_status::timeout) return;
    const Seen before = std::exchange(seen_, thread_.get());
    tells_ |= seen_.inheritance.merged != before.inheritance.merged;
    // News stays until it is on disk, since a full disk may have refused it.
    const merge::Inheritance& kept = seen_.inheritance;
    std::erase_if(news_.inherited,
                  [&](auto& each) { return std::ranges::count(kept.inherited, each) != 0; });
    std::erase_if(news_.merged,
                  [&](auto& each) { return std::ranges::count(kept.merged, each) != 0; });
    std::erase_if(news_.unacknowledged,
                  [&](auto& each) { return kept.unacknowledged.contains(each); });
    // A large log that keeps changing is read for at most half of the time.
    look_at_ = now + std::max(kRecountPause, now - began_);
  }
  if (now < look_at_ || !(due_ || open().value_or(SetAside{}).any())) return;
  began_ = now;
  try {
    thread_ = std::async(std::launch::async, look, data_dir_, seen_, news_, stop_.get_token());
    due_ = false;
  } catch (const std::system_error& no_thread) {
    log_no_thread("reading the conflict log", no_thread);
    look_at_ = now + kRecountPause;
  }
}

SetAsideWatch::Seen SetAsideWatch::look(const std::filesystem::path& data_dir, const Seen& seen,
                                        const merge::Inheritance& news,
                                        const std::stop_token& stop) {
  merge::record_inheritance(data_dir, news);
  const std::string stamp = stamp_of_conflict_files(data_dir);
  if (stamp == seen.stamp) return seen;
  const merge::LosersLedger ledger(data_dir);
  const merge::LosersTally tally = merge::tally_losers(data_dir, ledger, {}, stop);
  return {stamp, tally.warned, tally.has_inherited, ledger.open_files(), ledger.inheritance()};
}

}  // namespace azimuth
