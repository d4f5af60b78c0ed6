#include "health/replication/checkpoints.h"

#include <algorithm>
#include <array>
#include <utility>

#include "conf/letters.h"
#include "health/base/lookup.h"
#include "health/base/stream_command.h"
#include "session/info_fields.h"
#include "session/own_command.h"

namespace azimuth {
namespace {

// While hurry() is in effect, a checkpoint is written at once only if at most this many earlier
// checkpoints wait in `written_` to be replicated. A higher limit would hardly speed up `quorum`
// writes, and would slow other writes.
constexpr std::size_t kHurriedUncopiedMax = 2;
constexpr std::size_t kCheckpointsKeptMax = 256;
// An unfinished command counts as a write beyond this size, so that it is not copied.
constexpr std::size_t kUnfinishedBytesMax = 4 * kKiB;
constexpr Duration kCheckpointPause = milliseconds(20);
constexpr unsigned kCheckpointLossesMax = 25;

// A script that sets a key even when Redis has reached `maxmemory`. Once a script has called a
// write command, Redis lets it go on writing. PERSIST serves as that first write, because it is
// allowed when memory is full.
constexpr const char* kSetDespiteFullMemory =
    "redis.call('persist',KEYS[1]) return redis.call('set',KEYS[1],ARGV[1])";

// Whether `error` is temporary and hits clients' writes too, so that giving up checkpoints would
// gain nothing.
bool refuses_all_for_now(std::string_view error) {
  return std::ranges::any_of(std::array{"NOREPLICAS", "READONLY", "BUSY", "LOADING"},
                             [&](const char* code) { return error.find(code) != error.npos; });
}

bool changes_no_data(const merge::Words& words) {
  const auto is = [&](std::string_view name) { return equal_ignoring_case(words[0], name); };
  return merge::is_message(words) ||
         std::ranges::any_of(std::array{"ping", "select", "multi", "exec", "replconf"}, is);
}

// Whether another command may begin inside `bytes`. Each begins a line with `*` and a digit.
bool may_hide_command(std::string_view bytes) {
  for (std::size_t at = 0; (at = bytes.find("\n*", at)) != std::string_view::npos;) {
    at += 2;
    if (at < bytes.size() && bytes[at] >= '0' && bytes[at] <= '9') return true;
  }
  return false;
}

}  // namespace

CheckpointNeeds checkpoint_needs(const std::vector<const NodeRecord*>& nodes,
                                 const std::vector<std::string>& voters, bool written_so_far) {
  CheckpointNeeds needs;
  std::size_t members = 0, known_voters = 0;
  for (const NodeRecord* node : nodes) {
    if (is_in(node->id, voters) && (!node->member || node->redis_ready)) ++known_voters;
    if (!node->member) continue;
    ++members;
    needs.wanted |= node->needs_checkpoints;
    needs.library &= node->release_major() != 6 && !node->diverged;
    if (const std::uint32_t count = node->needs.databases;
        count != 0 && std::cmp_less_equal(count, needs.database))
      needs.database = static_cast<int>(count) - 1;
  }
  needs.wanted = (needs.wanted && members > 1) || (written_so_far && known_voters < voters.size());
  return needs;
}

QuietStream::QuietStream(std::uint64_t offset, const std::vector<std::string>& own)
    : end_(offset), own_(own_request(std::vector<std::string_view>(own.begin(), own.end()))) {}

bool QuietStream::feed(std::uint64_t offset, std::string_view bytes) {
  const std::uint64_t fresh = offset - std::min(offset, end_ + partial_.size());
  if (fresh > bytes.size()) return false;
  bytes.remove_prefix(bytes.size() - fresh);
  std::string joined = std::exchange(partial_, {});
  if (!joined.empty()) bytes = joined.append(bytes);
  merge::Words words;
  while (const std::size_t size = merge::parse_command(bytes, words)) {
    if (size == merge::kMalformed) return false;
    const std::string_view command = bytes.substr(0, size);
    if (equal_ignoring_case(command, own_)) {
      is_aligned_ = true;
    } else if (!changes_no_data(words) || (!is_aligned_ && may_hide_command(command))) {
      return false;
    }
    end_ += size;
    bytes.remove_prefix(size);
  }
  if (!is_aligned_) {
    if (may_hide_command(bytes)) return false;
  } else if (const std::size_t rest = merge::rest_of_message(bytes, words); rest != 0) {
    end_ += bytes.size() + rest;
    return true;
  }
  if (bytes.size() > kUnfinishedBytesMax) return false;
  partial_ = bytes;
  return true;
}

void Checkpoints::set_needs(const CheckpointNeeds& needs) {
  const CheckpointNeeds next{needs.wanted, needs.library && needs_.library,
                             std::min(needs.database, needs_.database)};
  if (std::exchange(needs_, next) == next) return;
  restart_at_ = pause_until_ = {};
  quiet_.reset();
  trouble_.clear();
}

void Checkpoints::on_stream(std::uint64_t offset, std::string_view bytes) {
  seen_ = std::max(seen_, offset);
  if (!quiet_) return;
  const bool is_quiet = quiet_->feed(offset, bytes);
  Written& newest = sent_ ? *sent_ : written_.back();
  newest.covers = quiet_->end();
  if (!is_quiet || newest.covers - newest.offset > kQuietBytesMax) quiet_.reset();
}

void Checkpoints::on_awaited(Instant now) {
  if (!awaits_reply() || now < paused_at_) return;
  trouble_ = "CLIENT PAUSE has stopped writes";
  quiet_.reset();
}

Instant Checkpoints::due_at(Instant now) const {
  if (awaits_reply()) return reply_by_;
  if (!needs_.wanted) return kNever;
  if (!deletions_.empty()) return pause_until_;
  if (quiet_) return kNever;
  const bool at_once = hurries(now) && written_.size() <= kHurriedUncopiedMax;
  return at_once ? pause_until_ : later_of(pause_until_, next_at_);
}

Checkpoints::Commands Checkpoints::take(Instant now) {
  if (now >= restart_at_) {
    restart_at_ = kNever;
    if (step_ != Step::kIdentify) step_ = first_step();
  }
  Commands commands =
      deletions_.empty() || step_ == Step::kIdentify ? commands_of_step(now) : deletions_;
  // Set a deadline for the reply, because a connection that Redis has closed may look open. Up to
  // Redis 7.0, a forked child process keeps its copy of the socket open.
  reply_by_ = now + seconds(1 + std::int64_t{losses_});
  unanswered_ = commands.size();
  paused_at_ = kNever;
  error_.clear();
  return commands;
}

Checkpoints::Commands Checkpoints::commands_of_step(Instant now) {
  const std::vector<std::string> keyspace = {"INFO", "keyspace"};
  if (step_ == Step::kIdentify) return {keyspace, {"INFO", "server"}};
  if (step_ == Step::kReadLibrary) return {{"FUNCTION", "LIST", "LIBRARYNAME", kCheckpointLibrary}};
  if (step_ == Step::kReadKey) {
    selected_ = best_database();
    if (key_in_ != selected_) key_in_ = kAnyDatabase;
    return {{"SELECT", std::to_string(selected_)}, keyspace, {"GET", kCheckpointKey}};
  }
  const Position position = lead_.base.value_or(Position{lead_.epoch, seen_});
  const std::string text = to_text(Checkpoint{lead_.founding, position, lead_.replid, seen_});
  std::vector<std::string> write =
      step_ == Step::kLibrary ? load_checkpoint_library(text) : set_checkpoint_key(text);
  sent_ = Written{seen_, seen_};
  quiet_.emplace(seen_, write);
  next_at_ = now + kEvery;
  if (step_ == Step::kScript) write = {"EVAL", kSetDespiteFullMemory, "1", kCheckpointKey, text};
  // The first ROLE is answered even if the write is not, which reveals a pause (kPausedAfter).
  if (step_ == Step::kLibrary) return {{"ROLE"}, std::move(write), {"ROLE"}};
  return {{"ROLE"}, std::move(write), keyspace, {"ROLE"}};
}

void Checkpoints::on_keyspace(const std::string& info) {
  filled_.reset();
  for (const auto& [database, keys] : InfoFields(info).keyspace()) {
    if (database < 0 || database > kCheckpointDatabaseMax) continue;
    filled_.set(static_cast<std::size_t>(database));
    if (keys > 1) used_.set(static_cast<std::size_t>(database));
  }
}

// Returns the database for the key: the highest one that clients do not use. A database whose only
// key may be the checkpoint comes first, so that the key stays where an earlier primary has put it.
// Database 0 is left to clients even while it is empty, because every connection begins there.
int Checkpoints::best_database() const {
  for (const Databases& fit : {filled_ & ~used_, ~used_}) {
    for (int database = needs_.database; database > 0; --database)
      if (fit[static_cast<std::size_t>(database)]) return database;
  }
  return needs_.database;
}

bool Checkpoints::on_reply(Instant now, const RedisReply& reply) {
  if (unanswered_ == 0) return false;
  if (reply.kind == RedisReply::Kind::kError && error_.empty()) error_ = reply.text;
  if (reply.text.starts_with("# Keyspace")) on_keyspace(reply.text);
  paused_at_ = now + kPausedAfter;
  if (--unanswered_ != 0) return true;
  // The commands that delete unused checkpoints are repeated only after a temporary error. Any
  // other error is harmless, and means that there was nothing to delete.
  if (!deletions_.empty() && step_ != Step::kIdentify && !refuses_all_for_now(error_)) {
    deletions_.clear();
    return true;
  }
  // Write no checkpoint if the run id has changed. A restarted Redis may have lost writes, and the
  // checkpoint would wrongly claim that the data includes them.
  if (step_ == Step::kIdentify && !refuses_all_for_now(error_) &&
      info_value(reply.text, "run_id") != lead_.run_id)
    return false;
  RedisState role;
  if (!error_.empty()) {
    on_refused(now, error_);
  } else if (!sent_) {
    on_read(reply.text);
  } else if (!apply_role(role, reply) || role.role != RedisRole::kMaster) {
    return false;
  } else {
    on_stored(role.offset_or_zero());
  }
  return true;
}

void Checkpoints::on_read(const std::string& text) {
  if (step_ != Step::kReadKey) {
    step_ = step_ == Step::kIdentify ? first_step() : Step::kLibrary;
    return;
  }
  const auto database = static_cast<std::size_t>(selected_);
  if (filled_[database] && !checkpoint_from(text)) used_.set(database);
  if (best_database() == selected_) step_ = Step::kKey;
}

void Checkpoints::on_stored(std::uint64_t offset) {
  sent_->end = offset;
  seen_ = std::max(seen_, offset);
  if (written_.size() == kCheckpointsKeptMax) written_.pop_back();
  written_.push_back(*std::exchange(sent_, std::nullopt));
  trouble_.clear();
  losses_ = 0;
  delete_other_forms();
  if (step_ == Step::kLibrary || best_database() == selected_) return;
  // A client has begun to use the key's database, so move the key at once.
  step_ = Step::kReadKey;
  quiet_.reset();
  next_at_ = {};
}

void Checkpoints::delete_other_forms() {
  const bool library = step_ == Step::kLibrary;
  const std::optional<int> before = key_in_;
  key_in_ = library ? std::nullopt : std::optional(selected_);
  if (before && before != key_in_) {
    // An earlier primary, a restore or SWAPDB may have left the key in any database.
    for (int database = 0; database <= kCheckpointDatabaseMax; ++database) {
      if (!filled_[static_cast<std::size_t>(database)] || database == key_in_) continue;
      deletions_.push_back({"SELECT", std::to_string(database)});
      deletions_.push_back({"DEL", kCheckpointKey});
    }
    deletions_.push_back({"SELECT", std::to_string(key_in_.value_or(0))});
  }
  if (std::exchange(has_library_, library) && !library && needs_.library)
    deletions_.push_back({"FUNCTION", "DELETE", kCheckpointLibrary});
}

void Checkpoints::on_refused(Instant now, const std::string& error) {
  if (std::exchange(sent_, std::nullopt)) quiet_.reset();
  next_at_ = {};
  if (refuses_all_for_now(error)) {
    pause_until_ = now + kCheckpointPause;
    return;
  }
  // Fall back to the next way of storing a checkpoint, and try the preferred way again later. After
  // a refused FUNCTION LIST, wait much longer, because each denied attempt adds an entry to ACL
  // LOG.
  restart_at_ = now + (step_ == Step::kReadLibrary ? seconds(300) : kRetryAfter);
  if (step_ == Step::kReadLibrary || step_ == Step::kLibrary) {
    step_ = Step::kReadKey;
  } else if (step_ == Step::kKey && error.starts_with("OOM")) {
    step_ = Step::kScript;
  } else {
    give_up(now, error);
  }
}

void Checkpoints::on_lost(Instant now, std::string_view reason) {
  if (std::exchange(sent_, std::nullopt)) quiet_.reset();
  unanswered_ = 0;
  step_ = Step::kIdentify;
  if (++losses_ > 1) pause_until_ = now + kCheckpointPause;
  if (losses_ >= kCheckpointLossesMax) give_up(now, reason);
}

void Checkpoints::give_up(Instant now, std::string_view reason) {
  trouble_ = reason.substr(0, kReasonBytesMax);
  quiet_.reset();
  pause_until_ = now + kRetryAfter;
}

std::optional<std::uint64_t> Checkpoints::covered(std::uint64_t copied) {
  while (written_.size() > 1 && written_[1].end <= copied) written_.pop_front();
  if (written_.empty() || written_.front().end > copied) return std::nullopt;
  confirmed_ = {lead_.epoch, written_.front().offset};
  return std::min(copied, written_.front().covers);
}

Position Checkpoints::last_covering(std::uint64_t offset) const {
  if (written_.empty() || written_.back().covers < offset) return {};
  return {lead_.epoch, written_.back().offset};
}

}  // namespace azimuth
