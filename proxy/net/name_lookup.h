// Resolves a host name without blocking the caller, once or again and again.
//
// getaddrinfo() cannot be interrupted, and blocks for many seconds if no name server answers. So
// each lookup runs on a detached thread, and the caller polls for the answer. A NameLookup may be
// destroyed at any time: its thread finishes on its own and frees the answer. Owned by one thread.
#pragma once

#include <atomic>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "conf/endpoint.h"
#include "health/base/name_trail.h"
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
    Answer answer;
    std::atomic<bool> answered{false};
  };
  std::shared_ptr<Question> question_;
};

// Resolves `endpoint`, blocking. A numeric address or UNIX path yields one address immediately.
NameLookup::Answer look_up(const Endpoint& endpoint);

// Resolves a server's host name once a second, and more often while its address seems to be
// changing. health/base/name_trail.h decides when the address has changed. Never blocks. Owned by
// one thread.
class WatchedName {
 public:
  explicit WatchedName(Endpoint endpoint) : endpoint_(std::move(endpoint)) {}

  // Returns a lookup's answer if one has arrived. Call about ten times a second. `used` is the
  // address that the caller is connected to.
  std::optional<NameLookup::Answer> poll(Instant now, const SocketAddress& used) {
    std::optional<NameLookup::Answer> answer = lookup_.fetch();
    if (answer) {
      std::set<std::string> addresses;
      for (const SocketAddress& each : answer->addresses) addresses.insert(text(each));
      trail_.on_answer(addresses, now);
    }
    const bool failed = answer && answer->addresses.empty();
    if (now >= due_ || (answer && !failed && trail_.in_doubt(text(used)))) look_up_now(now);
    return answer;
  }
  void look_up_now(Instant now) {
    due_ = now + seconds(1);
    lookup_.start(endpoint_);
  }

  // Returns true if the name no longer points to `address`. Pass `deposed` if that server is known
  // to have stopped serving; a single DNS answer without the address is then enough evidence.
  bool has_left(const SocketAddress& address, bool deposed) const {
    return deposed ? trail_.lacks(text(address)) : trail_.has_left(text(address));
  }

 private:
  static std::string text(const SocketAddress& address) { return address_text(address, false); }

  const Endpoint endpoint_;
  NameLookup lookup_;
  NameTrail trail_;
  Instant due_{};
};

}  // namespace azimuth
