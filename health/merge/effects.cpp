#include "health/merge/effects.h"

#include <algorithm>
#include <cstddef>
#include <cstdlib>
#include <initializer_list>
#include <limits>
#include <unordered_map>
#include <utility>

#include "conf/letters.h"
#include "health/base/numbers.h"
#include "health/merge/stream_entry.h"
#include "session/checkpoint.h"

namespace azimuth::merge {
namespace {

// Where a command's arguments name its keys and its parts (fields or members).
enum class Form : std::uint8_t {
  kNothing,
  kRewritten,  // Redis replicates the command as another one
  // The command's replicated form is unknown, so azimuth asks Redis which keys the command has.
  kUnseen,
  kNoKey,
  kKey,           // one key, at index `Row::at`
  kKeys,          // keys from index `Row::at` on
  kParts,         // fields or members from index `Row::at` on
  kListedFields,  // fields follow `FIELDS count`
  kOwn,           // a special case, handled by `Reading::own_form`
};

struct Row {
  Form form;
  Op op = Op::kServer;
  std::size_t at = 0;  // the index of the last required word
  Style style = Style::kNone;
  std::size_t step = 1;  // the distance in words from one key or part to the next
};

// Returns the table's row for the lower-case command `name`, or null if there is none. The table
// describes commands in the form in which Redis 6.0 to 8.8 and Valkey up to 9 replicate them.
const Row* row_for(std::string_view name) {
  static const auto kRows = [] {
    using enum Form;
    std::unordered_map<std::string_view, Row> rows;
    const auto row = [&](Row each, std::initializer_list<std::string_view> names) {
      for (const std::string_view one : names) rows.emplace(one, each);
    };
    row({kNothing}, {"ping", "replconf", "publish", "spublish", "pfcount", "pfdebug", "script",
                     "select", "multi", "exec"});
    row({kRewritten}, {"blmpop", "blpop", "brpop", "bzmpop", "bzpopmax", "bzpopmin", "geoadd",
                       "getex", "hincrbyfloat", "incrbyfloat", "increx", "lmpop", "migrate", "spop",
                       "xautoclaim", "xreadgroup", "zmpop", "hgetex"});
    row({kUnseen}, {"himport", "lmovem", "blmovem"});
    row({kNoKey}, {"function"});
    row({kNoKey, Op::kFlush}, {"flushdb"});
    row({kOwn}, {"flushall", "cluster", "trimslots"});
    row({kOwn, {}, 2},
        {"set", "swapdb", "rename", "renamenx", "move", "copy", "sort", "rpoplpush", "brpoplpush"});
    row({kOwn, {}, 3}, {"hincrby", "msetex", "smove", "xadd", "zadd", "zincrby"});
    row({kOwn, {}, 4}, {"lmove", "blmove", "georadiusbymember"});
    row({kOwn, {}, 5}, {"georadius"});
    row({kKey, Op::kReplace, 1}, {"setnx", "setex", "psetex", "getset", "restore", "restore-asking",
                                  "sinterstore", "sunionstore", "sdiffstore", "zinterstore",
                                  "zunionstore", "zdiffstore", "zrangestore", "geosearchstore"});
    row({kKey, Op::kReplace, 2}, {"bitop"});
    row({kKeys, Op::kReplace, 1, {}, 2}, {"mset", "msetnx"});
    row({kKeys, Op::kDelete, 1}, {"del", "unlink"});
    row({kKey, Op::kDelete, 1}, {"getdel", "delex", "delifeq"});
    row({kKey, Op::kExpire, 1}, {"expire", "pexpire", "expireat", "pexpireat", "persist"});
    row({kKey, Op::kEdit, 1, Style::kOpaque},
        {"append", "setrange", "setbit", "bitfield", "vadd", "vrem", "vsetattr", "ardel",
         "ardelrange", "arinsert", "armset", "arring", "arseek", "arset"});
    row({kKey, Op::kEdit, 1, Style::kSketch}, {"pfadd", "pfmerge"});
    row({kKey, Op::kEdit, 1, Style::kList}, {"lset", "linsert", "lrem", "ltrim"});
    row({kKey, Op::kIncrement, 1, Style::kCounter}, {"incr", "incrby", "decr", "decrby"});
    row({kParts, Op::kSetPart, 2, Style::kHash, 2}, {"hset", "hmset", "hsetnx"});
    row({kParts, Op::kRemovePart, 2, Style::kHash}, {"hdel"});
    row({kListedFields, Op::kSetPart, 2, Style::kHash, 2}, {"hsetex"});
    row({kListedFields, Op::kRemovePart, 2, Style::kHash}, {"hgetdel"});
    row({kListedFields, Op::kExpirePart, 2, Style::kHash},
        {"hexpire", "hpexpire", "hexpireat", "hpexpireat", "hpersist"});
    row({kParts, Op::kSetPart, 2, Style::kSet}, {"sadd"});
    row({kParts, Op::kRemovePart, 2, Style::kSet}, {"srem"});
    row({kParts, Op::kRemovePart, 2, Style::kZset}, {"zrem"});
    row({kKey, Op::kTrim, 1, Style::kZset},
        {"zpopmin", "zpopmax", "zremrangebyscore", "zremrangebyrank", "zremrangebylex"});
    row({kKey, Op::kPush, 1, Style::kQueue}, {"lpush", "lpushx", "rpush", "rpushx"});
    row({kKey, Op::kPop, 1, Style::kQueue}, {"lpop", "rpop"});
    row({kKey, Op::kStream, 1, Style::kStream},
        {"xdel", "xdelex", "xtrim", "xsetid", "xack", "xackdel", "xnack", "xclaim", "xcfgset",
         "xidmprecord"});
    row({kKey, Op::kStream, 2, Style::kStream}, {"xgroup"});
    return rows;
  }();
  const auto found = kRows.find(name);
  return found == kRows.end() ? nullptr : &found->second;
}

// Collects the effects of one command.
class Reading {
 public:
  Reading(const Words& words, std::string name, int db)
      : words_(words), name_(std::move(name)), db_(db) {}

