// Resolves a host name without blocking the caller.
//
// getaddrinfo() cannot be interrupted, and blocks for many seconds if no name server answers. So
// each lookup runs on a detached thread, and the caller polls for the answer. A NameLookup may be
// destroyed at any time: its thread finishes on its own and frees the answer. Owned by one thread.
#pragma once

#include <atomic>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "conf/endpoint.h"
#include "proxy/net/socket.h"

namespace azimuth {

class NameLookup {
 public:
  struct Answer {
    std::vector<SocketAddress> addresses;  // if empty, `error` says why
    std::string error;
  };

  // Starts a lookup. Does nothing if the previous one has not been fetched yet.
  void start(const Endpoint& endpoint);
  bool running() const { return question_ != nullptr; }
  // Returns the answer if it has arrived, which ends the lookup.
  std::optional<Answer> fetch();

 private:
  struct Question {
    Endpoint endpoint;
    Answer answer;
    std::atomic<bool> answered{false};
  };
  std::shared_ptr<Question> question_;
};

// Resolves `endpoint`, blocking. A numeric address or UNIX path yields one address immediately.
NameLookup::Answer look_up(const Endpoint& endpoint);

}  // namespace azimuth
