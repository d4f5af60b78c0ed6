// Drives the local redis-server into the state that an order asks for, by commands, and reports
// what it is. It does nothing itself: the owner sends the commands of the outbox over one
// connection, in order, and hands each reply back; it opens and closes the tap and this epoch's
// tunnel port as asked.
//
// Invariants: a write fence is set before anything that could make the Redis a writable primary by
// accident, and lifted last (I2), except that one which is spared refuses no write (I13); REPLICAOF
// names nothing but this node's own tunnel (I5); whatever is not known to be so is asked for again.
// Every setting that is changed is remembered with its former value. Pure; owned by the control
// thread. Sources: replication.c of Redis 7.0; the facts are listed in README.md.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "conf/instant.h"
#include "health/base/event.h"
#include "health/redis/backlog_size.h"
#include "health/redis/local_redis.h"
#include "health/redis/redis_state.h"

namespace azimuth {

// Where this node's own Redis finds its tunnel; the owner has opened the port.
struct TunnelPort {
  std::uint64_t epoch = 0;
  std::uint16_t port = 0;  // on 127.0.0.1
};

struct PilotOutbox {
  bool connect = false;  // (after a loss, backed off)
  bool close = false;
  std::vector<std::vector<std::string>> commands;
  // The tap: a replication connection that shows what the Redis applies, and keeps a primary's
  // offset counting (REDIS: no backlog without a replica). Level, not edge.
  bool want_tap = false;
  // The tunnel that the Redis is to replicate through. Epoch 0: none, cut what there is.
  std::uint64_t want_tunnel_epoch = 0;
  std::vector<Event> events;
  bool facts_changed = false;
  // The end of rewrite_config(): Redis's error, or an empty text.
  std::optional<std::string> rewritten;
  // A warning for the operator: another client has sent REPLICAOF.
  std::optional<std::string> repointed;
};

// What its Redis has measured, as it was last asked: for people, and for what is shown of syncs.
struct RedisNumbers {
  std::uint64_t backlog_bytes = 0;  // repl-backlog-size; 0: not known
  std::uint64_t backlog_wanted = 0;
  std::uint64_t backlog_first = 0, backlog_held = 0;  // its first byte's offset, its length
  double write_bytes_per_s = 0;
  double saved_share = 0;           // 0 to 1: of the snapshot that is being written, or copied
  std::uint64_t dataset_bytes = 0;  // in memory
  std::uint64_t aof_bytes = 0, aof_offset = 0;  // its AOF's size, and its offset at that moment
  std::uint64_t aof_base_bytes = 0;             // of its base file; Redis 6 has none
  bool expired = false;                         // it has removed a key by its TTL
};

class RedisPilot {
 public:
  RedisPilot(std::string announce_host, std::uint16_t announce_port, Instant now);
  ~RedisPilot();

  // What a replica says to a primary that wants a login; all members have the same. Before the
  // first connection, or before one that is made anew.
  void set_login(std::string username, std::string password);
  // Whether the tunnel port speaks TLS. Unless this is called, tls-replication is left alone.
  void set_tls_replication(bool tls);
  // So long a Redis whose connection stands may be silent before it counts as dead.
  void set_silence(Duration most);
  void set_backlog(const BacklogRules& rules);
  // See BacklogSizer::stretch().
  void stretch_backlog(bool wanted);
  // The owner saves the mark when the facts change, and restores it before the first connection.
  void set_aof_mark(std::optional<AofMark> saved);
  const std::optional<AofMark>& aof_mark() const;
  // Likewise Divergence::to_save().
  void set_divergence(std::string_view saved);
  const std::string& divergence() const;
  // What found() has returned to earlier processes; before the first connection.
  void set_found(std::map<std::string, std::string> saved);

  void set_order(Instant now, const RedisOrder& order);
  void on_connected(Instant now);  // and logged in
  void on_disconnected(Instant now, std::string_view reason, std::uint64_t random);
  void on_reply(Instant now, const RedisReply& reply);
  // How many replies it waits for. Not each of its commands has one.
  std::size_t unanswered() const;
  void on_tunnel_port(Instant now, const TunnelPort& port);  // it is open
  // The tap is attached, to the stream of this lineage (it has the same one until it ends); or has
  // ended.
  void on_tap(Instant now, bool attached, std::string_view replid = {});
  // Redis refuses the tap, and will go on to; empty: not any more.
  void on_tap_trouble(Instant now, std::string_view reason);
  // How far the epoch's primary is, of that lineage, as the group has heard lately: what a replica
  // gets while it is behind is no measure of what is written. A diverged Redis takes a full copy
  // only if it has what `needs` asks for.
  void on_primary(std::string_view replid, std::uint64_t offset, const CopyNeeds& needs = {});
  // The tap has seen this much of its lineage applied; more exact and earlier than asking.
  void on_applied(Instant now, std::uint64_t offset);
  void on_tick(Instant now, std::uint64_t random);
  // Runs CONFIG REWRITE so that the file has the fence, also while Redis takes writes.
  void rewrite_config(Instant now);
  // Puts back what was changed, as far as that is safe (the last commands; on_reply as before).
  void leave(Instant now);
  // Changes nothing any more, and puts nothing back; the tap stays. left() once all is answered.
  void release();
  bool left() const;

  Instant next_wakeup() const;
  [[nodiscard]] PilotOutbox take_outbox();
  const LocalRedis& facts() const;
  RedisNumbers numbers() const;
  // The settings that it may change, each with the first value that it has read.
  const std::map<std::string, std::string>& found() const;
  // A replica that is known to be about as far as its primary.
  bool abreast(Instant now) const;
  // Why it cannot be driven (an ACL, a renamed command, a protected setting), with what to do;
  // empty while it can.
  const std::string& trouble() const;

 private:
  struct Machine;
  std::unique_ptr<Machine> machine_;
};

}  // namespace azimuth