  std::vector<Effect> by(const Row& row) && {
    const std::size_t size = words_.size();
    const auto each = [&](std::size_t first, std::size_t end, const auto& take) {
      for (std::size_t i = first; i < std::min(end, size); i += row.step) take(i);
    };
    const auto key = [&](std::size_t i) { add(row.op, i, row.style); };
    const auto part = [&](std::size_t i) { add(row.op, 1, row.style).part = words_[i]; };
    if (row.form == Form::kNoKey) effects_.push_back({.op = row.op, .db = db_});
    if (row.form == Form::kKey) add_arguments(add(row.op, row.at, row.style));
    if (row.form == Form::kKeys) each(row.at, size, key);
    if (row.form == Form::kParts) each(row.at, size, part);
    if (row.form == Form::kListedFields) {
      const std::size_t number = behind(2, "fields");
      if (number >= size) return {};
      const std::size_t end = number + 1 + row.step * count(number);
      each(number + 1, end, part);
      if (behind(2, "keepttl") < number || behind(end, "keepttl") <= size) {
        for (Effect& effect : effects_) effect.op = Op::kOverwritePart;
      }
    }
    if (row.form == Form::kOwn) own_form();
    return std::move(effects_);
  }

 private:
  void add_arguments(Effect& effect) const {
    const bool has_more = words_.size() > 2;
    effect.left = name_[0] == 'l';
    effect.takes_work =
        name_.find("pop") == 1 || name_.starts_with("xack") || name_.starts_with("xdel");
    if (effect.op == Op::kPush) effect.amount = static_cast<long double>(words_.size() - 2);
    if (effect.op == Op::kPop) effect.amount = has_more ? count(2) : 1;
    if (effect.op == Op::kStream) effect.part = encode({words_.begin(), words_.end()});
    if (effect.op != Op::kIncrement) return;
    effect.amount = (has_more ? amount(2) : 1) * (name_[0] == 'd' ? -1 : 1);
  }

  void own_form() {
    const std::size_t size = words_.size();
    if (name_ == "set") {
      add(setting(3), 1);
    } else if (name_ == "msetex") {
      const std::size_t end = std::min(2 + std::size_t{2} * count(1), size);
      for (std::size_t i = 2; i < end; i += 2) add(setting(end), i);
    } else if (name_ == "xadd") {
      // An idempotent XADD (option IDMP) adds nothing if its entry is a duplicate. Redis then
      // replicates the command with `*` in place of an entry id, so such a command has no effect.
      if (words_[entry_id_index(words_)] != "*") add_arguments(add(Op::kStream, 1, Style::kStream));
    } else if (name_ == "hincrby") {
      add_part(Op::kIncrementPart, 1, Style::kHash, 2).amount = amount(3);
    } else if (name_ == "zincrby") {
      add_part(Op::kIncrementPart, 1, Style::kZset, 3).amount = amount(2);
    } else if (name_ == "zadd") {
      zadd();
    } else if (name_ == "smove") {
      add_part(Op::kRemovePart, 1, Style::kSet, 3);
      add_part(Op::kSetPart, 2, Style::kSet, 3);
    } else if (name_.ends_with("rpoplpush")) {
      move_element(false, true);
    } else if (name_.ends_with("lmove")) {
      move_element(is_one_of(3, {"left"}), is_one_of(4, {"left"}));
    } else if (name_.starts_with("rename")) {
      add(Op::kDelete, 1);
      add(Op::kReplace, 2);
    } else if (name_ == "move") {
      add(Op::kDelete, 1);
      add(Op::kReplace, 1).db = count(2);
    } else if (name_ == "copy") {
      const std::size_t db = behind(3, "db");
      add(Op::kReplace, 2).db = db < size ? count(db) : db_;
    } else if (name_ == "sort" || name_.starts_with("georadius")) {
      store();
    } else if (name_ == "swapdb") {
      effects_.push_back({.op = Op::kSwap, .db = count(1), .amount = amount(2)});
    } else {
      effects_.push_back({.op = Op::kFlush, .db = kAllDatabases});
    }
  }

