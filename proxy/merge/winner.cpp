#include "proxy/merge/winner.h"

#include <algorithm>
#include <cstddef>
#include <map>
#include <optional>
#include <utility>

#include "proxy/base/clock.h"
#include "proxy/merge/survey.h"
#include "proxy/merge/transaction.h"

namespace azimuth::merge {
namespace {

constexpr int kWatchedAttempts = 3;  // for a unit on its own, before its keys count as busy
constexpr int kGuardedAttempts = 30;
// Redis searches a client's watched keys for each new one, and serves others only between reads.
constexpr std::size_t kWatchedKeysMax = 10'000;
constexpr std::size_t kKeysPerWatch = 200;
constexpr int kReadRoundsMax = 4;
constexpr int kClockQuestions = 5;
constexpr std::uint64_t kSpoolGrowthMax = 512 * kMiB;  // beyond what the backlog held

std::unique_ptr<Redis> connect_to_primary(const Server& server, const std::string& replid) {
  auto redis = std::make_unique<Redis>(server);
  if (redis->info().text("master_replid") != replid) throw Failure("the primary has changed");
  return redis;
}

// A backlog that has never been full has lost nothing: it was started behind the offset.
std::string why_backlog_is_short(const Info& info) {
  const bool ran_over = info.number("repl_backlog_histlen") >= info.number("repl_backlog_size") / 2;
  return ran_over ? "the primary's backlog no longer reaches the fork; raise "
                    "cluster.backlog_outage_ms and backlog_bytes_max to merge after longer splits"
                  : "the primary's backlog begins behind the fork, since its Redis has taken a "
                    "full copy or has restarted; a larger backlog would not have helped";
}

// Only the positions in a list or a stream cannot be guarded by a script.
bool needs_watch(const Change& change) {
  return change.did.popped_shared() || change.did.style == Style::kStream;
}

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

std::optional<std::vector<const Touch*>> Winner::track_other_keys() {
  std::vector<const Touch*> others;
  const auto has_room = [&] { return touches_.bytes() < kTouchesBytesMax / 2; };
  redis_->scan([&](int db, const std::string& key) {
    const std::size_t before = touches_.bytes();
    const Touch& touch = touches_.track(db, key);
    if (touches_.bytes() != before) others.push_back(&touch);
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
  Survey survey;
  spool_.replay([&](const Words& words, std::uint64_t) { survey.add(words); });
  if (notes.first_db == kUnknownDb) {
    std::optional<int> db = survey.find_database(server_, spool_.begin());
    if (!db) db = survey.guess_database(server_);
    notes.first_db = db.value_or(kUnknownDb);
  }
  spool_.set_notes(notes);

  // The loser was fenced before they met, so what came after is later whatever the clocks say.
  const Timeline& timeline = survey.timeline();
  const std::uint64_t timed_until = timed ? std::min(notes.met, timeline.end()) : 0;
  touches_.begin_in(notes.first_db);
  spool_.replay([&](const Words& words, std::uint64_t end) {
    note(words, end, end <= timed_until ? timeline.at(end, kBeforeMarks) : kLatest);
  });
  catch_up();
  return timed_until != 0;
}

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

void Winner::note(const Words& words, std::uint64_t end, Stamp stamp) {
  touches_.add(words, end, stamp);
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
    redis_ = connect_to_primary(server_, replid_);  // replies are outstanding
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
    redis_->ask({"WATCH", marker_});  // if it is the marker, nothing can be merged
    why = reason::kForbidden;
  }
  if (const UnitId id = unit[0].change.share.unit; id != 0) planner_.file(id, why);
  for (Item& item : unit) {
    item.change.share.stands_alone = false;
    item.plan = plan_filing(item.change, why);
    finish(item);
  }
}

// Returns false if clients have written some of the keys meanwhile.
bool Winner::attempt(Items items) {
  for (int round = 0; round < kReadRoundsMax; ++round) {
    read(items);
    catch_up();
    const bool complete = planner_.plan(items);
    for (Item& item : items) {
      // A key that is settled need not be watched in the next attempt.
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
    if (!has_tail() && change.withheld.empty()) change.withheld = reason::kUnmerged;
    const bool has_room =
        items.size() <= kWatchedKeysMax || (needs_watch(change) && ++watched <= kWatchedKeysMax);
    item.present.busy = !has_room || busy_.contains(&touch_of(item));
    if (also_filed || planner_.needs_reading(change)) by_db[change.db].push_back(&item);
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
      // A key that is gone, or whose type has changed, gets another plan.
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
    has_losses = has_losses || !item.plan.losses.empty();
    losers_.add(item.change, std::exchange(item.plan.losses, {}), planner_.filed_with(item.change));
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

// WAIT goes by the connection's last write, so it first makes one.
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
