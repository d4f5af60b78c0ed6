#include "proxy/merge/survey.h"

#include <algorithm>
#include <cstddef>
#include <map>
#include <vector>

#include "conf/letters.h"
#include "health/merge/effects.h"
#include "session/checkpoint.h"

namespace azimuth::merge {

std::string backlog_before(const Server& server, const Info& info, std::uint64_t offset,
                           std::uint64_t count) {
  // A full backlog keeps dropping its oldest bytes, so stay this far from its start.
  constexpr std::uint64_t kMargin = 256 * kKiB;
  const bool full =
      info.number("repl_backlog_histlen") + kMargin >= info.number("repl_backlog_size");
  const std::uint64_t oldest =
      info.number("repl_backlog_first_byte_offset") - 1 + (full ? kMargin : 0);
  if (!info.backlog_reaches(offset) || oldest >= offset) return {};
  count = std::min(count, offset - oldest);
  return Feed(server, info.text("master_replid"), offset - count).read_bytes(count);
}

void Survey::add(const Words& words) {
  constexpr std::size_t kKeysMax = 1000;
  timeline_.add(words);
  selected_ = selected_ || equal_ignoring_case(words[0], "select");
  if (selected_) return;
  has_clock_record_ = has_clock_record_ || is_clock_record(words);
  if (keys_.size() >= kKeysMax) return;
  // For an unknown command, insert an empty key as a placeholder. `keys_` is then not empty, which
  // tells find_database() that some write depends on the database.
  for (const Effect& effect : effects_of(words, 0).value_or(std::vector<Effect>(1))) {
    keys_.insert(effect.key);
  }
}

std::optional<int> Survey::find_database(const Server& server, std::uint64_t offset) const {
  if (has_clock_record_) return 0;
  if (keys_.empty()) return kUnknownDb;
  return last_selected(backlog_before(server, Redis(server).info(), offset, 16 * kMiB));
}

std::optional<int> Survey::guess_database(const Server& server) const {
  Redis redis(server);
  std::map<int, std::uint64_t> candidates = redis.info().keyspace();
  std::erase_if(candidates, [&](const auto& candidate) {
    const Command select = {"SELECT", std::to_string(candidate.first)};
    return candidate.second == 1 && redis.look_up({kCheckpointKey}, {select})[0].type != "none";
  });
  if (candidates.size() > 1) {
    const std::vector<std::string> keys(keys_.begin(), keys_.end());
    std::erase_if(candidates, [&](const auto& candidate) {
      const auto found = redis.look_up(keys, {{"SELECT", std::to_string(candidate.first)}});
      return std::ranges::all_of(found, [](const auto& key) { return key.type == "none"; });
    });
  }
  return candidates.size() == 1 ? std::optional(candidates.begin()->first) : std::nullopt;
}

}  // namespace azimuth::merge
