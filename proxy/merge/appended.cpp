#include "proxy/merge/appended.h"

#include <algorithm>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "proxy/merge/aof_files.h"
#include "proxy/merge/shared_end.h"

namespace azimuth::merge {
namespace {

// The file is read from its end, in growing portions, until a portion is enough.
constexpr std::uint64_t kFirstPortionBytes = 256 * kKiB;
constexpr std::uint64_t kPortionGrowth = 4;
constexpr std::uint64_t kAofPortionBytesMax = 256 * kMiB;
constexpr std::uint64_t kLoadedEndBytesMax = 16 * kMiB;

constexpr std::string_view kEmptyWord = "$0\r\n\r\n";
// The member cannot rejoin while the primary is asked about deletions, so their number is limited.
constexpr std::size_t kDeletionsAskedMax = 50'000;

// Returns a lower bound for the keys and hash fields whose deletion Redis itself has appended
// between its start and `info`, without the last `unwritten` bytes.
std::uint64_t appended_expiries(const Info& info, std::uint64_t unwritten) {
  const std::uint64_t fields = info.number("expired_subkeys") + info.number("expired_fields");
  const std::uint64_t all = info.number("expired_keys") + info.number("evicted_keys") + fields;
  const std::size_t bytes_min = fields != 0 ? kEmptyWord.size() : encode({"DEL", ""}).size();
  return all - std::min(all, unwritten / bytes_min);
}

// The primary's backlog serves if no member has a record, as after an election under release 0.6.0.
std::optional<SharedEnd> shared_end_for(const FormerPrimary& loser) {
  const Split& split = loser.split;
  if (split.evidence == Evidence::kUnplaced)
    return loser.recorded.value_or(SharedEnd{loser.origin.replid, loser.origin.known.offset});
  if (loser.recorded || !loser.primary || split.shared_replid.empty()) return loser.recorded;
  return read_shared_end(*loser.primary, loser.primary_replid, split.fork);
}

bool is_late(const FormerPrimary& loser) {
  if (!loser.recorded) return false;
  if (!loser.primary || loser.split.evidence == Evidence::kUnplaced) return true;
  return !Redis(*loser.primary).info().backlog_reaches(loser.recorded->offset);
}

// Whether the primary may still have something that `deletions` remove. If it has nothing, none of
// them is logged, whoever made them.
bool may_be_missing(const FormerPrimary& loser, const std::vector<Deletion>& deletions) {
  if (deletions.empty()) return false;
  if (!loser.primary || deletions.size() > kDeletionsAskedMax) return true;
  std::map<int, std::vector<Command>> questions;
  for (const auto& [db, key, fields] : deletions) {
    if (db == kUnknownDb) return true;
    if (fields.empty()) questions[db].push_back({"EXISTS", key});
    for (const std::string& field : fields) questions[db].push_back({"HEXISTS", key, field});
  }
  Redis primary(*loser.primary);
  for (const auto& [db, commands] : questions) {
    primary.ask({"SELECT", std::to_string(db)});
    for (const Command& command : commands) primary.send(command);
    for (std::size_t left = commands.size(); left > 0; --left) {
      if (const Reply reply = primary.read(); reply.error || reply.number() != 0) return true;
    }
  }
  return false;
}

// Calls `search` with more and more of the end of `aof`, until it returns something. `info` is from
// before `aof` was opened. What Redis has appended since is left out: `info` does not count those
// expiries, so as many earlier ones could pass for the deletions of clients.
auto search_files(AppendedFiles& aof, const Info& info, std::uint64_t bytes_max, AofEnd file,
                  const auto& search) {
  const std::uint64_t buffered = info.number("aof_buffer_length");
  const std::uint64_t said = info.number("aof_current_size") + buffered;
  const std::uint64_t common = std::min(said, aof.bytes);
  const std::uint64_t end = aof.files.size() - std::min(aof.files.size(), aof.bytes - common);
  file.expiries = appended_expiries(info, std::min(buffered, said - common));
  for (auto count = kFirstPortionBytes;; count *= kPortionGrowth) {
    const std::string bytes = aof.files.read(end - std::min(end, count), std::min(end, count));
    file.bytes = bytes;
    file.has_more = count < end && count < bytes_max;
    auto found = search(file);
    if (found || !file.has_more) return found;
  }
}

std::string why_inexact(const std::optional<AofTail>& tail, const AppendedFiles& aof,
                        const std::optional<SharedEnd>& shared) {
  if (tail && tail->exact() && !tail->by_offsets) return {};
  if (!aof.access.is_readable()) return aof.access.why_unreadable();
  if (!shared) return "no member has a record of the fork";
  if (!tail && aof.files.size() > kAofPortionBytesMax)
    return "the fork is not in the last 256 MiB of its AOF";
  if (!tail) return "a rewrite has removed the fork from its AOF";
  return shared->rest ? "its AOF differs from the replication stream"
                      : "the new primary was elected from its files";
}

}  // namespace

// A fenced Redis takes writes only once the tap is attached, which gives it a backlog.
std::optional<SharedEnd> read_loaded_end(const Server& server, const std::string& run_id,
                                         const Checkpoint& checkpoint) {
  Redis redis(server);
  const Info before = redis.info();
  AppendedFiles aof = open_appended(redis);
  const Info after = redis.info();
  if (after.text("run_id") != run_id || after.text("repl_backlog_active") != "0")
    return std::nullopt;
  return search_files(aof, before, kLoadedEndBytesMax, {checkpoint}, loaded_end_of);
}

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

AofFinding read_aof_tail(const FormerPrimary& loser, Redis& redis, const Info& info) {
  const std::string& replid = loser.checkpoint.replid;
  if (loser.split.evidence == Evidence::kProcess || info.text("master_replid") == replid) return {};
  if (info.number("aof_enabled") == 0) return {.why = "its Redis has no AOF"};
  if (replid.empty()) return {.why = "its data has no checkpoint"};
  if (!loser.split.may_be_in_aof() && !loser.shares_origin())
    return {.why = "its AOF does not show where its own writes begin"};
  AppendedFiles aof = open_appended(redis);
  const std::optional<SharedEnd> shared = shared_end_for(loser);
  const AofEnd end{.checkpoint = loser.checkpoint,
                   .verbatim = !info.text("redis_version").starts_with("6."),
                   .last_seen = loser.last_seen};
  auto tail = search_files(aof, info, kAofPortionBytesMax, end, [&](const AofEnd& file) {
    return find_aof_tail(file, loser.split.fork, shared);
  });
  std::string why = why_inexact(tail, aof, shared);
  if (tail && !tail->commands.empty()) {
    tail->is_late = is_late(loser);
    const auto deletions = possible_expiries(*tail, redis.has_command("HPEXPIRETIME"));
    if (why.empty() && may_be_missing(loser, deletions))
      why = "the last deletions in its AOF may be expiries";
  }
  return {std::move(tail), std::move(why)};
}

}  // namespace azimuth::merge
