// How far the replicas of one primary are. Reads at replicas, `quorum` and WAIT all ask the same
// thing: which replicas have everything that the primary had at some moment?
//
// Copies asks the primary and then the replicas for INFO replication, as the user of its account,
// or by azimuth's own login if that user may not, and only while somebody wants to know. Times are
// nanoseconds of monotonic_ns(). Owned by one worker, through an Account.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "proxy/base/event_loop.h"
#include "proxy/redis/entry.h"
#include "proxy/shards/call.h"
#include "proxy/shards/commands.h"
#include "proxy/shards/servers.h"

namespace azimuth::shards {

// --- proofs -------------------------------------------------------------------------------------
// How current a replica is, without synchronised clocks. Its primary is asked how far it has
// written, and a replica that has applied so much has everything that the primary had at the time
// of the question. Times are nanoseconds of the asker's clock. Mark and Proof are pure.

inline constexpr uint64_t kNsPerMs = 1'000'000;

// One answer of a primary.
struct Mark {
  // Nothing unless `info` is a primary's reply to INFO replication.
  static std::optional<Mark> of(std::string_view info, uint64_t asked_ns, uint64_t answered_ns);

  uint64_t asked_ns = 0;  // 0: no answer yet
  uint64_t answered_ns = 0;
  std::string replid;
  uint64_t offset = 0;
  size_t replicas = 0;  // connected and online
};

// What one connection to a replica has shown. It ends with the connection, because the next one may
// reach another process.
class Proof {
 public:
  // The replica has all that its primary had at this time; 0: nothing is known.
  uint64_t proved_ns() const { return proved_ns_; }
  // It last caught up with a mark within `patience_ns`, so a read may wait for it to do so again.
  bool prompt() const { return prompt_; }
  // Whether to ask the replica now. The pauses grow with the time for which it has been behind.
  bool is_due(const Mark& latest, uint64_t now_ns) const {
    return proved_ns_ < latest.asked_ns && now_ns >= due_ns_;
  }
  // `info` is the replica's reply to INFO replication. Returns whether proved_ns() has advanced.
  bool take(std::string_view info, const Mark& latest, uint64_t now_ns, uint64_t patience_ns);

 private:
  Mark goal_;  // an older mark that it has yet to reach: one that lags never reaches the latest
  uint64_t proved_ns_ = 0;
  uint64_t due_ns_ = 0;
  bool prompt_ = false;
};

// Whether the reply to a read of one key shows that the key exists. A replica of Redis answers for
// a key that has moved to another shard as if there were none, so no other reply can be believed.
bool shows_a_key(std::string_view reply);

// --- copies -------------------------------------------------------------------------------------

class ShardConnection;
class Shards;
struct Account;

class Copies {
 public:
  Copies(Shards& shards, Account& account, Server& primary)
      : shards_(shards), account_(account), primary_(primary) {}

  // --- what is known
  const Mark& latest() const { return latest_; }
  // The replicas that have all that the primary had at `moment_ns`.
  size_t count(uint64_t moment_ns) const;
  // Every replica that is connected to the primary has it, and at least one.
  bool all_have(uint64_t moment_ns) const;
  // Neither the user nor azimuth's own login may ask INFO. It is tried again after a while.
  bool denied() const;

  // --- asking
  // The account's connection to one of the primary's replicas, which is asked from now on. Null: it
  // has just failed.
  ShardConnection* connection_to(Server& replica);
  void reach_all_replicas();
  // Has the replicas compared with the primary as it was at `moment_ns` or later.
  void want(uint64_t moment_ns);
  // The same, if the primary has not just been asked. A stream of reads may call it for each.
  void want_soon(uint64_t moment_ns);
  // want() for a client that waits. It gets ClientContext::on_copies() once, at the next news or
  // tick.
  void await(uint64_t moment_ns, ClientRef client);

 private:
  friend class CopiesInUse;

  void tend();
  Account& asker();
  std::shared_ptr<Copies> shared();
  void on_primary(std::string_view info, uint64_t asked_ns, bool as_user);
  void compare_rights(ShardConnection& connection);
  void ask_replica(ShardConnection& connection);
  void ask_replica_as_azimuth(ShardConnection& connection);
  void on_replica(ShardConnection& connection, std::string_view info, bool as_user);
  void tell_waiting();

  Shards& shards_;
  Account& account_;
  Server& primary_;
  Mark latest_;
  uint64_t wanted_ns_ = 0;
  uint64_t failed_ns_ = 0;  // when the primary last gave no mark
  uint64_t denied_until_ms_ = 0;
  uint64_t used_ms_ = 0;  // 0: it is not in CopiesInUse
  bool asking_ = false;
  std::vector<ClientRef> waiting_;
};

// The Copies that a worker's clients have lately used. Their proofs are kept fresh.
class CopiesInUse {
 public:
  explicit CopiesInUse(Shards& shards);
  void close();

  Copies& of(Account& account, Server& primary);
  // A primary has just answered a `held` call.
  void hold(Account& account, Call& call);
  // False: its reply still waits for replicas. One that has waited in vain is replaced by an error.
  bool release(Account& account, ClientRef client, CallList& calls, Call& call);
  // Replicas that are behind are polled until no client waits for them.
  void hurry();
  // Asks the server what has become of this worker's writes, unless it was asked within `pause_ms`.
  void ask_for_writes(Server& server, uint64_t pause_ms);
  void on_tick();

 private:
  void on_timer();
  void follow_writes(Server& server);

  Shards& shards_;
  std::vector<std::shared_ptr<Copies>> used_;  // each keeps its account alive
  Timer timer_;
};

// A client's WAIT: the fewest copies that any shard has which the client has written to. Redis's
// own answer is of no use, since it knows only one connection's writes.
class CopyCount {
 public:
  explicit CopyCount(ClientContext& context) : context_(context) {}

  void note_write(Server& server, uint16_t slot, uint64_t now_ns) {
    if (server.index >= written_.size()) written_.resize(server.index + 1);
    Written& written = written_[server.index];
    written = {&server, {written.confirmed ? now_ns : written.span.first_ns, now_ns}, slot, false};
    server.writes.on_write(now_ns);
    last_write_ns_ = now_ns;
  }
  // Takes a WAIT, or a WAITAOF that is a probe (client_wait.h).
  Step begin(const Command& command);
  // Answers the WAIT if there is one and it is over.
  void check();

 private:
  struct Question {
    size_t copies = 0;
    uint64_t deadline_ms = 0;
    uint64_t open_since_ms = 0;  // since when it waits to learn whether a write is lost; or 0
  };
  // The client's writes at one server.
  struct Written {
    Server* server = nullptr;  // null: there are none
    WriteSpan span;            // of those since the last confirmation
    uint16_t slot = 0;         // of the last one
    bool confirmed = true;     // a WAIT has found a copy of them all
  };

  bool is_suspect(const Written& written) const;
  WriteFate::Verdict judge_writes();
  void settle(bool lost, bool copied);
  std::vector<Server*> primaries() const;

  ClientContext& context_;
  std::vector<Written> written_;  // by Server::index
  uint64_t last_write_ns_ = 1;    // before any, every proof will do
  std::optional<Question> question_;
};

}  // namespace azimuth::shards
