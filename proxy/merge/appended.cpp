#include "proxy/merge/appended.h"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <string>
#include <utility>
#include <vector>

#include "health/operations/torn_aof.h"
#include "proxy/merge/survey.h"

namespace azimuth::merge {
namespace {

// The file and the backlog are read from their ends, in growing portions, until a portion is
// enough.
constexpr std::uint64_t kFirstPortionBytes = 256 * kKiB;
constexpr std::uint64_t kPortionGrowth = 4;
constexpr std::uint64_t kAofPortionBytesMax = 256 * kMiB;
constexpr std::uint64_t kBacklogPortionBytesMax = 64 * kMiB;

// Reads several files as one. They stay open, because a rewrite may delete them at any time.
class JoinedFiles {
 public:
  // A file that cannot be opened leaves a gap, so the files before it are dropped too.
  void append(const std::filesystem::path& path) {
    std::ifstream file(path, std::ios::binary | std::ios::ate);
    const std::streamoff size = file.tellg();
    if (size < 0) return files_.clear();
    files_.emplace_back(std::move(file), static_cast<std::uint64_t>(size));
  }

  // Returns the last `count` bytes, or as many as can be read.
  std::string last(std::uint64_t count) {
    std::string bytes;
    for (auto each = files_.rbegin(); each != files_.rend() && bytes.size() < count; ++each) {
      auto& [file, size] = *each;
      const std::uint64_t more = std::min<std::uint64_t>(size, count - bytes.size());
      bytes.insert(0, more, '\0');
      file.seekg(static_cast<std::streamoff>(size - more));
      if (!file.read(bytes.data(), static_cast<std::streamsize>(more))) return bytes.substr(more);
    }
    return bytes;
  }

 private:
  std::vector<std::pair<std::ifstream, std::uint64_t>> files_;
};

// Opens the files that hold the commands since the last finished rewrite. None can be opened if
// Redis runs as another user or in another container.
JoinedFiles open_appended(Redis& redis) {
  const auto setting = [&](const char* name) {
    const Reply reply = redis.reply_to({"CONFIG", "GET", name});
    return reply.elements.size() == 2 ? reply.elements[1].text.value_or("") : "";
  };
  const std::filesystem::path dir = setting("dir");
  const std::string folder = setting("appenddirname"), name = setting("appendfilename");
  JoinedFiles files, manifest;
  if (folder.empty()) {
    // Redis 6 has a single file. Without a preamble, rewritten data would look like new writes.
    if (setting("aof-use-rdb-preamble") == "yes") files.append(dir / name);
    return files;
  }
  manifest.append(dir / folder / (name + ".manifest"));
  for (const std::string& each : appended_files_in(manifest.last(kMiB)))
    files.append(dir / folder / each);
  return files;
}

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
  // The file may have grown since `now`.
  return to == from ? "" : open_appended(redis).last(to - from + kFirstPortionBytes);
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
  JoinedFiles files = open_appended(redis);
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
