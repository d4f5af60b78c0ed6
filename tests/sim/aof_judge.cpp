#include "tests/sim/aof_judge.h"

#include <algorithm>
#include <string>
#include <string_view>

#include "health/merge/aof_tail.h"
#include "tests/sim/world.h"

namespace azimuth::sim {
namespace {

constexpr std::string_view kWrittenKeyPrefix = "write:";

std::string command_of_write(WriteId id, std::uint64_t value_bytes) {
  const std::string key = std::string(kWrittenKeyPrefix) + std::to_string(id);
  return merge::encode({"SET", key, std::string(value_bytes, '.')});
}

// Each command is at least as long as its item.
std::string command_of(const StreamItem& item) {
  if (!item.command.empty()) return item.command;
  const std::uint64_t bytes = item.end - item.begin;
  if (item.write != 0) return command_of_write(item.write, bytes);
  return merge::encode({"PUBLISH", "news", std::string(bytes, '.')});
}

// Returns the commands since the last rewrite.
std::string appended_to(const AppendOnlyFile& file) {
  std::string bytes;
  for (std::size_t i = file.base_changes; i < file.data.changes.size(); ++i) {
    const DataSet::Change& change = file.data.changes[i];
    bytes += change.command ? *change.command : command_of_write(change.write, 0);
  }
  return bytes;
}

std::vector<WriteId> writes_among(std::string_view commands) {
  std::vector<WriteId> writes;
  merge::replay_aof(commands, 0, [&](const merge::Words& words, std::uint64_t) {
    if (words.size() < 2 || !words[1].starts_with(kWrittenKeyPrefix)) return;
    read_number(words[1].substr(kWrittenKeyPrefix.size()), writes.emplace_back());
  });
  return writes;
}

}  // namespace

std::optional<merge::SharedEnd> shared_end_in(const FakeRedis& redis, std::uint64_t fork) {
  std::string stream;
  for (const StreamItem& item : redis.backlog()) {
    if (item.end <= fork) stream += command_of(item);
  }
  return merge::shared_end_of(stream, fork);
}

std::optional<merge::SharedEnd> loaded_end_in(const RedisServer& server,
                                              const Checkpoint& checkpoint) {
  const std::optional<AppendOnlyFile>& file = server.disk().file();
  if (!file || server.redis()->has_backlog()) return std::nullopt;
  const std::string bytes = appended_to(*file);
  return merge::loaded_end_of({.checkpoint = checkpoint, .bytes = bytes});
}

std::optional<AofJudge::Found> AofJudge::read(std::size_t machine,
                                              const merge::FormerPrimary& loser) {
  const RedisServer& server = world_.server(machine);
  const std::optional<AppendOnlyFile>& file = server.disk().file();
  const std::string& replid = loser.checkpoint.replid;
  if (!server.is_aof_on() || !file || replid.empty() || server.redis()->replid() == replid)
    return std::nullopt;
  std::optional<merge::SharedEnd> shared;
  if (loser.split.may_be_in_aof()) {
    shared = loser.recorded;
    ++returns_.all;
    returns_.recorded += shared ? 1 : 0;
    if (!shared) world_.say(machine, "has no record of its fork");
  } else if (loser.shares_origin()) {
    shared =
        loser.recorded.value_or(merge::SharedEnd{loser.origin.replid, loser.origin.known.offset});
  }
  if (!shared) return std::nullopt;
  const std::string bytes = appended_to(*file);
  const std::optional<merge::AofTail> tail = merge::find_aof_tail(
      {.checkpoint = loser.checkpoint, .bytes = bytes, .last_seen = loser.last_seen},
      loser.split.fork, shared);
  if (!tail || tail->by_offsets) return std::nullopt;
  const std::string_view commands = tail->commands;
  Found found{writes_among(commands.substr(0, tail->doubtful)),
              writes_among(commands.substr(tail->doubtful))};
  world_.say(machine, "finds in its AOF " + std::to_string(found.sure.size()) + " writes, and " +
                          std::to_string(found.doubtful.size()) + " in doubt");
  readings_.push_back({machine, world_.node(machine).state()->founding, loser.successor.epoch,
                       server.redis()->data(), found,
                       world_.merges.saved_before(machine, loser.split)});
  return found;
}

void AofJudge::audit() {
  for (const Reading& reading : readings_) {
    if (const DataSet* data = world_.outcomes.began_with(reading.founding, reading.successor))
      judge(reading, *data);
  }
}

void AofJudge::judge(const Reading& reading, const DataSet& began_with) {
  const auto fail = [&](WriteId id, const std::string& what) {
    world_.fail(reading.machine, "loss",
                "write " + std::to_string(id) + " of its AOF " + what + " epoch " +
                    std::to_string(reading.successor));
  };
  for (WriteId id = 1; id < reading.file.has.size(); ++id) {
    if (!reading.file.holds(id)) continue;
    const bool is_sure = std::ranges::count(reading.found.sure, id) != 0;
    if (began_with.holds(id)) {
      if (is_sure) return fail(id, "counts as lost, but is in");
    } else if (!is_sure && std::ranges::count(reading.found.doubtful, id) == 0 &&
               !reading.saved_before.contains(id)) {
      return fail(id, "is overlooked, and is missing in");
    }
  }
}

}  // namespace azimuth::sim
