// The far end of other nodes' streams: joins each stream to a connection of its own to the local
// Redis.
//
// Invariants:
//   - Commands are written to Redis only while this node's lease holds for the stream's epoch,
//     which is checked right before each write (I2). Otherwise the stream ends with kRefused and
//     the number of bytes that the kernel took for Redis, so the other side knows what never ran
//     (I6). A stream that has sent kAwaitsLeaseNote is stopped instead, and is told that number.
//   - Redis's answers are passed back only while the lease holds, too: Redis may have run the
//     command late, when another node was already leading (I4). A stream that has sent
//     kWindsDownNote is exempt, since its opener takes only a reply that began under the lease.
//     After kReadAheadNote, answers are read under the lease, and may be passed back later.
//   - A stream that has sent kAsyncNote, or whose release sends none, waits for the AsyncGate.
//   - After kInheritsAsyncNote, replies wait for the QuorumGuard if the cluster's durability is
//     `quorum` (I3). Otherwise that note counts as kAsyncNote.
//   - A stream with many `async` writes lets the voters' tunnels go first (replication_first.h).
//   - Commands reach only the redis-server that was promoted; each connection asks first (I3).
//   - A tunnel is let through while this node leads its epoch, or led it last, or follows it with
//     a Redis that is in sync. A tunnel of an epoch that this node no longer follows ends. Its
//     request for a sync is judged first (relay_sync.h), and its replica's acknowledgements reach
//     Redis only while that copy counts for a quorum (I3).
//   - A stream of reads is let through while this node's Redis is a replica in its epoch. The
//     reader itself checks whether the answers can be trusted (proxy/data/replicas/replica.h).
//   - A subscriber's stream to the successor logs in while this node's Redis is a replica. The rest
//     waits until this node is elected, and is then a stream of that epoch.
//   - Streams of single clients connect to Redis a few at a time, behind the shared ones.
//   - A worker has at most as many relays as set_most() says, plus kMembersMax tunnels, each with
//     at most one window's bytes on their way to Redis (I8).
//
// Owned by one worker.
#pragma once

#include <atomic>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "conf/position.h"
#include "proxy/base/lease.h"
#include "proxy/base/open_work.h"
#include "proxy/base/owned_list.h"
#include "proxy/net/socket.h"
#include "proxy/peer/links.h"
#include "proxy/peer/position_asker.h"
#include "proxy/peer/quorum_guard.h"
#include "proxy/peer/relay_pipe.h"
#include "proxy/peer/relay_sync.h"
#include "proxy/peer/replication_first.h"
#include "proxy/peer/tunnel_batch.h"

namespace azimuth {

// A note in front of a refusal: what the Redis here has said instead of taking the connection.
// (Older releases pass over it.)
inline constexpr std::string_view kRedisSaysNote = "redis says: ";
inline constexpr std::size_t kRedisSaysBytesMax = 200;
// The notes of a stream of commands that waits for a lapsed lease (frames.md).
inline constexpr std::string_view kStoppedNote = "no lease after ";
inline constexpr std::string_view kLeaseBackNote = "lease is back";
inline constexpr std::string_view kAwaitsLeaseNote = "awaits lease";
// From here on, the stream may bring writes that are acknowledged without a quorum.
inline constexpr std::string_view kAsyncNote = "async";
// The same for writes that are `async` only because their node takes that for the cluster's
// durability. The second note says that all such writes have been answered.
inline constexpr std::string_view kInheritsAsyncNote = "inherits async";
inline constexpr std::string_view kInheritsNoAsyncNote = "inherits no async";
// The opener stops, and asks to close the sending side of the socket to Redis.
inline constexpr std::string_view kHangUpNote = "hang up";

// The answer to HOLD of a stream that is owed replies. An OpenWork's age and client follow.
inline constexpr std::string_view kBusyNote = "busy ";
// A note in front of a switchover's HOLD, and the answer of a stream that needs only the rest of
// one reply. Redis gets nothing more from that stream, which stays open until its opener ends it.
inline constexpr std::string_view kMayWindDownNote = "may wind down";
inline constexpr std::string_view kWindsDownNote = "winds down";
// The same for a stream that needs all of its replies (frames.md). The relay takes them out of
// Redis, and sends kHasReadNote once it has the last one, and a quorum its data if that was asked.
inline constexpr std::string_view kMayReadAheadNote = "may read ahead";
inline constexpr std::string_view kReadAheadNote = "read ahead";
inline constexpr std::string_view kReadAheadForQuorumNote = "read ahead for quorum";
inline constexpr std::string_view kHasReadNote = "has read";

// The first note of a bulk connection, and the answer when Redis cannot spare that connection. A
// new stream is then refused. An open one is to end after its replies.
inline constexpr std::string_view kBulkNote = "bulk";
inline constexpr std::string_view kFewConnectionsNote = "few connections";

// A note in front of a refusal: this node still leads, and is only holding requests back for a
// switchover.
inline constexpr std::string_view kSwitchoverNote = "switchover";

// The notes that move a subscriber in a switchover (frames.md), and the epoch of its stream to the
// successor.
inline constexpr std::string_view kSubscribesNote = "subscribes";
inline constexpr std::string_view kSuccessorNote = "successor ";
inline constexpr std::string_view kStandsByNote = "stands by";
inline constexpr std::string_view kGoesOnNote = "goes on";
inline constexpr std::uint64_t kNextEpoch = UINT64_MAX;
inline constexpr std::string_view kQuitRequest = "*1\r\n$4\r\nquiT\r\n";

class Relays final : public StreamHost {
 public:
  // `lease` outlives it. `redis`: of size 0 while it is not known: all is refused.
  Relays(uv_loop_t* loop, LinkMetrics& metrics, const Lease& lease, SocketAddress redis);
  ~Relays() override;

