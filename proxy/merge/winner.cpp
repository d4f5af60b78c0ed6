#include "proxy/merge/winner.h"

#include <algorithm>
#include <iterator>
#include <optional>
#include <utility>

#include "proxy/base/clock.h"
#include "proxy/merge/survey.h"

namespace azimuth::merge {
namespace {

constexpr int kWatchedAttempts = 3;  // for a key on its own, before it counts as busy
constexpr int kGuardedAttempts = 30;
constexpr int kReadRoundsMax = 4;
constexpr int kClockQuestions = 5;
constexpr std::uint64_t kSpoolGrowthMax = 512 * kMiB;  // beyond what the backlog held

// ARGV holds commands, each behind the reply that it must give and its length. A reply is "-" for
// nil or "+" and its text; a write has "". Returns 0 if a reply differs.
constexpr const char* kGuardedScript = R"(
local at = 1
while at <= #ARGV do
  local expected, last = ARGV[at], at + 1 + ARGV[at + 1]
  if expected == '' then
    redis.call(unpack(ARGV, at + 2, last))
  else
    local reply = redis.pcall(unpack(ARGV, at + 2, last))
    if (reply and '+' .. tostring(reply) or '-') ~= expected then return 0 end
  end
  at = last + 1
end
return 1)";

Command guarded(const Item& item) {
  Command eval = {"EVAL", kGuardedScript, "1", item.change.key};
  const auto add = [&](const std::string& expected, const Command& command) {
    eval.insert(eval.end(), {expected, std::to_string(command.size())});
    eval.insert(eval.end(), command.begin(), command.end());
  };
  for (const Command& guard : item.plan.guards) {
    const Reply& reply = item.present.answers.at(guard);
    add(reply.text ? "+" + *reply.text : "-", guard);
  }
  for (const Command& command : item.plan.commands) add("", command);
  return eval;
}

std::string marker_of(const Split& split) { return std::string(kMarkerPrefix) + split.id(); }

Redis connect_to_primary(const Server& server, const std::string& replid) {
  Redis redis(server);
  if (redis.info().text("master_replid") != replid) throw Failure("the primary has changed");
  return redis;
}

// Returns the replies, between those to the marker's commands; none if a watched key has changed.
std::vector<Reply> transact(Redis& redis, const std::string& marker,
                            const std::vector<Command>& commands) {
  // If MULTI were refused, commands behind it in a pipeline would run on their own.
  redis.ask({"MULTI"});
  redis.send({"SET", marker, ""});
  for (const Command& command : commands) redis.send(command);
  redis.send({"DEL", marker});
  redis.send({"EXEC"});
  expect(redis.read(), "SET");
  for (const Command& command : commands) expect(redis.read(), command[0]);
  expect(redis.read(), "DEL");
  Reply result = expect(redis.read(), "EXEC");
  if (!result.elements.empty() && result.elements.size() != commands.size() + 2) {
    throw Failure("EXEC gave too few or too many replies");
  }
  return std::move(result.elements);
}

}  // namespace

Winner::Winner(const Server& server, const std::string& replid, const Split& split, Spool& spool,
               Touches& touches, LosersFile& losers)
    : server_(server),
      replid_(replid),
      redis_(connect_to_primary(server, replid)),
      marker_(marker_of(split)),
      spool_(spool),
      touches_(touches),
      losers_(losers) {}

bool Winner::read_history(bool timed) {
  SpoolNotes notes = spool_.notes();
  if (notes.met == 0) notes.met = offset();
  if (redis_.info().backlog_reaches(spool_.end())) {
    feed_ = std::make_unique<Feed>(server_, replid_, spool_.end());
    feed_->read_commands(notes.met,
                         [&](const Words&, std::uint64_t) { spool_.append(feed_->command()); });
    spool_.flush();
  }
  Survey survey;
  spool_.replay([&](const Words& words, std::uint64_t) { survey.add(words); });
  if (notes.first_db == Touches::kUnknownDb) {
    std::optional<int> db = survey.find_database(server_, spool_.begin());
    if (!db) db = survey.guess_database(server_);
    notes.first_db = db.value_or(Touches::kUnknownDb);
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
  const Reply role = redis_.ask({"ROLE"});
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
    const std::vector<Reply> time = redis_.ask({"TIME"}).elements;
    const Duration there{time.at(0).number() * 1000 + time.at(1).number() / 1000};
    sight.on_answer(asked, clock_now(), there, Duration{unix_ms()});
  }
  return sight.ahead().value_or(ClockSight::Ahead{});
}

// --- attempts ------------------------------------------------------------------------------------

void Winner::merge(std::span<Item> items) {
  if (items.size() == 1) return merge_alone(items[0]);
  if (attempt(items)) return;
  merge(items.first(items.size() / 2));
  merge(items.subspan(items.size() / 2));
}

