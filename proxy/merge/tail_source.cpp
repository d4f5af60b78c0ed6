#include "proxy/merge/tail_source.h"

#include <algorithm>
#include <cstddef>
#include <string_view>

#include "proxy/merge/losers_ledger.h"

namespace azimuth::merge {
namespace {

// If neither the backlog nor an AOF has the tail, the whole data set is compared. These constants
// limit the size of that data set, because the member cannot rejoin the cluster while its data is
// being read.
constexpr std::uint64_t kComparedKeysMax = 250'000;
constexpr std::uint64_t kComparedBytesMax = 256 * kMiB;

}  // namespace

TailSource::TailSource(const FormerPrimary& loser, Redis& redis, const Info& info)
    : loser_(loser), split_(loser.split), finding_(read_aof_tail(loser, redis, info)) {
  const std::optional<AofTail>& tail = finding_.tail;
  if (!tail) {
    has_commands_ = split_.evidence == Evidence::kProcess && info.backlog_reaches(split_.begin);
    if (has_commands_) split_.end = info.number("master_repl_offset");
    return;
  }
  const std::string_view commands = tail->commands;
  const auto offset_after = [&](std::size_t bytes) {
    return replay_aof(commands.substr(0, bytes), split_.begin, [](const Words&, std::uint64_t) {});
  };
  has_commands_ = true;
  split_.end = offset_after(commands.size());
  if (tail->doubtful != 0) doubt_ends_ = offset_after(tail->doubtful);
  // An earlier save may have covered any part of this tail, and its merge may have written that.
  if (loser.has_saved && !commands.empty()) {
    doubt_ends_ = split_.end;
    finding_.why = "some of its last writes were saved once before";
  }
}

std::string TailSource::why_inexact() const {
  if (!finding_.why.empty()) return finding_.why;
  return has_commands_ ? "its last writes could not be listed"
                       : "its backlog lacks its last writes";
}

bool TailSource::was_formerly_compared() const {
  const std::optional<AofTail>& tail = aof();
  return tail && (tail->is_late || doubt_ends_ != 0 || split_.evidence == Evidence::kUnplaced);
}

bool TailSource::was_merged(const std::filesystem::path& data_dir) const {
  if (!aof()) return false;
  const LosersLedger ledger(data_dir);
  return std::ranges::any_of(ledger.inheritance().merged, [&](const StreamRange& range) {
    return range.replid == split_.replid && range.begin == split_.begin && range.holds(split_.end);
  });
}

// An AOF gives a tail only if the loser holds no inherited writes (Split::may_be_in_aof()).
std::optional<AofReading> TailSource::reading(bool saved) const {
  if (split_.evidence == Evidence::kProcess || split_.evidence == Evidence::kCopied)
    return std::nullopt;
  const bool exact = saved && is_exact() && aof() && finding_.why.empty();
  return AofReading{split_.id(), exact, exact ? "" : why_inexact()};
}

void TailSource::each_command(std::uint64_t begin, std::uint64_t end,
                              const TakeCommand& take) const {
  if (const std::optional<AofTail>& tail = aof())
    replay_aof(tail->commands, begin, take);
  else
    Feed(loser_.server, split_.replid, begin).read_commands(end, take);
}

Survey TailSource::survey(std::uint64_t begin, std::uint64_t end) const {
  Survey survey;
  each_command(begin, end, [&](const Words& words, std::uint64_t) { survey.add(words); });
  return survey;
}

Touches TailSource::list_all_keys(Redis& redis, const Info& info) const {
  if (split_.evidence == Evidence::kUnplaced) throw LastingFailure("the written keys are unknown");
  // Redis computes used_memory_dataset by subtracting an estimate of its overhead. For a small
  // data set the result can wrap around to a huge number, so cap it at used_memory.
  const std::uint64_t bytes =
      std::min(info.number("used_memory_dataset"), info.number("used_memory"));
  if (info.keys() > kComparedKeysMax || bytes > kComparedBytesMax) {
    throw LastingFailure("the local Redis has too much data to compare, and " + why_inexact());
  }
  Touches touches = Touches::of_loser(0);
  redis.scan([&](int db, const std::string& key) {
    // The key counts as replaced. The lowest timestamp keeps its value from overriding a known
    // write of the new primary.
    Touch& touch = touches.track(db, key);
    touch.written = touch.replaced = touch.ttl = 1;
    touch.offset = split_.end;
    return true;
  });
  return touches;
}

}  // namespace azimuth::merge
