// Carries out the decisions of the `azimuth leave` state machine (health/operations/leave.h).
// LeaveDriver writes files in data_dir, sends requests to other nodes, and runs jobs. A job checks
// or reconfigures the local Redis, on a separate thread.
//
// The file `leave.state` holds the state machine's state. The file `left` marks a dissolved
// cluster. If an operator removes `left`, the node forgets the cluster at its next start.
//
// Invariants: any job is safe to interrupt and repeat. A replica refuses writes until a job points
// it directly at the primary's Redis. That job first checks that the primary still has the data.
// Owned by the control thread. Only close() waits for a job's thread.
#pragma once

#include <functional>
#include <future>
#include <map>
#include <optional>
#include <stop_token>
#include <string>

#include "conf/settings.h"
#include "health/operations/leave.h"
#include "proxy/group/config/config_keeper.h"
#include "proxy/group/data_dir/state_file.h"
#include "proxy/group/key/key_change.h"
#include "proxy/group/membership.h"
#include "proxy/group/network/messenger.h"
#include "proxy/net/tls_context.h"

namespace azimuth {

using RedisValues = std::map<std::string, std::string>;

// Keeps Redis's original settings in data_dir/redis.found, so that the jobs can restore them.
class FoundSettings {
 public:
  // `file` and `keys` must outlive this object. `keys` encrypts the saved value of masterauth.
  FoundSettings(const StateFile& file, KeyChange& keys);
  FoundSettings(const FoundSettings&) = delete;
  FoundSettings& operator=(const FoundSettings&) = delete;

  // Saves each setting in `seen` that redis.found does not have yet, and blocks until the file is
  // on disk. Call this before azimuth changes those settings in Redis, so that the original values
  // are saved.
  void add(const RedisValues& seen);
  const RedisValues& values() const { return values_; }

 private:
  void reseal();
  void save();

  const StateFile& file_;
  const config::Cipher cipher_;
  RedisValues values_;
  bool unsaved_ = false;
};

// Returns the saved state of `azimuth leave`. If an operator has removed the file `left`, deletes
// the former cluster's files and returns a fresh state. On an error, the node cannot start.
Result<leave::State> load_leave_state(const StateFile& file);

class LeaveDriver {
 public:
  using TakeAnswer = std::function<void(const std::optional<leave::Answer>&)>;
  using Ask = std::function<void(PeerNode, std::string question, ConfigKeeper::TakeAnswer)>;

  // `membership`, `messenger` and `keys` must outlive this object.
  LeaveDriver(const Settings& settings, const Membership& membership, const Messenger& messenger,
              KeyChange& keys, Ask ask);

  void set_tls(const TlsContexts& tls) { tls_ = tls; }
  void set_redis_settings(const RedisSettings& settings) { redis_ = settings; }
  FoundSettings& found() { return found_; }
  leave::Machine& machine() { return machine_; }
  const leave::Machine& machine() const { return machine_; }

  // Call at machine().next_wakeup(). `piloted` means that azimuth's regular control loop
  // (RedisPilot) still manages the local Redis. A job that would change Redis is held back until
  // `piloted` is false.
  void turn(Instant now, const leave::Sight& sight, bool piloted);
  // Sends `question` to `node`. Calls `take` with the answer, or with nullopt if none comes.
  void ask(const std::string& node, const leave::Question& question, TakeAnswer take);
  void close();

 private:
  Outcome save(const leave::State& state) const;

  const std::string node_;
  const Membership& membership_;
  const Messenger& messenger_;
  const Ask ask_;
  std::optional<RedisSettings> redis_;
  TlsContexts tls_;
  FoundSettings found_;
  leave::Machine machine_;
  std::optional<leave::Job> next_job_;
  std::string last_failure_;
  std::stop_source stop_;
  std::future<leave::Job> thread_;
};

}  // namespace azimuth
