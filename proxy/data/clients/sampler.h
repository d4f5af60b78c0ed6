// Takes the samples from which clients, users, commands, keys and large replies are ranked
// (base/load_samples.h). A request that is not sampled costs one decrement. Owned by one worker.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

#include "proxy/base/load_samples.h"
#include "proxy/data/clients/client.h"

namespace azimuth {

class Sampler {
 public:
  explicit Sampler(Worker& worker) : worker_(worker) {}

  // `frame` describes the request at `begin`. `begin` is null if the request has not fully arrived.
  void on_request(const Client& client, const RequestFrame& frame, const char* begin) {
    if (requests_.draws(1)) [[unlikely]]
      take_request(client, frame, begin);
  }
  // Call for a reply above kStreamThresholdBytes. `request` is empty if it was not kept.
  void on_large_reply(ClientRef ref, const CommandRow* row, std::string_view request, size_t bytes);
  // Called every 100 ms.
  void on_tick();

 private:
  void take_request(const Client& client, const RequestFrame& frame, const char* begin);
  LoadSample& add_sample(const Client& client, const CommandRow* row, uint64_t weight);
  void add_keys(LoadSample& sample, std::span<const std::string_view> keys);

  SamplePace requests_{32};
  SamplePace reply_bytes_{8};
  Worker& worker_;
  uint64_t second_ = 0;
  std::vector<LoadSample> fresh_;  // the samples taken since the last tick
};

}  // namespace azimuth
