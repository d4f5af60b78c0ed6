// A client's requests, and the workload that generates them at random. This code does no I/O.
#pragma once

#include <string>
#include <vector>

#include "tests/sim/fake_redis.h"

namespace azimuth::sim {

class Simulation;

// One access of a request to a key. `write` is the id of the write, or 0 for a read. `key` is an
// index into kKeyNames (keyspace.h), or into kItemNames (catalog.h) if the client is a
// StatefulSession. Every command with a side effect counts as a write, including PUBLISH and BLPOP.
struct Step {
  std::size_t key = 0;
  WriteId write = 0;
};

struct Request {
  enum class Kind : std::uint8_t {
    kSetting,    // HELLO, or an AZIMUTH command that sets an option
    kTakeToken,  // AZIMUTH TOKEN with an argument, which presents a token
    kGiveToken,  // AZIMUTH TOKEN without an argument, which asks for a token
    kEcho,
    kSingle,  // GET or SET, or another data command if the client is a StatefulSession
    kMget,
    kMset,
    kMulti,
    kQueued,  // like kSingle, but inside MULTI
    kExec,    // EXEC, which carries the steps of all queued commands
  };

  Kind kind = Kind::kSetting;
  std::vector<Step> steps;
  std::vector<std::string> words;  // empty if the command is built from `steps`
  Time asked = 0;
  std::uint64_t epoch = 0;  // the epoch of the client's node at `asked`
  std::uint64_t end = 0;    // the byte offset at which this request ends on its connection

  std::string bytes() const;
  // Returns a readable form for logs and failure messages.
  std::string text() const;
};

// Generates one client's random requests. About half of them use the key that the client wrote
// last.
class Workload {
 public:
  // `pipelined` is the probability, from 0 to 1, that batch() returns a pipeline.
  Workload(Simulation& simulation, double pipelined)
      : simulation_(simulation), pipelined_(pipelined) {}

  // Returns the client's next requests: a single command or transaction, or a pipeline of up to 16
  // of them.
  std::vector<Request> batch(bool may_write);
  // Returns `count` reads of kLargeKey, whose values have about 100 kB. If `may_write` is set, the
  // first read is replaced by a write of that key.
  std::vector<Request> large_reads(std::size_t count, bool may_write);

 private:
  void add_any(std::vector<Request>& batch, bool may_write);
  std::size_t any_key();
  Step step_at(std::size_t key, bool writes);

  Simulation& simulation_;
  const double pipelined_;
  std::size_t last_key_ = 0;
};

}  // namespace azimuth::sim
