// Writes a former primary's changes to the present primary (the winner). A unit is one of the
// former primary's transactions or scripts. The marker is a temporary key that every transaction of
// the merge writes. The spool is a copy of the winner's replication stream on disk.
#include "proxy/merge/winner.h"

#include <algorithm>
#include <cstddef>
#include <map>
#include <utility>

#include "proxy/base/clock.h"
#include "proxy/merge/survey.h"

namespace azimuth::merge {
namespace {

// How often one unit (a transaction of the former primary) is tried with WATCH alone. If clients
// keep writing its keys, the further attempts check those keys with kGuardedScript instead.
constexpr int kWatchedAttempts = 3;
constexpr int kGuardedAttempts = 30;
// WATCH takes quadratic time, since Redis compares each new key with all the client's watched keys.
// Redis serves other clients only between socket reads, so keys are watched in small groups.
constexpr std::size_t kWatchedKeysMax = 10'000;
constexpr std::size_t kKeysPerWatch = 200;
constexpr int kReadRoundsMax = 4;
constexpr int kClockQuestions = 5;
// How much the spool may grow after the primary's backlog was first copied into it.
constexpr std::uint64_t kSpoolGrowthMax = 512 * kMiB;

std::unique_ptr<Redis> connect_to_primary(const Server& server, const std::string& replid) {
  auto redis = std::make_unique<Redis>(server);
  if (redis->info().text("master_replid") != replid) throw Failure("the primary has changed");
  return redis;
}

// Explains to the operator why the primary's backlog does not reach back to where the histories
// diverged. A backlog that is far from full has dropped nothing, so it must have been created after
// the divergence.
std::string why_backlog_is_short(const Info& info) {
  const bool ran_over = info.number("repl_backlog_histlen") >= info.number("repl_backlog_size") / 2;
  return ran_over ? "the primary's backlog no longer reaches the fork; raise "
                    "cluster.backlog_outage_ms and backlog_bytes_max to merge after longer splits"
                  : "the primary's backlog begins behind the fork, since its Redis has taken a "
                    "full copy or has restarted; a larger backlog would not have helped";
}

// Whether the change depends on positions in a list or stream, which only WATCH can guard.
bool needs_watch(const Change& change) {
  return change.did.popped_shared() || change.did.style == Style::kStream;
}

// --- one transaction -----------------------------------------------------------------------------

// A compare-and-set script. For each command, ARGV holds the expected reply, the number of words,
// and the words. An expected reply is "-" for nil, or "+" followed by the text. For XINFO GROUPS,
// the text is the groups' last delivered ids. The script returns nil if a reply differs. A command
// that expects "" is not checked, and adds its error or 0 to the result.
constexpr const char* kGuardedScript = R"(
local at, results = 1, {}
while at <= #ARGV do
  local expected, last = ARGV[at], at + 1 + ARGV[at + 1]
  local reply = redis.pcall(unpack(ARGV, at + 2, last))
  if expected == '' then
    results[#results + 1] = type(reply) == 'table' and reply.err and reply or 0
  else
    if type(reply) == 'table' and not reply.err then
      for i, group in ipairs(reply) do reply[i] = group[8] end
      reply = table.concat(reply)
    end
    if (reply and '+' .. tostring(reply) or '-') ~= expected then return end
  end
  at = last + 1
end
return results)";

// Whether kGuardedScript can run `command`. Lua's unpack() fails at about 8,000 words, which would
// abort the script after only some of its writes.
bool fits_script(const Command& command) { return command.size() <= 7000; }

std::string expectation(const Command& guard, const Reply& reply) {
  if (guard[0] != "XINFO") return reply.text ? "+" + *reply.text : "-";
  std::string positions = "+";
  for (const Reply& group : reply.elements) {
    positions += group.elements.at(kPositionInGroupInfo).text.value_or("");
  }
  return positions;
}

// Runs `commands` in a transaction that first sets and deletes the key `marker`. Returns their
// replies, or nothing if a watched key has changed.
std::optional<std::vector<Reply>> transact(Redis& redis, const std::string& marker,
                                           const std::vector<Command>& commands) {
  // Wait for MULTI's reply. If Redis refused it, pipelined commands would run outside a
  // transaction.
  redis.ask({"MULTI"});
  redis.send({"SET", marker, ""});
  redis.send({"DEL", marker});
  for (const Command& command : commands) redis.send(command);
  redis.send({"EXEC"});
  expect(redis.read(), "SET");
  expect(redis.read(), "DEL");
  for (const Command& command : commands) expect(redis.read(), command[0]);
  Reply result = redis.read();
  if (expect(result, "EXEC").elements.empty()) return std::nullopt;
  if (result.elements.size() != commands.size() + 2) {
    throw Failure("EXEC gave too few or too many replies");
  }
  result.elements.erase(result.elements.begin(), result.elements.begin() + 2);
  return std::move(result.elements);
}

// Removes and returns the losses that must be logged before the plan runs. A `renumbered` line
// stays: it says that an entry was merged, which is false if this attempt fails.
std::vector<Loss> take_given_up(Plan& plan) {
  std::vector<Loss> given_up;
  for (Loss& loss : std::exchange(plan.losses, {}))
    (loss.reason == reason::kRenumbered ? plan.losses : given_up).push_back(std::move(loss));
  return given_up;
}

// Runs the plans of a batch at the primary, as one transaction with the merge's marker.
class Transaction {
 public:
  // Moves the planned commands out of the unfinished items. `items` must outlive this object.
  Transaction(Items items, const BatchPlanner& planner, std::string marker)
      : marker_(std::move(marker)), items_(items) {
    UnitId unit = 0;
    for (Item& item : items) {
      if (item.done) continue;
      const UnitId own = item.change.share.unit;
      if (db_ == kUnknownDb || !item.plan.commands.empty()) select(item.change.db);
      if (std::exchange(unit, own) != own) {
        frame({"SET", marker_, unit_heading(own, planner.filed_as(own))});
      }
      add(item);
    }
    frame({"DEL", marker_});
  }

