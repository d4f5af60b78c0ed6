// A redis-server as far as replication goes: replication ids, offsets, a backlog, partial and full
// syncs, promotion, the write fence, restarts. The facts are those of Redis 7.0, measured.
//
// Invariants: its data set is the writes that it holds, a digest over them in their order, and of
// each key the last one, which is its value; each item of its stream carries the digest behind it,
// so that a replica which applies an item to other data than its primary had is found out at once.
// Every stimulus comes from the owner, who waits while the process is paused. Owned by one
// simulation.
#pragma once

#include <array>
#include <bitset>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "health/redis/redis_pilot.h"
#include "tests/sim/random.h"
#include "tests/sim/scheduler.h"

namespace azimuth::sim {

using WriteId = std::uint32_t;  // from 1; 0: none

// Each write sets one key to its own id. One that deletes its key leaves its id there too, so that
// the judges can tell one absence from another; INFO counts no such key.
constexpr std::size_t kKeys = 8;
constexpr std::size_t key_of(WriteId id) { return id % kKeys; }

using Values = std::array<WriteId, kKeys>;  // by key

struct DataSet {
  // A client's write, or else the bytes of a command that stores or deletes a checkpoint.
  struct Change {
    WriteId write = 0;
    std::shared_ptr<const std::string> command = {};
  };

  std::vector<Change> changes;  // in their order
  std::vector<bool> has;  // by write id
  Values values{};
  std::bitset<kKeys> present;
  std::uint32_t count = 0;
  std::uint64_t digest = 0;
  std::uint64_t bytes = 0;  // of all writes, as an AOF has them
  // The text of azimuth's checkpoint, in its library and in its key. Empty: there is none.
  std::string checkpoint_function, checkpoint_value;

  // The later of the two; {}: there is none.
  Position checkpoint() const;
  void run(const std::string& command);  // a StreamItem's
  void add(WriteId id, bool deletes, std::uint64_t size);
  void erase(WriteId id) { values[key_of(id)] = 0; }
  bool holds(WriteId id) const { return id < has.size() && has[id]; }
  bool empty() const { return count == 0; }
};

// What a file holds. An AOF has no replid, nor has the RDB file of a master without a backlog.
struct Snapshot {
  DataSet data;
  std::string replid;
  std::uint64_t offset = 0;
};

struct StreamItem {
  std::uint64_t begin = 0, end = 0;  // offsets: the bytes after `begin`, up to `end`
  WriteId write = 0;                 // 0: a `command` or a PUBLISH
  std::uint64_t digest = 0;  // of the primary's data, behind this item
  bool erases = false;       // the key that `write` had set
  bool deletes = false;      // `write` itself deletes its key
  WriteId message = 0;       // of a PUBLISH
  // The real bytes of a command that is no client's, since azimuth tells those from writes.
  std::string command = {};
};

// What a replication connection carries.
struct StreamMessage {
  std::string text;  // handshake and ACKs
  std::shared_ptr<const Snapshot> snapshot;
  std::optional<StreamItem> item;
};

// The end of a replication connection that a redis-server holds.
class Wire {
 public:
  virtual ~Wire() = default;
  virtual void send(StreamMessage message) = 0;
  virtual void close() = 0;  // from this end: the other one hears of it, this one does not
  // It leads to azimuth's tap, which wants no data and only counts bytes.
  virtual bool is_tap() const { return false; }
};

class FakeRedis;

// What a redis-server meets outside of itself.
class RedisHost {
 public:
  virtual ~RedisHost() = default;
  virtual std::shared_ptr<Wire> dial(const std::string& host, std::uint16_t port) = 0;  // null: refused
  // `happen` at `when`, unless the process is gone by then; later if it is paused.
  virtual void run_at(Time when, std::function<void()> happen) = 0;
  virtual void on_full_sync(const Snapshot& incoming) = 0;  // before the old data goes
  virtual void on_fence_lifted() = 0;
  virtual void on_demoted() = 0;
  virtual void on_message(WriteId id) = 0;   // for its subscribers
  virtual std::string aof_info() const = 0;  // lines of INFO
  virtual std::string process_info() const = 0;  // the same
  virtual bool writes_delete() const = 0;
  virtual void on_broken(const std::string& what) = 0;  // an impossibility: a check has failed
};

enum class WriteResult : std::uint8_t { kDone, kLoading, kReadOnly, kFenced };

class FakeRedis {
 public:
  // `disk`: the file that it loads, or null. `parked`: see health/redis/parked.h.
  FakeRedis(RedisHost& host, Scheduler& scheduler, Random& random,
            std::map<std::string, std::string> config, const Snapshot* disk, bool parked);

  // A command about the server itself. Null: no reply (GETACK).
  std::optional<RedisReply> execute(const std::vector<std::string>& command);

