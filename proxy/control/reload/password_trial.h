// Tests a new redis.password against Redis before the node switches to it. The password file may be
// half written, or updated before Redis was, while the old password still works. Owned by the
// control thread.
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
  // Returns the verdict so far, and tries the login again unless the verdict is kTake. An
  // unreachable server also gives kTake, because the old password is of no use there either. Call
  // once a second.
  Verdict poll(const RedisSettings& redis);

 private:
  uv_loop_t* loop_;
  PolledServer::Access access_;
  std::unique_ptr<PolledServer> server_;
  Verdict verdict_ = Verdict::kOpen;
};

}  // namespace azimuth
