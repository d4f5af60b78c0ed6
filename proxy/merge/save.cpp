#include "proxy/merge/save.h"

#include <algorithm>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "conf/letters.h"
#include "health/merge/rules.h"
#include "health/numbers.h"
#include "proxy/base/log.h"
#include "proxy/merge/losers.h"
#include "proxy/merge/survey.h"
#include "proxy/merge/tail_file.h"

namespace azimuth::merge {
namespace {

constexpr std::size_t kKeysPerRead = 200;
// Without a tail the whole data set is compared, while the member waits to rejoin.
constexpr std::uint64_t kComparedKeysMax = 250'000;
constexpr std::uint64_t kComparedBytesMax = 256 * kMiB;

class Saver {
 public:
  Saver(const FormerPrimary& loser, const std::filesystem::path& data_dir, Progress& progress)
      : loser_(loser),
        split_(loser.split),
        data_dir_(data_dir),
        progress_(progress),
        redis_(loser.server),
        info_(verified_info()),
        has_tail_(split_.evidence == Evidence::kProcess && info_.backlog_reaches(split_.begin)),
        losers_(data_dir, split_.id()) {
    if (has_tail_) split_.end = info_.number("master_repl_offset");
    if (split_.evidence == Evidence::kLog && !syncs_its_log()) split_.evidence = Evidence::kNone;
  }

  void run() {
    try {
      save(has_tail_ ? read_tail() : list_all_keys());
    } catch (const LastingFailure& failure) {
      if (!has_tail_) throw;
      keep_commands(reason::kUnmerged, [](const Words&) { return true; });
      report_failure(progress_, split_.id(), failure.what(), data_dir_ / kLosersName);
    }
    progress_.update([&](MergeReport& report) { report.losers += losers_.added(); });
  }

 private:
  Info verified_info() { return loser_.verified_info(redis_); }

  // Otherwise a power cut may have taken more from the file than its mark allows for.
  bool syncs_its_log() {
    const Reply setting = redis_.ask({"CONFIG", "GET", "appendfsync"});
    return setting.elements.size() == 2 && setting.elements[1].text != "no";
  }

  // --- which keys --------------------------------------------------------------------------------

  Touches read_tail() {
    const Survey survey = survey_of(split_.begin, split_.end);
    timed_ = !survey.timeline().empty();
    std::optional<int> db = survey.find_database(loser_.server, split_.begin);
    pops_are_sure_ = db.has_value();
    if (!db) db = survey.guess_database(loser_.server);
    if (!db) throw LastingFailure("the tail does not say which database it is of");
    first_db_ = *db;
    if (split_.inherits() && info_.backlog_reaches(split_.fork)) keep_inherited();

    Touches touches = Touches::of_loser(first_db_);
    const Stamp untimed = std::min(split_.epoch, kBeforeMarks - 1);
    each_command(split_.begin, split_.end, [&](const Words& words, std::uint64_t offset) {
      touches.add(words, offset, survey.timeline().at(offset, untimed));
      if (touches.bytes() > kTouchesBytesMax) throw LastingFailure("the tail has too many writes");
    });
    return touches;
  }

  Survey survey_of(std::uint64_t begin, std::uint64_t end) {
    Survey survey;
    each_command(begin, end, [&](const Words& words, std::uint64_t) { survey.add(words); });
    return survey;
  }

  void each_command(std::uint64_t begin, std::uint64_t end, const TakeCommand& take) {
    Feed(loser_.server, split_.replid, begin).read_commands(end, take);
  }

  // Without a tail, any key may have been replaced, but must not beat any write that is known.
  Touches list_all_keys() {
    const std::map<int, std::uint64_t> keyspace = info_.keyspace();
    std::uint64_t total = 0;
    for (const auto& [db, keys] : keyspace) total += keys;
    if (total > kComparedKeysMax || info_.number("used_memory_dataset") > kComparedBytesMax) {
      throw LastingFailure(
          "the local Redis no longer has its tail in the backlog, and too much data to compare");
    }
    Touches touches = Touches::of_loser(0);
    for (const auto& [db, keys] : keyspace) {
      redis_.ask({"SELECT", std::to_string(db)});
      std::string cursor = "0";
      do {
        const Reply page = redis_.ask({"SCAN", cursor, "COUNT", "1000"});
        cursor = page.elements.at(0).text.value_or("0");
        for (const Reply& key : page.elements.at(1).elements) {
          Touch& touch = touches.track(db, key.text.value_or(""));
          touch.written = touch.replaced = touch.ttl = 1;
          touch.offset = split_.end;
        }
      } while (cursor != "0");
    }
    return touches;
  }

  // --- their values ------------------------------------------------------------------------------

