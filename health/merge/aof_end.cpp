// Compares the end of a former primary's append-only file with `fork`, the replication offset at
// which the new primary's history diverged.
#include "health/merge/aof_end.h"

#include <algorithm>
#include <optional>

#include "conf/letters.h"
#include "health/merge/command.h"
#include "health/merge/timeline.h"

namespace azimuth::merge {
namespace {

struct LastWrite {
  std::uint64_t end = 0;  // a lower bound for the replication offset at which the write ends
  bool has_checkpoint_behind = false;
};

std::optional<Checkpoint> stored_by(const Words& words) {
  if (!is_about_checkpoint(words)) return std::nullopt;
  std::string_view text = words.back();
  // A checkpoint may be stored as a Redis function library. The library's source begins with `#`
  // and holds the checkpoint as a quoted string.
  if (text.starts_with('#')) take_until(text, '\'');
  return checkpoint_from(take_until(text, '\''));
}

// Locates the file's last write in the replication stream. The file has the stream's commands,
// except for pings and pub/sub messages. So each checkpoint gives a lower bound for the offsets of
// later commands. Returns nothing if the bytes do not belong to the loaded data.
std::optional<LastWrite> last_write_in(const AofEnd& file) {
  std::string_view rest = file.bytes;
  const std::string& replid = file.checkpoint.replid;
  const std::size_t named = file.verbatim ? rest.find(replid) : rest.rfind(replid);
  if (named == rest.npos) return std::nullopt;
  // Start parsing at the command that stores the checkpoint found above. `file.bytes` is only the
  // end of the file, so that command's beginning may be cut off. Then start at the next command.
  const std::size_t first = std::min(rest.rfind('*', named), rest.find('*', named));
  rest.remove_prefix(std::min(first, rest.size()));

  LastWrite last;
  std::optional<Checkpoint> latest;
  std::uint64_t offset = 0;
  for (Words words; !rest.empty();) {
    // Redis writes annotations, such as the "#TS:" of aof-timestamp-enabled, only to the file.
    if (rest.starts_with('#')) {
      take_until(rest, '\n');
      continue;
    }
    const std::size_t size = parse_command(rest, words);
    if (size == 0 || size == kMalformed) return std::nullopt;
    rest.remove_prefix(size);
    offset += size;
    if (const std::optional<Checkpoint> stored = stored_by(words)) {
      // The offset in the checkpoint may be higher than the offset counted so far. Then correct the
      // count, and assume that the last write ends here. That is the cautious choice, because a
      // write may lie between the offset that a checkpoint names and the command that stores it.
      if (stored->offset + size > offset) last.end = offset = stored->offset + size;
      last.has_checkpoint_behind = true;
      latest = stored;
    } else if (!is_bookkeeping(words) || !last.has_checkpoint_behind) {
      last = {offset, false};
    }
  }
  return latest == file.checkpoint ? std::optional(last) : std::nullopt;
}

}  // namespace

bool ends_by(const AofEnd& file, std::uint64_t fork) {
  const std::optional<LastWrite> last = last_write_in(file);
  const bool fits = last && last->end <= fork;
  // This node saw the replication stream end exactly at `fork`, which suggests that no write
  // follows. But Redis appends a write to the file before replicating it, so the file must still be
  // checked. That check is skipped only if the file is unusable, or if Redis has appended deletions
  // of expired keys since the restart.
  if (file.last_seen == fork && fork > file.checkpoint.offset)
    return fits || !last || file.has_expired;
  // `last->end` is only a lower bound, because the file lacks the stream's pub/sub messages. So the
  // write may really end beyond `fork`. Trust the bound only if a later checkpoint supports it, or
  // if the gap to `fork` is no longer than a PING.
  return fits && ((last->has_checkpoint_behind && file.last_seen <= fork) ||
                  fork - last->end <= kPingBytes);
}

}  // namespace azimuth::merge
