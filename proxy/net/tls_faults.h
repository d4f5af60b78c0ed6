// Describes and logs TLS failures in words that an operator can act on.
#pragma once

#include <cstdint>
#include <map>
#include <mutex>
#include <string>
#include <string_view>

#include "proxy/net/tls_engine.h"

namespace azimuth {

// Says why `engine` has failed, as a phrase about the peer ("it", "its certificate"). `host` is the
// name that was expected of a server.
std::string describe_tls_fault(const TlsEngine& engine, const std::string& host);

// Logs `tls_refused` once a minute for each port and reason, because a client that is set up
// wrongly tries again without end. Thread-safe.
class TlsRefusalLog {
 public:
  // `fd` is the accepted socket. `reason` must come from a finite set of texts.
  void add(int fd, std::string_view reason, uint64_t now_ms);

 private:
  std::mutex mutex_;
  std::map<std::string, uint64_t> quiet_until_ms_;
};

}  // namespace azimuth
