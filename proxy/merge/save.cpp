// Saves the tail: the local Redis's writes that the new primary lacks. The replication backlog or
// the append-only file (AOF) shows which keys were written, and their values are then read from
// Redis. A unit is a transaction or script with several writes. The conflict log keeps the writes
// that are not merged.
#include "proxy/merge/save.h"

#include <algorithm>
#include <functional>
#include <iterator>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <utility>

#include "conf/letters.h"
#include "health/merge/key_commands.h"
#include "health/merge/rules.h"
#include "health/merge/units.h"
#include "proxy/base/log.h"
#include "proxy/merge/appended.h"
#include "proxy/merge/command_filer.h"
#include "proxy/merge/losers.h"
#include "proxy/merge/losers_advice.h"
#include "proxy/merge/survey.h"
#include "proxy/merge/tail_file.h"
#include "proxy/merge/tail_source.h"

namespace azimuth::merge {
namespace {

constexpr std::size_t kKeysPerRead = 200;
// A collection with more elements than this is read by DUMP, because reading it element by element
// takes about 700 bytes of memory per element.
constexpr std::int64_t kBulkyAbove = 50'000;
constexpr std::size_t kKeptCommandsBytesMax = 64 * kMiB;

// One key of the tail.
struct Source {
  UnitId first_unit;
  int db;
  const std::string* key;
  const Touch* touch;
};
using Sources = std::span<const Source>;

// Calls `take` with the sources of each database.
void by_database(std::span<Source> sources, const auto& take) {
  std::ranges::stable_sort(sources, {}, &Source::db);
  while (!sources.empty()) {
    std::size_t size = 1;
    while (size < sources.size() && sources[size].db == sources[0].db) ++size;
    take(sources.first(size));
    sources = sources.subspan(size);
  }
}

bool is_deletion(const Words& words) {
  return equal_ignoring_case(words[0], "del") || equal_ignoring_case(words[0], "unlink");
}

// Whether `key` was written in any database.
bool has_key(const Touches& touches, std::string_view key) {
  return std::ranges::any_of(touches.databases(),
                             [key](const auto& each) { return each.second.contains(key); });
}

class Saver {
 public:
  Saver(const FormerPrimary& loser, const std::filesystem::path& data_dir, Progress& progress)
      : loser_(loser),
        data_dir_(data_dir),
        progress_(progress),
        redis_(loser.server),
        info_(loser.verified_info(redis_)),
        source_(loser, redis_, info_),
        losers_(data_dir, split_.id()) {
    losers_.set_cache(info_.is_cache());
    if (source_.was_formerly_compared()) losers_.set_formerly_compared(split_, loser.keys);
  }

  void run() {
    if (aof_ && aof_->commands.empty()) return report_reading(true);
    if (source_.was_merged(data_dir_)) return;
    try {
      save_or_file();
    } catch (const LastingFailure&) {
      progress_.update([&](MergeReport& report) { report.last = {Stage::kSaving, split_.id()}; });
      report_reading(false);
      throw;
    }
    progress_.update([&](MergeReport& report) { report.losers += losers_.added(); });
    report_reading(true);
  }

 private:
  void save_or_file() {
    try {
      if (split_.evidence == Evidence::kCopied)
        file_copied();
      else
        save(has_tail_ ? read_tail() : source_.list_all_keys(redis_, info_));
    } catch (const LastingFailure& failure) {
      if (!source_.is_exact()) throw;
      file_commands(split_.begin, split_.end, first_db_, all_as(reason::kUnmerged));
      report_failure(progress_, split_.id(), failure.what(), data_dir_ / kLosersName);
    }
  }

  void report_reading(bool saved) {
    if (const std::optional<AofReading> reading = source_.reading(saved))
      progress_.update([&](MergeReport& report) { report.aof = *reading; });
  }

  // --- which keys --------------------------------------------------------------------------------

