// A client's unanswered request that a switchover is waiting for. Pure.
#pragma once

#include <cstdint>
#include <string>

namespace azimuth {

struct OpenWork {
  std::string client = {};   // for people; empty: there is no such request
  std::uint64_t age_ms = 0;  // of the request

  // Redis runs one command at a time, so the oldest request is the likely cause of the others'
  // wait.
  void keep_older(const OpenWork& other) {
    if (!other.client.empty() && (client.empty() || other.age_ms > age_ms)) *this = other;
  }
};

}  // namespace azimuth
