#include "health/merge/custody.h"

#include <algorithm>

#include "conf/limits.h"
#include "conf/split_epoch.h"
#include "health/merge/record.h"
#include "health/merge/split.h"

namespace azimuth::merge {
namespace {

std::string text_of(const std::vector<Fork>& forks, const auto&... fields) {
  RecordWriter write;
  write(fields...);
  for (const Fork& fork : forks) write(fork.epoch, fork.replid, fork.begin);
  return encode(write.record);
}

bool read_text(std::string_view text, std::vector<Fork>& forks, auto&... fields) {
  Words record;
  if (parse_command(text, record) != text.size()) return false;
  RecordReader read(record);
  read(fields...);
  while (!read.at_end()) {
    Fork& fork = forks.emplace_back();
    read(fork.epoch, fork.replid, fork.begin);
  }
  return read.ok();
}

}  // namespace

std::string to_text(const Reign& reign) {
  return text_of(reign.forks, reign.since, reign.saved, reign.saved_before);
}

std::optional<Reign> reign_from(std::string_view text) {
  Reign reign;
  const bool ok = read_text(text, reign.forks, reign.since, reign.saved, reign.saved_before);
  return ok ? std::optional(reign) : std::nullopt;
}

// The first word tells it from the messages of news.h.
std::string to_text(const Past& past) {
  const auto& [history, origin, aof] = past;
  return text_of(history, std::string("past"), origin.epoch, origin.replid, origin.known,
                 origin.likely, aof.replid, aof.offset, aof.bytes, aof.base);
}

std::optional<Past> past_from(std::string_view text) {
  Past past;
  auto& [history, origin, aof] = past;
  std::string title;
  const bool ok = read_text(text, history, title, origin.epoch, origin.replid, origin.known,
                            origin.likely, aof.replid, aof.offset, aof.bytes, aof.base);
  return ok && title == "past" ? std::optional(past) : std::nullopt;
}

void Custody::observe(const std::vector<Fork>& forks, const std::string& leader,
                      const ReplidOf& replid_of) {
  const Fork& last = forks.back();
  if (!leader.empty() && !keepers_.contains(last.epoch)) {
    keepers_.emplace(last.epoch, Keeper{leader, last.replid});
    std::erase_if(keepers_, [&](const auto& keeper) {
      return std::ranges::count(forks, keeper.first, &Fork::epoch) == 0;
    });
  }
  for (auto& [epoch, keeper] : keepers_) {
    if (!keeper.heir.empty()) continue;
    const std::uint64_t reach = reach_of(forks, keeper.replid).value_or(UINT64_MAX);
    if (!is_split_epoch(last.epoch)) keeper.saves_from = std::min(keeper.saves_from, reach);
    // A Redis that leads again keeps its lineage, and has followed nobody.
    const std::string_view now = replid_of(keeper.node);
    const bool follows = now != keeper.replid && epoch_of(forks, now) > epoch;
    if (follows && reach <= keeper.saves_from) keeper.heir = now;
  }
}

void Custody::on_lead(const std::vector<Fork>& forks) {
  if (reign_.forks.empty() || reign_.forks.back().replid != forks.back().replid) {
    // A Redis that goes on under a new lineage still holds the tail that it has saved.
    const bool goes_on = !reign_.forks.empty() && reign_.saved <= forks.back().begin &&
                         epoch_of(forks, reign_.forks.back().replid) != 0;
    const std::uint64_t saved = goes_on ? reign_.saved : 0;
    reign_ = {forks, forks.back().epoch, saved, saved};
  } else if (reign_.forks.back() != forks.back()) {
    // The same Redis leads again. The old rows stay, since the fork may lie among them.
    reign_.saved_before = reign_.saved;
    if (reign_.forks.size() >= 2 * kForksMax) reign_.forks.pop_back();
    reign_.forks.push_back(forks.back());
  }
  for (auto fork = reign_.forks.rbegin(); fork != reign_.forks.rend(); ++fork) {
    if (fork->epoch >= reign_.since) continue;
    if (fork->replid != forks.back().replid && !has_passed_on(fork->epoch)) break;
    reign_.since = fork->epoch;
  }
}

bool Custody::has_passed_on(std::uint64_t epoch) const {
  const auto found = keepers_.find(epoch);
  return found != keepers_.end() && epoch_of(reign_.forks, found->second.heir) > epoch;
}

}  // namespace azimuth::merge