  Touches read_tail() {
    const Survey survey = source_.survey(split_.begin, split_.end);
    timed_ = !survey.timeline().empty();
    std::optional<int> db = survey.find_database(loser_.server, aof_ ? 0 : split_.begin);
    if (aof_ && aof_->db != kUnknownDb) db = aof_->db;
    pops_are_sure_ = db.has_value();
    if (!db) db = survey.guess_database(loser_.server);
    if (!db) throw LastingFailure("the database of the unreplicated writes is unknown");
    first_db_ = *db;
    // This Redis may also hold writes that it replicated from an earlier primary, and that the new
    // primary lacks. The earlier primary is responsible for merging those writes, but may never
    // come back. So put them into the conflict log here.
    if (split_.inherits() && info_.backlog_reaches(split_.inherited_from())) {
      file_all(split_.inherited_from(), split_.begin, reason::kInherited);
    }

    Touches touches = Touches::of_loser(first_db_, keys_by(loser_.server));
    if (!source_.is_exact()) touches.number_all_writes();
    commands_ = KeyCommands(first_db_, kKeptCommandsBytesMax);
    const Timestamp untimed = std::min(split_.epoch, kBeforeClockRecords - 1);
    source_.each_command(split_.begin, split_.end, [&](const Words& words, std::uint64_t offset) {
      // A Redis that refuses writes deletes only keys and fields that expire, or that it evicts.
      const bool is_fenced = !aof_ && offset > loser_.fenced_at.value_or(UINT64_MAX);
      const bool is_expiry = is_fenced && is_deletion(words);
      if (is_expiry && !has_key(touches, words.back())) return;
      if (is_fenced && equal_ignoring_case(words[0], "hdel")) return;
      touches.add(words, offset, survey.timeline().at(offset, untimed));
      if (!is_expiry) commands_.add(words, touches);
      if (offset <= source_.doubt_ends()) doubtful_units_ = touches.last_unit();
      if (touches.bytes() > kTouchesBytesMax)
        throw LastingFailure("there are too many unreplicated writes");
    });
    return touches;
  }

  // --- their values ------------------------------------------------------------------------------

  void save(const Touches& touches) {
    std::uint64_t total = 0;
    for (const auto& [db, keys] : touches.databases()) total += keys.size();
    TailHeader header{.split = split_,
                      .timed = timed_,
                      .has_deletions = has_tail_,
                      .formerly_compared = source_.was_formerly_compared(),
                      .doubtful_units = doubtful_units_,
                      .is_exact_aof = source_.reading(true).value_or(AofReading{}).exact};
    // An AOF may have lost its last second, so sessions are not told that all writes are merged.
    if (has_tail_ && !aof_ && split_.fork == split_.begin && touches.is_complete()) {
      header.history = loser_.history;
    }
    if (total == 0 && touches.skipped().empty()) {
      if (header.history.empty() || split_.shared_replid.empty()) return;
      // No client wrote anything after the histories diverged. Report a finished merge anyway.
      // Otherwise client sessions that have read from this Redis would be told that data was lost.
      return progress_.update(
          [&](MergeReport& report) { report.merged = {header.history, loser_.successor}; });
    }
    announce(total);
    TailWriter file(data_dir_, header);
    write_changes(touches, file);
    for (const Touches::Skipped& each : touches.skipped()) {
      losers_.add(each.db, "", each.offset,
                  {{Kind::kCommand, "", each.command}, std::string(reason::kNotCarried)});
    }
    if (!unread_.empty()) {
      file_commands(split_.begin, split_.end, first_db_, [&](int db, const std::string& key) {
        const auto found = unread_.find({db, key});
        return found == unread_.end() ? Label{} : found->second;
      });
    }
    losers_.sync();
    if (!has_tail_) keep_spare_snapshot();
    loser_.verified_info(redis_);
    file.commit();
    progress_.update([](MergeReport& report) { report.last.stage = Stage::kWaiting; });
  }

  // A list of the keys shows no deletions, and only the merge can tell whether there may be some.
  // The tail file has all values too, so a failure does not keep the member from rejoining.
  void keep_spare_snapshot() {
    try {
      write_snapshot(loser_, spare_snapshot_path(tail_path(data_dir_, split_)));
    } catch (const Failure& failure) {
      const std::string why = std::string("no snapshot: ") + failure.what();
      log_warning("merge_inexact", {{"merge", split_.id()}, {"reason", why}});
    }
  }

  void announce(std::uint64_t keys) {
    const std::uint64_t bytes = split_.end - split_.begin;
    log_warning("split_found", {{"merge", split_.id()},
                                {"epoch", split_.epoch},
                                {"tail_bytes", bytes},
                                {"keys", keys},
                                {"from", !has_tail_ ? "data"
                                         : aof_     ? "aof"
                                                    : "backlog"}});
    if (!source_.is_exact())
      log_warning("merge_inexact", {{"merge", split_.id()}, {"reason", source_.why_inexact()}});
    progress_.update([&](MergeReport& report) {
      report.last = {Stage::kSaving, split_.id(), bytes, keys, keys};
    });
  }

