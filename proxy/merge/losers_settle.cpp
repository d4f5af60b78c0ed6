#include "proxy/merge/losers_settle.h"

#include <algorithm>
#include <array>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "proxy/base/log.h"
#include "proxy/merge/losers_advice.h"
#include "proxy/merge/losers_entries.h"
#include "proxy/merge/losers_preview.h"

namespace azimuth::merge {
namespace {

constexpr std::size_t kEntriesPerConfirmation = 200;
constexpr const char* kConfirmationWaitMs = "10000";
constexpr int kEntryAttemptsMax = 30;
constexpr std::size_t kObstaclesShownMax = 20;
// A larger entry would block the primary for about a second. WATCH takes quadratic time.
constexpr std::size_t kEntryBytesMax = 64 * kMiB;
constexpr std::size_t kEntryWatchesMax = 10'000;
constexpr const char* kOnlyAdditions = "of the commands on a stream, only XADD is applied";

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

// How much of a write is in the data.
enum class Extent : std::uint8_t { kNothing, kPart, kAll };

// One line of an entry.
struct EntryLine {
  LinePlace place;
  WriteId id = 0;
  std::vector<DbCommand> commands;
  bool is_unwritable = false;  // it stands for a change, but has no command
  LineAction action = LineAction::kHoldBack;
  const char* why_left_out = "";
};

struct LoadedEntry {
  std::string name;  // as in the listing
  std::vector<EntryLine> lines;
  std::vector<WriteId> ids;
  std::set<DbKey> keys;
  bool is_inherited = false;
  bool has_commands = false;  // the log holds the commands, and not the keys' last values
  std::string obstacle;
  std::map<WriteId, Extent> extents;  // of the writes that are in the data, or were left out

  void hold_if(bool holds, const std::string& why) {
    if (holds && obstacle.empty()) obstacle = why;
  }
};

bool is_written(LineAction action) {
  return action == LineAction::kWrite || action == LineAction::kReplace;
}

// Gives each line its action. `steps` has the plan for their commands, in order.
void assign_actions(const std::vector<EntryLine*>& lines, const std::vector<WriteStep>& steps) {
  auto step = steps.begin();
  for (EntryLine* line : lines) {
    const auto end = step + std::ssize(line->commands);
    line->action = step == end ? LineAction::kClose : LineAction::kWrite;
    if (std::find(step, end, WriteStep::kReplace) != end) line->action = LineAction::kReplace;
    if (line->is_unwritable || std::find(step, end, WriteStep::kLeaveOut) != end)
      line->action = LineAction::kLeaveOut;
    line->why_left_out = line->is_unwritable ? kOnlyAdditions : "the present value stays";
    step = end;
  }
}

// Returns how much of each write is in the data once the actions of `lines` are carried out.
std::map<WriteId, Extent> extents_after(const std::vector<EntryLine*>& lines) {
  std::map<WriteId, Extent> extents;
  for (const EntryLine* line : lines) {
    const Extent own = line->action == LineAction::kLeaveOut ? Extent::kNothing : Extent::kAll;
    Extent& extent = extents.try_emplace(line->id, own).first->second;
    if (extent != own) extent = Extent::kPart;
  }
  return extents;
}

// Returns `verb` for the receipts of a write: the first for any extent, and the second for kPart.
std::array<DbCommand, 2> receipts(const char* verb, WriteId id) {
  return {DbCommand(0, {verb, kReceiptsKey, std::to_string(id)}),
          DbCommand(0, {verb, kReceiptsKey, std::to_string(id) + ":partly"})};
}

void add_receipts(std::vector<DbCommand>& commands, const char* verb, WriteId id, Extent extent) {
  const auto [any, part] = receipts(verb, id);
  if (extent != Extent::kNothing) commands.push_back(any);
  if (extent == Extent::kPart) commands.push_back(part);
}

class EntryWriter {
 public:
  EntryWriter(const LosersOptions& wanted, Redis& primary, std::size_t replicas)
      : wanted_(wanted),
        redis_(primary),
        replicas_(replicas),
        reader_(wanted.data_dir),
        ledger_(wanted.data_dir) {}

