// A user's connection to one followed server (a server that Sentinel or a managed service runs).
// Azimuth uses the connection to repeat changes of users and settings there, and to read users'
// rights. The connection stays open between requests, because a change may revoke the password that
// it logged in with. It never reconnects. Owned by one worker.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <string>
#include <string_view>

#include "proxy/data/connections/upstream.h"
#include "router/topology.h"

namespace azimuth {

class ChangeUpstream final : public Upstream {
 public:
  ChangeUpstream(Backend& backend, Identity& identity, const Member& server)
      : Upstream(backend, &identity, Role::kChanges), server_(server) {}

  // `then` is called once, after ask() has returned. `failure` is the server's error or the reason
  // why the connection was lost, and is empty after a success. `reply` is empty if the connection
  // was lost.
  using Then = std::function<void(std::string_view failure, std::string_view reply)>;
  void ask(std::string_view request, Then then);

  void on_tick(uint64_t now_ms) override;

 private:
  void dial() override;
  void on_greeting(Greeting greeting, const std::string& reply) override;
  void take_answer(const Entry& question, const std::string& text) override;
  void lost(std::string_view why, bool planned) override;

  const Member server_;
  std::deque<Then> thens_;
};

}  // namespace azimuth
