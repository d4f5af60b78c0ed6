// Tracks the replication progress of one primary's replicas. Reads at replicas, writes with
// `quorum` durability, and WAIT all ask the same thing: which replicas have everything that the
// primary had at some moment?
//
// ShardReplicaProgress sends INFO replication to the primary and then to the replicas, but only
// while clients need the answer. It does so as its account's user, or with azimuth's own login if
// that user may not run INFO. Times are nanoseconds on the clock of monotonic_ns(). Owned by one
// worker, through an Account.
//
// An "account" holds the connections of one login.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "proxy/base/event_loop.h"
#include "proxy/redis/entry.h"
#include "proxy/shards/awaited_replicas.h"
#include "proxy/shards/call.h"
#include "proxy/shards/commands.h"
#include "proxy/shards/servers.h"
#include "proxy/shards/written_servers.h"

namespace azimuth::shards {

// --- proofs -------------------------------------------------------------------------------------
// A proof shows how current a replica is, without synchronised clocks. Azimuth asks the primary for
// its replication offset at time T. A replica that has applied this offset has everything that the
// primary had at T. Times are nanoseconds of the local clock. PrimaryOffset and Proof are pure.

inline constexpr uint64_t kNsPerMs = 1'000'000;

// A primary's replication offset, with the times of the query and of its reply.
struct PrimaryOffset {
  // Parses a primary's reply to INFO replication. Returns nullopt for any other reply.
  static std::optional<PrimaryOffset> of(std::string_view info, uint64_t asked_ns,
                                         uint64_t answered_ns);

  uint64_t asked_ns = 0;  // 0: no answer yet
  uint64_t answered_ns = 0;
  std::string replid;
  uint64_t offset = 0;
  size_t replicas = 0;        // The number of online replicas.
  bool lists_silent = false;  // One of them has stopped acknowledging.
};

// A replica's progress as seen on one connection. A new connection needs a new Proof, because it
// may reach another process.
class Proof {
 public:
  // Returns the latest time T for which the replica is known to have all that its primary had at T,
  // or 0 if nothing is known.
  uint64_t proved_ns() const { return proved_ns_; }
  // Whether the replica last reached the primary's offset within `patience_ns` (see take()). If so,
  // it is worthwhile for a read to wait for the replica.
  bool prompt() const { return prompt_; }
  // Returns the latest time T after which the replica was found unfed (awaited_replicas.h), or 0 if
  // its last answer did not show that.
  uint64_t unfed_ns() const { return unfed_ns_; }
  // Whether to poll the replica now. The longer the replica has been behind, the longer the pause
  // between polls.
  bool is_due(const PrimaryOffset& latest, uint64_t now_ns) const {
    return std::max(proved_ns_, unfed_ns_) < latest.asked_ns && now_ns >= due_ns_;
  }
  // Call when the replica is polled.
  void on_ask(const PrimaryOffset& latest) { asked_for_ns_ = latest.asked_ns; }
  // Updates the proof from `info`, the replica's reply to INFO replication. `back_ns` is
  // Server::back_ms in nanoseconds. Returns true if proved_ns() has advanced, or the replica is
  // unfed.
  bool take(std::string_view info, const PrimaryOffset& latest, uint64_t now_ns,
            uint64_t patience_ns, uint64_t back_ns = 0);

 private:
  // An earlier offset of the primary that the replica has yet to reach. Under constant writes, a
  // lagging replica would never reach the latest offset.
  PrimaryOffset goal_;
  uint64_t proved_ns_ = 0;
  uint64_t asked_for_ns_ = 0;  // When the primary was last asked before the latest poll.
  uint64_t unfed_ns_ = 0;
  uint64_t due_ns_ = 0;
  bool prompt_ = false;
};

// Whether the reply to a read of one key shows that the key exists. Only such a reply can be
// trusted from a replica, because a replica treats a key that has migrated to another shard as
// missing, instead of redirecting the read.
bool shows_a_key(std::string_view reply);

// --- the progress of a shard's replicas ---------------------------------------------------------

class ShardConnection;
class Shards;
struct Account;

class ShardReplicaProgress {
 public:
  ShardReplicaProgress(Shards& shards, Account& account, Server& primary)
      : shards_(shards), account_(account), primary_(primary) {}

  // --- what is known
  const PrimaryOffset& latest() const { return latest_; }
  // Counts the replicas that have everything that the primary had at `moment_ns`.
  size_t count(uint64_t moment_ns) const { return counts(moment_ns).having; }
  // Whether all awaited replicas have the primary's data of `moment_ns`. False without replicas.
  bool all_have(uint64_t moment_ns) const { return has_enough_copies(counts(moment_ns)); }
  // Whether INFO was recently refused to both the client's user and azimuth's own login. The state
  // expires after a while, so that INFO is retried.
  bool denied() const;

