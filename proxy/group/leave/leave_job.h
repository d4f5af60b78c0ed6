// The jobs that `azimuth leave` (health/operations/leave.h) runs at the local Redis. FoundSettings
// keeps Redis's original settings in data_dir/redis.found, so that the jobs can restore them.
//
// Invariants: any job is safe to interrupt and repeat. A replica refuses writes until a job points
// it directly at the primary's Redis. That job first checks that the primary still has the data.
#pragma once

#include <map>
#include <stop_token>
#include <string>

#include "conf/settings.h"
#include "health/operations/leave.h"
#include "proxy/group/data_dir/state_file.h"
#include "proxy/group/key/key_change.h"
#include "proxy/net/tls_context.h"

namespace azimuth {

using RedisValues = std::map<std::string, std::string>;

// Owned by the control thread.
class FoundSettings {
 public:
  // `file` and `keys` must outlive this object. `keys` encrypts the saved value of masterauth.
  FoundSettings(const StateFile& file, KeyChange& keys);
  FoundSettings(const FoundSettings&) = delete;
  FoundSettings& operator=(const FoundSettings&) = delete;

  // Saves those of `seen` that the file lacks, and waits for the disk. Call before Redis is
  // changed.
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

struct LeaveContext {
  std::string node;
  RedisSettings redis;
  TlsTarget tls;
  Endpoint announced;  // replica-announce-ip and -port, as azimuth sets them
  RedisValues found;
};

// Carries `job` out, and returns it with its result. It blocks: for a thread of its own.
leave::Job run_leave_job(leave::Job job, LeaveContext with, const std::stop_token& stop);

}  // namespace azimuth
