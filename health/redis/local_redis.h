// What a node's own Redis is, and what it is to be: the words between leadership, which decides,
// and the pilot, which drives the redis-server there.
//
// Invariants: an order is a state and not a step: it holds until the next one, and carrying it out
// twice is the same as once. Facts are measured, never assumed: what the pilot was told to do is
// true only when the facts say so. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "conf/instant.h"
#include "health/redis/divergence.h"
#include "health/redis/server_release.h"
#include "session/checkpoint.h"

namespace azimuth {

inline constexpr Position kNoLimit{UINT64_MAX, UINT64_MAX};

// What a Redis was before azimuth came: a primary, a replica of one, or unused. The first ballot
// goes by it, since there is no fork table yet.
struct Provenance {
  // Among empty Redises the later value wins: an application may be writing to it.
  enum class Use : std::uint8_t { kNone, kWritable, kWritten };

  std::string replid;  // empty: not told
  std::uint64_t offset = 0;
  std::string primary;  // "host:port" that it replicates from; empty: it is a primary itself
  bool linked = false;  // that primary answers
  Use use = Use::kNone;

  friend bool operator==(const Provenance&, const Provenance&) = default;
};

// Whether `copy` is a replica that holds nothing which `other` lacks. The two were measured at
// different moments, so a primary's offset is not compared.
inline bool is_copy_of(const Provenance& copy, const Provenance& other) {
  if (copy.replid.empty() || copy.replid != other.replid || copy.primary.empty()) return false;
  return other.primary.empty() || other.offset >= copy.offset;
}

enum class OrderKind : std::uint8_t {
  kFence,   // takes no writes and follows nobody; the role that it has is left alone
  kFollow,  // a replica of the epoch's primary, through this epoch's tunnel
  kLead,    // takes writes: promoted, its tap attached, its fence lifted
  kStand,   // a primary that is about to step down: fenced, so that its offset stays
};
std::string_view to_string(OrderKind kind);

// The epoch of an order to follow a source (takeover.h), which has a tunnel of its own.
inline constexpr std::uint64_t kSourceEpoch = UINT64_MAX;

struct RedisOrder {
  OrderKind kind = OrderKind::kFence;
  std::uint64_t epoch = 0;
  std::string leader;  // kFollow: whose Redis
  // kFollow: the epoch's replication id. Empty: not known yet, and then nothing is followed. A full
  // sync is taken from this lineage alone (I5).
  std::string replid;
  // kFence, kLead: no other Redis can be the primary yet, so one that takes writes goes on taking
  // them (I13). kFence then changes nothing; kLead sets the fence only once Redis counts the tap.
  bool spare = false;

  // What is ordered in its place while it must not be carried out.
  RedisOrder withheld() const { return {OrderKind::kFence, epoch, {}, {}, spare}; }
  friend bool operator==(const RedisOrder&, const RedisOrder&) = default;
};

inline constexpr std::string_view kBusyText = "was busy for longer than cluster.redis_silence_ms";

// When the facts were asked for: no fact itself, and alone no news.
struct AskedAt {
  Instant at{};
  friend bool operator==(const AskedAt&, const AskedAt&) { return true; }
};

// What the local Redis was when it was last asked; see health/redis/redis_state.h for the fields'
// origin.
struct LocalRedis {      // NOLINT(clang-analyzer-optin.performance.Padding): grouped by subject
  bool alive = false;    // answers, perhaps with an error
  bool loading = false;  // reads its data set from disk, or takes a first copy
  bool master = false;
  bool link_up = false;  // a replica that hears from its primary
  bool empty = true;     // no key and no function, except for `checkpoints`
  bool fenced = true;    // min-replicas-to-write keeps writes out
  bool spared = false;   // RedisOrder::spare applies: it was found without a fence
  std::string run_id;    // another one: another process
  std::string primary;   // "host:port" that a replica dials
  Provenance::Use use = Provenance::Use::kNone;  // while it is `spared`
  std::string replid, replid2;
  std::int64_t second_offset = -1;  // the first offset that replid2 does not reach
  std::uint64_t offset = 0;         // applied
  // It is being loaded, or copied to, at this very moment: `loading` goes on after a copy that
  // broke off. And how many did, on their way to it.
  bool copying = false;
  std::uint64_t copies_broken = 0;
  bool waits = false;  // in its source's queue of copies (catch_up.h); not the pilot's to know
  // Why it cannot be driven (an ACL, a renamed command), with what to do; empty while it can. What
  // it holds counts all the same.
  std::string trouble;
  // Why it takes no writes, though it obeys: its disk (redis_state.h). Of a replica: why it would
  // take none as the primary.
  std::string disk_trouble;
  bool refuses_users = false;  // of the cluster's (health/config); not the pilot's to know
  // It has failed to apply a replicated write since its last full copy (I15).
  bool diverged = false;
  bool busy = false;      // it is not `alive`, because it has outlasted cluster.redis_silence_ms
  bool was_busy = false;  // it did so as the primary, within the last ten minutes
  bool priority_zero = false;  // replica-priority 0: its operator does not want it to lead
  ServerRelease release;       // which server it is, and so whose full copies it loads
  CopyNeeds needs;
  // It has a maxmemory, and evicts what is read least: reads elsewhere have to count here.
  bool counts_reads = false;
  bool has_appended = false;       // its AOF is more than the blank file that Redis starts with
  bool needs_checkpoints = false;  // it has an AOF, or snapshots of Redis 6: they keep no offset
  // Those in its data. They are read only while that stands still, and not once it leads.
  std::vector<Checkpoint> checkpoints;
  // Of a primary: the last checkpoint, once it covers every acknowledged `quorum` write. {}: there
  // is none such yet. kNoLimit: none are written. Not the pilot's to know.
  Position last_checkpoint;
  // It has an append-only file (AOF), but no write reaches that until a rewrite has ended. This is
  // so after a full copy, and after the AOF was switched on.
  bool aof_pending = false;
  bool fsyncs_always = false;  // appendfsync always
  // The order that these facts show to be carried out, all of them measured after it was given:
  // kLead{epoch} only when promoted, its tap attached and the fence lifted; kFollow{epoch} only
  // when synced through that epoch's tunnel; kFence{epoch} and kStand{epoch} only when fenced, the
  // tunnel cut and `link_up` false, so that `offset` grows no more: a voter's promise states it.
  // (For one that is `spared`, kFence{epoch} says no more than when it was measured.)
  OrderKind done = OrderKind::kFence;
  std::uint64_t done_epoch = 0;
  // All that had been written by then is within `offset`.
  AskedAt asked;

  Provenance provenance() const { return {replid, offset, primary, link_up, use}; }
  // Whether it counts as a copy of a `quorum` write. With `appendfsync always`, an operator expects
  // each copy to be on a disk.
  bool counts_as_copy() const { return !(aof_pending && fsyncs_always); }
  // Whether waiting will end `loading`.
  bool is_reading_data() const { return alive && loading && copying; }

  friend bool operator==(const LocalRedis&, const LocalRedis&) = default;
};

}  // namespace azimuth