  // --- asking
  // Returns the account's connection to `replica`, and starts tracking that replica's progress.
  // Returns null if the replica has just failed.
  ShardConnection* connection_to(Server& replica);
  void reach_all_replicas();
  // Starts comparing the replicas with an offset that the primary had at `moment_ns` or later.
  void want(uint64_t moment_ns);
  // Like want(), but rate-limited, so that every read may call it.
  void want_soon(uint64_t moment_ns);
  // Like want(), and calls the client's ClientContext::on_copies() once, when the replicas'
  // progress changes or at the worker's next periodic tick.
  void await(uint64_t moment_ns, ClientRef client);

 private:
  friend class ReplicaProgressInUse;

  ReplicaCounts counts(uint64_t moment_ns) const;
  void tend();
  Account& asker();
  std::shared_ptr<ShardReplicaProgress> shared();
  void on_primary(std::string_view info, uint64_t asked_ns, bool as_user);
  void compare_rights(ShardConnection& connection);
  void ask_replica(ShardConnection& connection);
  void ask_replica_as_azimuth(ShardConnection& connection);
  void on_replica(ShardConnection& connection, std::string_view info, bool as_user);
  void tell_waiting();

  Shards& shards_;
  Account& account_;
  Server& primary_;
  PrimaryOffset latest_;
  uint64_t wanted_ns_ = 0;
  uint64_t failed_ns_ = 0;  // When a query for the primary's offset last failed.
  uint64_t denied_until_ms_ = 0;
  uint64_t used_ms_ =
      0;  // The time of the last use; 0 if ReplicaProgressInUse does not list this object.
  bool asking_ = false;
  std::vector<ClientRef> waiting_;
};

// Lists the ShardReplicaProgress objects that a worker's clients have recently used, and keeps
// their proofs fresh.
class ReplicaProgressInUse {
 public:
  explicit ReplicaProgressInUse(Shards& shards);
  void close();

  ShardReplicaProgress& of(Account& account, Server& primary);
  // Starts checking the replicas for a call whose reply must wait for replication (Call::held). Use
  // when the primary has answered that call.
  void hold(Account& account, Call& call);
  // Returns false while the call's reply must wait for replicas. If the wait has failed, replaces
  // the reply with an error and returns true.
  bool release(Account& account, ClientRef client, CallList& calls, Call& call);
  // Starts a fast timer that polls lagging replicas until no client waits for them.
  void hurry();
  // Sends INFO replication to learn whether this worker's writes at `server` have been replicated.
  // Does nothing if the server was asked within the last `pause_ms`.
  void ask_for_writes(Server& server, uint64_t pause_ms);
  void on_tick();

 private:
  void on_timer();
  void follow_writes(Server& server);
  bool follow_successor(Account& account, Call& call);

  Shards& shards_;
  // Each pointer also keeps the owning Account alive.
  std::vector<std::shared_ptr<ShardReplicaProgress>> used_;
  Timer timer_;
};

// Answers a client's WAIT with the lowest count of caught-up replicas among the shards that the
// client wrote to. Redis's own WAIT would cover only one connection's writes.
class CopyCount {
 public:
  explicit CopyCount(ClientContext& context) : context_(context) {}

  void note_write(Server& server, uint16_t slot, uint64_t now_ns) {
    written_.add(server, slot, now_ns);
    server.writes.on_write(now_ns);
    last_write_ns_ = now_ns;
  }
  // Starts a WAIT. Also handles a WAITAOF for which is_wait_probe() is true (client_wait.h).
  Step begin(const Command& command);
  // Answers the pending WAIT, if any, once it has succeeded, failed or timed out.
  void check();

 private:
  struct Question {
    size_t copies = 0;
    uint64_t deadline_ms = 0;
    // When WAIT began waiting to learn whether a write was lost; else 0.
    uint64_t open_since_ms = 0;
  };
  using Written = WrittenServers::Written;
  // A time so early that any proof suffices.
  static constexpr uint64_t kNoWriteNs = 1;

  bool is_suspect(const Written& written) const;
  WriteFate::Verdict judge_writes();
  void settle(bool lost, bool copied);
  std::vector<Server*> primaries() const;

  ClientContext& context_;
  WrittenServers written_;
  uint64_t last_write_ns_ = kNoWriteNs;
  std::optional<Question> question_;
};

}  // namespace azimuth::shards
