#include "proxy/base/slowlog.h"

#include <algorithm>
#include <functional>
#include <iterator>
#include <utility>

namespace azimuth {

namespace {

std::string clipped(std::string_view arg) {
  if (arg.size() <= kSlowlogArgBytesMax) return std::string(arg);
  return std::string(arg.substr(0, kSlowlogArgBytesMax)) + "... (" +
         std::to_string(arg.size() - kSlowlogArgBytesMax) + " more bytes)";
}

}  // namespace

Slowlog::Slowlog(std::atomic<uint64_t>& ids, uint64_t threshold_us, size_t entries_max)
    : ids_(ids), threshold_us_(threshold_us), entries_max_(entries_max) {}

void Slowlog::record(int64_t unix_time_s, uint64_t duration_us,
                     std::span<const std::string_view> args, uint64_t argc,
                     std::string_view client_address, std::string_view client_name) {
  if (entries_max_ == 0) return;
  SlowlogEntry entry;
  entry.id = ids_.fetch_add(1, std::memory_order_relaxed);
  entry.unix_time_s = unix_time_s;
  entry.duration_us = duration_us;
  entry.client_address = client_address;
  entry.client_name = clipped(client_name);

  argc = std::max<uint64_t>(argc, args.size());
  // If the arguments do not all fit, the last slot says how many were left out.
  const size_t slots = std::min<uint64_t>(argc, kSlowlogArgsMax);
  const size_t shown = std::min(args.size(), argc > slots ? slots - 1 : slots);
  entry.args.reserve(shown + 1);
  for (size_t i = 0; i < shown; ++i) entry.args.push_back(clipped(args[i]));
  if (argc > shown) {
    entry.args.push_back("... (" + std::to_string(argc - shown) + " more arguments)");
  }

  if (entries_.size() == entries_max_) entries_.pop_front();
  entries_.push_back(std::move(entry));
}

void Slowlog::configure(uint64_t threshold_us, size_t entries_max) {
  threshold_us_ = threshold_us;
  entries_max_ = entries_max;
  while (entries_.size() > entries_max_) entries_.pop_front();
}

void Slowlog::reset() { entries_.clear(); }

std::vector<SlowlogEntry> Slowlog::copy() const { return {entries_.begin(), entries_.end()}; }

std::vector<SlowlogEntry> merge_slowlogs(std::vector<std::vector<SlowlogEntry>> logs,
                                         size_t count) {
  std::vector<SlowlogEntry> merged;
  for (auto& log : logs) std::ranges::move(log, std::back_inserter(merged));
  std::ranges::sort(merged, std::greater<>(), &SlowlogEntry::id);
  if (merged.size() > count) merged.resize(count);
  return merged;
}

}  // namespace azimuth
