// What a client asks, and what it asks next. Pure.
#pragma once

#include <string>
#include <vector>

#include "tests/sim/fake_redis.h"

namespace azimuth::sim {

class Simulation;

// One key that a request reads, or sets to the value of `write`. In a stateful session it is one of
// catalog.h's items, and `write` names any request that has an effect.
struct Step {
  std::size_t key = 0;
  WriteId write = 0;
};

struct Request {
  enum class Kind : std::uint8_t {
    kSetting,    // HELLO, or AZIMUTH with a value: anything but an error will do
    kTakeToken,  // AZIMUTH TOKEN with one
    kGiveToken,  // ... without
    kEcho,
    kSingle,  // GET or SET; any other command of a stateful session
    kMget,
    kMset,
    kMulti,
    kQueued,  // the same behind MULTI
    kExec,    // with the steps of those
  };

  Kind kind = Kind::kSetting;
  std::vector<Step> steps;
  std::vector<std::string> words;  // unless the steps say it all
  Time asked = 0;
  std::uint64_t end = 0;  // how many bytes its connection has carried with it

  std::string bytes() const;
  // For people.
  std::string text() const;
};

// The requests of one client, which come back to the key that it wrote last.
class Workload {
 public:
  // `pipelined`: the share of batches that are pipelines.
  Workload(Simulation& simulation, double pipelined)
      : simulation_(simulation), pipelined_(pipelined) {}

  // One request or transaction, or a pipeline of up to 16.
  std::vector<Request> batch(bool may_write);
  // So many reads of about 100 kB each, behind a write that gives them something to read.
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