  void set_redis(const SocketAddress& redis) { redis_ = redis; }
  void set_tls(TlsTarget tls) { tls_ = std::move(tls); }
  // This node's own, for the question who it is.
  void set_login(std::string_view username, std::string_view password);
  // Finds the asker for a stream that wants stamps (redis/position_stamps.h). Unset: none gets any.
  using FindAsker = std::function<std::shared_ptr<PositionAsker>(const SocketAddress& redis)>;
  void set_askers(FindAsker find) { hooks_.find_asker = std::move(find); }
  // Answers a note on a stream of reads (proof_note.h, lease_note.h); empty: with nothing.
  using AnswerNote = std::function<std::string(std::string_view note)>;
  void set_proofs(AnswerNote answer) { hooks_.answer_proofs = std::move(answer); }
  // What the node can spare for other nodes' heavy clients.
  struct Spare {
    // Whether Redis has a connection for a new bulk stream, and for the open ones.
    std::function<bool()> admits_bulk = [] { return true; };
    std::function<bool()> keeps_bulk = [] { return true; };
    // The bytes of replies that the node keeps, and up to how many a relay may read ahead. While
    // `reply_bytes` is null, no relay offers that.
    std::atomic<std::uint64_t>* reply_bytes = nullptr;
    std::function<std::uint64_t()> reply_bytes_max;
  };
  void set_spare(Spare spare) { hooks_.spare = std::move(spare); }
  // Its functions must be set before it is put in force.
  QuorumRule& quorum_rule() { return lead_.quorum_rule; }
  // Tells the streams of reads of an announced offset that the local replica lacks (proof_note.h).
  // `applied`: its offset in that epoch.
  void raise_floor(Position floor, std::uint64_t applied);
  // The epoch that this node leads or led last: tunnels of no other are let in. 0: none.
  void set_tunnel_epoch(std::uint64_t epoch) { tunnel_epoch_ = epoch; }
  // The epoch that the local Redis follows, and may hand on; 0: none. A tunnel is let in only while
  // its replica may also be read (set_reads_epoch).
  void set_fed_epoch(std::uint64_t epoch);
  // About ten times a second.
  void on_tick();
  // The nodes whose tunnels go before bulk writes.
  void set_first(std::vector<std::string> nodes);
  ReplicationFirst& replication_first() { return first_.gate; }
  // Nodes that were taken out of the group: their Redises get nothing from this one.
  void refuse_tunnels_of(const std::vector<std::string>& nodes);
  // The epoch in which the local Redis is a replica that may be read; 0: it is none. Streams of
  // reads of other epochs take no more requests. `detached`: it has lost its link. `vacant`: this
  // node knows of no primary, and so needs no permission of one to be read (I12).
  void set_reads_epoch(std::uint64_t epoch, bool detached = false, bool vacant = false);
  // A planned hand-over: asks all command streams to close when they are answered, and refuses new
  // ones until hold(false).
  void hold(bool on);
  // While held: a stream has said that it is owed replies, or has lately carried traffic.
  bool any_at_work() const;
  OpenWork oldest_work() const;
  // While held: the wait is over, and Redis is about to be fenced. Streams that may be owed replies
  // end, and whatever the others still bring is refused. So none passes on the fence's errors.
  void break_off();
  // Command streams that are open, but for those whose user has said that it sends nothing more
  // (Stream::hold by the opener): they stay until Redis ends what blocks, or their user leaves.
  std::size_t open_commands() const { return commands_; }
  // This node stops. Holds the command streams, and once all are quiet lets Redis end those that
  // block or listen. Call in each turn. True: none is left.
  bool drain();
  // Tells each client's own stream to which node this one is handing over. Empty: to none any more,
  // which the shared streams hear, too.
  void name_successor(std::string_view node);
  // A subscriber has not said yet that it stands by there.
  bool awaits_subscribers() const;
  // This node has stepped down: Redis is to end the subscribers' connections behind their last
  // message. Unless that is `in_time`, their streams are refused.
  void quit_subscribers(const std::function<bool()>& in_time);
  // The epoch that this node leads or is elected for; 0: none. Streams of kNextEpoch get it.
  void set_led_epoch(std::uint64_t epoch);
  // What becomes of tunnels; a full copy waits for let_copy(). Unset: it does not wait.
  void set_on_copy(std::function<void(const CopyNews&)> on_copy) {
    hooks_.on_copy = std::move(on_copy);
  }
  void let_copy(std::uint64_t relay);
  void end_copy(std::uint64_t relay);
  // To the other side of that tunnel; one that waits also hears an empty line, so that its Redis
  // does not give up.
  void tell(std::uint64_t relay, const SyncNote& note);
  // Ends all streams of `kind` whose epoch is at most `epoch`: the lease is lost, the role changes.
  // Tunnels of the epoch that is followed stay.
  void refuse(StreamKind kind, std::uint64_t epoch);
  // While set, the lease counts as missing: Redis may still be fenced, or have another history.
  void set_lapsed(bool lapsed) { lead_.lapsed = lapsed; }
  // `before_read` is called before another node's reads go to the local replica. A tunnel that this
  // replica feeds keeps the result of `hold`, so that it gets each write at once.
  void set_batch_hooks(std::function<void()> before_read, std::function<TunnelBatch::Hold()> hold) {
    hooks_.before_read = std::move(before_read);
    hooks_.hold_batches = std::move(hold);
  }
  // At most so many, tunnels apart.
  void set_most(std::size_t relays) { most_ = relays; }
  // The machine of the local Redis is gone without a word: as if that had closed them all.
  void on_machine_gone();
  // Ends all, and takes no more.
  void close();

