#include "proxy/merge/appended.h"

#include <algorithm>
#include <string>

#include "proxy/merge/aof_files.h"
#include "proxy/merge/survey.h"

namespace azimuth::merge {
namespace {

// The file and the backlog are read from their ends, in growing portions, until a portion is
// enough.
constexpr std::uint64_t kFirstPortionBytes = 256 * kKiB;
constexpr std::uint64_t kPortionGrowth = 4;
constexpr std::uint64_t kAofPortionBytesMax = 256 * kMiB;
constexpr std::uint64_t kBacklogPortionBytesMax = 64 * kMiB;

// Returns a lower bound for the deletions that Redis itself has appended since its start. One HDEL
// may stand for many fields, and the latest deletions may still be in Redis's buffer.
std::uint64_t appended_expiries(const Info& info) {
  const bool of_fields = info.number("expired_subkeys") + info.number("expired_fields") != 0;
  const std::uint64_t all =
      info.number("expired_keys") + info.number("evicted_keys") + (of_fields ? 1 : 0);
  return all - std::min(all, info.number("aof_buffer_length") / encode({"DEL", ""}).size());
}

std::optional<SharedEnd> read_shared_end(const FormerPrimary& loser) {
  const Split& split = loser.split;
  if (split.evidence == Evidence::kUnplaced)
    return SharedEnd{loser.origin.replid, loser.origin.known.offset};
  if (!loser.primary || split.shared_replid.empty()) return std::nullopt;
  for (auto count = kFirstPortionBytes; count <= kBacklogPortionBytesMax; count *= kPortionGrowth) {
    const Info info = Redis(*loser.primary).info();
    if (info.text("master_replid") != loser.primary_replid)
      throw Failure("the primary has changed");
    const std::string stream = backlog_before(*loser.primary, info, split.fork, count);
    std::optional<SharedEnd> shared = shared_end_of(stream, split.fork);
    if (shared || stream.size() < count) return shared;
  }
  return std::nullopt;
}

}  // namespace

std::optional<std::string> appended_between(Redis& redis, const Info& before, const Info& now) {
  const std::uint64_t from = before.number("aof_current_size"), to = now.number("aof_current_size");
  const bool is_rewritten = now.number("aof_base_size") != before.number("aof_base_size");
  if (is_rewritten || to < from || now.number("aof_buffer_length") != 0) return std::nullopt;
  if (to == from) return "";
  AppendedFiles aof = open_appended(redis);
  if (!aof.access.is_readable()) return std::nullopt;
  // The file may have grown since `now`.
  return aof.files.last(to - from + kFirstPortionBytes);
}

bool may_delete(const std::optional<std::string>& appended, const std::string& key) {
  return !appended || appended->find(encode({"DEL", key})) != std::string::npos ||
         appended->find(encode({"UNLINK", key})) != std::string::npos;
}

bool may_have_evicted(const Info& info) {
  const std::uint64_t limit = info.number("maxmemory");
  return limit != 0 && info.text("maxmemory_policy") != "noeviction" &&
         info.number("used_memory") > limit / 2;
}

std::optional<AofTail> read_aof_tail(const FormerPrimary& loser, Redis& redis, const Info& info) {
  const Split& split = loser.split;
  const std::string& replid = loser.checkpoint.replid;
  if (info.number("aof_enabled") == 0 || replid.empty() || info.text("master_replid") == replid)
    return std::nullopt;
  if (!split.may_be_in_aof() && !loser.shares_origin()) return std::nullopt;
  JoinedFiles files = open_appended(redis).files;
  const std::optional<SharedEnd> shared = read_shared_end(loser);
  for (auto count = kFirstPortionBytes;; count *= kPortionGrowth) {
    const std::string bytes = files.last(count);
    const AofEnd file{.checkpoint = loser.checkpoint,
                      .bytes = bytes,
                      .has_more = bytes.size() == count && count < kAofPortionBytesMax,
                      .verbatim = !info.text("redis_version").starts_with("6."),
                      .expiries = appended_expiries(info),
                      .last_seen = loser.last_seen};
    std::optional<AofTail> tail = find_aof_tail(file, split.fork, shared);
    // A tail may differ from the one that was saved before another crash or election. Its units
    // would get other numbers, so the primary's stream would not show which of them are merged.
    if (tail && loser.has_saved) tail->exact = false;
    if (tail || !file.has_more) return tail;
  }
}

}  // namespace azimuth::merge