  SettledWrites run(const OnSettling& report, const OnPreview& show) {
    const auto entries = open_entries(reader_, ledger_, wanted_, [&] { report(0); });
    for (std::size_t done = 0; done < entries.size();) {
      LoadedEntry entry = load(entries[done]);
      apply(entry);
      if (wanted_.dry_run) preview(entry, show);
      if (++done % kEntriesPerConfirmation != 0) continue;
      confirm();
      report(done * 100 / entries.size());
    }
    confirm();
    return result_;
  }

 private:
  // Returns why `loser` must not be applied whatever the primary holds, or "".
  std::string obstacle_in(const Loser& loser, WriteId id, const OpenEntry& entry) const {
    if (ledger_.may_be_in_data(id)) return kMayBeInData;
    if (ledger_.has_mark(id, Settlement::kRestored) && !wanted_.ignore_restore)
      return "--restore has printed it, so it may be in the data; if it is, dismiss it; if "
             "nobody ran that output, see `azimuth conflicts --help`";
    if (loser.loss.reason == reason::kNotCarried)
      return "commands such as FLUSHDB and FUNCTION are never applied";
    if (loser.loss.write.kind == Kind::kPops)
      return "pops are never applied, since other elements may be first by now";
    if (loser.db == kUnknownDb && wanted_.db < 0) return "its database is not known; add --db";
    if (has_reason(loser, wanted_.reason)) return {};
    return doubt_about(loser.loss.reason, entry.is_compared);
  }

  LoadedEntry load(const OpenEntry& entry) {
    LoadedEntry loaded;
    std::size_t bytes = 0;
    bool has_value = false;
    for (const LinePlace& place : entry.places) {
      const LoggedLine logged = reader_.line_at(place);
      EntryLine& line = loaded.lines.emplace_back(EntryLine{place, write_id(logged), {}});
      loaded.ids.push_back(line.id);
      loaded.name = logged.loser ? entry_name(*logged.loser) : reader_.name_of(place);
      loaded.hold_if(!logged.loser, "the line is damaged");
      if (!logged.loser) continue;
      const Loser& loser = *logged.loser;
      if (loaded.obstacle.empty()) loaded.obstacle = obstacle_in(loser, line.id, entry);
      bytes += logged.text.size();
      loaded.hold_if(bytes > kEntryBytesMax, "it is too large for one transaction");
      const Write& write = loser.loss.write;
      loaded.has_commands |= write.kind == Kind::kCommand && write.field.empty();
      loaded.is_inherited |= loser.loss.reason == reason::kInherited;
      line.commands = commands_of(loser, wanted_.db);
      for (const DbCommand& command : line.commands) loaded.keys.merge(keys_written_by(command));
      has_value |= !line.commands.empty();
      line.is_unwritable = line.commands.empty() && write.kind == Kind::kStream && write.value;
      const bool must_be_whole = entry.is_unit && wanted_.on_existing() == OnExisting::kHoldBack;
      loaded.hold_if(line.is_unwritable && must_be_whole, kOnlyAdditions);
      if (!loaded.obstacle.empty()) line.commands.clear();
    }
    keep_distinct(loaded.ids);
    loaded.hold_if(entry.may_be_incomplete, "a damaged line may belong to it; check it by hand");
    loaded.hold_if(!has_value, "the log has no value to write");
    // A later run would otherwise apply the writes of one key in the wrong order.
    const auto is_held = [&](const DbKey& key) { return held_.contains(key); };
    loaded.hold_if(std::ranges::any_of(loaded.keys, is_held),
                   "an earlier write to the same key is held back");
    return loaded;
  }