  // Runs the transaction. Returns false without writing anything in three cases: a watched key has
  // changed, a read in `Plan::guards` gives a different reply, or a command is too long for
  // kGuardedScript. If Redis refuses a single command, that command is added to its item's
  // `Plan::losses`, for the conflict log.
  bool run(Redis& redis) {
    std::optional<std::vector<Reply>> replies;
    if (!has_guards_) {
      replies = transact(redis, marker_, commands_);
    } else if (std::all_of(commands_.begin(), commands_.end(), fits_script)) {
      std::vector<Command> script;
      script.push_back(guarded());
      std::optional<std::vector<Reply>> result = transact(redis, marker_, script);
      if (result && !expect(result->front(), "EVAL").elements.empty()) {
        replies = std::move(result->front().elements);
      }
    }
    if (!replies) return false;
    if (replies->size() < commands_.size()) throw Failure("EVAL gave too few replies");
    const std::size_t first = replies->size() - commands_.size();
    for (std::size_t i = 0; i < commands_.size(); ++i) {
      if (!(*replies)[first + i].error || owners_[i] == nullptr) continue;
      Plan& plan = owners_[i]->plan;
      plan.lose({Kind::kCommand, "", encode(commands_[i])}, reason::kRefused);
      plan.verdict = Verdict::kSetAside;
      plan.gives_nothing_up = false;
    }
    return true;
  }

 private:
  void add(Item& item) {
    if (item.plan.commands.empty()) return;
    has_guards_ = has_guards_ || !item.plan.guards.empty();
    const Timestamp own = std::max(item.change.did.written, item.change.did.ttl);
    if (std::exchange(timestamp_, own) != own) frame({"SET", marker_, std::to_string(own)});
    for (Command& command : std::exchange(item.plan.commands, {})) {
      commands_.push_back(std::move(command));
      owners_.push_back(&item);
    }
  }

  // Switches the transaction to database `db`, and writes the marker key there. Each attempt
  // watches the marker in the databases that it reads. So this write aborts any other attempt that
  // is still in flight, which would merge the same keys twice.
  void select(int db) {
    if (db == db_) return;
    if (db_ != kUnknownDb) frame({"DEL", marker_});
    db_ = db;
    frame({"SELECT", std::to_string(db)});
    frame({"SET", marker_, ""});
  }

  void frame(Command command) {
    commands_.push_back(std::move(command));
    owners_.push_back(nullptr);
  }

