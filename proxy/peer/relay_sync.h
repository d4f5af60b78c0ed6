// The far side of a tunnel, until its replica has caught up: what the replica asks for is judged by
// what the local Redis says of its history, asked on the same connection in front of PSYNC; a full
// copy then waits until it is let through (health/replication/copy_queue.h). What both ends of
// tunnels tell their control thread.
//
// Invariants: while it is judged or waits, nothing behind it reaches Redis; a handshake and what
// stands behind it are kSyncHeldBytesMax at most, or it overflows (I8); a partial sync waits for
// that one answer alone; whoever was told of a full copy is told of its end. Owned by a relay.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "conf/instant.h"
#include "health/replication/sync_choice.h"
#include "health/replication/sync_meter.h"
#include "session/reply_framer.h"

namespace azimuth {

// Of progress, at most so often.
inline constexpr std::uint64_t kSyncNewsEveryMs = 500;

// Whether these bytes of replication show that a WAIT at the primary is waiting for them. A request
// that is cut in two is missed.
inline bool asks_for_ack(std::string_view bytes) {
  return bytes.find("\r\nGETACK\r\n") != std::string_view::npos;
}

// What becomes of a tunnel at the primary's side.
struct CopyNews {
  enum class Kind : std::uint8_t {
    kWant,     // it needs a full copy, and waits
    kPartial,  // Redis has answered: a partial sync
    kFull,     // ... a full one
    kBytes,    // so much of the copy is out
    kOver,     // the copy is out, or the connection has ended before
  };
  Kind kind = Kind::kWant;
  std::uint64_t relay = 0;  // a number of its worker's
  std::string node;         // at the other end
  SyncChoice choice;
  std::uint64_t bytes = 0, total_bytes = 0;
  bool whole = false;
  Duration blocked{};  // how long the tunnel has been full, summed over the copy
};

// ... and at the replica's.
struct SyncNews {
  enum class Kind : std::uint8_t {
    kAsked,
    kNote,
    kPartial,
    kFull,  // of `replid`, taken at `offset`
    kBytes,
    kCopied,
    kRefused,       // by the gate, which says `why`
    kEnded,         // `why`: what is known of the cause, or nothing
    kHeld,          // a new one waits for `wait_ms`, after copies that came to nothing
    kLoginRefused,  // by the source's Redis, with the error in `why`
  };
  Kind kind = Kind::kAsked;
  std::uint64_t connection = 0;
  std::string source;
  SyncAsk ask;
  SyncNote note;
  std::string replid, why;
  std::uint64_t offset = 0;
  std::uint64_t bytes = 0, total_bytes = 0;
  std::uint64_t wait_ms = 0;
};

class RelaySync {
 public:
  static constexpr std::string_view kQuestion = "*2\r\n$4\r\ninfO\r\n$11\r\nreplication\r\n";
  // For Redis, while it waits: it is no idle client.
  // REDIS: of a client that is no replica yet this has no answer (replconfCommand).
  static constexpr std::string_view kSignOfLife =
      "*3\r\n$8\r\nREPLCONF\r\n$3\r\nACK\r\n$1\r\n0\r\n";

  // `follows`: the local Redis is a replica itself. One that comes over to it may be a little
  // ahead, and is not to lose that by a copy of less.
  // `on_copy` outlives it; empty: nobody keeps a queue.
  RelaySync(std::uint64_t id, std::string node, bool follows,
            const std::function<void(const CopyNews&)>& on_copy)
      : id_(id), node_(std::move(node)), follows_(follows), on_copy_(on_copy) {}

  std::uint64_t id() const { return id_; }

  // What the replica sends; what of it goes to Redis.
  std::string on_replica(std::string_view bytes);
  bool overflows() const;
  // PSYNC has come, just now: kQuestion is to be asked.
  bool wants_to_ask();
  enum class Answer : std::uint8_t { kMore, kBad, kGoes, kWaits, kBehind };
  Answer on_answer(std::string_view bytes);
  // kGoes: for the other side.
  SyncNote note() const { return {.choice = choice_}; }
  bool waits() const { return step_ == Step::kWaits; }
  // kBehind: kQuestion is to be asked again, as long as ask_again() says so.
  bool is_behind() const { return step_ == Step::kBehind; }
  bool ask_again();
  // What was held back. From here on everything passes.
  std::string go();
  bool through() const { return step_ == Step::kThrough; }

  // What Redis sends.
  void on_primary(std::uint64_t now_ms, std::string_view bytes);
  // Samples whether the tunnel is full. Call several times a second.
  void on_tick(std::uint64_t now_ms, bool is_full);
  void on_end();
  // The replication offset that the tunnel has read; 0 before the stream of writes has begun.
  std::uint64_t offset() const { return meter_.reached(asks_.ask()); }

 private:
  enum class Step : std::uint8_t { kReads, kAsks, kBehind, kWaits, kThrough };
  void tell(CopyNews::Kind kind, bool whole = false);
  void tell_bytes(std::uint64_t now_ms);

  const std::uint64_t id_;
  const std::string node_;
  const bool follows_;
  const std::function<void(const CopyNews&)>& on_copy_;
  Step step_ = Step::kReads;
  unsigned asked_ = 0;
  SyncAskReader asks_;
  std::string more_;  // behind the question
  ReplyCursor cursor_;
  std::string answer_;
  SyncChoice choice_;
  SyncMeter meter_;
  bool queued_ = false;   // it is known there
  bool watched_ = false;  // to its end
  std::uint64_t told_ms_ = 0;
  std::uint64_t sampled_ms_ = 0;
  Duration blocked_{};
};

}  // namespace azimuth
