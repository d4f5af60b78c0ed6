#include "proxy/merge/losers_settle.h"

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "proxy/merge/losers_entries.h"

namespace azimuth::merge {
namespace {

constexpr std::size_t kEntriesPerConfirmation = 200;
constexpr const char* kConfirmationWaitMs = "10000";
constexpr int kEntryAttemptsMax = 30;
constexpr std::size_t kObstaclesShownMax = 20;
// A larger entry would block the primary for about a second. WATCH takes quadratic time.
constexpr std::size_t kEntryBytesMax = 64 * kMiB;
constexpr std::size_t kEntryWatchesMax = 10'000;

// Runs `commands` as one pipeline that begins and ends in database 0, and returns their replies.
std::vector<Reply> run_in_databases(Redis& redis, const std::vector<DbCommand>& commands) {
  int selected = 0;
  for (const auto& [db, command] : commands) {
    if (std::exchange(selected, db) != db) redis.send({"SELECT", std::to_string(db)});
    redis.send(command);
  }
  redis.send({"SELECT", "0"});
  selected = 0;
  std::vector<Reply> replies;
  for (const auto& [db, command] : commands) {
    const Reply selection = std::exchange(selected, db) != db ? redis.read() : Reply{};
    replies.push_back(redis.read());
    if (selection.error) replies.back() = selection;
  }
  expect(redis.read(), "SELECT");
  return replies;
}

// Returns the first error that concerns only the command, or "". Throws for an error of the whole
// server, such as OOM. WRONGTYPE is left to plan_write_back().
std::string refusal_among(const std::vector<Reply>& replies) {
  for (const Reply& reply : replies) {
    const std::string error = reply.error ? reply.text.value_or("") : "";
    if (error.starts_with("ERR") || error.starts_with("NOPERM")) return "Redis says: " + error;
    if (!error.starts_with("WRONGTYPE")) expect(reply, "the write");
  }
  return {};
}

// Returns why `loser` must not be applied whatever the primary holds, or "".
std::string obstacle_in(const Loser& loser, const LosersOptions& wanted) {
  const std::string_view why = reason::present_name(loser.loss.reason);
  if (why == reason::kNotCarried) return "commands such as FLUSHDB and FUNCTION are never applied";
  if (loser.loss.write.kind == Kind::kPops)
    return "pops are never applied, since other elements may be first by now";
  if (loser.db == kUnknownDb && wanted.db < 0) return "its database is not known; add --db";
  if (why == reason::present_name(wanted.reason)) return {};
  if (why == reason::kInherited)
    return "a former primary holds it too; if that never returns, add --reason inherited";
  if (why == reason::kQuorumListeners)
    return "its client may have got an error and repeated it; add --reason quorum-listeners";
  if (why == reason::kExcluded) return "merge.keys excludes it; add --reason excluded";
  if (why == reason::kUnverified) return "it may only be old data; add --reason unverified";
  return {};
}

class EntryWriter {
 public:
  EntryWriter(const LosersOptions& wanted, Redis& primary, std::size_t replicas)
      : wanted_(wanted),
        redis_(primary),
        replicas_(replicas),
        reader_(wanted.data_dir),
        ledger_(wanted.data_dir) {}

  SettledWrites run(const OnSettling& report) {
    const auto entries = open_entries(reader_, ledger_, wanted_, [&] { report(0); });
    for (std::size_t done = 0; done < entries.size();) {
      apply(load(entries[done]));
      if (++done % kEntriesPerConfirmation != 0) continue;
      confirm();
      report(done * 100 / entries.size());
    }
    confirm();
    return result_;
  }

 private:
  struct Loaded {
    std::string name;  // as in the listing
    std::vector<WriteId> ids;
    std::vector<std::pair<WriteId, DbCommand>> commands;
    std::set<DbKey> keys;
    bool is_inherited = false;
    bool has_commands = false;  // the log holds the commands, and not the keys' last values
    std::string obstacle;
  };

