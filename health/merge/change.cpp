// Builds and encodes a Change. The loser is a former primary, whose writes are merged into the
// winner, the present primary. A unit is a transaction or script with several writes.
#include "health/merge/change.h"

#include <algorithm>
#include <cmath>
#include <cstdio>
#include <iterator>
#include <set>
#include <utility>

#include "conf/names.h"

namespace azimuth::merge {
namespace {

// Limits the length of a generated command. The command may run inside a Lua script, which can pass
// only about 8,000 words to Redis.
constexpr std::size_t kCommandWordsMax = 1000;

// Adds `words` to the last command if it has the same name and key and still has room. Otherwise
// starts a new command. `name` must be variadic, like SADD.
void extend(std::vector<Command>& commands, const char* name, const std::string& key,
            Command words) {
  const bool fits = !commands.empty() && commands.back()[0] == name && commands.back()[1] == key &&
                    commands.back().size() < kCommandWordsMax;
  if (!fits) commands.push_back({name, key});
  std::move(words.begin(), words.end(), std::back_inserter(commands.back()));
}

void append_removal(std::vector<Command>& commands, const std::string& key, const Write& write) {
  if (write.kind == Kind::kNone) commands.push_back({"UNLINK", key});
  if (write.kind == Kind::kTtl) commands.push_back({"PERSIST", key});
  if (write.kind == Kind::kHash) extend(commands, "HDEL", key, {write.field});
  if (write.kind == Kind::kSet) extend(commands, "SREM", key, {write.field});
  if (write.kind == Kind::kZset) extend(commands, "ZREM", key, {write.field});
}

Command increment_command(const std::string& key, const Write& write) {
  if (write.kind == Kind::kHash) return {"HINCRBY", key, write.field, write.increment};
  if (write.kind == Kind::kZset) return {"ZINCRBY", key, write.increment, write.field};
  return {"INCRBY", key, write.increment};
}

void add_parts(Change& change, const Touch& touch, const std::vector<Reply>& replies) {
  const Kind kind = collection_of(touch.style);
  auto reply = replies.begin();
  for (const auto& [name, part] : touch.parts) {
    Write write{kind, name};
    if (kind != Kind::kSet) write.value = reply->text;
    if (kind == Kind::kSet && reply->number() == 1) write.value = "";
    change.writes.push_back(std::move(write));
    ++reply;
  }
}

// Adds the list elements that the loser pushed to `change`. `replies` holds the list's length, its
// head and its tail. Each end includes at least the elements that were pushed there.
void add_elements(Change& change, const std::vector<Reply>& replies) {
  const std::int64_t length = replies[0].number();
  const std::vector<Reply>&head = replies[1].elements, &tail = replies[2].elements;
  const std::int64_t left = std::min<std::int64_t>(change.did.left.added, std::ssize(head));
  const auto right =
      std::min<std::int64_t>({change.did.right.added, length - left, std::ssize(tail)});
  change.drained = change.did.shared_elements(length) == 0;
  ListEnd &left_end = change.did.left, &right_end = change.did.right;
  const bool was_empty =
      length + left_end.taken + right_end.taken <= left_end.added + right_end.added;
  if (was_empty) left_end.taken = right_end.taken = 0;
  for (std::int64_t i = 1; i <= left; ++i) {
    change.writes.push_back({Kind::kList, std::to_string(-i), head[left - i].text});
  }
  for (std::int64_t i = 0; i < right; ++i) {
    change.writes.push_back({Kind::kList, std::to_string(i), tail[tail.size() - right + i].text});
  }
}

// Drops the list elements that came from another member's merge. For example, member A merged its
// writes into B, and B is now the loser. A will merge those writes into the winner itself, so B
// must leave them out. The elements are matched by value, since pops may have shifted them and
// equal elements are interchangeable.
void drop_foreign_elements(Change& change, const Touch& touch) {
  if (touch.foreign.empty()) return;
  std::multiset<std::string> foreign(touch.foreign.begin(), touch.foreign.end());
  std::erase_if(change.writes, [&](const Write& write) {
    return !foreign.extract(write.value.value_or("")).empty();
  });
}

void add_history(Write& write, const Touch& touch) {
  write.timestamp = touch.written;
  if (touch.style == Style::kCounter && touch.replaced == 0) {
    write.increment = increment_text(touch.sum);
  }
  if (collection_of(touch.style) == Kind::kNone || write.kind == Kind::kDump) return;
  const auto found = touch.parts.find(write.field);
  const Part part = found != touch.parts.end() ? found->second : Part{touch.replaced, 0, false};
  write.timestamp = write.value ? part.written : std::max(part.written, part.ttl);
  write.ttl = part.ttl;
  if (part.only_incremented && part.written != 0 && write.value) {
    write.increment = increment_text(part.sum);
  }
}

// Adds a write for each removed field or member. The key's final value alone does not show when a
// field was removed, nor whether a unit wrote that field.
void add_removals(Change& change, const Touch& touch) {
  const Kind kind = collection_of(touch.style);
  if (kind == Kind::kNone) return;
  std::set<std::string> present;
  for (const Write& write : change.writes) present.insert(write.field);
  for (const auto& [name, part] : touch.parts) {
    // Skip a sorted-set member that is missing although the loser only incremented it. A command
    // that names no members, such as ZPOPMIN, must have removed it. No explicit removal is recorded
    // then.
    if (part.only_incremented || present.contains(name)) continue;
    if (is_timed(part.written) || !touch.acts.empty()) change.writes.push_back({kind, name});
  }
}

void change_fields(auto& visit, auto& change, int version) {
  auto& did = change.did;
  visit(change.db, change.key, change.type, change.expires_ms, change.drained, change.maybe_evicted,
        change.maybe_expired, change.maybe_same, change.withheld, did.style, did.written,
        did.replaced, did.trimmed, did.ttl, did.deleted, did.left.taken, did.right.taken,
        did.offset);
  if (version < 3) return;
  auto& share = change.share;
  visit(did.had_ttl, did.flushed, change.fields_expire, change.bulky, change.first_entry.ms,
        change.first_entry.sequence, share.unit, share.atomic, share.stands_alone, share.leaves_ttl,
        share.builds_on);
}

void write_fields(auto& visit, auto& write, int version) {
  visit(write.kind, write.field, write.value, write.increment, write.field_expires_ms,
        write.timestamp);
  if (version >= 3) visit(write.ttl);
}

}  // namespace

std::string increment_text(long double sum) {
  if (!(std::fabs(sum) <= static_cast<long double>(INT64_MAX))) return {};
  std::array<char, 40> text{};
  std::snprintf(text.data(), text.size(), "%.19Lg", sum);
  return text.data();
}

Kind kind_named(std::string_view name) {
  return from_name<Kind>(kKindNames, name).value_or(Kind::kDump);
}

Kind collection_of(Style style) {
  if (style == Style::kHash) return Kind::kHash;
  if (style == Style::kSet) return Kind::kSet;
  return style == Style::kZset ? Kind::kZset : Kind::kNone;
}

void append_commands(std::vector<Command>& commands, const std::string& key, const Write& write) {
  if (!write.value) return append_removal(commands, key, write);
  if (!write.increment.empty()) return commands.push_back(increment_command(key, write));
  const std::string& value = *write.value;
  switch (write.kind) {
    case Kind::kNone:
    case Kind::kPops:
      return;
    case Kind::kString:
      return commands.push_back({"SET", key, value, "KEEPTTL"});
    case Kind::kHash:
      extend(commands, "HSET", key, {write.field, value});
      if (write.field_expires_ms == 0) return;
      return commands.push_back(
          {"HPEXPIREAT", key, std::to_string(write.field_expires_ms), "FIELDS", "1", write.field});
    case Kind::kSet:
      return extend(commands, "SADD", key, {write.field});
    case Kind::kZset:
      return extend(commands, "ZADD", key, {value, write.field});
    case Kind::kList:
      return extend(commands, write.field.starts_with('-') ? "LPUSH" : "RPUSH", key, {value});
    case Kind::kDump:
      return commands.push_back({"RESTORE", key, "0", value, "REPLACE"});
    case Kind::kTtl:
      return commands.push_back({"PEXPIREAT", key, value});
    case Kind::kStream:
    case Kind::kCommand:
      if (Command command = decode(value); command.size() > 1) {
        commands.push_back(std::move(command));
      }
  }
}

bool Change::is_whole() const {
  if (did.written == 0) return false;
  return type == Kind::kString || did.replaced != 0 || did.trimmed != 0 ||
         did.style == Style::kList || did.style == Style::kOpaque;
}

void Change::shift(std::int64_t ms) {
  const auto move = [ms](Timestamp& timestamp) {
    timestamp += is_timed(timestamp) ? static_cast<Timestamp>(ms) : 0;
  };
  for (Timestamp* timestamp : {&did.written, &did.replaced, &did.trimmed, &did.ttl})
    move(*timestamp);
  for (Write& write : writes) {
    move(write.timestamp);
    move(write.ttl);
  }
}

void Change::forget_pops() {
  if (did.popped_shared() && share.atomic && withheld.empty()) withheld = reason::kUnmerged;
  did.left.taken = did.right.taken = 0;
}

Command whole_read(const std::string& key, Kind type) {
  if (type == Kind::kString) return {"GET", key};
  if (type == Kind::kHash) return {"HGETALL", key};
  if (type == Kind::kSet) return {"SMEMBERS", key};
  if (type == Kind::kZset) return {"ZRANGE", key, "0", "-1", "WITHSCORES"};
  if (type == Kind::kList) return {"LRANGE", key, "0", "-1"};
  return {"DUMP", key};
}

std::vector<Write> whole_writes(Kind type, const Reply& reply) {
  if (reply.error) return {};
  if (reply.text) return {{type == Kind::kString ? type : Kind::kDump, "", reply.text}};
  std::vector<Write> writes;
  const std::vector<Reply>& items = reply.elements;
  if (type == Kind::kList) {
    for (const Reply& item : items)
      writes.push_back({type, std::to_string(writes.size()), item.text});
    return writes;
  }
  const std::size_t step = type == Kind::kSet ? 1 : 2;
  for (std::size_t i = 0; i + step <= items.size(); i += step) {
    writes.push_back({type, items[i].text.value_or(""), step == 1 ? "" : items[i + 1].text});
  }
  std::ranges::sort(writes, {}, &Write::field);
  return writes;
}

Command size_read(const std::string& key, Kind type) {
  if (type == Kind::kHash) return {"HLEN", key};
  if (type == Kind::kSet) return {"SCARD", key};
  if (type == Kind::kZset) return {"ZCARD", key};
  return type == Kind::kList ? Command{"LLEN", key} : Command{};
}

Command part_read(const std::string& key, Kind type, const std::string& name) {
  return {type == Kind::kHash ? "HGET" : type == Kind::kSet ? "SISMEMBER" : "ZSCORE", key, name};
}

Change begin_change(int db, const std::string& key, const Touch& touch, Kind type) {
  Change change;
  change.db = db;
  change.key = key;
  change.did = static_cast<const Summary&>(touch);
  change.type = type;
  // The key is missing, although its last write removed nothing. So the key has expired since the
  // replication stream was read. Record that as a deletion.
  if (type == Kind::kNone && !touch.shrunk) {
    change.did.style = Style::kNone;
    change.did.deleted = change.did.had_ttl = true;
    change.did.written = change.did.replaced = std::max(touch.written, touch.ttl);
  }
  return change;
}

std::vector<Command> value_reads(const Change& change, const Touch& touch) {
  const std::string& key = change.key;
  if (change.is_whole()) {
    if (change.type == Kind::kNone) return {};
    return {whole_read(key, change.bulky ? Kind::kDump : change.type)};
  }
  if (touch.style == Style::kQueue) {
    return {{"LLEN", key},
            {"LRANGE", key, "0", std::to_string(touch.left.added)},
            {"LRANGE", key, std::to_string(-touch.right.added - 1), "-1"}};
  }
  if (touch.style == Style::kStream) return {{"XRANGE", key, "-", "+", "COUNT", "1"}};
  std::vector<Command> reads;
  reads.reserve(touch.parts.size());
  for (const auto& [name, part] : touch.parts) {
    reads.push_back(part_read(key, collection_of(touch.style), name));
  }
  return reads;
}

void add_values(Change& change, const Touch& touch, const std::vector<Reply>& replies) {
  if (change.is_whole()) {
    if (!replies.empty()) change.writes = whole_writes(change.type, replies[0]);
    if (!change.bulky) add_removals(change, touch);
  } else if (touch.style == Style::kQueue) {
    add_elements(change, replies);
    drop_foreign_elements(change, touch);
  } else if (touch.style == Style::kStream) {
    const std::vector<Reply>& first = replies[0].elements;
    change.first_entry = first.empty() ? EntryId{UINT64_MAX, UINT64_MAX}
                                       : EntryId::of(first[0].elements.at(0).text.value_or(""));
    for (const std::string& command : touch.commands) {
      change.writes.push_back({Kind::kStream, std::to_string(change.writes.size()), command});
    }
  } else {
    add_parts(change, touch, replies);
  }
  for (Write& write : change.writes) add_history(write, touch);
}

Command to_record(const Change& change) {
  RecordWriter writer;
  change_fields(writer, change, kRecordVersion);
  for (const Write& write : change.writes) write_fields(writer, write, kRecordVersion);
  // Release 0.6.0 ignores a write that has the kind kCommand and no value.
  const auto add = [&](const KeyCommand& command) {
    const Write carrier{Kind::kCommand, command.field, std::nullopt, command.text};
    write_fields(writer, carrier, kRecordVersion);
  };
  if (change.vanished) add({});
  std::ranges::for_each(change.commands, add);
  return std::move(writer.record);
}

std::optional<Change> change_from(const Words& record, int version) {
  Change change;
  RecordReader reader(record);
  change_fields(reader, change, version);
  while (!reader.at_end()) {
    Write write;
    write_fields(reader, write, version);
    if (write.kind > Kind::kCommand) return std::nullopt;
    if (write.kind != Kind::kCommand || write.value)
      change.writes.push_back(std::move(write));
    else if (write.increment.empty())
      change.vanished = true;
    else
      change.commands.push_back({std::move(write.increment), std::move(write.field)});
  }
  if (!reader.ok() || change.type > Kind::kDump) return std::nullopt;
  // Convert a record of format version 2. The release that wrote this format treated an edit of a
  // string, such as APPEND, as a replacement of the whole key. Keep that meaning.
  if (version < 3 && change.type == Kind::kString && change.did.style == Style::kOpaque) {
    change.did.replaced = change.did.written;
  }
  return change;
}

}  // namespace azimuth::merge
