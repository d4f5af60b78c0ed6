// Tests a new redis.password against Redis before the node switches to it. Switching at once could
// break a login that still works, because the password file may be half written, or may have been
// updated before Redis was given the new password. Owned by the control thread.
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
  // Returns the verdict so far: kOpen if there is no result yet, kRefused if Redis rejects the new
  // password, or kTake if the node should switch to it. Until the verdict is kTake, each call tries
  // to log in with the new password. An unreachable Redis also gives kTake, because there is then
  // no working login to protect. Call once a second.
  Verdict poll(const RedisSettings& redis);

 private:
  uv_loop_t* loop_;
  PolledServer::Access access_;
  std::unique_ptr<PolledServer> server_;
  Verdict verdict_ = Verdict::kOpen;
};

}  // namespace azimuth