  // Wraps the commands in a call of kGuardedScript. The keys are declared, so that an ACL refusal
  // comes before the first write.
  Command guarded() const {
    Command eval = {"EVAL", kGuardedScript, ""};
    for (const Item* item : owners_) {
      if (item != nullptr && item->change.key != eval.back()) eval.push_back(item->change.key);
    }
    eval[2] = std::to_string(eval.size() - 3);
    const auto add = [&](const std::string& expected, const Command& command) {
      eval.insert(eval.end(), {expected, std::to_string(command.size())});
      eval.insert(eval.end(), command.begin(), command.end());
    };
    int db = kUnknownDb;
    for (const Item& item : items_) {
      if (item.done) continue;
      for (const Command& guard : item.plan.guards) {
        if (std::exchange(db, item.change.db) != item.change.db) {
          add("", {"SELECT", std::to_string(db)});
        }
        add(expectation(guard, item.present.answers.at(guard)), guard);
      }
    }
    for (const Command& command : commands_) add("", command);
    return eval;
  }

  const std::string marker_;
  const Items items_;
  std::vector<Command> commands_;
  std::vector<Item*> owners_;  // the item of each command; null for SELECT and writes of the marker
  bool has_guards_ = false;
  int db_ = kUnknownDb;
  Timestamp timestamp_ = 0;
};

}  // namespace

Winner::Winner(const Server& server, const std::string& replid, const Split& split, Spool& spool,
               Touches& touches, BatchPlanner& planner, LosersFile& losers)
    : server_(server),
      replid_(replid),
      redis_(connect_to_primary(server, replid)),
      marker_(marker_key(split.id())),
      spool_(spool),
      touches_(touches),
      planner_(planner),
      losers_(losers) {}

std::optional<std::vector<OtherKey>> Winner::track_other_keys() {
  std::vector<OtherKey> others;
  const auto has_room = [&] { return touches_.bytes() < kTouchesBytesMax / 2; };
  redis_->scan([&](int db, const std::string& key) {
    const std::size_t before = touches_.bytes();
    const Touch& touch = touches_.track(db, key);
    if (touches_.bytes() != before) others.push_back({db, key, &touch});
    return has_room();
  });
  return has_room() ? std::optional(others) : std::nullopt;
}

bool Winner::read_history(bool timed) {
  SpoolNotes notes = spool_.notes();
  if (notes.met == 0) notes.met = offset();
  const Info info = redis_->info();
  evicts_ = info.number("evicted_keys") != 0;
  if (!info.backlog_reaches(spool_.end())) {
    why_no_tail_ = why_backlog_is_short(info);
  } else {
    feed_ = std::make_unique<Feed>(server_, replid_, spool_.end());
    feed_->read_commands(notes.met,
                         [&](const Words&, std::uint64_t) { spool_.append(feed_->command()); });
    spool_.flush();
  }
  const auto replay = [this](const TakeCommand& take) {
    std::uint64_t reached = spool_.begin();
    spool_.replay([&](const Words& words, std::uint64_t end) {
      if (feed_) feed_->keep_alive(end - std::exchange(reached, end));
      take(words, end);
    });
  };
  Survey survey;
  replay([&](const Words& words, std::uint64_t) { survey.add(words); });
  if (notes.first_db == kUnknownDb) {
    std::optional<int> db = survey.find_database(server_, spool_.begin());
    if (!db) db = survey.guess_database(server_);
    notes.first_db = db.value_or(kUnknownDb);
  }
  spool_.set_notes(notes);

  // `notes.met` is the winner's offset when this merge first connected. The former primary had
  // stopped taking writes by that time. So the winner's writes after that offset count as later,
  // whatever the clocks say.
  const Timeline& timeline = survey.timeline();
  const std::uint64_t timed_until = timed ? std::min(notes.met, timeline.end()) : 0;
  touches_.begin_in(notes.first_db);
  replay([&](const Words& words, std::uint64_t end) {
    note(words, end, end <= timed_until ? timeline.at(end, kBeforeClockRecords) : kLatest);
  });
  catch_up();
  return timed_until != 0;
}

bool Winner::is_cache() { return redis_->info().is_cache(); }

std::uint64_t Winner::offset() {
  const Reply role = redis_->ask({"ROLE"});
  if (role.elements.at(0).text != "master") throw Failure("the primary has changed");
  return static_cast<std::uint64_t>(role.elements.at(1).number());
}

void Winner::catch_up() {
  if (!feed_) return;
  feed_->read_commands(offset(), [&](const Words& words, std::uint64_t end) {
    if (end <= spool_.notes().met + kSpoolGrowthMax) spool_.append(feed_->command());
    note(words, end, kLatest);
  });
  spool_.flush();
}

void Winner::note(const Words& words, std::uint64_t end, Timestamp timestamp) {
  touches_.add(words, end, timestamp);
  if (touches_.bytes() > kTouchesBytesMax) {
    throw LastingFailure("the primary has written too many fields of the same keys");
  }
}

ClockSight::Ahead Winner::clock() {
  ClockSight sight;
  for (int i = 0; i < kClockQuestions; ++i) {
    const Instant asked = clock_now();
    const std::vector<Reply> time = redis_->ask({"TIME"}).elements;
    const Duration there{time.at(0).number() * 1000 + time.at(1).number() / 1000};
    sight.on_answer(asked, clock_now(), there, Duration{unix_ms()});
  }
  return sight.ahead().value_or(ClockSight::Ahead{});
}

// --- attempts ------------------------------------------------------------------------------------

void Winner::merge(Items items) {
  std::size_t half = first_unit(items).size();
  if (half == items.size()) return merge_unit(items);
  try {
    if (items.size() <= kWatchedKeysMax && attempt(items)) return;
  } catch (const Forbidden&) {
    // Reconnect, because the old connection has unread replies.
    redis_ = connect_to_primary(server_, replid_);
  }
  while (half < items.size() / 2) {
    const std::size_t more = first_unit(items.subspan(half)).size();
    if (half + more == items.size()) break;
    half += more;
  }
  merge(items.first(half));
  merge(items.subspan(half));
}

void Winner::merge_unit(Items unit) {
  const std::uint64_t began = spool_.end();
  std::string_view why = reason::kUnmerged;
  try {
    for (int i = 1; i <= kWatchedAttempts + kGuardedAttempts; ++i) {
      if (attempt(unit)) return;
      if (i < kWatchedAttempts) continue;
      catch_up();
      for (const Item& item : unit) {
        const Touch& touch = touch_of(item);
        if (touch.offset > began || i > 2 * kWatchedAttempts) busy_.insert(&touch);
      }
    }
  } catch (const Forbidden&) {
    redis_ = connect_to_primary(server_, replid_);
    // Test whether the ACL forbids the merge's marker key, rather than one of the unit's keys. If
    // so, this call throws and ends the merge, because every transaction needs the marker.
    redis_->ask({"WATCH", marker_});
    why = reason::kForbidden;
  }
  if (const UnitId id = unit[0].change.share.unit; id != 0) planner_.file(id, why);
  for (Item& item : unit) {
    item.change.share.stands_alone = false;
    item.plan = plan_filing(item.change, why);
    finish(item);
  }
}

// Makes one attempt to read, plan and commit `items`. Returns false if nothing was committed,
// usually because clients have written some of the keys meanwhile.
bool Winner::attempt(Items items) {
  for (int round = 0; round < kReadRoundsMax; ++round) {
    read(items);
    catch_up();
    const bool complete = planner_.plan(items);
    for (Item& item : items) {
      // Finish an item at once if it needs no write and belongs to no unit. If this attempt fails,
      // the next one then has fewer keys to watch.
      const bool is_settled = item.plan.complete && item.plan.commands.empty();
      if (is_settled && item.change.share.unit == 0) finish(item);
    }
    if (complete) return commit(items);
  }
  return false;
}

void Winner::compare(Items items) {
  const UnitId unit = items[0].change.share.unit;
  if (planner_.was_merged(items[0].change)) return;
  for (int round = 0; round < 2; ++round) {
    read(items, true);
    catch_up();
    for (Item& item : items) planner_.plan_alone(item);
  }
  for (Item& item : items) {
    if (item.plan.conflict) planner_.file(unit, reason::kConflict);
    // The primary's own write explains a difference, so the former primary's value may be old.
    std::string& why = item.change.withheld;
    if (touch_of(item).written != 0 && (why.empty() || why == reason::kUnmerged))
      why = reason::kUnverified;
    item.done = item.plan.complete && item.plan.verdict == Verdict::kUnchanged;
    item.present = {};
    item.plan = {};
  }
}

void Winner::read(Items items, bool also_filed) {
  std::map<int, std::vector<Item*>> by_db;
  std::size_t watched = 0;
  for (Item& item : items) {
    Change& change = item.change;
    if (item.done || planner_.was_merged(change)) continue;
    const bool has_room =
        items.size() <= kWatchedKeysMax || (needs_watch(change) && ++watched <= kWatchedKeysMax);
    item.present.busy = !has_room || busy_.contains(&touch_of(item));
    if (also_filed || change.vanished || planner_.needs_reading(change))
      by_db[change.db].push_back(&item);
  }
  redis_->ask({"UNWATCH"});
  const std::size_t before = redis_->received();
  for (const auto& [db, all] : by_db) {
    for (std::size_t at = 0; at < all.size(); at += kKeysPerWatch) {
      read_in(db, std::span(all).subspan(at, std::min(kKeysPerWatch, all.size() - at)), before);
    }
  }
}

void Winner::read_in(int db, std::span<Item* const> items, std::size_t received_before) {
  std::vector<std::string> keys;
  Command watch = {"WATCH", marker_};
  for (const Item* item : items) {
    keys.push_back(item->change.key);
    if (!item->present.busy) watch.push_back(item->change.key);
  }
  const bool has_field_ttls = redis_->has_command("HPEXPIRETIME");
  const auto facts = redis_->look_up(keys, {{"SELECT", std::to_string(db)}, watch});
  for (const Item* item : items) {
    for (const Command& command : item->plan.reads) redis_->send(command);
  }
  const std::int64_t now_ms = unix_ms();
  for (std::size_t i = 0; i < items.size(); ++i) {
    if (facts[i].forbidden)
      throw Forbidden("azimuth's login may not use a key of the unreplicated writes");
    Present& present = items[i]->present;
    present.type = kind_named(facts[i].type);
    present.expires_ms = facts[i].expires_ms;
    present.now_ms = now_ms;
    present.has_field_ttls = has_field_ttls;
    present.evicts = evicts_;
    present.answers.clear();
    for (const Command& command : items[i]->plan.reads) {
      const Reply& reply = present.answers[command] = redis_->read();
      check_size(redis_->received() - received_before);
      // Two errors are harmless: the key was deleted, or has changed its type, since this read was
      // planned. The key is planned again from its new state. Any other error throws.
      const std::string error = reply.error ? reply.text.value_or("") : "";
      if (!error.starts_with("WRONGTYPE") && error != "ERR no such key") expect(reply, command[0]);
    }
  }
}

bool Winner::commit(Items items) {
  bool has_commands = false, has_losses = false;
  for (Item& item : items) {
    if (item.done) continue;
    has_commands = has_commands || !item.plan.commands.empty();
    const std::vector<Loss> given_up = take_given_up(item.plan);
    has_losses = has_losses || !given_up.empty();
    losers_.add(item.change, given_up, planner_.filed_with(item.change));
  }
  if (has_commands) {
    if (has_losses) losers_.sync();
    if (!Transaction(items, planner_, marker_).run(*redis_)) return false;
  }
  has_losses = false;
  for (Item& item : items) {
    has_losses = has_losses || (!item.done && !item.plan.losses.empty());
    finish(item);
  }
  if (has_losses) losers_.sync();
  return true;
}

void Winner::finish(Item& item) {
  if (std::exchange(item.done, true)) return;
  losers_.add(item.change, item.plan.losses, planner_.filed_with(item.change));
}

// WAIT covers only writes up to the connection's last one, so this function first writes the
// marker.
bool is_replicated(const Server& server, const std::string& replid, const Split& split,
                   std::size_t replicas, int seconds) {
  const std::unique_ptr<Redis> redis = connect_to_primary(server, replid);
  transact(*redis, marker_key(split.id()), {});
  for (int second = 0; second < seconds; ++second) {
    const Reply copies = redis->ask({"WAIT", std::to_string(replicas), "1000"});
    if (std::cmp_greater_equal(copies.number(), replicas)) return true;
  }
  return false;
}

}  // namespace azimuth::merge
