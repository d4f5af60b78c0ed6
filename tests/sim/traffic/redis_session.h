// Runs one client's commands at a simulated redis-server. The replies match Redis 7.0, which
// tests/sim/conversations_test.py checks. An unknown command, key or value fails the run.
//
// Two deliberate differences make azimuth's job harder. As in Redis 7.2 and later, a failed login
// gets no answer while an earlier reply is unsent. And SELECT may be refused with -LOADING.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "tests/sim/traffic/item_store.h"
#include "tests/sim/traffic/obstacles.h"

namespace azimuth::sim {

class Simulation;

class RedisSession {
 public:
  using Words = std::vector<std::string>;

  RedisSession(Simulation& simulation, std::size_t machine, std::uint64_t id);
  ~RedisSession() { end(); }
  RedisSession(const RedisSession&) = delete;
  RedisSession& operator=(const RedisSession&) = delete;

  // Runs a command, and returns its reply (unless it blocks) together with this client's pushes.
  // `epoch` is Simulation::writable_epoch() when the command's last byte was sent. `behind_reply`
  // is true if an earlier reply is still unsent.
  std::string execute(Words words, std::uint64_t epoch, bool behind_reply);
  // Returns the output that has become ready since the last command: pushes, and the reply to a
  // blocked command.
  std::string poll();
  // Called when the owner should call poll(). The owner must also poll periodically while the
  // client is blocked.
  std::function<void()> wake = [] {};
  // Do not call execute() while blocked() or ended() is true.
  bool blocked() const { return blocked_.has_value(); }
  bool ended() const { return ended_; }
  void end();

  // --- for the ItemStore
  std::size_t machine() const { return machine_; }
  void invalidate(std::size_t item);
  bool listens_to(std::size_t channel) const { return channels_.contains(channel); }
  void deliver(std::size_t channel, WriteId message);
  // Call when a replica acknowledges an offset, which may complete a WAIT.
  void on_ack() {
    if (blocked_ && blocked_->words[0] == "WAIT") wake();
  }
  // Call when the server becomes a replica. A blocked client gets -UNBLOCKED and is disconnected.
  void unblock();

 private:
  struct Row;
  struct Blocked {
    Words words;
    Time until = 0;
    std::uint64_t offset = 0;  // the replication offset that a WAIT is waiting for
  };

  static const Row& row_of(const Words& words);
  static Words keys_in(const Words& words);
  FakeRedis& redis() const;

  // Each of these returns the error that keeps a command or a transaction from running, or an empty
  // string.
  std::string denial(const Words& words) const;
  std::string redirect(const std::vector<Words>& commands);
  std::string refusal(const std::vector<Words>& commands) const;
  std::string write_refusal() const;
  std::string obstacle(const Words& words) const;
  // Returns `error` if the obstacle refuses this command now, and otherwise an empty string.
  std::string error_if(Obstacle obstacle, const Words& words, std::string_view error) const;
  std::string reject(const Words& words, const std::string& error);
  void note_queued(const Words& words);

  // --- commands, in redis_commands.cpp
  std::string run(const Words& words);
  std::string unknown(const Words& words);
  std::string transaction(const Words& words);
  std::string exec(const Words& words);
  std::string read(const Words& words);
  std::string write(const Words& words);
  std::string push(const Words& words);
  std::string add(const Words& words);
  std::string last_entry(const Words& words);
  std::string block(const Words& words);
  std::string scan(const Words& words);
  std::string script(const Words& words);
  std::string subscribe(const Words& words);
  std::string publish(const Words& words);
  std::string auth(const Words& words);
  std::string hello(const Words& words);
  std::string select(const Words& words);
  std::string client(const Words& words);
  std::string track(const Words& words);
  std::string echo(const Words& words);
  std::string quit(const Words& words);
  std::string describe(const Words& words);
  std::string control(const Words& words);
  std::string wait(const Words& words);
  std::string poll_wait();
  std::string cluster(const Words& words);
  std::string reset_slowlog(const Words& words);

  // --- in redis_checkpoints.cpp
  static bool is_for_checkpoints(const Words& words);
  std::string checkpoint_refusal(const std::string& verb, const Words& words) const;
  std::string checkpoint(const Words& words);

  std::string get(const std::string& key);
  void set(const std::string& key, const std::string& value);
  void set_key(const std::string& key, WriteId id, std::uint64_t bytes);
  // Returns the reply to a blocking command, or an empty string if the command has to wait.
  std::string try_now(const Words& words);
  std::string entries(const std::string& key, std::size_t after);
  ItemStore::Key item(const std::string& key);
  void expect_default_context(const std::string& key);
  // Reports to the Ledger that a write has run, and returns the write's id. The id is parsed from
  // `value`, the value that was written.
  WriteId record(const std::string& value);
  void record(WriteId id);
  bool log_in(const std::string& user, const std::string& password);
  std::string wrong_password() const;

  std::string nil(char type = '$') const;
  std::string push_head(std::size_t size) const;
  std::string text(const std::string& plain) const;

  Simulation& simulation_;
  const std::size_t machine_;
  const std::uint64_t id_;
  std::uint64_t epoch_ = 0;
  Context context_;
  std::string name_, pushes_;
  std::optional<std::vector<Words>> transaction_;
  std::vector<WriteId> queued_writes_;  // The writes received since MULTI, including refused ones.
  // The watched keys, with their values at the time of WATCH.
  std::map<ItemStore::Key, WriteId> watched_;
  std::optional<Blocked> blocked_;
  std::set<std::size_t> channels_, tracked_;  // indexes into kItemNames
  bool resp3_ = false, asking_ = false, readonly_ = false, tracking_ = false;
  bool opts_in_ = false, caching_ = false;
  bool multi_refused_ = false;  // true from a refused MULTI until the next EXEC or MULTI
  bool aborted_ = false, behind_reply_ = false, ended_ = false;
};

}  // namespace azimuth::sim