  // Returns kOverwrite if SET's options, which begin at index `from`, include KEEPTTL, and
  // otherwise kReplace. The value after an option such as IFEQ is skipped.
  Op setting(std::size_t from) const {
    for (std::size_t i = from; i < words_.size(); ++i) {
      if (is_one_of(i, {"keepttl"})) return Op::kOverwrite;
      if (is_one_of(i, {"ifeq", "ifne", "ifdeq", "ifdne"})) ++i;
    }
    return Op::kReplace;
  }

  void zadd() {
    bool increments = false;
    std::size_t at = 2;
    for (; at < words_.size() && is_one_of(at, {"nx", "xx", "gt", "lt", "ch", "incr"}); ++at) {
      increments = increments || is_one_of(at, {"incr"});
    }
    for (; at + 1 < words_.size(); at += 2) {
      add_part(increments ? Op::kIncrementPart : Op::kSetPart, 1, Style::kZset, at + 1).amount =
          increments ? amount(at) : 0;
    }
  }

  void move_element(bool from_left, bool to_left) {
    for (const bool pops : {true, false}) {
      Effect& effect = add(pops ? Op::kPop : Op::kPush, pops ? 1 : 2, Style::kQueue);
      effect.left = pops ? from_left : to_left;
      effect.amount = 1;
      effect.takes_work = pops;
    }
  }

  // Finds the destination key of SORT or GEORADIUS. The last STORE option counts. The arguments of
  // BY and GET are skipped, because they could be the word "store".
  void store() {
    std::size_t key = 0;
    for (std::size_t i = row_for(name_)->at; i + 1 < words_.size(); ++i) {
      if (is_one_of(i, {"store", "storedist"})) key = i + 1;
      if (is_one_of(i, {"store", "storedist", "by", "get"})) ++i;
    }
    if (key != 0) add(Op::kReplace, key);
  }

  Effect& add(Op op, std::size_t key, Style style = Style::kNone) {
    return effects_.emplace_back(Effect{op, style, false, db_, std::string(words_[key])});
  }
  Effect& add_part(Op op, std::size_t key, Style style, std::size_t part) {
    Effect& effect = add(op, key, style);
    effect.part = words_[part];
    return effect;
  }

  bool is_one_of(std::size_t at, std::initializer_list<std::string_view> options) const {
    const auto matches = [&](auto option) { return equal_ignoring_case(words_[at], option); };
    return std::ranges::any_of(options, matches);
  }
  // Searches for `option` from index `from`, and returns the index of the word after it. The result
  // exceeds words_.size() if the option is missing.
  std::size_t behind(std::size_t from, std::string_view option) const {
    while (from < words_.size() && !is_one_of(from, {option})) ++from;
    return from + 1;
  }
  long double amount(std::size_t at) const {
    return std::strtold(std::string(words_[at]).c_str(), nullptr);
  }
  int count(std::size_t at) const {
    return static_cast<int>(
        std::min<std::uint64_t>(leading_number(words_[at]), std::numeric_limits<int>::max()));
  }

  const Words& words_;
  const std::string name_;
  const int db_;
  std::vector<Effect> effects_;
};

}  // namespace

std::optional<std::vector<Effect>> effects_of(const Words& words, int db) {
  if (is_about_checkpoint(words)) return std::vector<Effect>();
  std::string name = lower_case(words[0]);
  const Row* const row = row_for(name);
  if (row == nullptr || row->form == Form::kRewritten || row->form == Form::kUnseen ||
      row->at >= words.size()) {
    return std::nullopt;
  }
  return Reading(words, std::move(name), db).by(*row);
}

bool has_rule(std::string_view name) { return row_for(name) != nullptr; }

}  // namespace azimuth::merge
