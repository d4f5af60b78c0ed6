// The tap is azimuth's own replication connection to the local Redis. The tap shows how much of the
// replication stream Redis has applied, and keeps a primary's offset advancing.
//
//   kAway -> kConnecting -> kGreeting (AUTH, REPLCONF) -> kAsking (PSYNC) -> [kCopy] -> kStream
//     ^__________ lost or refused: retry after a pause, if the tap is wanted _____|
//
// While writes come fast and nobody waits for the offset, the tap reads in batches: the stream
// gathers in the socket until catch_up(), for 10 ms at most (RedisSocket::set_batching). A
// disconnect is still noticed at once.
//
// Invariants: the tap only ever ACKs offset 0, so it never counts as a durable copy. The tap ACKs
// only while may_ack returns true. So if azimuth freezes or loses its lease, min-replicas-max-lag
// makes Redis refuse writes. The RDB of a full resync is discarded as it arrives, and is empty if
// Redis supports rdb-filter-only. The applied offset is the stream's start plus the bytes received.
// Owned by the control thread.
//
// Source: syncCommand and masterTryPartialResynchronization in Redis's replication.c.
#pragma once

#include <uv.h>

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "conf/instant.h"
#include "health/base/backoff.h"
#include "health/base/why.h"
#include "health/replication/sync_meter.h"
#include "proxy/group/redis/redis_client.h"

namespace azimuth {

class Tap {
 public:
  struct Hooks {
    std::function<void(std::string_view replid)> on_attached;
    std::function<void()> on_detached;
    // Called after each chunk of the replication stream. `bytes` end at `offset`.
    std::function<void(std::uint64_t offset, std::string_view bytes)> on_applied;
    std::function<bool()> may_ack;
    std::function<std::uint64_t()> random;
    // Called when Redis refuses PSYNC, with the reason and advice for the operator.
    std::function<void(const RedisTrouble&)> on_trouble;
    // Asked before each batch that allow_batches() permits.
    std::function<bool()> may_batch = [] { return true; };
  };

  Tap(uv_loop_t* loop, Hooks hooks);

  // Sets the address and the login for the next connection.
  void set_target(const SocketAddress& address, const std::string& username,
                  const std::string& password);
  void set_tls(const TlsTarget& tls) { tls_ = tls; }
  // Sets the position for the next connection's PSYNC, so that a partial resync is enough.
  void set_lineage(std::string_view replid, std::uint64_t offset);
  void set_wanted(bool wanted);
  // Says whether Redis is a primary, which needs frequent ACKs to stay writable.
  void set_primary(bool primary) { primary_ = primary; }
  // Makes the next ACK due now, if it is due soon (health/base/beat.h).
  void on_beat(Instant now);
  // Turns reading in batches on or off. No hook runs inside this call. If batching is turned off
  // while input is pending, a timer reads that input afterwards.
  void allow_batches(bool allowed);
  // Reads the batch that has gathered, if any, and calls the hooks.
  void catch_up();
  // Like catch_up(), and the next input wakes the loop.
  void end_batch();
  // Closes the tap permanently. It is safe to call this more than once.
  void close();

  bool attached() const { return phase_ == Phase::kStream; }
  bool batching() const { return batching_; }
  // Whether Redis may still hold writes that did not fit into the last batch.
  bool may_lag() const { return client_.socket().was_full(); }

 private:
  enum class Phase : std::uint8_t {
    kAway,
    kConnecting,
    kGreeting,
    kAsking,
    kCopyHead,
    kCopy,
    kStream,
  };

  void on_timer();
  void arm_timer(Duration delay) {
    if (!closing_) client_.wake_in(static_cast<std::uint64_t>(delay.ms));
  }
  void connect();
  void on_open();
  void on_bytes(std::string_view bytes);
  void on_line(const std::string& line);
  void on_sync_reply(const std::string& line);
  void on_copy_head(const std::string& line);
  void skip_copy(std::string_view& bytes);
  void start_stream();
  Duration ack_interval() const;
  void acknowledge();  // sends REPLCONF ACK if may_ack() allows, and schedules the next ACK
  void command(std::vector<std::string> words) { client_.send({std::move(words)}); }
  void end();
  void leave_stream();
  void plan_next_read();
  void stop_batching();
  void on_batch_due();

  Hooks hooks_;
  RedisClient client_;
  TlsTarget tls_;
  bool closing_ = false;
  bool wanted_ = false, primary_ = true;
  Phase phase_ = Phase::kAway;
  Backoff backoff_;

  SocketAddress address_;
  std::string known_replid_;
  std::uint64_t known_offset_ = 0;

  int greetings_ = 0;  // the number of AUTH and REPLCONF replies still awaited
  std::string line_;   // the part of the current line that has arrived
  std::string replid_;
  std::uint64_t applied_ = 0;
  EofDelimiter delimiter_;
  std::uint64_t copy_left_ = 0;
  // After a diskless sync, Redis starts the stream on an ACK, but only once it has noticed that the
  // transfer is over. So ACKs are repeated quickly until the first byte arrives.
  bool awaiting_start_ = false;
  // True once the replication stream has stayed up long enough for one periodic ACK. If such a
  // stream breaks, the tap reconnects without a backoff.
  bool settled_ = false;
  Instant acknowledged_{};  // when acknowledge() last ran

  bool batches_allowed_ = false;
  bool batching_ = false;
  Instant read_at_{};  // when the stream was last read
  Timer batch_timer_;
};

}  // namespace azimuth