  // Writes the changes to `file` in unit order. Keys are read in the order of the first unit that
  // wrote them. A key's changes for later units are buffered until those units are due.
  void write_changes(const Touches& touches, TailWriter& file) {
    std::vector<Source> sources;
    for (const auto& [db, keys] : touches.databases()) {
      for (const auto& [key, touch] : keys) sources.push_back({0, db, &key, &touch});
    }
    const Units units(touches, queue_lengths(sources));
    for (Source& source : sources) source.first_unit = units.first_of(*source.touch);
    std::ranges::stable_sort(sources, {}, &Source::first_unit);

    std::map<UnitId, std::string> waiting;
    std::size_t waiting_bytes = 0;
    const auto write = [&](Change change, const Touch& touch) {
      std::vector<Change> shares;
      if (!touch.acts.empty())
        shares = units.split(std::move(change), touch);
      else
        shares.push_back(std::move(change));
      for (Change& share : shares) {
        if (doubtful_units_ != 0 && share.share.unit <= doubtful_units_) doubt(share);
        if (!pops_are_sure_) losers_.take_pops(share);
        const std::string record = encode(to_record(share));
        const bool waits = !touch.acts.empty() && share.share.unit != 0;
        if (!waits) file.add(record);
        if (waits) waiting[share.share.unit] += record;
        waiting_bytes += waits ? record.size() : 0;
      }
      if (waiting_bytes > kTouchesBytesMax)
        throw LastingFailure("the units of the unreplicated writes are too large");
    };
    for (std::span<Source> rest = sources; !rest.empty();) {
      const std::span<Source> some = rest.first(std::min(rest.size(), kKeysPerRead));
      rest = rest.subspan(some.size());
      by_database(some,
                  [&](Sources keys) { read_values(begin_changes(touches, keys), keys, write); });
      while (!waiting.empty() && (rest.empty() || waiting.begin()->first < rest[0].first_unit)) {
        file.add(waiting.begin()->second);
        waiting_bytes -= waiting.extract(waiting.begin()).mapped().size();
      }
    }
  }

  // Marks a write that the primary may have received. A string that was set is not missing if the
  // primary has the same value. A counter may be equal by chance, and a collection may be huge.
  static void doubt(Change& change) {
    if (change.withheld != reason::kQuorumListeners) change.withheld = reason::kUnverified;
    change.maybe_same = change.type == Kind::kString && change.did.replaced != 0;
  }

  Units::Lengths queue_lengths(const std::vector<Source>& all) {
    std::vector<Source> queues;
    std::copy_if(all.begin(), all.end(), std::back_inserter(queues), [](const Source& source) {
      return source.touch->style == Style::kQueue && !source.touch->acts.empty();
    });
    Units::Lengths lengths;
    by_database(queues, [&](Sources some) {
      redis_.ask({"SELECT", std::to_string(some[0].db)});
      for (const Source& source : some) redis_.send({"LLEN", *source.key});
      for (const Source& source : some) lengths[source.touch] = redis_.read().number();
    });
    return lengths;
  }

  std::vector<Change> begin_changes(const Touches& touches, Sources sources) {
    const int db = sources[0].db;
    std::vector<std::string> names;
    for (const Source& source : sources) names.push_back(*source.key);
    const auto found = redis_.look_up(names, {{"SELECT", std::to_string(db)}});
    if (has_tail_) note_expiries(touches);
    const auto late = aof_ ? appended_between(redis_, info_, loser_.verified_info(redis_)) : "";
    const bool may_be_old = !has_tail_ && split_.evidence >= Evidence::kNone;
    std::vector<Change> changes;
    for (std::size_t i = 0; i < found.size(); ++i) {
      const Touch& touch = *sources[i].touch;
      Change change = begin_change(db, names[i], touch, kind_named(found[i].type));
      const bool seems_emptied = change.type == Kind::kNone && touch.style != Style::kNone;
      const bool has_expired =
          expired_.contains(names[i]) || (seems_emptied && may_delete(late, names[i]));
      change.expires_ms = found[i].expires_ms;
      change.maybe_evicted = info_.number("evicted_keys") != 0 || (aof_ && may_have_evicted(info_));
      change.maybe_expired = aof_ || info_.number("expired_keys") != 0 || has_expired;
      change.fields_expire = fields_expire_;
      if (change.type == Kind::kNone && has_expired) change.did.deleted = change.did.had_ttl = true;
      change.maybe_same = !has_tail_;
      // Without the tail, transaction boundaries are unknown, so all changes count as one unit.
      if (!has_tail_ && !may_be_old) change.share = {1, true};
      if (touch.unknown) change.withheld = reason::kUnknownCommand;
      if (touches.swapped(db)) change.withheld = reason::kUnmerged;
      if (may_be_old) change.withheld = reason::kUnverified;
      if (loser_.quorum_only) change.withheld = reason::kQuorumListeners;
      if (found[i].forbidden) leave_unread(change, sources[i], reason::kForbidden);
      changes.push_back(std::move(change));
    }
    weigh(changes, sources);
    return changes;
  }

