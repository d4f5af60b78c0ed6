// One client of a simulated redis-server: its commands, and the bytes of their replies. They are
// those of Redis 7.0, which tests/sim/conversations_test.py checks. Any other command, key or value
// ends the run.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "tests/sim/fake_redis.h"

namespace azimuth::sim {

class Simulation;

class RedisSession {
 public:
  using Words = std::vector<std::string>;

  RedisSession(Simulation& simulation, std::size_t machine, std::uint64_t id)
      : simulation_(simulation), machine_(machine), id_(id) {}

  // `epoch`: Simulation::writable_epoch() when the command's last byte was sent.
  std::string execute(Words words, std::uint64_t epoch);

 private:
  FakeRedis& redis() const;
  // The error that keeps a command, or a transaction of them, from running; empty: none.
  std::string redirect(const std::vector<Words>& commands) const;
  std::string refusal(const std::vector<Words>& commands) const;

  std::string exec();
  std::string run(const Words& words);
  std::string get(const std::string& name);
  void set(const std::string& name, const std::string& value);
  std::string hello(const Words& words);
  std::string text(const std::string& plain) const;
  std::string unknown(const Words& words);

  Simulation& simulation_;
  const std::size_t machine_;
  const std::uint64_t id_;
  std::uint64_t epoch_ = 0;
  bool resp3_ = false, asking_ = false, readonly_ = false;
  std::optional<std::vector<Words>> transaction_;
  bool aborted_ = false;
};

}  // namespace azimuth::sim
