// Decides when and how the primary writes checkpoints, and which writes they cover. The owner sends
// the commands over a connection of their own. checkpoints.md has the design.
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

// What the members' servers need, and can all store.
struct CheckpointNeeds {
  bool wanted = false;
  bool library = true;  // false: one of them is Redis 6, or may have failed to load it
  int database = kCheckpointDatabaseMax;

  friend bool operator==(const CheckpointNeeds&, const CheckpointNeeds&) = default;
};
// `nodes`: this node and all others that gossip knows. `written_so_far` decides while too little is
// known of a voter.
CheckpointNeeds checkpoint_needs(const std::vector<const NodeRecord*>& nodes,
                                 const std::vector<std::string>& voters, bool written_so_far);

// Follows the replication stream from a checkpoint's offset, until the first write of a client.
class QuietStream {
 public:
  // `own` stores that checkpoint, on a connection in `database` or in database 0.
  QuietStream(std::uint64_t offset, const std::vector<std::string>& own, int database);

  // `bytes` end at `offset`. Returns false if they may hold such a write, or some are missing.
  bool feed(std::uint64_t offset, std::string_view bytes);
  // Up to here the data is the same as at the checkpoint's offset.
  std::uint64_t end() const { return end_; }

 private:
  std::uint64_t end_;
  std::string own_, select_;  // as in the stream, in lower case
  std::string partial_;       // the beginning of the command at `end_`
};

class Checkpoints {
 public:
  using Commands = std::vector<std::vector<std::string>>;

  // The epoch that this node leads, and its Redis.
  struct Lead {
    std::uint32_t founding = 0;
    std::uint64_t epoch = 0;
    std::optional<Position> base;  // set in a split
    std::string replid, run_id;

    friend bool operator==(const Lead&, const Lead&) = default;
  };

  // While writes flow and none of them waits.
  static constexpr Duration kEvery = milliseconds(100);
  // After this, a way of storing them that Redis has refused is tried again.
  static constexpr Duration kRetryAfter = seconds(10);

  // `offset`: where the stream is now.
  Checkpoints(Lead lead, std::uint64_t offset) : lead_(std::move(lead)), seen_(offset) {}

  const Lead& lead() const { return lead_; }
  // A form that one member could not take is not used again, since gossip forgets that at restarts.
  void set_needs(const CheckpointNeeds& needs);
  // The tap has read `bytes`, which end at `offset`.
  void on_stream(std::uint64_t offset, std::string_view bytes);
  // Until then, each write is followed by a checkpoint at once.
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
  // Why they are wanted and cannot be written; otherwise empty.
  const std::string& trouble() const { return trouble_; }
  // Enough members have applied the stream up to `copied`. Returns the offset up to which a
  // checkpoint of theirs covers it, or nothing.
  std::optional<std::uint64_t> covered(std::uint64_t copied);
  // The last one that Redis has stored, if that covers the stream up to `offset`; otherwise {}.
  Position last_covering(std::uint64_t offset) const;

 private:
  // A form is used only if it can be read back. kScript sets the key when memory is full.
  enum class Step : std::uint8_t { kIdentify, kReadLibrary, kLibrary, kReadKey, kKey, kScript };
  struct Written {
    std::uint64_t offset = 0;  // that it names
    std::uint64_t covers = 0;  // QuietStream::end()
    std::uint64_t end = 0;     // whoever has applied the stream up to here holds it
  };

  Step first_step() const { return needs_.library ? Step::kReadLibrary : Step::kReadKey; }
  Commands commands_of_step(Instant now);
  void on_done(std::uint64_t offset);
  void delete_other_forms();
  void on_refused(Instant now, const std::string& error);
  void give_up(Instant now, std::string_view reason);

  const Lead lead_;
  CheckpointNeeds needs_;
  std::uint64_t seen_;  // the stream has reached this
  Step step_ = Step::kIdentify;
  std::size_t unanswered_ = 0;
  std::string error_;  // the first among the replies so far
  std::string trouble_;
  unsigned losses_ = 0;  // of the connection, in a row
  int selected_ = 0;     // the database of the last kReadKey
  // The forms that the data may hold. A stale one would pass for the position if the other were
  // lost.
  bool has_library_ = true;
  std::optional<int> key_in_ = kCheckpointDatabaseMax;
  Commands deletions_;  // of such forms, until Redis has answered
  Instant pause_until_{}, next_at_{}, hurry_until_{}, reply_by_{};
  Instant restart_at_ = kNever;  // when to go back to first_step()

  std::optional<Written> sent_;
  std::deque<Written> written_;       // the last that enough members hold, and those behind it
  std::optional<QuietStream> quiet_;  // behind the newest of both; unset if another is due
};

}  // namespace azimuth
