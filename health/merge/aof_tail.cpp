#include "health/merge/aof_tail.h"

#include <algorithm>
#include <cstddef>
#include <initializer_list>
#include <vector>

#include "conf/letters.h"
#include "health/merge/timeline.h"

namespace azimuth::merge {
namespace {

// Steps through the commands of an AOF or a replication stream.
class CommandWalk {
 public:
  explicit CommandWalk(std::string_view bytes, int db = kUnknownDb) : bytes_(bytes), db_(db) {}

  // Returns false if no whole command follows.
  bool next() {
    std::string_view ahead = rest();
    while (ahead.starts_with('#')) take_until(ahead, '\n');  // an annotation, such as a timestamp
    const std::size_t size = parse_command(ahead, words_);
    malformed_ = size == kMalformed;
    if (size == 0 || malformed_) return false;
    begin_ = bytes_.size() - ahead.size();
    end_ = begin_ + size;
    if (is({"select"})) read_number(words_.back(), db_);
    if (is({"multi", "exec"})) in_transaction_ = is({"multi"});
    return true;
  }
  // Like next(), but skips the commands in which a file and a stream differ. Even MULTI does: it is
  // left out if only one command of a transaction is passed on.
  bool next_write() {
    while (next()) {
      if (!is_framing() && !is({"ping", "replconf", "publish", "spublish", "script"})) return true;
    }
    return false;
  }

  bool is(std::initializer_list<std::string_view> names) const {
    return std::ranges::any_of(names,
                               [&](auto name) { return equal_ignoring_case(words_[0], name); });
  }
  bool is_framing() const { return is({"select", "multi", "exec"}); }
  const Words& words() const { return words_; }
  std::string_view command() const { return bytes_.substr(begin_, end_ - begin_); }
  std::string_view rest() const { return bytes_.substr(end_); }
  std::size_t begin() const { return begin_; }
  std::size_t end() const { return end_; }
  int db() const { return db_; }
  bool in_transaction() const { return in_transaction_; }
  bool malformed() const { return malformed_; }