  void on_stream_offered(Stream& stream) override;
  void flush() override;
  bool drain_tunnels(unsigned times) override;
  std::size_t size() const { return relays_.size(); }

 private:
  class Relay;
  void bury(Relay& relay);
  template <class Which>
  void end(Which which, StreamEnd how = StreamEnd::kRefused);
  Relay* find(std::uint64_t relay);
  bool takes(const Stream& stream);
  bool is_full_for(const Stream& stream);

  uv_loop_t* loop_;
  LinkMetrics& metrics_;
  const Lease& lease_;
  SocketAddress redis_;
  TlsTarget tls_;
  struct {
    std::string username, password;
  } login_;
  std::vector<char> scratch_;
  std::uint64_t tunnel_epoch_ = 0;
  struct {
    std::uint64_t epoch = 0;
    bool detached = false, vacant = false;
    Position floor;  // see raise_floor()
    // Others never hear of an epoch whose winner was not promoted.
    bool serves(std::uint64_t asked) const {
      return asked == epoch || (asked < epoch && detached && vacant);
    }
  } reads_;
  std::uint64_t fed_epoch_ = 0;
  std::vector<std::string> removed_;
  std::size_t commands_ = 0;
  std::uint64_t last_relay_ = 0;
  struct Hooks {
    std::function<void(const CopyNews&)> on_copy;
    FindAsker find_asker;
    AnswerNote answer_proofs;
    Spare spare;
    std::function<void()> before_read = [] {};
    std::function<TunnelBatch::Hold()> hold_batches = [] { return TunnelBatch::Hold(); };
  } hooks_;
  std::vector<Relay*> tunnels_;
  std::size_t most_ = kRelaysMax;
  std::uint64_t full_told_ms_ = 0;
  struct {
    bool holding = false, broken_off = false, lapsed = false;
    std::string successor;
    std::uint64_t led_epoch = 0;
    QuorumRule quorum_rule;
  } lead_;
  bool closed_ = false;
  struct {
    ReplicationFirst gate;
    std::vector<std::string> nodes = {};
    std::uint64_t turn_ms = 0;  // how long this turn had taken when drain_tunnels() began
  } first_;
  OwnedList<Relay> relays_;
  struct {
    std::deque<Relay*> waiting;
    std::size_t unanswered = 0;
  } connects_;
  std::vector<Relay*> dirty_;
  struct {
    std::vector<Relay*> kept_back;  // have something to pass on, and no lease
    std::vector<Relay*> at_gate;    // wait for the AsyncGate
    std::vector<Relay*> guarded;    // withhold replies for their QuorumGuard
  } waiting_;
  std::vector<std::unique_ptr<Relay>> buried_;
};

}  // namespace azimuth