  // Skips reading the key's value. The commands that wrote the key go to the conflict log instead.
  void leave_unread(Change& change, const Source& source, std::string_view why) {
    if (!source_.is_exact()) {
      throw LastingFailure("a key is too large to compare, or azimuth's login may not read it; " +
                           source_.why_inexact());
    }
    change.withheld = why;
    if (why == reason::kForbidden) change.did = {};
    unread_[{change.db, change.key}] = {why, source.first_unit};
  }

  // Records which keys have expired since the last unreplicated write. This class's key lookups can
  // themselves trigger expiries.
  void note_expiries(const Touches& touches) {
    const auto note = [&](const Words& words, std::uint64_t) {
      if (is_deletion(words) && has_key(touches, words.back())) expired_.emplace(words.back());
    };
    if (aof_) {
      if (!std::exchange(knows_aof_expiries_, true)) replay_aof(aof_->expiries, split_.end, note);
      return;
    }
    if (!behind_tail_)
      behind_tail_ = std::make_unique<Feed>(loser_.server, split_.replid, split_.end);
    behind_tail_->read_commands(loser_.verified_info(redis_).number("master_repl_offset"), note);
  }

  // Finds the keys that are too large to be read whole, and those that are best read by DUMP.
  void weigh(std::vector<Change>& changes, Sources sources) {
    const bool may_be_too_large = info_.number("used_memory") > kValueBytesMax;
    const auto is_counted = [&](const Change& change) {
      return has_tail_ && change.is_whole() && !size_read(change.key, change.type).empty();
    };
    for (const Change& change : changes) {
      if (is_counted(change)) redis_.send(size_read(change.key, change.type));
      if (may_be_too_large && change.is_whole()) redis_.send({"MEMORY", "USAGE", change.key});
    }
    for (std::size_t i = 0; i < changes.size(); ++i) {
      Change& change = changes[i];
      change.bulky = is_counted(change) && redis_.read().number() > kBulkyAbove;
      if (may_be_too_large && change.is_whole() &&
          std::cmp_greater(redis_.read().number(), kValueBytesMax)) {
        leave_unread(change, sources[i], reason::kTooLarge);
      }
    }
  }

  // All reads are sent at once, but only one key's values are in memory at a time.
  void read_values(std::vector<Change> changes, Sources sources, const auto& take) {
    const auto is_read = [&](const Change& change) {
      return change.withheld != reason::kTooLarge && change.withheld != reason::kForbidden;
    };
    std::vector<std::vector<Command>> reads(changes.size());
    for (std::size_t i = 0; i < changes.size(); ++i) {
      if (is_read(changes[i])) reads[i] = value_reads(changes[i], *sources[i].touch);
      for (const Command& read : reads[i]) redis_.send(read);
    }
    for (std::size_t i = 0; i < changes.size(); ++i) {
      Change change = std::move(changes[i]);
      std::vector<Reply> replies;
      for (const Command& read : reads[i]) {
        const Reply& reply = replies.emplace_back(redis_.read());
        if (is_forbidden(reply))
          leave_unread(change, sources[i], reason::kForbidden);
        else
          expect(reply, read[0]);
      }
      if (is_read(change)) add_values(change, *sources[i].touch, replies);
      if (fields_expire_ && change.type == Kind::kHash && !change.bulky) read_field_ttls(change);
      const bool expired_meanwhile = change.expires_ms != 0 && change.expires_ms <= unix_ms() + 1;
      if (expired_meanwhile) change.did.deleted = change.did.had_ttl = change.maybe_expired = true;
      // The tail's own DEL shows no expiry: a client may have refilled and emptied the key since.
      const bool is_new_deletion = change.did.deleted && !sources[i].touch->deleted;
      const bool has_expired =
          expired_meanwhile ||
          (change.type == Kind::kNone && (is_new_deletion || expired_.contains(change.key)));
      if (is_read(change)) commands_.explain(change, *sources[i].touch, has_expired);
      take(std::move(change), *sources[i].touch);
    }
  }

