// A client's requests, and the workload that generates them at random. Pure.
#pragma once

#include <string>
#include <vector>

#include "tests/sim/fake_redis.h"

namespace azimuth::sim {

class Simulation;

// One key that a request reads (if `write` is 0) or writes. In a stateful session, `key` is an item
// of catalog.h, and every request with an effect has a `write` id.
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
    kSingle,  // GET or SET; any other command of a stateful session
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
  std::uint64_t end = 0;  // the byte offset at which this request ends on its connection

  std::string bytes() const;
  // Returns a readable form for logs and failure messages.
  std::string text() const;
};

// Generates one client's random requests. About half of them use the key that the client wrote
// last.
class Workload {
 public:
  // `pipelined`: the share of batches that are pipelines.
  Workload(Simulation& simulation, double pipelined)
      : simulation_(simulation), pipelined_(pipelined) {}

  // One request or transaction, or a pipeline of up to 16.
  std::vector<Request> batch(bool may_write);
  // Returns `count` reads of about 100 kB each. If `may_write` is set, the first is replaced by a
  // write of that key.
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