  void apply(LoadedEntry& entry) {
    for (int i = 1; entry.obstacle.empty() && !attempt(entry); ++i) {
      if (i == kEntryAttemptsMax) entry.obstacle = "clients keep writing its keys; try again";
    }
    for (const auto& [id, extent] : entry.extents) {
      (extent == Extent::kAll ? result_.writes : result_.left_out) += 1;
      if (extent == Extent::kNothing || ledger_.has_mark(id, Settlement::kPartlyApplied)) continue;
      (extent == Extent::kAll ? unconfirmed_ : unconfirmed_parts_).push_back(id);
      if (!entry.is_inherited) add_receipts(receipt_removals_, "SREM", id, extent);
    }
    name_omissions(entry);
    if (entry.obstacle.empty()) return;
    held_.merge(entry.keys);
    result_.held_back += entry.ids.size() - entry.extents.size();
    if (result_.obstacles.size() < kObstaclesShownMax)
      result_.obstacles.push_back(entry.name + ": " + entry.obstacle);
  }

  void name_omissions(const LoadedEntry& entry) {
    std::set<WriteId> named;
    for (const EntryLine& line : entry.lines) {
      if (result_.omissions.size() == kObstaclesShownMax) return;
      if (line.action != LineAction::kLeaveOut || !entry.extents.contains(line.id)) continue;
      const std::optional<Loser> loser = reader_.line_at(line.place).loser;
      if (!loser || !named.insert(line.id).second) continue;
      std::string text = entry_name(*loser);
      if (loser->unit != 0) append_log_value(text.append(" key="), loser->key);
      if (entry.extents.at(line.id) == Extent::kPart) text += ", in part";
      result_.omissions.push_back(text + ": " + line.why_left_out);
    }
  }

  void preview(const LoadedEntry& entry, const OnPreview& show) {
    for (const EntryLine& line : entry.lines) {
      const bool is_held = !entry.extents.contains(line.id);
      const char* const why = line.action == LineAction::kLeaveOut ? line.why_left_out : "";
      show(preview_of(reader_.line_at(line.place), is_held ? LineAction::kHoldBack : line.action,
                      is_held ? entry.obstacle : why, wanted_.json));
    }
  }

  // Applies `entry`, or sets its obstacle. Returns false if a watched key has changed meanwhile.
  bool attempt(LoadedEntry& entry) {
    const std::vector<EntryLine*> due = lines_not_in_data(entry);
    std::map<DbCommand, Reply> answers;
    entry.obstacle = due.empty() ? "" : watch_and_plan(due, answers);
    if (due.empty() || !entry.obstacle.empty()) return true;
    std::vector<DbCommand> commands;
    for (const EntryLine* line : due) {
      entry.hold_if(entry.has_commands && line->action == LineAction::kLeaveOut,
                    "an earlier logged command may have written the value");
      if (is_written(line->action))
        commands.insert(commands.end(), line->commands.begin(), line->commands.end());
    }
    if (!entry.obstacle.empty()) return true;
    std::map<WriteId, Extent> extents = extents_after(due);
    if (wanted_.dry_run) {
      for (const DbCommand& command : commands) planned_.add(command, answers);
    } else {
      for (const auto& [id, extent] : extents) add_receipts(commands, "SADD", id, extent);
      if (!commands.empty() && !write(entry, std::move(commands))) return false;
    }
    if (entry.obstacle.empty()) entry.extents.merge(extents);
    return true;
  }

  // Runs `commands`, or sets the obstacle of `entry`. Returns false if a watched key has changed.
  bool write(LoadedEntry& entry, std::vector<DbCommand> commands) {
    const Reply result = commit(std::move(commands));
    if (result.error) entry.obstacle = result.text.value_or("");
    const auto refused = std::ranges::find(result.elements, true, &Reply::error);
    if (refused != result.elements.end()) {
      record_settlement(wanted_.data_dir, Settlement::kRefused, entry.ids);
      entry.obstacle = "Redis refused one command, and ran the rest: " + refused->text.value_or("");
    }
    return result.error || !result.elements.empty();
  }