void Winner::merge_alone(Item& item) {
  for (int i = 0; i < kWatchedAttempts + kGuardedAttempts; ++i) {
    item.present.busy = i >= kWatchedAttempts;
    if (attempt({&item, 1})) return;
  }
  item.change.withheld = reason::kUnmerged;
  item.change.maybe_same = false;
  attempt({&item, 1});
}

// Returns false if clients have written some of the keys meanwhile.
bool Winner::attempt(std::span<Item> items) {
  Items open;
  for (Item& item : items) open.push_back(&item);
  const auto all_done = [&] {
    std::erase_if(open, [](const Item* item) { return item->done; });
    return open.empty();
  };
  for (int round = 0; round < kReadRoundsMax && !all_done(); ++round) {
    read(open);
    catch_up();
    if (plan(open)) return all_done() || commit(open);
  }
  return all_done();
}

void Winner::read(const Items& items) {
  std::vector<std::string> keys;
  Command watch = {"WATCH", marker_};
  for (const Item* item : items) {
    keys.push_back(item->change.key);
    if (!item->present.busy) watch.push_back(item->change.key);
  }
  const std::vector<Redis::KeyFacts> facts =
      redis_.look_up(keys, {{"UNWATCH"}, {"SELECT", std::to_string(items[0]->change.db)}, watch});
  for (const Item* item : items) {
    for (const Command& command : item->plan.reads) redis_.send(command);
  }
  const std::int64_t now_ms = unix_ms();
  const std::size_t before = redis_.received();
  for (std::size_t i = 0; i < items.size(); ++i) {
    Present& present = items[i]->present;
    present = {kind_named(facts[i].type), facts[i].expires_ms, now_ms, {}, present.busy};
    for (const Command& command : items[i]->plan.reads) {
      const Reply& reply = present.answers[command] = redis_.read();
      check_size(redis_.received() - before);
      // A key whose type has changed gets another plan.
      if (reply.error && !reply.text.value_or("").starts_with("WRONGTYPE"))
        expect(reply, command[0]);
    }
  }
}

// Finishes the items that need no commands. Returns false if some need more to be read.
bool Winner::plan(const Items& items) {
  bool complete = true;
  for (Item* item : items) {
    Change& change = item->change;
    if (!has_tail() && change.withheld.empty()) change.withheld = reason::kUnmerged;
    const Touch& touch = touches_.track(change.db, change.key);
    item->plan = plan_merge(change, touch, item->present, marker_);
    complete = complete && item->plan.complete;
    if (!item->plan.complete || !item->plan.commands.empty()) continue;
    losers_.add(change, item->plan.losses);
    item->done = true;
  }
  return complete;
}

bool Winner::commit(const Items& items) {
  std::vector<Command> commands;
  bool has_losses = false;
  Stamp stamp = 0;
  for (Item* item : items) {
    Plan& plan = item->plan;
    if (!plan.guards.empty()) plan.commands = {guarded(*item)};
    const Stamp own = std::max(item->change.did.written, item->change.did.ttl);
    if (std::exchange(stamp, own) != own) {
      plan.commands.insert(plan.commands.begin(), Command{"SET", marker_, std::to_string(own)});
    }
    commands.insert(commands.end(), plan.commands.begin(), plan.commands.end());
    losers_.add(item->change, plan.losses);
    has_losses = has_losses || !plan.losses.empty();
  }
  if (has_losses) losers_.sync();
  const std::vector<Reply> replies = transact(redis_, marker_, commands);
  if (replies.empty()) return false;

  auto next = replies.begin() + 1;
  for (Item* item : items) {
    const auto first = std::exchange(next, next + std::ssize(item->plan.commands));
    if (!item->plan.guards.empty() && next[-1].text == "0") return false;  // a busy key is alone
    if (std::any_of(first, next, [](const Reply& reply) { return reply.error; })) {
      losers_.add(item->change, losses_of(item->change, reason::kRefused));
      losers_.sync();
      item->plan.verdict = Verdict::kSetAside;
      item->plan.gives_nothing_up = false;
    }
    item->done = true;
  }
  return true;
}

// WAIT goes by the connection's last write, so it first makes one.
bool is_replicated(const Server& server, const std::string& replid, const Split& split,
                   std::size_t replicas, int seconds) {
  Redis redis = connect_to_primary(server, replid);
  transact(redis, marker_of(split), {});
  for (int second = 0; second < seconds; ++second) {
    const Reply copies = redis.ask({"WAIT", std::to_string(replicas), "1000"});
    if (std::cmp_greater_equal(copies.number(), replicas)) return true;
  }
  return false;
}

}  // namespace azimuth::merge
