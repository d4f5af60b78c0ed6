// Tries a new password of azimuth's own at Redis before the node relies on it. The file may have
// been written before Redis was told, or only in part, and the old password may still work.
// Owned by the control thread.
#pragma once

#include <uv.h>

#include <cstdint>
#include <memory>
#include <string>

#include "conf/settings.h"
#include "proxy/group/redis/polled_server.h"

namespace azimuth {

class PasswordTrial {
 public:
  enum class Verdict : std::uint8_t { kOpen, kRefused, kTake };

  // `tls` must outlive this object.
  PasswordTrial(uv_loop_t* loop, const TlsContexts& tls, std::string password);

  const std::string& password() const { return access_.password; }
  // Returns what is known so far, and asks `redis` again unless that is kTake. A server that cannot
  // be reached has no objection: the old password is of no use there either. Call once a second.
  Verdict poll(const RedisSettings& redis);

 private:
  uv_loop_t* loop_;
  PolledServer::Access access_;
  std::unique_ptr<PolledServer> server_;
  Verdict verdict_ = Verdict::kOpen;
};

}  // namespace azimuth
