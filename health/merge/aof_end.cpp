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
  // In a function library's source, the checkpoint is a quoted string.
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
  // The bytes may begin inside that checkpoint's command.
  const std::size_t first = std::min(rest.rfind('*', named), rest.find('*', named));
  rest.remove_prefix(std::min(first, rest.size()));

  LastWrite last;
  std::optional<Checkpoint> latest;
  std::uint64_t offset = 0;
  for (Words words; !rest.empty();) {
    const std::size_t size = parse_command(rest, words);
    if (size == 0 || size == kMalformed) return std::nullopt;
    rest.remove_prefix(size);
    offset += size;
    if (const std::optional<Checkpoint> stored = stored_by(words)) {
      // A write may lie between the offset that a checkpoint names and the checkpoint itself.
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
  // Redis appends a write to the file before it replicates the write. So a readable file takes
  // precedence over the last offset that this node saw.
  if (file.last_seen == fork && fork > file.checkpoint.offset)
    return fits || !last || file.has_expired;
  // If the stream is longer than the file, pub/sub messages may have pushed a write beyond `fork`.
  return fits && ((last->has_checkpoint_behind && file.last_seen <= fork) ||
                  fork - last->end <= kPingBytes);
}

}  // namespace azimuth::merge