  // Watches the receipts, and notes in `entry` what earlier runs have written. Returns the rest.
  std::vector<EntryLine*> lines_not_in_data(LoadedEntry& entry) {
    redis_.send({"UNWATCH"});
    redis_.send({"WATCH", kReceiptsKey});
    for (const WriteId id : entry.ids) {
      for (const DbCommand& read : receipts("SISMEMBER", id)) redis_.send(read.second);
    }
    expect(redis_.read(), "UNWATCH");
    expect(redis_.read(), "WATCH");
    entry.extents.clear();
    for (const WriteId id : entry.ids) {
      if (expect(redis_.read(), "SISMEMBER").number() != 0) entry.extents[id] = Extent::kAll;
      const bool is_part = expect(redis_.read(), "SISMEMBER").number() != 0;
      if (is_part || ledger_.has_mark(id, Settlement::kPartlyApplied))
        entry.extents[id] = Extent::kPart;
    }
    std::vector<EntryLine*> due;
    for (EntryLine& line : entry.lines) {
      const auto known = entry.extents.find(line.id);
      if (known == entry.extents.end()) {
        due.push_back(&line);
        continue;
      }
      line.action = known->second == Extent::kAll ? LineAction::kClose : LineAction::kLeaveOut;
      line.why_left_out = "an earlier run has applied the other part; check it by hand";
    }
    return due;
  }

  // Reads `answers`, and gives each of `lines` its action. Returns an obstacle, or "".
  std::string watch_and_plan(const std::vector<EntryLine*>& lines,
                             std::map<DbCommand, Reply>& answers) {
    std::vector<DbCommand> commands;
    for (const EntryLine* line : lines)
      commands.insert(commands.end(), line->commands.begin(), line->commands.end());
    const WriteBackChecks checks = checks_for(commands, wanted_.on_existing());
    if (checks.watched.size() > kEntryWatchesMax)
      return "it has too many keys to check for newer values";
    std::vector<DbCommand> reads;
    reads.reserve(checks.watched.size() + checks.reads.size());
    for (const auto& [db, key] : checks.watched) reads.emplace_back(db, Command{"WATCH", key});
    reads.insert(reads.end(), checks.reads.begin(), checks.reads.end());
    const std::vector<Reply> replies = run_in_databases(redis_, reads);
    if (std::string refusal = refusal_among(replies); !refusal.empty()) return refusal;
    for (std::size_t i = checks.watched.size(); i < reads.size(); ++i)
      answers.emplace(reads[i], replies[i]);
    planned_.amend(answers);
    const WriteBack plan = plan_write_back(commands, wanted_.on_existing(), answers);
    if (plan.obstacle.empty()) assign_actions(lines, plan.steps);
    return plan.obstacle;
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
    if (wanted_.dry_run || (unconfirmed_.empty() && unconfirmed_parts_.empty())) return;
    // WAIT covers only this connection's writes, but an earlier run may have written the receipts.
    redis_.ask({"UNWATCH"});
    expect(commit({}), "the write");
    const Reply copies = redis_.ask({"WAIT", std::to_string(replicas_), kConfirmationWaitMs});
    if (std::cmp_less(copies.number(), replicas_))
      throw Failure("too few replicas have confirmed the writes");
    record_settlement(wanted_.data_dir, Settlement::kApplied, std::exchange(unconfirmed_, {}));
    record_settlement(wanted_.data_dir, Settlement::kPartlyApplied,
                      std::exchange(unconfirmed_parts_, {}));
    commit(std::exchange(receipt_removals_, {}));
  }

  const LosersOptions& wanted_;
  Redis& redis_;
  const std::size_t replicas_;
  LosersReader reader_;
  const LosersLedger ledger_;
  std::vector<WriteId> unconfirmed_, unconfirmed_parts_;  // applied, but not in the ledger yet
  std::vector<DbCommand> receipt_removals_;
  std::set<DbKey> held_;   // the keys of the entries that were held back
  PlannedWrites planned_;  // empty, except in a dry run
  SettledWrites result_;
};

}  // namespace

SettledWrites apply_losers(const LosersOptions& wanted, Redis& primary, std::size_t replicas,
                           const OnSettling& report, const OnPreview& show) {
  return EntryWriter(wanted, primary, replicas).run(report, show);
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