  // Reads the TTLs of hash fields on a second connection, since the first has replies outstanding.
  void read_field_ttls(Change& change) {
    if (change.writes.empty()) return;
    if (!second_) second_ = std::make_unique<Redis>(loser_.server);
    Command read = {"HPEXPIRETIME", change.key, "FIELDS", std::to_string(change.writes.size())};
    for (const Write& write : change.writes) read.push_back(write.field);
    second_->ask({"SELECT", std::to_string(change.db)});
    const Reply deadlines = second_->ask(read);
    for (std::size_t i = 0; i < deadlines.elements.size(); ++i) {
      const std::int64_t ms = deadlines.elements[i].number();
      change.writes.at(i).field_expires_ms = std::max<std::int64_t>(ms, 0);
      if (ms == -2) change.writes[i].value.reset();  // the field has just expired
    }
  }

  // --- if there are no values to be had ----------------------------------------------------------

  // Puts the stream's commands between two offsets into the conflict log. `db` is the database
  // selected at `begin`.
  void file_commands(std::uint64_t begin, std::uint64_t end, int db, const LabelOf& label_of) {
    CommandFiler filer(losers_, db, label_of);
    source_.each_command(begin, end, std::bind_front(&CommandFiler::add, &filer));
    losers_.sync();
  }

  // Like file_commands(), but first finds out which database is selected at `begin`.
  void file_all(std::uint64_t begin, std::uint64_t end, std::string_view why) {
    const std::optional<int> db = source_.survey(begin, end).find_database(loser_.server, begin);
    file_commands(begin, end, db.value_or(kUnknownDb), all_as(why));
  }

  // Handles a Redis that was not the primary, but holds writes that the primary lacks
  // (Evidence::kCopied). Puts those writes into the conflict log. A higher replication offset alone
  // proves no write, since key expiries also advance the offset after a start or promotion.
  void file_copied() {
    const bool ahead = split_.fork < split_.begin;
    if (!ahead && info_.number("rdb_changes_since_last_save") + info_.number("rdb_saves") == 0)
      return;
    if (!info_.backlog_reaches(split_.fork))
      throw LastingFailure("the local Redis holds writes that the primary lacks, but no backlog");
    const std::string why(ahead ? reason::kInherited : reason::kUnmerged);
    file_all(split_.fork, split_.end, why);
    if (losers_.lines() == 0) return;
    const std::string text =
        "this Redis had writes that the primary lacks; " +
        std::string(ahead ? "unless a former primary returns with them, " : "") +
        how_to_restore(data_dir_, split_.id());
    log_warning("writes_kept", {{"merge", split_.id()}, {"text", text}});
    progress_.update([&](MergeReport& report) {
      report.last = {.stage = Stage::kDone, .id = split_.id(), .reason = text};
    });
  }

  const FormerPrimary& loser_;
  const std::filesystem::path& data_dir_;
  Progress& progress_;
  Redis redis_;
  std::unique_ptr<Redis> second_;
  const Info info_;
  const TailSource source_;
  const Split& split_ = source_.split();
  const std::optional<AofTail>& aof_ = source_.aof();
  const bool has_tail_ = source_.has_commands();
  UnitId doubtful_units_ = 0;  // as in TailHeader
  const bool fields_expire_ = info_.has_field_ttls();
  LosersFile losers_;
  int first_db_ = kUnknownDb;
  // True if the database in which the tail begins is known, not guessed. List pops are merged only
  // in that case, because a wrong guess would remove elements from another database's list.
  bool pops_are_sure_ = false;
  bool timed_ = false;
  KeyCommands commands_{kUnknownDb, 0};
  bool knows_aof_expiries_ = false;
  std::unique_ptr<Feed> behind_tail_;
  std::set<std::string, std::less<>> expired_;  // keys that have expired since the tail's end
  std::map<std::pair<int, std::string>, Label> unread_;
};

}  // namespace

Info FormerPrimary::verified_info(Redis& redis) const {
  Info info = redis.info();
  if (info.text("run_id") != run_id || info.text("role") != "master") {
    throw Failure("the local Redis has restarted, or has become a replica");
  }
  return info;
}

void save_tail(const FormerPrimary& loser, const std::filesystem::path& data_dir,
               Progress& progress) {
  if (std::filesystem::exists(tail_path(data_dir, loser.split))) return;
  Saver(loser, data_dir, progress).run();
}

void report_failure(Progress& progress, const std::string& id, const std::string& why,
                    const std::string& kept) {
  log_error("merge_failed", {{"merge", id}, {"reason", why}, {"kept", kept}});
  const std::string advice =
      kept.ends_with(kLosersName)
          ? "; " + how_to_restore(std::filesystem::path(kept).parent_path(), id)
          : "";
  progress.update([&](MergeReport& report) {
    if (report.last.id != id) report.last = {.id = id};
    report.last.stage = Stage::kFailed;
    report.last.keys_left = 0;
    report.last.reason = why + advice;
    ++report.failed;
  });
}

}  // namespace azimuth::merge
