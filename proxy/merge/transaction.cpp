#include "proxy/merge/transaction.h"

#include <algorithm>
#include <cstddef>
#include <utility>

namespace azimuth::merge {
namespace {

// ARGV holds commands, each behind the reply that it must give and its length. A reply is "-" for
// nil, or "+" and its text; that of XINFO GROUPS is the groups' positions. Returns nil if a reply
// differs. A command with "" is not checked, and the result has its error or 0.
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

// Lua's unpack() fails at about 8,000 words, which would end the script halfway.
bool fits_script(const Command& command) { return command.size() <= 7000; }

std::string expectation(const Command& guard, const Reply& reply) {
  if (guard[0] != "XINFO") return reply.text ? "+" + *reply.text : "-";
  std::string positions = "+";
  for (const Reply& group : reply.elements) {
    positions += group.elements.at(kPositionInGroupInfo).text.value_or("");
  }
  return positions;
}

}  // namespace

Transaction::Transaction(Items items, const BatchPlanner& planner, std::string marker)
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

void Transaction::add(Item& item) {
  if (item.plan.commands.empty()) return;
  has_guards_ = has_guards_ || !item.plan.guards.empty();
  const Stamp own = std::max(item.change.did.written, item.change.did.ttl);
  if (std::exchange(stamp_, own) != own) frame({"SET", marker_, std::to_string(own)});
  for (Command& command : std::exchange(item.plan.commands, {})) {
    commands_.push_back(std::move(command));
    owners_.push_back(&item);
  }
}

// The marker is written in each database, since it is watched in each.
void Transaction::select(int db) {
  if (db == db_) return;
  if (db_ != kUnknownDb) frame({"DEL", marker_});
  db_ = db;
  frame({"SELECT", std::to_string(db)});
  frame({"SET", marker_, ""});
}

void Transaction::frame(Command command) {
  commands_.push_back(std::move(command));
  owners_.push_back(nullptr);
}

// The keys are declared so that the ACL refuses the script before it has written any.
Command Transaction::guarded() const {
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

bool Transaction::run(Redis& redis) {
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

std::optional<std::vector<Reply>> transact(Redis& redis, const std::string& marker,
                                           const std::vector<Command>& commands) {
  // If MULTI were refused, commands behind it in a pipeline would run on their own.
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

}  // namespace azimuth::merge