  void save(const Touches& touches) {
    std::uint64_t total = 0;
    for (const auto& [db, keys] : touches.databases()) total += keys.size();
    TailHeader header{.split = split_, .timed = timed_};
    if (has_tail_ && split_.fork == split_.begin && touches.is_complete()) {
      header.history = loser_.history;
    }
    if (total == 0 && touches.skipped().empty()) {
      if (header.history.empty() || split_.shared_replid.empty()) return;
      // Sessions that have only read on this side have lost nothing.
      return progress_.update([&](MergeReport& report) {
        report.merged = {header.history, loser_.successor};
      });
    }
    announce(total);
    TailWriter file(data_dir_, header);
    for (const auto& [db, keys] : touches.databases()) {
      redis_.ask({"SELECT", std::to_string(db)});
      for (auto next = keys.begin(); next != keys.end();) {
        std::vector<std::string> names;
        while (next != keys.end() && names.size() < kKeysPerRead) names.push_back((next++)->first);
        std::vector<Change> changes = begin_changes(touches, db, names);
        withhold_large(changes);
        read_values(std::move(changes), keys, file);
      }
    }
    for (const Touches::Skipped& each : touches.skipped()) {
      losers_.add(each.db, "", each.offset,
                  {{Kind::kCommand, "", each.command}, std::string(reason::kNotCarried)});
    }
    if (has_tail_ && !too_large_.empty()) {
      keep_commands(reason::kTooLarge, [&](const Words& words) {
        return std::any_of(words.begin() + 1, words.end(),
                           [&](std::string_view word) { return too_large_.contains(word); });
      });
    }
    losers_.sync();
    verified_info();
    file.commit();
    progress_.update([](MergeReport& report) { report.last.stage = Stage::kWaiting; });
  }

  void announce(std::uint64_t keys) {
    const std::uint64_t bytes = split_.end - split_.begin;
    log_warning("split_found", {{"merge", split_.id()},
                                {"epoch", split_.epoch},
                                {"tail_bytes", bytes},
                                {"keys", keys},
                                {"from", has_tail_ ? "backlog" : "data"}});
    progress_.update([&](MergeReport& report) {
      report.last = {Stage::kSaving, split_.id(), bytes, keys, keys};
    });
  }

  std::vector<Change> begin_changes(const Touches& touches, int db,
                                    const std::vector<std::string>& names) {
    const bool evicts = info_.number("evicted_keys") != 0;
    const bool expires = info_.number("expired_keys") != 0;
    std::vector<Change> changes;
    const std::vector<Redis::KeyFacts> found = redis_.look_up(names);
    if (has_tail_) note_expiries(touches);
    for (const Redis::KeyFacts& facts : found) {
      const std::string& key = names[changes.size()];
      Change change =
          begin_change(db, key, touches.databases().at(db).at(key), kind_named(facts.type));
      change.expires_ms = facts.expires_ms;
      change.maybe_evicted = evicts;
      change.maybe_expired = expires || expired_.contains(key);
      if (change.type == Kind::kNone && expired_.contains(key)) change.did.deleted = true;
      if (!pops_are_sure_) change.did.left.taken = change.did.right.taken = 0;
      change.maybe_same = !has_tail_;
      if (touches.swapped(db)) change.withheld = reason::kUnmerged;
      if (split_.evidence == Evidence::kNone) change.withheld = reason::kUnverified;
      if (loser_.quorum_only) change.withheld = reason::kUnacknowledged;
      changes.push_back(std::move(change));
    }
    return changes;
  }

  // Keys go on expiring behind the end of the tail, not least because they are looked up.
  void note_expiries(const Touches& touches) {
    if (!behind_tail_)
      behind_tail_ = std::make_unique<Feed>(loser_.server, split_.replid, split_.end);
    const std::uint64_t end = verified_info().number("master_repl_offset");
    behind_tail_->read_commands(end, [&](const Words& words, std::uint64_t) {
      if (!equal_ignoring_case(words[0], "del") && !equal_ignoring_case(words[0], "unlink")) return;
      for (const auto& [db, keys] : touches.databases()) {
        if (keys.contains(words.back())) expired_.emplace(words.back());
      }
    });
  }

  void withhold_large(std::vector<Change>& changes) {
    if (info_.number("used_memory") <= kValueBytesMax) return;
    for (const Change& change : changes) redis_.send({"MEMORY", "USAGE", change.key});
    for (Change& change : changes) {
      if (std::cmp_less_equal(redis_.read().number(), kValueBytesMax) || !change.is_whole())
        continue;
      change.withheld = reason::kTooLarge;
      too_large_.insert(change.key);
    }
  }