 private:
  std::string_view bytes_;
  int db_;
  Words words_;
  std::size_t begin_ = 0, end_ = 0;
  bool in_transaction_ = false, malformed_ = false;
};

struct PlacedCheckpoint {
  Checkpoint checkpoint;
  std::size_t begin = 0, end = 0;  // the bytes of the command that stores it
  int db = kUnknownDb;             // the database that is selected there
};
using PlacedCheckpoints = std::vector<PlacedCheckpoint>;

// `bytes` may begin inside a value, which can look like commands. A parse error reveals that, so
// only the checkpoints after the last error count.
PlacedCheckpoints place_checkpoints(std::string_view bytes) {
  for (std::size_t from = 0; from < bytes.size();) {
    PlacedCheckpoints found;
    CommandWalk walk(bytes.substr(from));
    while (walk.next()) {
      const std::optional<Checkpoint> stored = stored_by(walk.words());
      if (!stored) continue;
      // The last SELECT may lie gigabytes back. But azimuth loads its library in database 0.
      const int db = walk.db() == kUnknownDb && walk.is({"function"}) ? 0 : walk.db();
      found.push_back({*stored, from + walk.begin(), from + walk.end(), db});
    }
    if (!found.empty() && !walk.malformed()) return found;
    from = next_command_start(bytes, from + walk.end(), walk.words());
  }
  return {};
}

// Returns the size of `commands` without the deletions that Redis has appended since its restart.
// REDIS: those begin with a SELECT. The last SELECT that fits is taken, so no client's DEL is cut.
std::size_t size_before_restart(std::string_view commands, std::uint64_t expiries) {
  const auto deletes = [](const CommandWalk& walk) { return walk.is({"del", "unlink", "hdel"}); };
  std::size_t last_write_end = 0, size = commands.size();
  if (expiries == 0) return size;
  std::uint64_t deletions = 0;
  for (CommandWalk walk(commands); walk.next_write();) {
    deletions = deletes(walk) ? deletions + 1 : 0;
    if (deletions == 0) last_write_end = walk.end();
  }
  for (CommandWalk walk(commands.substr(last_write_end)); deletions >= expiries && walk.next();) {
    if (walk.is({"select"})) size = last_write_end + walk.begin();
    if (deletes(walk)) --deletions;
  }
  return size;
}

// Returns the size of `commands` without a torn command or transaction, which Redis has not loaded.
std::size_t size_before_tear(std::string_view commands) {
  std::size_t size = 0;
  for (CommandWalk walk(commands); walk.next();) {
    if (!walk.in_transaction()) size = walk.end();
  }
  return size;
}

// Whether MULTI and EXEC alternate. They do not if Redis has appended to a torn transaction, and it
// is then unknown which commands Redis has loaded.
bool has_whole_transactions(std::string_view commands) {
  bool open = false;
  for (CommandWalk walk(commands); walk.next(); open = walk.in_transaction()) {
    if (walk.is({open ? "multi" : "exec"})) return false;
  }
  return !open;
}

AofTail tail_after(const CommandWalk& start, bool exact) {
  for (CommandWalk walk = start; walk.next_write();) {
    if (!is_bookkeeping(walk.words())) return {std::string(start.rest()), start.db(), exact};
  }
  return {};
}

// `start` and `stream` both follow the last shared checkpoint. Their writes can differ after
// redis.set_repl(), on Redis 6, or if Redis has appended to a file that ended before the fork.
AofTail tail_beyond(const CommandWalk& start, std::string_view stream) {
  CommandWalk file = start;
  for (CommandWalk shared(stream); shared.next_write();) {
    if (!file.next_write()) return {};
    if (file.command() != shared.command()) return tail_after(start, false);
  }
  for (CommandWalk ahead = file; ahead.next() && ahead.is({"select", "exec"});) file = ahead;
  return has_whole_transactions(file.rest()) ? tail_after(file, true) : tail_after(start, false);
}

// Judges by offsets alone whether `commands`, which begin with a checkpoint, have no write beyond
// `fork`. Each checkpoint gives a lower bound for the offsets of later commands.
bool ends_by(std::string_view commands, std::uint64_t fork, std::uint64_t last_seen) {
  std::uint64_t offset = 0, last_write_end = 0;
  bool has_checkpoint_behind = false;
  for (CommandWalk walk(commands); walk.next();) {
    const std::size_t size = walk.command().size();
    offset += size;
    if (const std::optional<Checkpoint> stored = stored_by(walk.words())) {
      // If the count was too low, assume that the last write ends here. A write may lie between the
      // offset that a checkpoint names and the command that stores it.
      if (stored->offset + size > offset) last_write_end = offset = stored->offset + size;
      has_checkpoint_behind = true;
    } else if (!is_bookkeeping(walk.words()) || !has_checkpoint_behind) {
      last_write_end = offset;
      has_checkpoint_behind = false;
    }
  }
  // The write may really end beyond `fork`. Trust the bound only if this node saw the stream end
  // there, or if a later checkpoint supports it.
  return last_write_end <= fork &&
         (last_seen == fork || (has_checkpoint_behind && last_seen < fork));
}

// The remaining functions take `written`, the part of `file.bytes` that Redis has loaded, and the
// checkpoints in that part.

std::optional<AofTail> tail_by_offsets(const AofEnd& file, std::string_view written,
                                       const PlacedCheckpoints& placed, std::uint64_t fork) {
  const auto is_own = [&](const PlacedCheckpoint& each) {
    return each.checkpoint.replid == file.checkpoint.replid;
  };
  const PlacedCheckpoint& first =
      file.verbatim ? *std::ranges::find_if(placed, is_own) : placed.back();
  if (ends_by(written.substr(first.begin), fork, file.last_seen)) return AofTail{};
  // A checkpoint may lie beyond the fork although it names an earlier offset. But that offset is
  // read after the previous checkpoint was stored, so the previous one is shared.
  for (std::size_t i = placed.size() - 1; i > 0; --i) {
    const PlacedCheckpoint& previous = placed[i - 1];
    if (placed[i].checkpoint.offset <= fork && placed[i].checkpoint != previous.checkpoint)
      return tail_after(CommandWalk(written.substr(previous.end), previous.db), false);
  }
  return std::nullopt;
}

std::optional<AofTail> tail_by_checkpoint(const AofEnd& file, std::string_view written,
                                          const PlacedCheckpoints& placed,
                                          const SharedEnd& shared) {
  const auto anchor = std::ranges::find_if(placed, [&](const PlacedCheckpoint& each) {
    return each.checkpoint.replid == shared.replid && each.checkpoint.offset == shared.offset;
  });
  // Only an earlier checkpoint shows that this one is no repetition.
  if (anchor == placed.end() || (anchor == placed.begin() && file.has_more)) return std::nullopt;
  const CommandWalk start(written.substr(anchor->end), anchor->db);
  return shared.rest ? tail_beyond(start, *shared.rest) : tail_after(start, false);
}

}  // namespace

std::optional<Checkpoint> stored_by(const Words& words) {
  if (!is_about_checkpoint(words)) return std::nullopt;
  std::string_view text = words.back();
  // A checkpoint may be stored as a Redis function library. The library's source begins with `#`
  // and holds the checkpoint as a quoted string.
  if (text.starts_with('#')) take_until(text, '\'');
  return checkpoint_from(take_until(text, '\''));
}

// A checkpoint is repeated if Redis's reply was lost. The first copy counts, in the stream as in
// the file. All copies lie after the offset that they name.
std::optional<SharedEnd> shared_end_of(std::string_view stream, std::uint64_t fork) {
  const PlacedCheckpoints placed = place_checkpoints(stream);
  if (placed.empty()) return std::nullopt;
  const Checkpoint& last = placed.back().checkpoint;
  if (last.offset > fork || fork - last.offset > stream.size()) return std::nullopt;
  const auto first = std::ranges::find(placed, last, &PlacedCheckpoint::checkpoint);
  return SharedEnd{last.replid, last.offset, std::string(stream.substr(first->end))};
}

std::optional<AofTail> find_aof_tail(const AofEnd& file, std::uint64_t fork,
                                     const std::optional<SharedEnd>& shared) {
  const PlacedCheckpoints placed = place_checkpoints(file.bytes);
  if (placed.empty() ? file.has_more : placed.back().checkpoint != file.checkpoint)
    return std::nullopt;
  // The file ends before the last shared checkpoint, as is usual after a power cut under load.
  if (shared && file.checkpoint.offset < shared->offset) return AofTail{};
  if (placed.empty()) {
    const bool was_replicated = file.last_seen == fork && fork > file.checkpoint.offset;
    return was_replicated ? std::optional(AofTail{}) : std::nullopt;
  }
  const std::string_view last = file.bytes.substr(placed.back().end);
  const std::size_t restart = size_before_restart(last, file.expiries);
  const std::string_view written =
      file.bytes.substr(0, placed.back().end + size_before_tear(last.substr(0, restart)));
  std::optional<AofTail> tail = shared ? tail_by_checkpoint(file, written, placed, *shared)
                                       : tail_by_offsets(file, written, placed, fork);
  if (tail && !tail->commands.empty()) tail->expiries = last.substr(restart);
  return tail;
}

// The count catches up with the bytes that the file lacks at each clock record and checkpoint.
std::uint64_t replay_aof(std::string_view commands, std::uint64_t begin,
                         const std::function<void(const Words&, std::uint64_t)>& take) {
  std::uint64_t offset = begin;
  Timeline timeline;
  for (CommandWalk walk(commands); walk.next();) {
    timeline.add(walk.words());
    const std::uint64_t named = stored_by(walk.words()).value_or(Checkpoint{}).offset;
    offset = std::max({offset, timeline.end(), named}) + walk.command().size();
    take(walk.words(), offset);
  }
  return offset;
}

}  // namespace azimuth::merge
