// Decides when and how the primary writes checkpoints, and which writes they cover. A checkpoint
// stores the replication position in the data, in one of two *forms*: a function library or a key.
// The owner sends the commands over a dedicated connection. checkpoints.md has the design.
//
// Invariants: a checkpoint is written only to the Redis process that was promoted, and only names
// an offset that this process has reached. One checkpoint is in flight at a time. Nothing is
// written while the stream has only pings, published messages and checkpoints, up to
// Checkpoints::kQuietBytesMax of them. Pure.
#pragma once

#include <bitset>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "conf/instant.h"
#include "conf/limits.h"
#include "health/gossip/node_record.h"
#include "health/redis/redis_state.h"
#include "session/checkpoint.h"

namespace azimuth {

// Whether any member's Redis needs checkpoints, and the form of checkpoint (function library or
// key) that all members can store.
struct CheckpointNeeds {
  bool wanted = false;
  // False if a member runs Redis 6, or may have failed to load the function library.
  bool library = true;
  int database = kCheckpointDatabaseMax;  // the highest database that may hold the key

  friend bool operator==(const CheckpointNeeds&, const CheckpointNeeds&) = default;
};
// Combines the needs of all members. `nodes` holds this node and all others that gossip knows.
// `written_so_far` says whether checkpoints have been written until now. If so, checkpoints stay
// wanted as long as the needs of some voter are unknown.
CheckpointNeeds checkpoint_needs(const std::vector<const NodeRecord*>& nodes,
                                 const std::vector<std::string>& voters, bool written_so_far);

// Watches the replication stream after a checkpoint's offset, until the first write of a client.
// Until then the data is unchanged, so no new checkpoint is needed.
class QuietStream {
 public:
  // `own` is the command that stores the checkpoint. `offset` may lie inside a command.
  QuietStream(std::uint64_t offset, const std::vector<std::string>& own);

  // Takes the stream's next `bytes`, which end at `offset`. Returns false if they may hold a
  // client's write, or if some bytes of the stream were missed.
  bool feed(std::uint64_t offset, std::string_view bytes);
  // Returns the replication offset up to which the data is the same as at the checkpoint. It can
  // lie ahead of the stream, at the end of a published message that has begun.
  std::uint64_t end() const { return end_; }

 private:
  std::uint64_t end_;
  std::string own_;      // the checkpoint's command, as RESP
  std::string partial_;  // the beginning of the command at `end_`
  // The stream has shown `own_`. Until then, what looks like a command may be part of a value.
  bool is_aligned_ = false;
};

class Checkpoints {
 public:
  using Commands = std::vector<std::vector<std::string>>;

  // Identifies the epoch in which this node is the primary, and the Redis process that was
  // promoted.
  struct Lead {
    std::uint32_t founding = 0;
    std::uint64_t epoch = 0;
    // Set on the minority side of a network split, to the position at which the split began.
    // Checkpoints then name this position instead of the current one.
    std::optional<Position> base;
    std::string replid, run_id;

    friend bool operator==(const Lead&, const Lead&) = default;
  };

  // The interval between checkpoints while clients write, but no write waits for a checkpoint.
  static constexpr Duration kEvery = milliseconds(100);
  // After this much of the stream, a checkpoint is repeated although nobody has written.
  // checkpoints.md has the reasons for the number.
  static constexpr std::uint64_t kQuietBytesMax = 256 * kKiB;
  // A form of checkpoint that Redis has refused is tried again after this time.
  static constexpr Duration kRetryAfter = seconds(10);
  // Redis sends the replies to a batch together, unless CLIENT PAUSE WRITE blocks a write in it. So
  // writes count as paused once a batch has been partly answered for this long.
  static constexpr Duration kPausedAfter = milliseconds(100);

  // `offset` is the current replication offset.
  Checkpoints(Lead lead, std::uint64_t offset) : lead_(std::move(lead)), seen_(offset) {}

  const Lead& lead() const { return lead_; }
  // Updates the members' needs. Once a member was unable to store the function library, or lacked a
  // database, that choice stays ruled out even if `needs` allows it again. The reason is that
  // gossip loses this information when the member restarts.
  void set_needs(const CheckpointNeeds& needs);
  // Takes the next `bytes` of the replication stream, which end at `offset`.
  void on_stream(std::uint64_t offset, std::string_view bytes);
  // Up to the time `until`, each write is followed by a checkpoint at once.
  void hurry(Instant until) { hurry_until_ = later_of(hurry_until_, until); }
  bool hurries(Instant now) const { return writes() && now < hurry_until_; }
  // Call repeatedly while a reply to a client waits for a checkpoint. If Redis has paused writes,
  // that becomes the trouble() until the next checkpoint is stored, so that the reply can go out.
  void on_awaited(Instant now);