  // All reads are sent at once, but only one key's values are in memory at a time.
  void read_values(std::vector<Change> changes, const Touches::Keys& keys, TailWriter& file) {
    const bool fields_expire = redis_.has_command("HPEXPIRETIME");
    std::vector<std::vector<Command>> reads(changes.size());
    for (std::size_t i = 0; i < changes.size(); ++i) {
      if (changes[i].withheld == reason::kTooLarge) continue;
      reads[i] = value_reads(changes[i], keys.at(changes[i].key));
      for (const Command& read : reads[i]) redis_.send(read);
    }
    for (std::size_t i = 0; i < changes.size(); ++i) {
      Change change = std::move(changes[i]);
      std::vector<Reply> replies;
      for (const Command& read : reads[i]) replies.push_back(expect(redis_.read(), read[0]));
      add_values(change, keys.at(change.key), replies);
      if (fields_expire && change.type == Kind::kHash) read_field_ttls(change);
      const bool expired_meanwhile = change.expires_ms != 0 && change.expires_ms <= unix_ms() + 1;
      if (expired_meanwhile) change.did.deleted = change.maybe_expired = true;
      file.add(change);
    }
  }

  // On a second connection, since the first has replies outstanding.
  void read_field_ttls(Change& change) {
    const std::string db = std::to_string(change.db);
    const std::string keyspace = info_.text("db" + db);
    const bool none = keyspace.ends_with("subexpiry=0") || keyspace.ends_with("volatile_items=0");
    if (none || change.writes.empty()) return;
    if (!second_) second_ = std::make_unique<Redis>(loser_.server);
    Command read = {"HPEXPIRETIME", change.key, "FIELDS", std::to_string(change.writes.size())};
    for (const Write& write : change.writes) read.push_back(write.field);
    second_->ask({"SELECT", db});
    const Reply deadlines = second_->ask(read);
    for (std::size_t i = 0; i < deadlines.elements.size(); ++i) {
      const std::int64_t ms = deadlines.elements[i].number();
      change.writes.at(i).field_expires_ms = std::max<std::int64_t>(ms, 0);
      if (ms == -2) change.writes[i].value.reset();  // it has just expired
    }
  }

  // --- if there are no values to be had ----------------------------------------------------------

  using Wanted = std::function<bool(const Words&)>;

  void keep_commands(std::string_view why, const Wanted& wanted) {
    each_command(split_.begin, split_.end, keeper(first_db_, why, wanted));
    losers_.sync();
  }

  // An earlier primary of this side has to merge these, but it may never return.
  void keep_inherited() {
    const auto db = survey_of(split_.fork, split_.begin).find_database(loser_.server, split_.fork);
    each_command(split_.fork, split_.begin,
                 keeper(db.value_or(Touches::kUnknownDb), reason::kInherited,
                        [](const Words&) { return true; }));
    losers_.sync();
  }

  // Files the wanted commands of a stream that begins in database `db`.
  TakeCommand keeper(int db, std::string_view why, const Wanted& wanted) {
    return [this, db, why, wanted](const Words& words, std::uint64_t offset) mutable {
      if (equal_ignoring_case(words[0], "select")) read_number(words.back(), db);
      const Touches::Reach reach = Touches::reach_of(words[0]);
      if (reach == Touches::Reach::kNothing || !wanted(words)) return;
      const bool of_keys = reach == Touches::Reach::kKeys && words.size() > 1;
      if (of_keys && words[1].starts_with(kMarkerPrefix)) return;
      losers_.add(db, std::string(of_keys ? words[1] : ""), offset,
                  {{Kind::kCommand, "", encode({words.begin(), words.end()})},
                   std::string(of_keys ? why : reason::kNotCarried)});
    };
  }

  const FormerPrimary& loser_;
  Split split_;
  const std::filesystem::path& data_dir_;
  Progress& progress_;
  Redis redis_;
  std::unique_ptr<Redis> second_;
  const Info info_;
  const bool has_tail_;
  LosersFile losers_;
  int first_db_ = Touches::kUnknownDb;
  // Pops are carried over by position, which takes the right list as it was at the fork.
  bool pops_are_sure_ = false;
  bool timed_ = false;
  std::unique_ptr<Feed> behind_tail_;
  std::set<std::string, std::less<>> expired_;  // keys of the tail, since its end
  std::set<std::string, std::less<>> too_large_;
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
  progress.update([&](MergeReport& report) {
    if (report.last.id != id) report.last = {.id = id};
    report.last.stage = Stage::kFailed;
    report.last.keys_left = 0;
    report.last.reason = why;
    ++report.failed;
  });
}

}  // namespace azimuth::merge
