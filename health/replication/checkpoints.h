// Decides when and how the primary writes checkpoints, and which writes they cover. A checkpoint
// stores the replication position in the data, in one of two *forms*: a function library or a key.
// The owner sends the commands over a dedicated connection. checkpoints.md has the design.
//
// Invariants: a checkpoint is written only to the process that was promoted, and names no offset
// that its stream has not reached. One is in flight at a time. Nothing is written while the stream
// has only pings and checkpoints. Pure.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "conf/instant.h"
#include "health/gossip/node_record.h"
#include "health/redis/redis_state.h"
#include "session/checkpoint.h"

namespace azimuth {

// Whether any member's Redis needs checkpoints, and the form that all members can store.
struct CheckpointNeeds {
  bool wanted = false;
  // False if a member runs Redis 6, or may have failed to load the function library.
  bool library = true;
  int database = kCheckpointDatabaseMax;

  friend bool operator==(const CheckpointNeeds&, const CheckpointNeeds&) = default;
};
// `nodes` has this node and all others that gossip knows. While a voter's needs are unknown,
// checkpoints stay wanted if they were `written_so_far`.
CheckpointNeeds checkpoint_needs(const std::vector<const NodeRecord*>& nodes,
                                 const std::vector<std::string>& voters, bool written_so_far);

// Follows the replication stream from a checkpoint's offset, until the first write of a client.
class QuietStream {
 public:
  // `own` is the command that stores the checkpoint. It runs in `database` or in database 0.
  QuietStream(std::uint64_t offset, const std::vector<std::string>& own, int database);

  // `bytes` end at `offset`. Returns false if they may hold a client's write, or the stream has a
  // gap.
  bool feed(std::uint64_t offset, std::string_view bytes);
  // Up to here the data is the same as at the checkpoint's offset.
  std::uint64_t end() const { return end_; }

 private:
  std::uint64_t end_;
  std::string own_, select_;  // the checkpoint's command and its SELECT, as lower-case RESP
  std::string partial_;       // the beginning of the command at `end_`
};

class Checkpoints {
 public:
  using Commands = std::vector<std::vector<std::string>>;

  // The epoch that this node leads, and its Redis.
  struct Lead {
    std::uint32_t founding = 0;
    std::uint64_t epoch = 0;
    // During a split, checkpoints name this position instead of the current one.
    std::optional<Position> base;
    std::string replid, run_id;

    friend bool operator==(const Lead&, const Lead&) = default;
  };

  // The interval between checkpoints while clients write, but no write waits for a checkpoint.
  static constexpr Duration kEvery = milliseconds(100);
  // A form of checkpoint that Redis has refused is tried again after this time.
  static constexpr Duration kRetryAfter = seconds(10);

  // `offset` is the current replication offset.
  Checkpoints(Lead lead, std::uint64_t offset) : lead_(std::move(lead)), seen_(offset) {}

  const Lead& lead() const { return lead_; }
  // A form that some member could not store stays ruled out, because gossip loses that information
  // when the member restarts.
  void set_needs(const CheckpointNeeds& needs);
  // Takes the next `bytes` of the replication stream, which end at `offset`.
  void on_stream(std::uint64_t offset, std::string_view bytes);
  // Up to the time `until`, each write is followed by a checkpoint at once.
  void hurry(Instant until) { hurry_until_ = later_of(hurry_until_, until); }
  bool hurries(Instant now) const { return writes() && now < hurry_until_; }

  // The time for the next take(), or kNever if there is nothing to send. While awaits_reply(), it
  // is the reply's deadline instead, at which the caller closes the connection.
  Instant due_at(Instant now) const;
  bool awaits_reply() const { return unanswered_ != 0; }
  Commands take(Instant now);
  // Returns false if the connection is of no use. The owner then closes it, and calls on_lost().
  bool on_reply(Instant now, const RedisReply& reply);
  // The connection has ended, or could not be made.
  void on_lost(Instant now, std::string_view reason);

  bool writes() const { return needs_.wanted && trouble_.empty(); }
  // Returns why checkpoints cannot be written although they are wanted, or else an empty text.
  const std::string& trouble() const { return trouble_; }
  // `copied` is an offset that enough members have applied. Returns the offset up to which a
  // checkpoint on those members covers the writes, or nothing if they hold no checkpoint yet.
  std::optional<std::uint64_t> covered(std::uint64_t copied);
  // Returns the last stored checkpoint if it covers the stream up to `offset`, and otherwise {}.
  Position last_covering(std::uint64_t offset) const;

 private:
  // A form is used only if it can be read back. kScript sets the key when memory is full.
  enum class Step : std::uint8_t { kIdentify, kReadLibrary, kLibrary, kReadKey, kKey, kScript };
  struct Written {
    std::uint64_t offset = 0;  // the offset that the checkpoint names
    std::uint64_t covers = 0;  // QuietStream::end()
    std::uint64_t end = 0;     // a replica that has reached this offset holds the checkpoint
  };

  Step first_step() const { return needs_.library ? Step::kReadLibrary : Step::kReadKey; }
  Commands commands_of_step(Instant now);
  void on_done(std::uint64_t offset);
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
  int selected_ = 0;     // the database of the last kReadKey
  // The forms of checkpoint that the data may hold. The unused form is deleted, because its stale
  // position would be believed if the current form were lost.
  bool has_library_ = true;
  std::optional<int> key_in_ = kCheckpointDatabaseMax;
  Commands deletions_;  // commands that delete unused forms; kept until Redis answers
  Instant pause_until_{}, next_at_{}, hurry_until_{}, reply_by_{};
  Instant restart_at_ = kNever;  // when to go back to first_step()

  std::optional<Written> sent_;
  // The newest checkpoint that enough members hold, followed by all later ones.
  std::deque<Written> written_;
  // Follows the stream after the newest checkpoint, sent or written. Unset if another one is due.
  std::optional<QuietStream> quiet_;
};

}  // namespace azimuth
