#include "health/merge/touches.h"

#include <algorithm>
#include <cstdlib>
#include <initializer_list>
#include <limits>
#include <unordered_map>

#include "conf/letters.h"
#include "health/numbers.h"

namespace azimuth::merge {
namespace {

constexpr int kAllDatabases = -2;
constexpr std::size_t kNodeBytes = 80;  // of a map's node with an empty name

// clang-format off
enum class Effect : std::uint8_t {
  kNothing, kSkip, kFlushDb, kFlushAll, kSwapDb,  // all others write keys
  kSet, kReplace, kReplacePairs, kDelete, kRename, kMove, kCopy, kStore, kExpire,
  kEdit, kIncrement, kDecrement,
  kAddParts, kRemoveParts, kListedFields, kIncrementField, kIncrementMember, kZadd, kSmove, kTrim,
  kLpush, kRpush, kLpop, kRpop, kLmove, kRpoplpush, kStream,
};
// clang-format on

// The index behind the first `option` at or after `from`; words.size() if there is none.
std::size_t behind(const Words& words, std::size_t from, std::string_view option) {
  for (std::size_t i = from; i < words.size(); ++i) {
    if (equal_ignoring_case(words[i], option)) return i + 1;
  }
  return words.size();
}

bool is_one_of(std::string_view word, std::initializer_list<std::string_view> options) {
  return std::any_of(options.begin(), options.end(),
                     [&](std::string_view option) { return equal_ignoring_case(word, option); });
}

long double amount(std::string_view text) {
  return std::strtold(std::string(text).c_str(), nullptr);
}

// A database or a count.
int small_number(std::string_view text) {
  return static_cast<int>(
      std::min<std::uint64_t>(leading_number(text), std::numeric_limits<int>::max()));
}

Style combined(Style a, Style b) {
  if (a == Style::kNone || a == b) return b;
  const auto is_list = [](Style style) { return style == Style::kQueue || style == Style::kList; };
  return is_list(a) && is_list(b) ? Style::kList : Style::kOpaque;
}

void raise_to(Stamp& stamp, Stamp least) { stamp = std::max(stamp, least); }

}  // namespace

// Once the shared elements have run out, the length never exceeds what both ends have added.
std::int64_t Summary::shared_elements(std::int64_t length) const {
  return std::max<std::int64_t>(length - left.added - right.added, 0);
}

struct Touches::Rule {
  Effect effect;
  std::size_t at;  // the last word that must be there; where the effect needs one, its key or part
  Style style = Style::kNone;
  std::size_t step = 1;  // from one part to the next
};

// The forms in which Redis 6.0 to 8 and Valkey replicate their writes.
const Touches::Rule* Touches::rule_for(const std::string& name) {
  static const auto kRules = [] {
    std::unordered_map<std::string_view, Rule> rules;
    const auto row = [&](Rule rule, std::initializer_list<std::string_view> names) {
      for (const std::string_view each : names) rules.emplace(each, rule);
    };
    row({Effect::kNothing, 0}, {"ping", "replconf", "publish", "spublish", "pfcount", "pfdebug",
                                "script", "select", "multi", "exec"});
    row({Effect::kSkip, 0}, {"function"});
    row({Effect::kFlushDb, 0}, {"flushdb"});
    row({Effect::kFlushAll, 0}, {"flushall"});
    row({Effect::kSwapDb, 2}, {"swapdb"});
    row({Effect::kSet, 2}, {"set"});
    row({Effect::kReplace, 1}, {"setnx", "setex", "psetex", "getset", "restore", "restore-asking",
                                "sinterstore", "sunionstore", "sdiffstore", "zinterstore",
                                "zunionstore", "zdiffstore", "zrangestore", "geosearchstore"});
    row({Effect::kReplace, 2}, {"bitop"});
    row({Effect::kReplacePairs, 1}, {"mset", "msetnx"});
    row({Effect::kReplacePairs, 2}, {"msetex"});
    row({Effect::kDelete, 1}, {"del", "unlink", "getdel"});
    row({Effect::kRename, 2}, {"rename", "renamenx"});
    row({Effect::kMove, 2}, {"move"});
    row({Effect::kCopy, 2}, {"copy"});
    row({Effect::kStore, 2}, {"sort"});
    row({Effect::kStore, 5}, {"georadius", "georadiusbymember"});
    row({Effect::kExpire, 1}, {"expire", "pexpire", "expireat", "pexpireat", "persist"});
    row({Effect::kEdit, 1, Style::kOpaque}, {"append", "setrange", "setbit", "bitfield"});
    row({Effect::kEdit, 1, Style::kSketch}, {"pfadd", "pfmerge"});
    row({Effect::kEdit, 1, Style::kList}, {"lset", "linsert", "lrem", "ltrim"});
    row({Effect::kIncrement, 1}, {"incr", "incrby"});
    row({Effect::kDecrement, 1}, {"decr", "decrby"});
    row({Effect::kAddParts, 2, Style::kHash, 2}, {"hset", "hmset", "hsetnx"});
    row({Effect::kRemoveParts, 2, Style::kHash}, {"hdel"});
    row({Effect::kListedFields, 2, Style::kHash, 2}, {"hsetex"});
    row({Effect::kListedFields, 2, Style::kHash},
        {"hexpire", "hpexpire", "hexpireat", "hpexpireat", "hpersist", "hgetex", "hgetdel"});
    row({Effect::kIncrementField, 3}, {"hincrby"});
    row({Effect::kAddParts, 2, Style::kSet}, {"sadd"});
    row({Effect::kRemoveParts, 2, Style::kSet}, {"srem"});
    row({Effect::kSmove, 3}, {"smove"});
    row({Effect::kZadd, 3}, {"zadd"});
    row({Effect::kIncrementMember, 3}, {"zincrby"});
    row({Effect::kRemoveParts, 2, Style::kZset}, {"zrem"});
    row({Effect::kTrim, 1},
        {"zpopmin", "zpopmax", "zremrangebyscore", "zremrangebyrank", "zremrangebylex"});
    row({Effect::kLpush, 2}, {"lpush", "lpushx"});
    row({Effect::kRpush, 2}, {"rpush", "rpushx"});
    row({Effect::kLpop, 1}, {"lpop"});
    row({Effect::kRpop, 1}, {"rpop"});
    row({Effect::kLmove, 4}, {"lmove", "blmove"});
    row({Effect::kRpoplpush, 2}, {"rpoplpush", "brpoplpush"});
    row({Effect::kStream, 1}, {"xadd", "xdel", "xtrim", "xsetid", "xack", "xclaim"});
    row({Effect::kStream, 2}, {"xgroup"});
    return rules;
  }();
  const auto found = kRules.find(name);
  return found == kRules.end() ? nullptr : &found->second;
}

Touches::Reach Touches::reach_of(std::string_view name) {
  const Rule* const rule = rule_for(lower_case(name));
  if (rule == nullptr || rule->effect > Effect::kSwapDb) return Reach::kKeys;
  return rule->effect == Effect::kNothing ? Reach::kNothing : Reach::kServer;
}

void Touches::add(const Words& words, std::uint64_t offset, Stamp stamp) {
  const std::string name = lower_case(words[0]);
  if (take_framing(name, words)) return;
  const Rule* const rule = rule_for(name);
  const bool merged = !open_marker_.empty();
  has_merged_writes_ = has_merged_writes_ || (merged && open_marker_ != kClockKey);
  // What another member has merged into a loser, that member will merge again. Only lists cannot
  // be read without it, since their elements are found by position; they are left out afterwards.
  if (merged && !is_winner() && !is_one_of(name, {"lpush", "rpush", "ltrim", "lrem"})) return;
  offset_ = offset;
  stamp_ = merged ? marker_stamp_ : stamp;
  if (is_winner() && db_ == kUnknownDb) return replace_everywhere(words);
  if (rule == nullptr || rule->at >= words.size()) return unknown(words);
  apply(*rule, words);
}

// Returns true for SELECT, MULTI, EXEC and the markers of merges.
bool Touches::take_framing(const std::string& name, const Words& words) {
  if (name == "multi" || name == "exec") {
    in_transaction_ = name == "multi";
    open_marker_.clear();
    return true;
  }
  if (words.size() < 2) return false;
  if (name == "select") {
    db_ = small_number(words[1]);
    return true;
  }
  if (!in_transaction_ || name != "set") return false;
  if (!words[1].starts_with(kMarkerPrefix)) return false;
  open_marker_ = words[1];
  read_number(words.back(), marker_stamp_);  // the key also serves to hold a HyperLogLog
  raise_to(marker_stamp_, 1);
  return true;
}

void Touches::apply(const Rule& rule, const Words& words) {
  const std::size_t size = words.size();
  switch (rule.effect) {
    case Effect::kNothing:
      break;
    case Effect::kSkip:
      return skip(words);
    case Effect::kFlushDb:
    case Effect::kFlushAll:
      skip(words);
      return flush(rule.effect == Effect::kFlushDb ? db_ : kAllDatabases);
    case Effect::kSwapDb:
      skip(words);
      return swap_databases(small_number(words[1]), small_number(words[2]));
    case Effect::kSet:
      replace(db_, words[1], std::any_of(words.begin() + 3, words.end(), [](std::string_view word) {
                return equal_ignoring_case(word, "keepttl");
              }));
      break;
    case Effect::kReplace:
      replace(db_, words[rule.at]);
      break;
    case Effect::kReplacePairs: {
      const std::size_t end = rule.at == 1 ? size : 2 + 2 * leading_number(words[1]);
      for (std::size_t i = rule.at; i < std::min(end, size); i += 2) replace(db_, words[i]);
      break;
    }
    case Effect::kDelete:
      for (std::size_t i = 1; i < size; ++i) replace(db_, words[i]).deleted = true;
      break;
    case Effect::kRename:
      replace(db_, words[1]).deleted = true;
      replace(db_, words[2]);
      break;
    case Effect::kMove:
      replace(db_, words[1]).deleted = true;
      replace(small_number(words[2]), words[1]);
      break;
    case Effect::kCopy: {
      const std::size_t db = behind(words, 3, "db");
      replace(db < size ? small_number(words[db]) : db_, words[2]);
      break;
    }
    case Effect::kStore:
      for (std::size_t i = rule.at; i + 1 < size; ++i) {
        if (is_one_of(words[i], {"store", "storedist"})) replace(db_, words[i + 1]);
      }
      break;
    case Effect::kExpire:
      return raise_to(find(db_, words[1]).ttl, stamp_);
    case Effect::kEdit:
      write(words[1], rule.style, rule.style == Style::kList);
      break;
    case Effect::kIncrement:
    case Effect::kDecrement:
      write(words[1], Style::kCounter).sum +=
          (size > 2 ? amount(words[2]) : 1) * (rule.effect == Effect::kIncrement ? 1 : -1);
      break;
    case Effect::kAddParts:
    case Effect::kRemoveParts:
      return write_parts(rule, words, rule.at);
    case Effect::kListedFields:
      return write_parts(rule, words, behind(words, 2, "fields") + 1);
    case Effect::kIncrementField:
      write_part(write(words[1], Style::kHash), words[2]).sum += amount(words[3]);
      break;
    case Effect::kIncrementMember:
      write_part(write(words[1], Style::kZset), words[3]).sum += amount(words[2]);
      break;
    case Effect::kZadd:
      return zadd(words);
    case Effect::kSmove:
      write_part(write(words[1], Style::kSet, true), words[3]).only_incremented = false;
      write_part(write(words[2], Style::kSet), words[3]).only_incremented = false;
      break;
    case Effect::kTrim:
      return raise_to(write(words[1], Style::kZset, true).trimmed, stamp_);
    case Effect::kLpush:
    case Effect::kRpush:
      if (!is_winner() && !open_marker_.empty()) note_foreign(words);
      return push(words[1], rule.effect == Effect::kLpush, static_cast<std::int64_t>(size - 2));
    case Effect::kLpop:
    case Effect::kRpop:
      return pop(words[1], rule.effect == Effect::kLpop, size > 2 ? small_number(words[2]) : 1);
    case Effect::kLmove:
      pop(words[1], equal_ignoring_case(words[3], "left"), 1);
      return push(words[2], equal_ignoring_case(words[4], "left"), 1);
    case Effect::kRpoplpush:
      pop(words[1], false, 1);
      return push(words[2], true, 1);
    case Effect::kStream:
      return write_stream(words[rule.at], words);
  }
}

// --- keys ----------------------------------------------------------------------------------------

Touch& Touches::track(int db, std::string_view key) {
  const auto [at, is_new] = databases_[db].try_emplace(std::string(key));
  Touch& touch = at->second;
  if (!is_new) return touch;
  bytes_ += kNodeBytes + sizeof(Touch) + key.size();
  if (flushed_.contains(db) || flushed_.contains(kAllDatabases)) {
    touch.replaced = touch.ttl = stamp_;
  }
  return touch;
}

Touch& Touches::find(int db, std::string_view key) {
  Keys& keys = databases_[db];
  const auto found = keys.find(key);
  if (found == keys.end() && is_winner()) return untracked_ = {};
  Touch& touch = found != keys.end() ? found->second : track(db, key);
  touch.offset = offset_;
  touch.merged = touch.merged || (is_winner() && open_marker_ == marker_);
  return touch;
}

Touch& Touches::write(std::string_view key, Style style, bool shrinks) {
  Touch& touch = find(db_, key);
  touch.style = combined(touch.style, style);
  touch.shrunk = shrinks;
  raise_to(touch.written, stamp_);
  return touch;
}

Touch& Touches::replace(int db, std::string_view key, bool keeps_ttl) {
  Touch& touch = find(db, key);
  raise_to(touch.written, stamp_);
  touch.replaced = touch.written;
  if (!keeps_ttl) raise_to(touch.ttl, stamp_);
  touch.style = Style::kNone;
  touch.shrunk = true;
  touch.parts.clear();
  touch.commands.clear();
  touch.foreign.clear();
  return touch;
}

// --- parts of keys -------------------------------------------------------------------------------

Part& Touches::write_part(Touch& touch, std::string_view name) {
  const auto [at, is_new] = touch.parts.try_emplace(std::string(name));
  if (is_new && &touch != &untracked_) bytes_ += kNodeBytes + sizeof(Part) + name.size();
  Part& part = at->second;
  raise_to(part.written, stamp_);
  if (touch.replaced != 0) part.only_incremented = false;
  return part;
}

void Touches::write_parts(const Rule& rule, const Words& words, std::size_t first) {
  Touch& touch = write(words[1], rule.style, rule.effect != Effect::kAddParts);
  for (std::size_t i = first; i < words.size(); i += rule.step) {
    write_part(touch, words[i]).only_incremented = false;
  }
}

void Touches::zadd(const Words& words) {
  Touch& touch = write(words[1], Style::kZset);
  bool increments = false;
  std::size_t at = 2;
  for (; at < words.size() && is_one_of(words[at], {"nx", "xx", "gt", "lt", "ch", "incr"}); ++at) {
    increments = increments || equal_ignoring_case(words[at], "incr");
  }
  for (; at + 1 < words.size(); at += 2) {
    Part& part = write_part(touch, words[at + 1]);
    part.only_incremented = part.only_incremented && increments;
    if (increments) part.sum += amount(words[at]);
  }
}

void Touches::push(std::string_view key, bool left, std::int64_t count) {
  Touch& touch = write(key, Style::kQueue);
  (left ? touch.left : touch.right).added += count;
}

void Touches::note_foreign(const Words& push) {
  Touch& touch = find(db_, push[1]);
  for (std::size_t i = 2; i < push.size(); ++i) {
    touch.foreign.emplace_back(push[i]);
    bytes_ += kNodeBytes + push[i].size();
  }
}

void Touches::pop(std::string_view key, bool left, std::int64_t count) {
  Touch& touch = write(key, Style::kQueue, true);
  ListEnd& end = left ? touch.left : touch.right;
  const std::int64_t own = std::min(count, end.added);
  end.added -= own;
  end.taken += count - own;
}

void Touches::write_stream(std::string_view key, const Words& words) {
  Touch& touch = write(key, Style::kStream);
  if (!is_winner()) {
    touch.commands.push_back(encode({words.begin(), words.end()}));
    bytes_ += kNodeBytes + touch.commands.back().size();
  } else if (is_one_of(words[0], {"xadd", "xsetid"})) {
    touch.last_entry = EntryId::of(words[entry_id_index(words)]);
    if (touch.first_entry == EntryId{}) touch.first_entry = touch.last_entry;
  } else if (equal_ignoring_case(words[0], "xgroup") && words.size() > 3) {
    write_part(touch, words[3]);
  }
}

// --- whole databases, and what is not understood -------------------------------------------------

void Touches::flush(int db) {
  if (!is_winner()) flushed_.insert(db);
  for (auto& [number, keys] : databases_) {
    if (db != kAllDatabases && db != number) continue;
    if (!is_winner()) keys.clear();
    for (const auto& [key, touch] : keys) replace(number, key);
  }
}

void Touches::swap_databases(int a, int b) {
  if (a == b) return;
  if (is_winner()) {
    flush(a);
    return flush(b);
  }
  databases_[a].swap(databases_[b]);
  swapped_.insert({a, b});
}

// While the database is not known, any word may be a key of any database.
void Touches::replace_everywhere(const Words& words) {
  open_marker_.clear();
  stamp_ = kLatest;
  const Reach reach = reach_of(words[0]);
  if (reach == Reach::kServer) flush(kAllDatabases);
  if (reach != Reach::kKeys) return;
  for (const auto& [db, keys] : databases_) {
    for (std::size_t i = 1; i < words.size(); ++i) replace(db, words[i]);
  }
}

// Any word may be a key, and the first one usually is. Taking a loser's word for a key by mistake
// is harmless: it copies a value that the winner has already.
void Touches::unknown(const Words& words) {
  skip(words);
  const std::size_t end = is_winner() ? words.size() : std::min<std::size_t>(words.size(), 2);
  for (std::size_t i = 1; i < end; ++i) write(words[i], Style::kOpaque, true);
}

void Touches::skip(const Words& words) {
  if (is_winner()) return;
  databases_.try_emplace(db_);
  skipped_.push_back({db_, offset_, encode({words.begin(), words.end()})});
  bytes_ += kNodeBytes + skipped_.back().command.size();
}

}  // namespace azimuth::merge