  Loaded load(const OpenEntry& entry) {
    Loaded loaded;
    const auto hold_if = [&](bool holds, const std::string& why) {
      if (holds && loaded.obstacle.empty()) loaded.obstacle = why;
    };
    std::size_t bytes = 0;
    for (const LinePlace& place : entry.places) {
      const LoggedLine line = reader_.line_at(place);
      const WriteId id = loaded.ids.emplace_back(write_id(line));
      loaded.name = line.loser ? entry_name(*line.loser) : reader_.name_of(place);
      hold_if(!line.loser, "the line is damaged");
      if (!line.loser) continue;
      bytes += line.text.size();
      hold_if(bytes > kEntryBytesMax, "it is too large for one transaction; use --restore");
      hold_if(ledger_.was_refused(id),
              "it may be in the data already, or partly; check it by hand");
      if (loaded.obstacle.empty()) loaded.obstacle = obstacle_in(*line.loser, wanted_);
      const Write& write = line.loser->loss.write;
      loaded.has_commands |= write.kind == Kind::kCommand && write.field.empty();
      loaded.is_inherited |= line.loser->loss.reason == reason::kInherited;
      for (DbCommand& command : commands_of(*line.loser, wanted_.db)) {
        loaded.keys.merge(keys_written_by(command));
        if (loaded.obstacle.empty()) loaded.commands.emplace_back(id, std::move(command));
      }
    }
    keep_distinct(loaded.ids);
    hold_if(entry.may_be_incomplete, "a damaged line may belong to it; use --restore");
    hold_if(loaded.commands.empty(), "the log has no value to write");
    // A later run would otherwise apply the writes of one key in the wrong order.
    hold_if(std::ranges::any_of(loaded.keys, [&](const DbKey& key) { return held_.contains(key); }),
            "an earlier write to the same key is held back");
    return loaded;
  }

  void apply(Loaded entry) {
    for (int i = 1; entry.obstacle.empty() && !attempt(entry); ++i) {
      if (i == kEntryAttemptsMax) entry.obstacle = "clients keep writing its keys; try again";
    }
    if (entry.obstacle.empty()) {
      for (const WriteId id : entry.ids) {
        unconfirmed_.push_back(id);
        if (!entry.is_inherited) receipt_removals_.push_back(receipt("SREM", id));
      }
      return;
    }
    held_.merge(entry.keys);
    result_.held_back += entry.ids.size();
    if (result_.obstacles.size() < kObstaclesShownMax)
      result_.obstacles.push_back(entry.name + ": " + entry.obstacle);
  }

  // Applies `entry`, or sets its obstacle. Returns false if a watched key has changed meanwhile.
  bool attempt(Loaded& entry) {
    const std::set<WriteId> due = without_receipt(entry.ids);
    if (due.empty()) return true;
    std::vector<DbCommand> commands;
    for (const auto& [id, command] : entry.commands) {
      if (due.contains(id)) commands.push_back(command);
    }
    WriteBack plan = watch_and_plan(commands);
    entry.obstacle = plan.obstacle;
    if (entry.has_commands && plan.obstacle.empty() && plan.commands.size() < commands.size())
      entry.obstacle = "an earlier logged command may have written the value; use --overwrite";
    if (!entry.obstacle.empty()) return true;
    for (const WriteId id : due) plan.commands.push_back(receipt("SADD", id));
    const Reply result = commit(std::move(plan.commands));
    if (result.error) entry.obstacle = result.text.value_or("");
    const auto refused = std::ranges::find(result.elements, true, &Reply::error);
    if (refused != result.elements.end()) {
      record_settlement(wanted_.data_dir, Settlement::kRefused, entry.ids);
      entry.obstacle = "Redis refused one command, and ran the rest: " + refused->text.value_or("");
    }
    return result.error || !result.elements.empty();
  }

  static DbCommand receipt(const char* verb, WriteId id) {
    return {0, {verb, kReceiptsKey, std::to_string(id)}};
  }

  std::set<WriteId> without_receipt(const std::vector<WriteId>& ids) {
    redis_.send({"UNWATCH"});
    redis_.send({"WATCH", kReceiptsKey});
    for (const WriteId id : ids) redis_.send(receipt("SISMEMBER", id).second);
    expect(redis_.read(), "UNWATCH");
    expect(redis_.read(), "WATCH");
    std::set<WriteId> due;
    for (const WriteId id : ids) {
      if (expect(redis_.read(), "SISMEMBER").number() == 0) due.insert(id);
    }
    return due;
  }

