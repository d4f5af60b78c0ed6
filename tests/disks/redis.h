// What Redis writes into its files, and what it reports after it has loaded one. This is a model of
// Redis 6.2 and 7.0, and of the facts that RedisPilot makes of their INFO.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "health/operations/start_file.h"
#include "health/redis/local_redis.h"
#include "health/redis/parked.h"
#include "tests/disks/story.h"

namespace azimuth::disks {

struct Data {
  Point point;  // a default Point if there is no data
  bool has_direct_write = false;

  Writes writes() const { return point.writes | (has_direct_write ? kDirectWrite : 0); }
};

struct File {
  Data data;
  std::int64_t written_s = 0;
  // The replication position in a snapshot's header, if it has one.
  std::string replid = {};
  std::uint64_t offset = 0;
};

struct Disk {
  std::optional<File> snapshot = {}, aof = {};
  bool wants_aof = false;  // otherwise Redis has save points
  AofUse last_aof = AofUse::kOff;
  bool is_last_save = false;  // as in StartFacts
};

struct Process {
  Data data;
  LocalRedis facts = {};
  // Whether writes move the offset. A primary without a backlog also saves no position.
  bool has_backlog = false;
  bool has_restarted = false, is_from_aof = false;

  // Gives Redis a new replication id, as REPLICAOF NO ONE does.
  void promote(std::string replid) {
    facts.replid2 = std::exchange(facts.replid, std::move(replid));
    facts.second_offset = static_cast<std::int64_t>(facts.offset) + 1;
    facts.master = true;
    facts.primary.clear();
  }

  void take_direct_write() {
    data.has_direct_write = true;
    facts.empty = false;
    facts.has_appended = facts.has_appended || is_from_aof;
    if (has_backlog) facts.offset += kWriteBytes;
    if (facts.checkpoints_read_at != 0) facts.checkpoints_read_at = facts.offset;
  }

  File snapshot(std::int64_t now_s) const {
    if (facts.master && !has_backlog) return {data, now_s};
    return {data, now_s, facts.replid, facts.offset};
  }
};

// Returns a fenced primary that has `data`, and no replication position.
inline Process process_with(const Story& story, const Data& data, bool has_aof,
                            const std::string& run_id) {
  Process process{data};
  LocalRedis& facts = process.facts;
  facts.alive = facts.master = facts.persists = true;
  facts.release.major = story.redis_major == 6 ? 6 : 7;
  facts.run_id = run_id;
  facts.replid = "id of " + run_id;
  facts.empty = data.writes() == 0;
  if (data.point.checkpoint) facts.checkpoints = {*data.point.checkpoint};
  facts.has_appended = has_aof && (!facts.empty || !facts.checkpoints.empty());
  facts.forgets_offset = has_aof || story.redis_major == 6;
  return process;
}

// Returns the Redis of `role` before the failure.
inline Process running(const Story& story, const Role& role, const Point& at, bool has_aof) {
  Process process = process_with(story, {at}, has_aof, role.state.node + " before");
  LocalRedis& facts = process.facts;
  process.has_backlog = true;
  facts.master = role.was_primary;
  facts.replid = at.replid;
  facts.checkpoints_read_at = facts.offset = at.offset;
  if (at.epoch != story.forks.front().epoch) {
    facts.replid2 = story.forks.front().replid;
    facts.second_offset = static_cast<std::int64_t>(story.forks.back().begin) + 1;
  }
  if (role.is_promoted) process.promote("id of the promotion");
  return process;
}

// Starts Redis on `disk` as `choice` says.
inline Process load(const Story& story, const Disk& disk, const StartChoice& choice,
                    const std::string& run_id) {
  const std::optional<File>& file = choice.file == StartFile::kAof ? disk.aof : disk.snapshot;
  Process process = process_with(story, file ? file->data : Data{}, disk.wants_aof, run_id);
  LocalRedis& facts = process.facts;
  process.has_restarted = true;
  process.is_from_aof = choice.file == StartFile::kAof || choice.file == StartFile::kSnapshotAsAof;
  facts.master = !choice.parked;
  if (choice.parked) facts.primary = kParkedPrimary;
  // A replica takes the snapshot's position as its own. A primary of Redis 7 keeps it as its former
  // one, and a primary of Redis 6 drops it.
  if (!file || file->replid.empty() || process.is_from_aof) return process;
  if (facts.master && story.redis_major == 6) return process;
  std::string own_id = std::exchange(facts.replid, file->replid);
  facts.checkpoints_read_at = facts.offset = file->offset;
  process.has_backlog = facts.master;
  if (facts.master) process.promote(std::move(own_id));
  return process;
}

}  // namespace azimuth::disks