  // Returns the time at which to call take(), or kNever if there is nothing to send. While
  // awaits_reply() is true, returns the deadline for Redis's reply instead. The caller closes the
  // connection at that deadline.
  Instant due_at(Instant now) const;
  bool awaits_reply() const { return unanswered_ != 0; }
  Commands take(Instant now);
  // Handles a reply from Redis. Returns false if the connection is unusable, for example because
  // Redis has restarted. The owner then closes the connection, and calls on_lost().
  bool on_reply(Instant now, const RedisReply& reply);
  // Call when the connection to Redis has ended, or could not be made.
  void on_lost(Instant now, std::string_view reason);

  bool writes() const { return needs_.wanted && trouble_.empty(); }
  // Returns why checkpoints cannot be written although they are wanted, or else an empty text.
  const std::string& trouble() const { return trouble_; }
  // `copied` is an offset that enough members have applied. Returns the offset up to which a
  // checkpoint on those members covers the writes, or nothing if they hold no checkpoint yet.
  std::optional<std::uint64_t> covered(std::uint64_t copied);
  // Returns the last stored checkpoint if it covers the stream up to `offset`, and otherwise {}.
  Position last_covering(std::uint64_t offset) const;
  // Returns the checkpoint that covered() has last found on enough members, or {}.
  Position confirmed() const { return confirmed_; }

 private:
  // The next request to Redis. kIdentify checks the run id. kReadLibrary and kReadKey test that a
  // checkpoint in that form could be read back, before kLibrary or kKey writes one. kReadKey is
  // repeated until it has selected best_database(). kScript sets the key from a script, which works
  // even when Redis's memory is full.
  enum class Step : std::uint8_t { kIdentify, kReadLibrary, kLibrary, kReadKey, kKey, kScript };
  struct Written {
    std::uint64_t offset = 0;  // the offset that the checkpoint names
    std::uint64_t covers = 0;  // no client wrote between `offset` and this offset
    std::uint64_t end = 0;     // a replica that has reached this offset holds the checkpoint
  };

  using Databases = std::bitset<kCheckpointDatabaseMax + 1>;
  static constexpr int kAnyDatabase = -1;

  Step first_step() const { return needs_.library ? Step::kReadLibrary : Step::kReadKey; }
  Commands commands_of_step(Instant now);
  void on_keyspace(const std::string& info);
  int best_database() const;
  void on_read(const std::string& text);
  void on_stored(std::uint64_t offset);
  void delete_other_forms();
  void on_refused(Instant now, const std::string& error);
  void give_up(Instant now, std::string_view reason);

  const Lead lead_;
  CheckpointNeeds needs_;
  std::uint64_t seen_;  // the highest replication offset seen
  Step step_ = Step::kIdentify;
  std::size_t unanswered_ = 0;
  std::string error_;  // the first error among the replies to the current batch
  std::string trouble_;
  unsigned losses_ = 0;  // connections lost in a row
  int selected_ = 0;     // the database that the last kReadKey step selected
  Databases filled_;     // the databases that had keys at the last INFO
  Databases used_;       // the databases that have had a client's key in this epoch
  // The next two fields record which forms of checkpoint (function library or key) Redis may hold.
  // The unused form is deleted. Otherwise azimuth would trust that form's stale position if the
  // current form were lost.
  bool has_library_ = true;
  std::optional<int> key_in_ = kAnyDatabase;
  Commands deletions_;  // commands that delete unused forms; kept until Redis answers
  Instant pause_until_{}, next_at_{}, hurry_until_{}, reply_by_{};
  Instant restart_at_ = kNever;  // when to go back to first_step()
  Instant paused_at_ = kNever;   // when the partly answered batch shows that writes are paused

  std::optional<Written> sent_;
  // The newest checkpoint that enough members hold, followed by all later ones.
  std::deque<Written> written_;
  Position confirmed_;
  // Watches the stream for a client's write after the newest checkpoint, which may still await
  // Redis's reply. Unset if a new checkpoint is needed.
  std::optional<QuietStream> quiet_;
};

}  // namespace azimuth