  WriteBack watch_and_plan(const std::vector<DbCommand>& commands) {
    const WriteBackChecks checks = checks_for(commands, wanted_.on_existing());
    if (checks.watched.size() > kEntryWatchesMax)
      return {{}, "it has too many keys to check; add --overwrite"};
    std::vector<DbCommand> reads;
    reads.reserve(checks.watched.size() + checks.reads.size());
    for (const auto& [db, key] : checks.watched) reads.emplace_back(db, Command{"WATCH", key});
    reads.insert(reads.end(), checks.reads.begin(), checks.reads.end());
    const std::vector<Reply> replies = run_in_databases(redis_, reads);
    if (const std::string refusal = refusal_among(replies); !refusal.empty()) return {{}, refusal};
    std::map<DbCommand, Reply> answers;
    for (std::size_t i = 0; i < reads.size(); ++i) answers.emplace(reads[i], replies[i]);
    return plan_write_back(commands, wanted_.on_existing(), answers);
  }

  // Runs `commands` in a marked transaction. Returns the reply to EXEC, or an error if Redis has
  // refused to queue a command.
  Reply commit(std::vector<DbCommand> commands) {
    const std::string marker = marker_key("applying");
    const Timestamp now = timestamp_at(static_cast<std::uint64_t>(unix_ms()));
    commands.insert(commands.begin(), DbCommand(0, {"SET", marker, std::to_string(now)}));
    commands.emplace_back(0, Command{"DEL", marker});
    // If Redis refused MULTI, pipelined commands would run outside a transaction.
    redis_.ask({"MULTI"});
    const std::string refusal = refusal_among(run_in_databases(redis_, commands));
    if (refusal.empty()) return redis_.ask({"EXEC"});
    redis_.ask({"DISCARD"});
    return {.text = refusal, .error = true};
  }

  void confirm() {
    if (unconfirmed_.empty()) return;
    // WAIT covers only this connection's writes, but an earlier run may have written the receipts.
    redis_.ask({"UNWATCH"});
    expect(commit({}), "the write");
    const Reply copies = redis_.ask({"WAIT", std::to_string(replicas_), kConfirmationWaitMs});
    if (std::cmp_less(copies.number(), replicas_))
      throw Failure("too few replicas have confirmed the writes");
    record_settlement(wanted_.data_dir, Settlement::kApplied, unconfirmed_);
    result_.writes += std::exchange(unconfirmed_, {}).size();
    commit(std::exchange(receipt_removals_, {}));
  }

  const LosersOptions& wanted_;
  Redis& redis_;
  const std::size_t replicas_;
  LosersReader reader_;
  const LosersLedger ledger_;
  std::vector<WriteId> unconfirmed_;  // applied, but not in the ledger yet
  std::vector<DbCommand> receipt_removals_;
  std::set<DbKey> held_;  // the keys of the entries that were held back
  SettledWrites result_;
};

}  // namespace

SettledWrites apply_losers(const LosersOptions& wanted, Redis& primary, std::size_t replicas,
                           const OnSettling& report) {
  return EntryWriter(wanted, primary, replicas).run(report);
}

SettledWrites dismiss_losers(const LosersOptions& wanted, const OnSettling& report) {
  LosersReader reader(wanted.data_dir);
  const LosersLedger ledger(wanted.data_dir);
  std::vector<WriteId> ids;
  for (const OpenEntry& entry : open_entries(reader, ledger, wanted, [&] { report(0); })) {
    for (const LinePlace& place : entry.places) ids.push_back(write_id(reader.line_at(place)));
    report(0);
  }
  SettledWrites result;
  result.writes = keep_distinct(ids);
  for (const std::filesystem::path& file : ledger.open_files()) {
    if (is_file_selected(file.filename(), wanted)) ids.push_back(kept_file_id(file));
  }
  result.files = ids.size() - result.writes;
  record_settlement(wanted.data_dir, Settlement::kDismissed, ids);
  return result;
}

}  // namespace azimuth::merge
