#include "health/merge/aof_tail.h"

#include <algorithm>
#include <cstddef>
#include <initializer_list>
#include <vector>

#include "conf/fnv.h"
#include "conf/letters.h"
#include "health/merge/timeline.h"

namespace azimuth::merge {
namespace {

bool is_among(std::string_view word, std::initializer_list<std::string_view> names) {
  return std::ranges::any_of(names, [&](auto name) { return equal_ignoring_case(word, name); });
}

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
    return is_among(words_[0], names);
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

// Unless `bytes` are a whole file, they may begin inside a value, which can look like commands. A
// parse error reveals that, so only the checkpoints after the last error count.
PlacedCheckpoints place_checkpoints(std::string_view bytes, bool is_whole) {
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
    if ((!found.empty() || (is_whole && from == 0)) && !walk.malformed()) return found;
    from = next_command_start(bytes, from + walk.end(), walk.words());
  }
  return {};
}

// Returns how many expiries the command at `walk` can stand for. Redis counts each hash field.
std::uint64_t deletions_at(const CommandWalk& walk) {
  if (walk.is({"hdel"})) return std::max<std::size_t>(walk.words().size(), 2) - 2;
  return walk.is({"del", "unlink"}) ? 1 : 0;
}

// Returns the size of `commands` without the deletions that Redis has appended since its restart.
// REDIS: those begin with a SELECT. The last SELECT that fits is taken, so no client's DEL is cut.
std::size_t size_before_restart(std::string_view commands, std::uint64_t expiries) {
  std::size_t last_write_end = 0, size = commands.size();
  if (expiries == 0) return size;
  std::uint64_t deletions = 0;
  for (CommandWalk walk(commands); walk.next_write();) {
    deletions = deletions_at(walk) != 0 ? deletions + deletions_at(walk) : 0;
    if (deletions == 0) last_write_end = walk.end();
  }
  for (CommandWalk walk(commands.substr(last_write_end)); deletions >= expiries && walk.next();) {
    if (walk.is({"select"})) size = last_write_end + walk.begin();
    deletions -= deletions_at(walk);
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

bool has_write(std::string_view commands) {
  for (CommandWalk walk(commands); walk.next_write();) {
    if (!is_bookkeeping(walk.words())) return true;
  }
  return false;
}

AofTail tail_after(const CommandWalk& start) {
  return has_write(start.rest()) ? AofTail{std::string(start.rest()), start.db()} : AofTail{};
}

// The fork lies somewhere between `start` and the first checkpoint that `is_unshared`.
AofTail doubtful_tail_after(const CommandWalk& start, const auto& is_unshared) {
  AofTail tail = tail_after(start);
  CommandWalk walk(tail.commands);
  while (walk.next()) {
    if (const auto stored = stored_by(walk.words()); stored && is_unshared(*stored)) break;
  }
  while (walk.in_transaction() && walk.next()) continue;
  const std::string_view before = std::string_view(tail.commands).substr(0, walk.end());
  if (!has_whole_transactions(walk.rest()))
    tail.doubtful = tail.commands.size();
  else if (has_write(before) || !has_whole_transactions(before))
    tail.doubtful = before.size();
  return tail;
}

// Returns what is hashed of a write: one text, or two for a SET with a TTL. REDIS: release 6
// appends such a SET as SET and PEXPIREAT, and every form of EXPIRE as PEXPIREAT.
std::vector<std::string> outlines_of(const CommandWalk& walk) {
  const Words& words = walk.words();
  const std::string key(words.size() > 1 ? words[1] : "");
  if (walk.is({"expire", "pexpire", "expireat", "pexpireat"})) return {"ttl " + key};
  if (walk.is({"setex", "psetex"})) return {"set " + key, "ttl " + key};
  if (walk.is({"set"})) {
    for (std::size_t option = 3; option < words.size(); ++option) {
      if (is_among(words[option], {"ex", "px", "exat", "pxat"}))
        return {"set " + key, "ttl " + key};
    }
    return {"set " + key};
  }
  std::string outline = std::string(words[0]) + ' ' + key;
  for (const std::string_view word : words) outline += ' ' + std::to_string(word.size());
  return {outline};
}

// Advances `walk` by `count` writes, or as far as it goes, and describes those that it has passed.
// The hashes lie where they would if there were `count` writes.
SharedWrites pass_writes(CommandWalk& walk, std::uint64_t count) {
  const std::uint64_t stride = SharedWrites{count}.stride();
  SharedWrites passed;
  for (std::uint64_t hash = fnv1a(""); passed.count < count && walk.next_write();) {
    for (const std::string& outline : outlines_of(walk)) {
      hash = fnv1a("\n", fnv1a(outline, hash));
      if (++passed.count % stride == 0 || passed.count >= count)
        passed.hashes.push_back(static_cast<std::uint32_t>(hash ^ (hash >> 32U)));
    }
  }
  return passed;
}

SharedWrites writes_in(std::string_view stream) {
  std::uint64_t count = 0;
  for (CommandWalk counter(stream); counter.next_write();) count += outlines_of(counter).size();
  CommandWalk walk(stream);
  return pass_writes(walk, count);
}

// `start` follows the last shared checkpoint in the file, and `goes_on` says whether a later one
// follows. Returns nothing if the file's writes differ from `shared`. They can after
// redis.set_repl(), or if Redis has appended to a file that ended before the fork.
std::optional<AofTail> tail_beyond(const CommandWalk& start, const SharedWrites& shared,
                                   bool goes_on) {
  CommandWalk file = start;
  const SharedWrites found = pass_writes(file, shared.count);
  if (std::ranges::mismatch(found.hashes, shared.hashes).in1 != found.hashes.end())
    return std::nullopt;
  if (found.count < shared.count) return goes_on ? std::nullopt : std::optional(AofTail{});
  for (CommandWalk ahead = file; ahead.next() && ahead.is({"select", "exec"});) file = ahead;
  return has_whole_transactions(file.rest()) ? std::optional(tail_after(file)) : std::nullopt;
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

// Returns the part of `file.bytes` that Redis has loaded. Its last checkpoint ends at `placed_end`.
std::string_view loaded_part(const AofEnd& file, std::size_t placed_end) {
  const std::string_view last = file.bytes.substr(placed_end);
  const std::size_t restart = size_before_restart(last, file.expiries);
  return file.bytes.substr(0, placed_end + size_before_tear(last.substr(0, restart)));
}

// Returns the first copy of the checkpoint that `shared` names, or null if that is not in sight.
const PlacedCheckpoint* anchor_of(const AofEnd& file, const PlacedCheckpoints& placed,
                                  const SharedEnd& shared) {
  const auto anchor = std::ranges::find_if(placed, [&](const PlacedCheckpoint& each) {
    return each.checkpoint.replid == shared.replid && each.checkpoint.offset == shared.offset;
  });
  // Only an earlier checkpoint shows that this one is no repetition.
  return anchor == placed.end() || (anchor == placed.begin() && file.has_more) ? nullptr : &*anchor;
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
    if (placed[i].checkpoint.offset > fork || placed[i].checkpoint == previous.checkpoint) continue;
    return doubtful_tail_after(CommandWalk(written.substr(previous.end), previous.db),
                               [&](const Checkpoint& each) { return each.offset >= fork; });
  }
  return std::nullopt;
}

std::optional<AofTail> tail_by_checkpoint(const AofEnd& file, std::string_view written,
                                          const PlacedCheckpoints& placed,
                                          const SharedEnd& shared) {
  const PlacedCheckpoint* const anchor = anchor_of(file, placed, shared);
  if (anchor == nullptr) return std::nullopt;
  const CommandWalk start(written.substr(anchor->end), anchor->db);
  const auto is_later = [&](const Checkpoint& each) { return each != anchor->checkpoint; };
  const std::optional<AofTail> tail =
      shared.rest ? tail_beyond(start, *shared.rest, is_later(file.checkpoint)) : std::nullopt;
  return tail ? tail : doubtful_tail_after(start, is_later);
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
  const PlacedCheckpoints placed = place_checkpoints(stream, false);
  if (placed.empty()) return std::nullopt;
  const Checkpoint& last = placed.back().checkpoint;
  if (last.offset > fork || fork - last.offset > stream.size()) return std::nullopt;
  const auto first = std::ranges::find(placed, last, &PlacedCheckpoint::checkpoint);
  return SharedEnd{last.replid, last.offset, writes_in(stream.substr(first->end))};
}

std::optional<SharedEnd> loaded_end_of(const AofEnd& file) {
  const PlacedCheckpoints placed = place_checkpoints(file.bytes, !file.has_more);
  SharedEnd end{file.checkpoint.replid, file.checkpoint.offset};
  const PlacedCheckpoint* const anchor = anchor_of(file, placed, end);
  if (anchor == nullptr || placed.back().checkpoint != file.checkpoint) return std::nullopt;
  const std::string_view writes = loaded_part(file, placed.back().end).substr(anchor->end);
  // The last deletions may be the expiries of an earlier restart, which no other file has.
  if (size_before_restart(writes, 1) != writes.size()) return std::nullopt;
  end.rest = writes_in(writes);
  return end;
}

std::optional<AofTail> find_aof_tail(const AofEnd& file, std::uint64_t fork,
                                     const std::optional<SharedEnd>& shared) {
  const PlacedCheckpoints placed = place_checkpoints(file.bytes, !file.has_more);
  if (placed.empty() ? file.has_more : placed.back().checkpoint != file.checkpoint)
    return std::nullopt;
  // The file ends before the last shared checkpoint, as is usual after a power cut under load.
  if (shared && file.checkpoint.offset < shared->offset) return AofTail{};
  if (placed.empty()) {
    const bool was_replicated = file.last_seen == fork && fork > file.checkpoint.offset;
    return was_replicated ? std::optional(AofTail{.by_offsets = true}) : std::nullopt;
  }
  const std::string_view last = file.bytes.substr(placed.back().end);
  const std::string_view written = loaded_part(file, placed.back().end);
  std::optional<AofTail> tail = shared ? tail_by_checkpoint(file, written, placed, *shared)
                                       : tail_by_offsets(file, written, placed, fork);
  if (tail) tail->by_offsets = !shared;
  if (tail && !tail->commands.empty())
    tail->expiries = last.substr(size_before_restart(last, file.expiries));
  return tail;
}

// REDIS: an expiry or eviction is appended in capitals, and names one key.
std::vector<Deletion> possible_expiries(const AofTail& tail, bool fields_expire) {
  std::vector<Deletion> found;
  bool is_clients = false;  // the command, or an earlier one of its transaction, is no expiry
  for (CommandWalk walk(tail.commands, tail.db); walk.next();) {
    const Words& words = walk.words();
    const bool of_key = (words[0] == "DEL" || words[0] == "UNLINK") && words.size() == 2;
    const bool of_fields = fields_expire && words[0] == "HDEL" && words.size() > 2;
    is_clients = is_clients || !(of_key || of_fields || walk.is_framing());
    if (is_clients) found.clear();
    if (!is_clients && (of_key || of_fields))
      found.push_back({walk.db(), std::string(words[1]), {words.begin() + 2, words.end()}});
    is_clients = is_clients && walk.in_transaction();
  }
  return found;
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