  // A client's write; `bytes` long in the stream.
  WriteResult write(WriteId id, std::uint64_t bytes);
  // PUBLISH, which no fence stops. The replicas get it with the stream.
  void publish(WriteId id);
  // Stores or deletes a checkpoint. The caller has checked that writes are allowed.
  void change_checkpoint(const std::vector<std::string>& command, std::size_t database);
  // The key that has this value has moved to another shard.
  void erase(WriteId id);
  // ROLE, as a client gets it.
  std::string role_reply() const;
  // For WAIT: how many replicas have acknowledged `offset`; and the question to them all.
  std::size_t replicas_with(std::uint64_t offset) const;
  void ask_for_acks();

  // A replication connection from outside, by its number.
  void on_replica(std::uint64_t wire, const std::shared_ptr<Wire>& end,
                  const StreamMessage& message);
  void on_replica_gone(std::uint64_t wire);
  // The connection to its own primary.
  void on_primary(const Wire* from, const StreamMessage& message);
  void on_primary_gone(const Wire* from);

  // A restore: it takes this copy from a primary that is gone afterwards.
  void restore(const Snapshot& backup);
  // DEBUG RELOAD, which keeps all connections.
  void reload(Time until) { loaded_at_ = until; }
  void on_cron();    // ten times a second
  void close_all();  // the process dies
  Snapshot snapshot() const;

  bool master() const { return link_ == Link::kNone; }
  bool parked() const { return !master() && port_ == 0; }
  // Whether it is a replica that would ask to continue its stream, and is not taking a full copy.
  bool can_resume() const { return !master() && !loading() && !cached_replid_.empty(); }
  bool loading() const { return scheduler_.now() < loaded_at_; }
  bool fenced() const;  // by min-replicas-to-write
  bool restoring() const { return port_ == kRestorePort; }
  bool linked() const { return link_ == Link::kConnected; }
  const DataSet& data() const { return data_; }
  bool has_backlog() const { return has_backlog_; }
  const std::deque<StreamItem>& backlog() const { return backlog_; }
  const std::string& run_id() const { return run_id_; }
  const std::string& replid() const { return replid_; }
  const std::string& former_replid() const { return replid2_; }
  std::uint64_t offset() const { return offset_; }
  std::uint64_t full_syncs() const { return full_syncs_; }
  std::uint64_t partial_syncs() const { return partial_syncs_; }
  bool config_is(const std::string& key, std::string_view value) const;

 private:
  static constexpr std::uint16_t kRestorePort = 1;
  enum class Link : std::uint8_t { kNone, kConnect, kHandshake, kTransfer, kConnected };
  struct Replica {
    std::shared_ptr<Wire> end;
    bool online = false;
    bool stream_held = false;  // after a full sync, until its first ACK
    std::deque<StreamItem> held;
    std::uint64_t acked = 0;
    Time acked_at = 0;

    std::string port() const { return end->is_tap() ? "0" : "6379"; }
  };

  std::string fresh_id();
  long number(const std::string& key) const;
  void make_backlog();
  void append(StreamItem item);
  void propagate(const std::vector<std::string>& command);
  void trim_backlog();
  void feed(const StreamItem& item);
  void answer_psync(std::uint64_t wire, const std::string& replid, std::uint64_t from);
  void full_sync(std::uint64_t wire);
  void note_ack(Replica& replica, std::uint64_t offset);
  void count_good_replicas();
  void drop_replicas();

  void connect();
  void start_handshake();
  void read_psync_reply(const std::string& text);
  void take_snapshot(const std::shared_ptr<const Snapshot>& snapshot);
  void apply(StreamItem item);
  void ack_primary();

  RedisReply replicaof(const std::string& host, const std::string& port);
  RedisReply config(const std::vector<std::string>& command);
  std::string info(const std::string& section) const;
  std::string info_replication() const;

  RedisHost& host_;
  Scheduler& scheduler_;
  Random& random_;
  std::map<std::string, std::string> config_;

  std::string run_id_, replid_, replid2_;
  std::int64_t second_offset_ = -1;
  std::uint64_t offset_ = 0;  // a master's end of stream; what a replica has applied
  DataSet data_;
  const Time started_at_ = scheduler_.now();
  Time loaded_at_ = 0;

  std::size_t stream_database_ = 0;
  bool has_backlog_ = false;
  std::deque<StreamItem> backlog_;
  std::uint64_t backlog_begin_ = 0;  // the offset that the first kept byte follows

  std::map<std::uint64_t, Replica> replicas_;
  std::size_t good_replicas_ = 0;

  std::string primary_host_;
  std::uint16_t port_ = 0;  // of its primary; 0: it is a master, or parked
  Link link_ = Link::kNone;
  std::shared_ptr<Wire> primary_;
  std::string cached_replid_;        // what it asks to continue; empty: nothing
  std::deque<StreamItem> incoming_;  // arrived while it loads
  Time next_second_ = 0;
  Time next_ping_ = 0;
  std::uint64_t full_syncs_ = 0, partial_syncs_ = 0;
};

RedisReply text_reply(std::string text);
RedisReply error_reply(std::string text);

}  // namespace azimuth::sim
